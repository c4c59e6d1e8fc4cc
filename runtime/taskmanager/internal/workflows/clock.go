package workflows

import (
	"bytes"
	"errors"
	"slices"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stepresult"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// This file keeps the timers of a run.

func (r *run) SetTimer(run uint64, step uint32, due int64) {
	d, m := r.driver, &r.message
	d.ext = stepresult.AppendStep(d.ext[:0], run, step, 0, 0)
	if c := &d.Scope.CatchUp; step == 0 && c.Awaits(m.Ext) {
		c.Alarms = max(c.Alarms, due)
	}
	switch {
	case d.Scope.Secret == nil:
	case step == 0 && d.Scope.HeldAt != 0: // the run only yields or backs off, which a replay must not prolong
		d.ext, due = identity.Inherit(d.ext, m.Ext), d.Scope.Held(due)
	case step == 0: // it stands for the inputs that the run has not handled
		d.ext = identity.Inherit(inputlog.AppendDelay(d.ext, due-r.machine.Run.Updated), m.Ext)
	default:
		d.ext = identity.InheritEra(inputlog.AppendDelay(d.ext, due-r.machine.Run.Updated), m.Ext)
		if d.Scope.Plan.Job.RestorePoints.KeepInput {
			d.ext = inputlog.AppendSleep(d.ext, run, r.machine.Position(step))
		}
		isNew := !identity.IsQuiet(m.Ext) && (d.Scope.HeldAt == 0 || r.passed != inputlog.Stop{}) // a replayed window publishes too
		if report := &d.Scope.Report; isNew && report.Skips && report.Exists(d.Scope.Now) {
			d.ext = inputlog.AppendNew(d.ext, report.Time)
		}
		due = r.postpone(run, step, due)
	}
	d.ext = d.effects.AppendTrail(d.ext, m, m.Key, true)
	now := max(d.Scope.Now, r.machine.Run.Updated)
	if step != 0 && due > now && due <= now+timers.NapMillis {
		d.ext = d.Scope.CatchUp.Inherit(d.ext, m.Ext)
	}
	timer := timers.Delayed{Due: due, Token: timerToken(step), Message: functions.Message{
		Target: m.Target, Sender: m.Target, Kind: functions.KindSend, Time: m.Time, Key: m.Key, SenderKey: m.Key, Ext: d.Tracer.Sent(m, d.ext),
	}}
	entry := d.Timers.Schedule(r.group, &timer)
	d.effects.Writes = append(d.effects.Writes, entry)
	if step != 0 {
		d.Timers.Recent.Add(&entry, now, due, d.Scope.CatchUp.Awaits(d.ext))
		r.noteMissed(step, entry.Key, &timer)
	}
	if due > now { // otherwise it may stand for a deadline that passed during a pause
		d.Timers.Paused().Exempt(m.Key, &entry, due)
	}
}

// Resumes reports whether a timer only continues a run or a query that was postponed. Other timers of
// a run are the ends of its sleeps and timeouts.
func Resumes(d *timers.Delayed) bool {
	if step := functions.Ext(d.Message.Ext, tags.Step); len(step) == stepresult.TagBytes {
		_, result := stepresult.Parse(&d.Message, step)
		return result.Step == 0
	}
	return d.IsTimer() && held.Caller(&d.Message) != nil
}

// Sleeps returns the names of the timers that a key's run waits for, and the number of its newest event.
func (d *Driver) Sleeps(function uint16, key []byte) (names [][]byte, newest uint32, _ error) {
	if all := d.Scope.Plan.Functions; int(function) >= len(all) || !all[function].HasRuns {
		return nil, 0, nil
	}
	head, err := d.readHead(function, key)
	for _, p := range head.Open {
		if p.Kind == abi.RecordSleep {
			timer := timers.Delayed{Message: functions.Message{Sender: function, SenderKey: key}, Token: timerToken(p.Step)}
			names = append(names, timer.AppendKey(nil))
		}
	}
	for _, q := range head.Inbox {
		newest = max(newest, q.Number)
	}
	return names, newest, err
}

// fireEarly takes the place of the timer of a sleep that ends before another event, and reports whether that
// is a repeat. In a replay on the current time, only a sleep that was overdue at the restore point can end so.
func (r *run) fireEarly(step uint32) (quiet bool) {
	d := r.driver
	if d.Scope.HeldAt != 0 && r.machine.Past == nil || !d.Scope.Plan.Job.RestorePoints.KeepInput {
		return identity.IsQuiet(r.message.Ext)
	}
	name, timer, found := r.timer(step)
	if found { // otherwise it has just fired
		d.err = errors.Join(d.err, d.FiredEarly(name, &timer))
	}
	return identity.IsQuiet(timer.Message.Ext)
}

// timer returns the timer of a step and its key in the state, even if this batch has set or cancelled it.
func (r *run) timer(step uint32) (name []byte, timer timers.Delayed, found bool) {
	d := r.driver
	entries := []statestore.Entry{d.Timers.Cancel(r.group, r.message.Target, r.message.Key, timerToken(step))}
	e := &entries[0]
	for _, w := range slices.Backward(d.effects.Writes) {
		if w.Present && w.Hash == e.Hash && w.State == e.State && bytes.Equal(w.Key, e.Key) {
			found = timer.Parse(w.Key, w.Value) == nil
			return w.Key, timer, found
		}
	}
	d.err = errors.Join(d.err, d.State.Read(d.Scope.Now, entries))
	found = d.err == nil && e.Present && timer.Parse(e.Key, bytes.Clone(e.Value)) == nil // the next read invalidates it
	return e.Key, timer, found
}

// missedSleep is a sleep that a run begins only after the replay has passed its first end.
type missedSleep struct {
	step   uint32
	newest uint32 // the last event that preceded that end
}

func (r *run) noteMissed(step uint32, name []byte, timer *timers.Delayed) {
	d := r.driver
	if !d.Scope.Report.HoldsCalls || len(r.machine.Run.Inbox) == 0 || r.machine.Past != nil {
		return
	}
	firing, found, err := d.Calls.Holds.Missed(name, timer)
	if d.err = errors.Join(d.err, err); found {
		r.missed = append(r.missed, missedSleep{step, firing.Newest})
	}
}

// endMissedSleeps keeps a signal that was too late at first from beating the timeout of a run that a held
// call has delayed. A sleep that may race with another key's held call takes its time instead.
func (r *run) endMissedSleeps() {
	if len(r.missed) == 0 {
		return
	}
	quiet := identity.IsQuiet(r.message.Ext)
	r.setQuiet(quiet || r.driver.Scope.Report.Skips) // for Mark
	if paused := r.driver.Timers.Paused(); !paused.Affects(r.message.Key) || !paused.AwaitsCall(string(r.message.Key)) {
		for _, sleep := range r.missed {
			r.machine.EndSleepBefore(sleep.step, sleep.newest+1)
		}
	}
	r.missed = r.missed[:0]
	r.setQuiet(quiet)
}

func (r *run) CancelTimer(step uint32) {
	d := r.driver
	if p := r.pending(step); d.Scope.Plan.TimesRuns && p != nil && p.Due != 0 {
		r.noteSleep(p, inputlog.Dropped, r.machine.Now)
	}
	d.effects.Writes = append(d.effects.Writes, d.Timers.Cancel(r.group, r.message.Target, r.message.Key, timerToken(step)))
}

func timerToken(step uint32) []byte {
	return strconv.AppendUint(append(make([]byte, 0, 16), "step "...), uint64(step), 10)
}
