package workflows

import (
	"cmp"
	"math"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// This file is the workflow.Past of a restored run: during the replay, and afterwards for as long as a held
// call keeps the run behind its first execution.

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
	earliest  int64 // likewise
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
	at := first
	if first != 0 {
		r.past.arrival = r.logged(&event, inputlog.Placed, 0)
	} else if r.past.behind && !s.FollowsLog && r.wasUnanswered(event.Step) { // it follows all that the run has yet to repeat
		at, r.past.arrival = s.Now, (s.Report.Time+1)*1000
	}
	r.setTime(m, at, sent, isResult)
	defer func() { machine.Now, r.past.arrival, r.past.earliest = s.Now, 0, 0 }()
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
	delayed, followsHeldCall := r.past.behind && r.past.late, !s.Times.Empty() && identity.TrailIn(m.Ext).Late()
	if s.BackdatesRuns() && !delayed {
		machine.CatchingUp = machine.CatchingUp || s.FirstRun(m).CatchingUp
	}
	switch {
	case first != 0:
		machine.Now = first
	case isResult && sent <= 0 && delayed:
		machine.Now = 0 // the wait for the operator does not count
	case s.BackdatesRuns() && (sent <= 0 || !delayed):
		machine.Now = max(sent, s.FirstRun(m).From)
	case sent > 0 && sent < s.Report.Time && (r.past.behind || followsHeldCall):
		machine.Now = sent
	case r.past.behind && (s.CatchUp.Active || !isResult && r.hasPostponedSleep()): // it follows what the run has yet to repeat, and precedes later deadlines
		machine.CatchingUp, r.past.earliest = true, (s.Report.Time+1)*1000
	case followsHeldCall && r.endsEarlierSleep(m):
	default:
		machine.CatchingUp = machine.CatchingUp || !isResult && r.hasPostponedSleep()
		return
	}
	if delayed && first == 0 && !isResult && r.past.earliest == 0 {
		r.past.earliest = machine.Now*1000 + 999 // after the results of that millisecond
	}
	r.enterPast()
}

// hasPostponedSleep reports whether the run has an overdue sleep to which postpone has given more time.
func (r *run) hasPostponedSleep() bool {
	s := r.driver.Scope
	return !s.Times.Empty() && slices.ContainsFunc(r.machine.Run.Open, func(p workflow.Pending) bool {
		if p.Due == 0 || p.Due > s.Now {
			return false
		}
		_, timer, found := r.timer(p.Step)
		return found && timer.Due > s.Now
	})
}

// endsEarlierSleep reports whether m ends a sleep that was due before the restore.
func (r *run) endsEarlierSleep(m *functions.Message) bool {
	step, _ := held.StepIn(m.Ext)
	p := r.pending(step.Number)
	return p != nil && p.Due != 0 && p.Due < r.driver.Scope.Report.Time
}

func (r *run) Arrival() (first, earliest int64) { return r.past.arrival, r.past.earliest }

func (r *run) Restored() int64 { return r.driver.Scope.Report.Time }

// Place omits a function or a child during the replay, which keeps their order itself. Events wait for a
// sleep that first lost its race while any call is held, as its timer does.
func (r *run) Place(p *workflow.Pending) (place int64, waits bool) {
	d := r.driver
	place = r.logged(&abi.Record{Step: p.Step}, inputlog.Placed, 0)
	switch {
	case p.Kind == abi.RecordSleep && r.wasUnanswered(p.Step): // events have overtaken it, so its timer decides
		return math.MaxInt64, false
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
