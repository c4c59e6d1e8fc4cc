package executor

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/runtime/taskmanager/internal/workflows"
	"github.com/weir-run/weir/statestore"
)

// FireAgain fires the timer of an entry of the input log, if the replay has set it too. Its message
// gets the extensions marks. If it must wait for a held call, it only becomes due.
func (x *Executor) FireAgain(e *inputlog.Entry, marks []byte) (fired bool, _ error) {
	var d timers.Delayed
	entries, newest, err := x.findTimer(e, &d)
	if err != nil {
		return false, err
	}
	if len(entries) == 0 {
		if (identity.IsQuiet(marks) || x.Scope.Report.HoldsCalls) && functions.Ext(e.Message.Ext, tags.Delay) != nil {
			if err := x.Calls.Holds.NoteMissed(e, newest); err != nil {
				return false, err
			}
			x.Scope.Changed()
		}
		if x.Timers.Paused().Behind(e.Message.Key) && e.Flags&inputlog.Idle != 0 {
			x.Calls.Holds.ReportOvertaking(&e.Message, e.Time())
		}
		return false, x.State.Trim()
	}
	if delay, found := inputlog.DelayIn(e.Message.Ext); found && x.Scope.Plan.TimesRuns { // for its stamp
		d.Message.Ext = inputlog.AppendDelay(identity.Without(d.Message.Ext, tags.Delay), delay)
	}
	waits, err := x.followedHeldCall(e, &d)
	if err != nil {
		return false, err
	}
	if waits {
		// It may have preceded the result of a later call, which it now follows.
		if e.Flags&inputlog.Idle == 0 || x.Calls.Holds.ResultFollows(d.Message.SenderKey, e.Time()) {
			x.Calls.Holds.ReportOvertaking(&d.Message, e.Time())
		}
		if identity.IsQuiet(marks) {
			d.Message.Ext = functions.AppendExt(slices.Clip(d.Message.Ext), tags.Quiet, nil)
		}
		d.Message.Ext = identity.Trail(nil).Through(nil, d.Message.Sender, d.Message.SenderKey).AsLate().Replace(d.Message.Ext)
		x.Timers.Paused().MakeDue(&entries[0], &d, e.Time())
		return true, x.State.Write(entries)
	}
	x.Calls.Holds.NoteFired(d.Message.SenderKey, e.Time())
	d.Message.Ext = slices.Concat(d.Message.Ext, marks)
	x.sendDelayed(&d)
	entries[0].Present, entries[0].Value = false, nil
	return true, x.State.Write(entries)
}

// findTimer reads the timer of a firing into d, and returns its entry. If there is none, it returns the
// number of the newest event that the key's run has, if any.
func (x *Executor) findTimer(e *inputlog.Entry, d *timers.Delayed) (_ []statestore.Entry, newest uint32, _ error) {
	m, name := &e.Message, e.Message.Value
	if origin := functions.Ext(m.Ext, tags.Origin); origin != nil && delayed.NumberIn(name) != 0 { // its number can differ
		if err := x.indexUnnamed(); err != nil {
			return nil, 0, err
		}
		if now, known := x.effects.Unnamed[string(origin)]; known {
			name = []byte(now)
			delete(x.effects.Unnamed, string(origin))
		}
	}
	entries, err := x.chooseTimer(e, d, [][]byte{name})
	if len(entries) > 0 || err != nil || functions.Ext(m.Ext, tags.Step) == nil {
		return entries, 0, err
	}
	sleeps, newest, err := x.workflowDriver().Sleeps(m.Target, m.Key)
	if len(sleeps) > 0 && err == nil {
		entries, err = x.chooseTimer(e, d, sleeps)
	}
	return entries, newest, err
}

// readTimers returns copies of some of a key's timer entries.
func (x *Executor) readTimers(key []byte, names [][]byte) ([]statestore.Entry, error) {
	entries := make([]statestore.Entry, len(names))
	for i, name := range names {
		entries[i] = statestore.Entry{Group: x.Scope.GroupOf(key), State: functions.DelayedState, Hash: functions.Hash(name), Key: name}
	}
	err := x.State.Read(x.Scope.Now, entries)
	for i := range entries {
		entries[i].Value = bytes.Clone(entries[i].Value)
	}
	return entries, err
}

// chooseTimer is findTimer among some names. A sleep on its original clock never ends before it is due.
func (x *Executor) chooseTimer(e *inputlog.Entry, d *timers.Delayed, names [][]byte) (chosen []statestore.Entry, _ error) {
	entries, err := x.readTimers(e.Message.Key, names)
	if err != nil {
		return nil, err
	}
	for i, entry := range entries {
		var timer timers.Delayed
		if !entry.Present || timer.Parse(entry.Key, entry.Value) != nil || inputlog.IsNew(&timer, x.Scope.Report.Time) { // Fire reports damage
			continue
		}
		if e.IsTimer(&timer) && !(e.IsSleep() && x.Scope.BackdatesRuns() && timer.Due > e.Message.Time) {
			*d = timer
			return entries[i : i+1], nil
		}
		if e.IsDue(&timer) {
			*d, chosen = timer, entries[i:i+1]
		}
	}
	return chosen, nil
}

// noteFired keeps a firing.
func (x *Executor) noteFired(name []byte, d *timers.Delayed, at int64) error {
	if x.Fired == nil || d.Event {
		return nil
	}
	x.Fired(name, d, at)
	return x.markRepeat(name, d)
}

// markRepeat adds tags.Quiet to a timer that fires at another place than at first, as after a held call.
func (x *Executor) markRepeat(name []byte, d *timers.Delayed) error {
	if !x.Scope.Report.Skips || identity.IsQuiet(d.Message.Ext) || workflows.Resumes(d) {
		return nil
	}
	_, missed, err := x.Calls.Holds.Missed(name, d)
	sleep, ok := inputlog.SleepIn(d.Message.Ext)
	if missed || d.FiredBefore() || ok && !inputlog.IsNew(d, x.Scope.Report.Time) && x.Scope.Times.Get(sleep.Key(inputlog.Handled, 0)) != 0 {
		d.Message.Ext = functions.AppendExt(slices.Clip(d.Message.Ext), tags.Quiet, nil)
	}
	return err
}

// indexUnnamed fills Applier.Unnamed, unless it is set.
func (x *Executor) indexUnnamed() error {
	if x.effects.Unnamed != nil {
		return nil
	}
	x.effects.Unnamed = map[string]string{}
	var all []timers.Alarm
	defer func() { x.Timers.Requeue(all) }()
	for {
		var room [timers.Burst]timers.Alarm
		alarms := x.Timers.Next(functions.EndOfTime, room[:])
		for _, alarm := range alarms {
			alarm.Name = bytes.Clone(alarm.Name)
			all = append(all, alarm)
		}
		found, err := x.Timers.Find(x.State, x.Scope.Now, alarms)
		for _, f := range found {
			if d := new(timers.Delayed); d.Parse(f.Entry.Key, f.Entry.Value) == nil && len(d.Token) == 0 {
				x.effects.Unnamed[string(functions.Ext(d.Message.Ext, tags.Origin))] = string(f.Entry.Key)
			}
		}
		if err := cmp.Or(err, x.State.Trim()); err != nil || len(alarms) == 0 {
			return err
		}
	}
}

// EndReplay frees what FireAgain needs.
func (x *Executor) EndReplay() { x.effects.Unnamed = nil }

// finish lets the messages that had not succeeded before a restore publish their output.
func (x *Executor) finish(messages []functions.Message) {
	if len(x.Scope.Unfinished) == 0 {
		return
	}
	for i := range messages {
		m := &messages[i]
		if id := identity.Of(m); x.Scope.Unfinished[string(id[:])] {
			m.Ext = identity.Without(m.Ext, tags.Quiet)
			x.Output.Input.Note(m, inputlog.Finished)
		}
	}
}

func (x *Executor) dropErased(m *functions.Message) error {
	x.Scope.Worked = true
	x.Scope.Changed()
	x.effects.ReportFailure(m, *held.Gone.Problem)
	if held.Caller(m) == nil {
		return nil
	}
	return x.effects.Answer(m, held.Gone)
}
