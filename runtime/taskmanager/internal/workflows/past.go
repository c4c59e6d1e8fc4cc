package workflows

import (
	"cmp"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// This file logs when a run gets and handles its events. After a restore, it is the run's workflow.Past:
// during the replay, and afterwards for as long as a held call keeps the run behind its first execution.

const (
	// awaitStep names the timer that limits how long events wait for a function or a child. After a fix,
	// its result may come much later than at first.
	awaitStep = outbound.NoticeStep + 1
	// repeatMillis is how long a sleep that had ended takes again after the replay, at most.
	repeatMillis = 1000
)

// past is what a run knows about its first execution during a batch.
type past struct {
	behind    bool  // the log has later turns than the run has taken
	late      bool  // a held call has delayed the run
	impatient bool  // the timer of awaitStep has fired
	arrival   int64 // see workflow.Past
	took      int64 // the time of the batch's last turn, or 0

	run      uint64 // of that turn, because it may have continued as new
	progress int64  // after that turn
}

// loadPast prepares the machine for a batch. The inputs of a run that an operator has delayed precede its
// deadlines, as after an outage, unless the log has their order.
func (r *run) loadPast() {
	s, m, head := r.driver.Scope, &r.machine, &r.machine.Run
	r.past = past{late: r.pause.stored && s.Report.Open || r.driver.Timers.Paused().Affects(r.message.Key)}
	m.Past, m.Now, m.HeldAt = nil, s.Now, s.HeldAt
	m.TimersDecide, m.CatchingUp = r.past.late, (s.CatchUp.Active || r.past.late) && s.HeldAt == 0
	if !s.Times.Empty() && head.Status != workflow.NotStarted && !head.Status.Finished() && head.Resets == 0 {
		last := -s.Times.Get(inputlog.Subject{Run: head.ID}.Key(inputlog.LastTurn, 0))
		r.past.behind = last != 0 && r.progress(r.lastEvent().Time) < last
	}
	if r.past.behind || s.BackdatesRuns() {
		r.enterPast()
	}
}

// progress orders the run's last turn, which has a time, among its turns in any execution.
func (r *run) progress(time int64) int64 {
	const bits = 20
	return time<<bits | int64(min(r.machine.Run.Entries, 1<<bits-1))
}

func (r *run) enterPast() {
	if m := &r.machine; m.Past == nil {
		m.Past, m.HeldAt, m.TimersDecide, m.CatchingUp = r, 0, true, false
	}
}

// lastEvent returns the event of the run's last turn, or the zero value.
func (r *run) lastEvent() *abi.Record {
	var e workflow.Entry
	if n := r.machine.Run.Entries; n > 0 {
		e, _ = workflow.ParseEntry(r.Get(workflow.ID{Kind: workflow.Journal, Number: n - 1})) // a replay reports damage
	}
	return &e.Event
}

func (r *run) pending(step uint32) *workflow.Pending {
	open := r.machine.Run.Open
	if i, found := slices.BinarySearchFunc(open, step, func(p workflow.Pending, step uint32) int { return cmp.Compare(p.Step, step) }); found {
		return &open[i]
	}
	return nil
}

// subjectOf is turnOf for inputlog.Times, in which a sleep is known by its due time.
func (r *run) subjectOf(event *abi.Record) (_ inputlog.Subject, known bool) {
	if p := r.pending(event.Step); p != nil && p.Kind == abi.RecordSleep {
		return inputlog.Subject{Run: r.machine.Run.ID, Turn: uint64(p.Due)}, p.Due != 0
	}
	subject, known := r.turnOf(event)
	subject.Run = cmp.Or(subject.Run, r.hash+uint64(r.message.Target))
	return subject, known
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

// turnKind returns the value that the log has if the run has handled an event of a step.
func turnKind(p *workflow.Pending) inputlog.TimeKind {
	if p.Kind == abi.RecordWait {
		return inputlog.Handled
	}
	return inputlog.Placed
}

// hadEnded reports whether a step is a sleep whose end the run has handled before the restore.
func (r *run) hadEnded(step uint32) bool {
	p := r.pending(step)
	return p != nil && p.Kind == abi.RecordSleep && r.logged(&abi.Record{Step: step}, inputlog.Placed, 0) != 0
}

// neverHandled reports whether the log shows that an event had no turn before the restore.
func (r *run) neverHandled(event *abi.Record) bool {
	p := r.pending(event.Step)
	if p == nil || r.machine.Past == nil || r.driver.Scope.Times.Empty() {
		return false
	}
	_, known := r.subjectOf(event)
	return known && r.logged(event, turnKind(p), 0) == 0
}

func (r *run) noteTime(key inputlog.TimeKey, value int64) {
	if first := r.driver.Scope.Times.Get(key); first == 0 || value < first {
		r.driver.Output.Input.NoteTime(key, value)
	}
}

// receiveTimed is receive at the time at which the run first got m.
func (r *run) receiveTimed(m *functions.Message) error {
	s, machine := r.driver.Scope, &r.machine
	if !s.Plan.TimesRuns {
		return r.receive(m)
	}
	event, sent := abi.Record{}, inputlog.SentIn(m.Ext)
	step, isResult := held.StepIn(m.Ext)
	if p := r.pending(step.Number); p != nil && p.Kind < abi.RecordSleep && step.Run == machine.Run.IDOf(p.Step) {
		event.Step = p.Step
	} else if !isResult && IsInput(m) {
		event.Ext = r.appendIdentity(nil, m)
	}
	first := r.logged(&event, inputlog.Received, sent)
	if first != 0 {
		r.past.arrival = r.logged(&event, inputlog.Placed, 0)
	}
	r.setTime(m, first, sent, isResult)
	defer func() { machine.Now, r.past.arrival = s.Now, 0 }()
	if subject, known := r.subjectOf(&event); known && first == 0 && machine.Now != 0 {
		r.noteTime(subject.Key(inputlog.Received, sent), machine.Now)
	}
	if r.finished && s.BackdatesRuns() && machine.Run.Expires <= machine.Now { // the replay holds all expiry
		r.conclude()
		machine.Purge()
		r.finished, r.stopped = false, inputlog.Stop{}
	}
	return r.receive(m)
}

// setTime gives the machine the time of an input, which is first if the log has it.
func (r *run) setTime(m *functions.Message, first, sent int64, isResult bool) {
	s, machine := r.driver.Scope, &r.machine
	delayed := r.past.behind && r.past.late
	if s.BackdatesRuns() && !delayed {
		machine.CatchingUp = machine.CatchingUp || s.FirstRun(m).CatchingUp
	}
	switch {
	case first != 0:
		machine.Now = first
	case isResult && sent <= 0 && delayed:
		machine.Now = 0 // the wait for the operator does not count
	case s.BackdatesRuns() && (sent <= 0 || !r.past.late):
		machine.Now = max(sent, s.FirstRun(m).From)
	case sent > 0 && sent < s.Report.Time && !s.Times.Empty():
		machine.Now = sent
	case r.past.behind && s.CatchUp.Active: // it follows what the run has yet to repeat, and precedes later deadlines
		r.past.arrival = (s.Report.Time+1)*1000 + int64(machine.Run.Entries) + int64(len(machine.Run.Inbox))
	default:
		return
	}
	if delayed && first == 0 && !isResult && r.past.arrival == 0 {
		r.past.arrival = machine.Now*1000 + 999 // after the results of that millisecond
	}
	r.enterPast()
}

func (r *run) Arrival() int64 { return r.past.arrival }

// Place omits a function or a child during the replay, which keeps their order itself. Events wait for a
// sleep that first lost its race while any call is held, as its timer does.
func (r *run) Place(p *workflow.Pending) (place int64, waits bool) {
	d := r.driver
	place = r.logged(&abi.Record{Step: p.Step}, inputlog.Placed, 0)
	switch {
	case p.Kind == abi.RecordSleep:
		if place == 0 && d.Calls.Holds.InJob() && d.Scope.Times.Lost(r.sleepOf(p)) {
			return p.Due * 1000, true
		}
		return place, false
	case place == 0 || p.Kind == abi.RecordCall && (r.past.impatient || d.Scope.FollowsLog && !r.past.late):
	case r.machine.Run.Entries <= 1 || place >= r.lastEvent().Arrival(): // otherwise an event has already overtaken it
		return place, true
	}
	return 0, false
}

func (r *run) Time(event *abi.Record) int64 {
	at := event.Time
	if p := r.pending(event.Step); p != nil && p.Due != 0 {
		at = cmp.Or(r.logged(event, inputlog.Received, 0), min(p.Due, r.driver.Scope.Now))
	}
	return max(at, r.logged(event, inputlog.Delayed, at), r.lastEvent().Time)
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

// Took logs a turn. It omits a delay that a failure has caused, because a fix may remove that.
func (r *run) Took(event *abi.Record, received, place int64) {
	if !r.driver.Scope.Plan.TimesRuns {
		return
	}
	if subject, known := r.subjectOf(event); known {
		p := r.pending(event.Step)
		if p != nil && p.Due != 0 {
			r.noteSleep(p, inputlog.Handled, received)
		}
		if p != nil {
			r.noteTime(subject.Key(turnKind(p), 0), place)
		}
		if r.past.took == 0 && event.Time != received && r.machine.Past == nil && r.stopped == (inputlog.Stop{}) {
			r.noteTime(subject.Key(inputlog.Delayed, received), event.Time)
		}
	}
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

// sleepOf is inputlog.SleepIn for the timer of p.
func (r *run) sleepOf(p *workflow.Pending) inputlog.Subject {
	return inputlog.Subject{Run: r.machine.Run.ID, Turn: r.machine.Position(p.Step)}
}

// savePast ends a batch. It sets the timer of awaitStep if the run's events may wait for a function or a child.
func (r *run) savePast() {
	head := &r.machine.Run
	if r.past.took != 0 {
		r.noteTime(inputlog.Subject{Run: r.past.run}.Key(inputlog.LastTurn, 0), -r.past.progress)
	}
	awaited := func(p workflow.Pending) bool {
		_, waits := r.Place(&p)
		return waits && p.Kind == abi.RecordCall
	}
	if r.machine.Past == nil || len(head.Inbox) == 0 || head.Status != workflow.Running || !slices.ContainsFunc(head.Open, awaited) {
		return
	}
	if _, _, found := r.timer(awaitStep); !found || r.past.took != 0 {
		r.SetTimer(head.ID, awaitStep, r.driver.Scope.Now+timers.MaxGrace)
	}
}

// postpone returns when the timer of a step fires. After the replay, its due time may have passed while a
// call was held. It then gets time for the work that it races with, like a timer that has waited.
func (r *run) postpone(run uint64, step uint32, due int64) int64 {
	s := r.driver.Scope
	if r.machine.Past == nil || s.FollowsLog {
		return due
	}
	grace := int64(timers.MaxGrace)
	if due > s.Now || s.Times.Get(inputlog.Subject{Run: run, Turn: uint64(due)}.Key(inputlog.Placed, 0)) != 0 {
		grace = repeatMillis
	}
	return max(due, s.Now+min(due-r.machine.Run.Updated, grace))
}
