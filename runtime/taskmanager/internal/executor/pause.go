package executor

import (
	"bytes"
	"cmp"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/runtime/taskmanager/internal/workflows"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// youngMillis is how long an attempt gives its restored queues before a timer that was paused fires.
const youngMillis = 1000

// isDeadline reports whether a function has set a timer on the clock. Weir sets others for its own work.
func isDeadline(d *timers.Delayed) bool {
	return !d.Event && functions.Ext(d.Message.Ext, tags.WindowTimer) == nil && !workflows.Resumes(d)
}

// waitsForRestore reports whether a due timer must wait for the input log or a held call, and whether
// the caller must write e.
func (x *Executor) waitsForRestore(alarm timers.Alarm, e *statestore.Entry, d *timers.Delayed) (waits, changed bool, err error) {
	if x.Scope.FollowsLog && (isDeadline(d) || functions.Ext(d.Message.Ext, tags.Delay) != nil) { // or it wakes a run that the point has suspended
		alarm.Name = bytes.Clone(alarm.Name)
		x.overdue = append(x.overdue, alarm)
		return true, false, nil
	}
	x.pauseForAnyCall(d)
	m, paused := &d.Message, x.Timers.Paused()
	_, _, err = x.Calls.Holds.LoadPause(m.Sender, m.SenderKey)
	if err != nil || !paused.Affects(m.SenderKey) && functions.Ext(m.Ext, tags.Paused) == nil || !isDeadline(d) {
		return false, false, err
	}
	due := d.Due
	waits, changed = paused.Postpone(alarm, e, d, timers.Circumstances{
		Now: x.Scope.Now, Young: x.Scope.Steady < youngMillis, Calling: x.Calls.Awaits(m.SenderKey),
	})
	if d.Due > due {
		x.noteWait(e, d, due)
	}
	return waits, changed, nil
}

// noteWait adds the time by which a pause has postponed a timer to its era, if the original of a
// restored backup may have fired it when it was due.
func (x *Executor) noteWait(e *statestore.Entry, d *timers.Delayed, due int64) {
	s, m := x.Scope, &d.Message
	if s.Report.OriginalGone == 0 || s.Era.In(m.Ext) || identity.Dropped.In(m.Ext) {
		return
	}
	m.Ext = identity.EraOfWait(identity.Waited(m.Ext) + d.Due - max(due, s.Report.OriginalGone)).Replace(m.Ext)
	e.Value = d.AppendValue(nil)
}

// followedHeldCall reports whether the timer of an entry of the input log first fired after the result
// of a call that is now held. A call that differs from the first has no place. It stands for the calls
// that its key had at first, so the timer followed it if one of those had ended, or none was pending.
func (x *Executor) followedHeldCall(e *inputlog.Entry, d *timers.Delayed) (bool, error) {
	_, _, err := x.Calls.Holds.LoadPause(d.Message.Sender, d.Message.SenderKey)
	if e.Flags&inputlog.Idle != 0 {
		x.Calls.Holds.PauseUnanswered(d.Message.SenderKey)
	}
	paused, placed := x.Timers.Paused().Stops(d.Message.SenderKey)
	return paused && (placed || e.Flags&inputlog.Idle != 0 || x.Calls.EndedBefore(d.Message.SenderKey, e.Time())) && isDeadline(d), err
}

// FollowLog says whether the input log decides when timers fire. That includes those which were overdue
// at the restore point, as during a catch-up.
func (x *Executor) FollowLog(follow bool) {
	x.Scope.FollowsLog = follow
	if !follow {
		x.Timers.Requeue(x.overdue)
		x.overdue = nil
	}
	if s := x.Scope; !follow && !s.Report.HoldsCalls && s.Report.Expires == 0 {
		s.Times = inputlog.Times{}
	}
}

// reportOvertaking reports the messages whose keys wait for the result of a held call. After the replay,
// results of other calls have no order to keep. It also reports a message that a delayed result or timer
// has caused, if its key has not waited for it. Nothing records what such a key has run meanwhile.
func (x *Executor) reportOvertaking(messages []functions.Message) error {
	if !x.Scope.Report.HoldsCalls {
		return nil
	}
	for i := range messages {
		m := &messages[i]
		if trail := identity.TrailIn(m.Ext); trail.Late() && !trail.Has(m.Key) {
			x.Calls.Holds.ReportOvertaking(m, x.Scope.Now)
			continue
		}
		if _, _, err := x.Calls.Holds.LoadPause(m.Target, m.Key); err != nil {
			return err
		}
		if paused, _ := x.Timers.Paused().Stops(m.Key); !paused || functions.Ext(m.Ext, tags.WindowTimer) != nil {
			continue
		}
		isResult := abi.PseudoHeader(m.Ext, abi.HeaderStatus) != nil || functions.Ext(m.Ext, tags.Step) != nil
		if (!isResult || x.Scope.HeldAt != 0) && (!x.Scope.Plan.Functions[m.Target].HasRuns || workflows.IsInput(m)) {
			x.Calls.Holds.ReportOvertaking(m, cmp.Or(inputlog.AcceptedAt(m), m.Time))
		}
	}
	return nil
}
