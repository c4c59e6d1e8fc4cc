package executor

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
)

// This file ends the sleeps of restored runs for which the input log has no firing, as after a fix.
// It omits those that the log shows to have ended late, or to have been overtaken.

// anyCall is the cause of a pause that lasts while the job has a held call; see timers.Pauses.
const anyCall = "*"

// DueSleeps returns a firing for some of the earliest such sleeps that are due by a time. It returns none
// only if there is none. All other timers up to then wait for FireAgain, or for the end of the replay.
func (x *Executor) DueSleeps(by int64) (firings []inputlog.Entry, _ error) {
	for len(firings) == 0 && x.Timers.Due() <= by {
		var room [timers.Burst]timers.Alarm
		alarms := x.Timers.Next(min(by, inputlog.EndOfRound(x.Timers.Due())), room[:])
		for _, alarm := range alarms {
			alarm.Name = bytes.Clone(alarm.Name)
			x.overdue = append(x.overdue, alarm)
		}
		found, err := x.Timers.Find(x.State, x.Scope.Now, alarms)
		for _, f := range found {
			var d timers.Delayed
			if d.Parse(f.Entry.Key, f.Entry.Value) != nil || d.Due != alarms[f.Alarm].Due { // Fire reports damage
				continue
			}
			sleep, ok := inputlog.SleepIn(d.Message.Ext)
			sleep.Turn = uint64(d.Due)
			if times := &x.Scope.Times; ok && times.Get(sleep.Key(inputlog.Received, 0)) == 0 && times.Get(sleep.Key(inputlog.Awaited, 0)) == 0 {
				m := functions.Message{Key: bytes.Clone(d.Message.Key), Value: bytes.Clone(f.Entry.Key)}
				firings = append(firings, inputlog.Entry{Kind: inputlog.Timer, Accepted: d.Due, Message: m})
			}
		}
		if err := cmp.Or(err, x.State.Trim()); err != nil {
			return nil, err
		}
	}
	return firings, nil
}

// EndSleep takes a firing of DueSleeps, whose message gets the extensions marks. If the sleep must wait
// for a held call, it fires after the replay instead.
func (x *Executor) EndSleep(e *inputlog.Entry, marks []byte) error {
	var d timers.Delayed
	entries, err := x.readTimers(e.Message.Key, [][]byte{e.Message.Value})
	if err != nil || !entries[0].Present || d.Parse(entries[0].Key, entries[0].Value) != nil || d.Due != e.Accepted {
		return cmp.Or(err, x.State.Trim())
	}
	x.pauseForAnyCall(&d)
	if _, _, err := x.Calls.Holds.LoadPause(d.Message.Sender, d.Message.SenderKey); err != nil || x.Timers.Paused().Affects(d.Message.SenderKey) {
		return cmp.Or(err, x.State.Trim())
	}
	d.Message.Ext = slices.Concat(d.Message.Ext, identity.Without(marks, tags.Quiet))
	if err := x.markRepeat(entries[0].Key, &d); err != nil {
		return err
	}
	x.sendDelayed(&d)
	entries[0].Present, entries[0].Value = false, nil
	return x.State.Write(entries)
}

// pauseForAnyCall pauses the key of a due sleep that first lost its race. Any held call may delay the
// event that it lost to.
func (x *Executor) pauseForAnyCall(d *timers.Delayed) {
	if sleep, ok := inputlog.SleepIn(d.Message.Ext); ok && x.Calls.Holds.InJob() && x.Scope.Times.Lost(sleep) {
		x.Timers.Paused().Begin(string(d.Message.SenderKey), anyCall, true)
		x.pausedForAny = append(x.pausedForAny, string(d.Message.SenderKey))
	}
}

// ResumeSleeps ends those pauses if the job has no held call. Call it in each turn.
func (x *Executor) ResumeSleeps() {
	if len(x.pausedForAny) == 0 || x.Calls.Holds.InJob() {
		return
	}
	for _, key := range x.pausedForAny {
		x.Timers.Paused().End(key, anyCall, x.Scope.Now)
	}
	x.pausedForAny, x.Scope.Worked = nil, true
}
