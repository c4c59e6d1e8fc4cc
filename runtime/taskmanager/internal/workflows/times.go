package workflows

import (
	"cmp"

	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// This file logs when a run gets and handles its events, and looks that up after a restore; see inputlog.Times.

// subjectOf is turnOf for inputlog.Times, in which a sleep is known by its due time.
func (r *run) subjectOf(event *abi.Record) (_ inputlog.Subject, known bool) {
	if p := r.pending(event.Step); p != nil && p.Kind == abi.RecordSleep {
		return inputlog.Subject{Run: r.machine.Run.ID, Turn: uint64(p.Due)}, p.Due != 0
	}
	subject, known := r.turnOf(event)
	subject.Run = cmp.Or(subject.Run, r.hash+uint64(r.message.Target))
	return subject, known
}

// sleepOf is inputlog.SleepIn for the timer of p.
func (r *run) sleepOf(p *workflow.Pending) inputlog.Subject {
	return inputlog.Subject{Run: r.machine.Run.ID, Turn: r.machine.Position(p.Step)}
}

// progress orders the run's last turn, which has a time, among its turns in any execution.
func (r *run) progress(time int64) int64 {
	const bits = 20
	return time<<bits | int64(min(r.machine.Run.Entries, 1<<bits-1))
}

// turnKind returns the value that the log has if the run has handled an event of a step.
func turnKind(p *workflow.Pending) inputlog.TimeKind {
	if p.Kind == abi.RecordWait {
		return inputlog.Handled
	}
	return inputlog.Placed
}

func (r *run) logged(event *abi.Record, kind inputlog.TimeKind, qualifier int64) int64 {
	times := &r.driver.Scope.Times
	if times.Empty() {
		return 0
	}
	if subject, known := r.subjectOf(event); known {
		return times.Get(subject.Key(kind, qualifier))
	}
	return 0
}

// hadEnded reports whether a step is a sleep whose end the run has handled before the restore.
func (r *run) hadEnded(step uint32) bool {
	p := r.pending(step)
	return p != nil && p.Kind == abi.RecordSleep && r.logged(&abi.Record{Step: step}, inputlog.Placed, 0) != 0
}

// noteRequest logs a service call, unless the run is repeating its past. The call may never get a result.
func (r *run) noteRequest(run uint64, step uint32) {
	if !r.driver.Scope.Plan.TimesRuns || r.machine.Past != nil {
		return
	}
	if position := r.machine.Position(step); position != 0 {
		r.noteTime(inputlog.Subject{Run: run, Turn: position}.Key(inputlog.Awaited, 0), 1)
	}
}

// noteOverdue logs the sleeps that have become due between the last turn and that of another event.
func (r *run) noteOverdue(event *abi.Record) {
	for _, p := range r.machine.Run.Open {
		if p.Step != event.Step && p.Due != 0 && p.Due < event.Time && p.Due >= r.lastEvent().Time {
			r.noteTime(inputlog.Subject{Run: r.machine.Run.ID, Turn: uint64(p.Due)}.Key(inputlog.Awaited, 0), 1)
		}
	}
}

// wasUnanswered reports whether the log has a service call or an overdue sleep, but not its result.
func (r *run) wasUnanswered(step uint32) bool {
	result := &abi.Record{Step: step}
	return step != 0 && r.logged(result, inputlog.Awaited, 0) != 0 && r.logged(result, inputlog.Placed, 0) == 0
}

// wasHandled reports whether an event had a turn before the restore, and whether the log can show that.
func (r *run) wasHandled(event *abi.Record) (handled, known bool) {
	p := r.pending(event.Step)
	if p == nil || r.machine.Past == nil || r.driver.Scope.Times.Empty() {
		return false, false
	}
	_, known = r.subjectOf(event)
	return r.logged(event, turnKind(p), 0) != 0, known
}

func (r *run) noteTime(key inputlog.TimeKey, value int64) {
	if first := r.driver.Scope.Times.Get(key); first == 0 || value < first {
		r.driver.Output.Input.NoteTime(key, value)
	}
}

// noteArrival logs the place of a signal or an update, which may never get a turn.
func (r *run) noteArrival(event *abi.Record, arrival int64) {
	if !r.driver.Scope.Plan.TimesRuns || event.Kind != abi.RecordResult || event.Step != 0 {
		return
	}
	if subject, known := r.subjectOf(event); known {
		r.noteTime(subject.Key(inputlog.Placed, 0), arrival)
	}
}

// Took logs a turn. It omits a delay that a failure has caused, because a fix may remove that, and the end of
// a cancelled step, because the cancellation must not wait for that.
func (r *run) Took(event *abi.Record, received, place int64) {
	if !r.driver.Scope.Plan.TimesRuns {
		return
	}
	if subject, known := r.subjectOf(event); known && event.Flags&abi.FlagCancelled == 0 {
		p := r.pending(event.Step)
		if p != nil && p.Due != 0 {
			r.noteSleep(p, inputlog.Handled, received)
			if r.machine.Run.Entries > 1 { // another event may have overtaken its timer
				place = max(place, r.lastEvent().Arrival())
			}
		}
		if p != nil {
			r.noteTime(subject.Key(turnKind(p), 0), place)
		}
		if r.past.took == 0 && event.Time != received && r.machine.Past == nil && r.stopped == (inputlog.Stop{}) {
			r.noteTime(subject.Key(inputlog.Delayed, received), event.Time)
		}
	}
	r.noteOverdue(event)
	if r.past.took != event.Time {
		r.message.Ext = inputlog.WithSent(r.message.Ext, event.Time)
	}
	r.past.took, r.past.run, r.past.progress = event.Time, r.machine.Run.ID, r.progress(event.Time)+1
}

// noteSleep logs the end of a sleep, or its cancellation. If that came after its due time, a replay leaves
// the sleep to the input log.
func (r *run) noteSleep(p *workflow.Pending, kind inputlog.TimeKind, at int64) {
	r.noteTime(r.sleepOf(p).Key(kind, 0), 1)
	if r.machine.Past == nil && at >= p.Due {
		r.noteTime(inputlog.Subject{Run: r.machine.Run.ID, Turn: uint64(p.Due)}.Key(inputlog.Received, 0), at)
	}
}
