package workflows

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore"
)

// This file decides whether a run's output repeats earlier output; see tags.Quiet. The turns that a
// replayed message causes do, until the run handles a new signal or passes a place at which it had failed.

// mixesQuiet reports whether a run may have a replayed message and another one in a batch. Those must
// run apart, because a turn takes tags.Quiet from the run's last message.
func mixesQuiet(b *batch.Batch) bool {
	return b.NumGroups < b.Len && slices.ContainsFunc(b.Messages[:b.Len], func(m functions.Message) bool { return identity.IsQuiet(m.Ext) })
}

// publishOnWaking removes tags.Quiet from the timer that ends the run's suspension, if the run gets new input.
func (r *run) publishOnWaking(b *batch.Batch, g *batch.Group) error {
	d, head, isNew := r.driver, &r.machine.Run, false
	if !d.Scope.Restored || head.Status != workflow.Running || !head.Suspended() && head.Attempts == 0 {
		return nil
	}
	for at := g.First; at >= 0; at = b.Next[at] {
		ext := b.Messages[at].Ext
		isNew = isNew || !identity.IsQuiet(ext) && !onlyReads(string(abi.PseudoHeader(ext, abi.HeaderHandler)))
	}
	if !isNew {
		return nil
	}
	entries := []statestore.Entry{d.Timers.Cancel(r.group, r.message.Target, r.message.Key, timerToken(0))}
	if err := d.State.Read(d.Scope.Now, entries); err != nil || !entries[0].Present {
		return err
	}
	var timer timers.Delayed
	if e := entries[0]; timer.Parse(e.Key, e.Value) == nil && identity.IsQuiet(timer.Message.Ext) { // its firing reports damage
		timer.Message.Ext = identity.Without(timer.Message.Ext, tags.Quiet)
		e.Value = timer.AppendValue(nil)
		d.effects.Writes = append(d.effects.Writes, e)
	}
	return nil
}

// publish makes the run's further output in this batch new.
func (r *run) publish() {
	if identity.IsQuiet(r.message.Ext) {
		r.message.Ext = identity.Without(r.message.Ext, tags.Quiet)
	}
}

// mark adds the identity of a signal or an update to its extensions. A new one may wait in the inbox
// until replayed input lets the run handle it. For a further restore, it is unfinished until then.
func (r *run) mark(ext []byte, m *functions.Message) []byte {
	s := r.driver.Scope
	if s.Report.Open && (s.Report.Skips && !identity.IsQuiet(m.Ext) || s.Era != "" && s.Era.In(m.Ext)) {
		id := identity.Of(m)
		r.driver.Output.Input.NoteID(id[:], inputlog.Unfinished)
		return id.Append(identity.EraAfter(s.Report.Time).Append(ext))
	}
	if s.Plan.Job.RestorePoints.KeepInput && identity.Known(m) {
		return identity.Of(m).Append(ext)
	}
	return ext
}

// turn is the turn whose commands a run is applying.
type turn struct {
	entry  []byte        // in the journal
	before uint32        // the run's steps
	update inputlog.Stop // where an update had failed in it, or zero
}

// beginTurn takes the journal entry of a turn, before its commands are applied.
func (r *run) beginTurn(entry []byte) {
	s, head := r.driver.Scope, &r.machine.Run
	r.turn = turn{entry: entry, before: head.Steps}
	if stop, found := s.Stops[inputlog.Subject{Run: head.ID}]; found && !stop.Ended && head.Steps >= stop.Steps {
		r.pass(stop)
	}
	if s.Report.Time == 0 {
		return
	}
	e, _ := workflow.ParseEntry(entry) // the machine has just encoded it
	if id := functions.Ext(e.Event.Ext, tags.Origin); id != nil && functions.Ext(e.Event.Ext, tags.Era) != nil {
		r.driver.Output.Input.NoteID(id, inputlog.Finished)
		if identity.EraAfter(s.Report.Time).In(e.Event.Ext) || s.Unfinished[string(id)] {
			r.publish()
		}
	}
	if len(s.Stops) > 0 {
		if id, known := r.turnOf(&e.Event); known {
			r.turn.update = s.Stops[id]
		}
	}
}

// turnOf identifies a turn by its signal or update, or by the step whose result it handles.
func (r *run) turnOf(event *abi.Record) (_ inputlog.Subject, known bool) {
	run := r.machine.Run.ID
	if origin := functions.Ext(event.Ext, tags.Origin); origin != nil {
		return inputlog.Subject{Run: run, Turn: functions.Hash(origin)}, true
	}
	position := r.machine.Position(event.Step)
	return inputlog.Subject{Run: run, Turn: position}, position != 0
}

// endUpdate takes the result of an update. If its handler has failed, it logs where, for a later restore.
func (r *run) endUpdate(update int64, result *abi.Record) {
	d, failedBefore := r.driver, r.turn.update
	r.turn.update = inputlog.Stop{}
	if result.Flags&abi.FlagFailed == 0 {
		if failedBefore.Turn != 0 {
			r.pass(failedBefore)
		}
		return
	}
	if !d.Scope.Plan.Job.RestorePoints.KeepInput || identity.IsQuiet(r.message.Ext) {
		return
	}
	e, _ := workflow.ParseEntry(r.turn.entry) // there is none if the run refuses the update before any turn
	if slices.ContainsFunc(e.Commands, func(c workflow.Command) bool { return c.Kind == abi.RecordAnswer && c.Time == update }) {
		if id, known := r.turnOf(&e.Event); known {
			d.Output.Input.NoteStop(inputlog.Stop{Subject: id, Steps: r.machine.Run.Steps - r.turn.before}, inputlog.Unfinished)
		}
	}
}

// reach takes a step that the run makes, or math.MaxUint32 if it has completed.
func (r *run) reach(step uint32) {
	if stop, found := r.driver.Scope.Stops[inputlog.Subject{Run: r.machine.Run.ID}]; found && step > stop.Steps {
		r.pass(stop)
	}
	if stop := r.turn.update; stop.Turn != 0 && step > r.turn.before+stop.Steps {
		r.pass(stop)
	}
}

func (r *run) pass(stop inputlog.Stop) {
	r.publish()
	if r.passed != stop {
		r.passed = stop
		r.driver.Output.Input.NoteStop(stop, inputlog.Finished)
	}
}

// stop returns where the run has failed, or the zero value. A cancelled run stays where it had failed.
func (r *run) stop() inputlog.Stop {
	switch head := &r.machine.Run; {
	case head.Status == workflow.Cancelled:
		return r.stopped
	case head.Status == workflow.Failed, head.Status == workflow.Paused, head.Status == workflow.Running && head.Attempts > 0:
		return inputlog.Stop{Subject: inputlog.Subject{Run: head.ID}, Steps: head.Steps, Ended: head.Status == workflow.Failed}
	}
	return inputlog.Stop{}
}

// noteStop logs that the run has failed in this batch, or has recovered, for a later restore.
func (r *run) noteStop() {
	d, now, none := r.driver, r.stop(), inputlog.Stop{}
	if !d.Scope.Plan.Job.RestorePoints.KeepInput {
		return
	}
	if r.stopped != none && r.stopped != now {
		d.Output.Input.NoteStop(r.stopped, inputlog.Finished)
	}
	if now != none && (now != r.stopped || r.activated) && !identity.IsQuiet(r.message.Ext) {
		d.Output.Input.NoteStop(now, inputlog.Unfinished)
	}
}
