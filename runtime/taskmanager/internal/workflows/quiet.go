package workflows

import (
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

// This file decides whether a run's output repeats earlier output; see tags.Quiet. A batch of replayed
// input does, until the run handles a new signal or passes the place at which it had failed.

// inheritQuiet gives the cause of a run's effects tags.Quiet if all its inputs in a batch have that. Any
// of them may cause the output, and so may those that arrive before a suspended run continues.
func (r *run) inheritQuiet(b *batch.Batch, g *batch.Group) error {
	var repeated, isNew bool
	for at := g.First; at >= 0; at = b.Next[at] {
		if ext := b.Messages[at].Ext; identity.IsQuiet(ext) {
			repeated = true
		} else if !onlyReads(string(abi.PseudoHeader(ext, abi.HeaderHandler))) {
			isNew = true
		}
	}
	if quiet := repeated && !isNew; quiet != identity.IsQuiet(r.message.Ext) {
		r.message.Ext = identity.Without(r.message.Ext, tags.Quiet)
		if quiet {
			r.message.Ext = functions.AppendExt(r.message.Ext, tags.Quiet, nil)
		}
	}
	if head := &r.machine.Run; isNew && r.driver.Scope.Restored && head.Status == workflow.Running && (head.Suspended() || head.Attempts > 0) {
		return r.publishOnWaking()
	}
	return nil
}

// publishOnWaking removes tags.Quiet from the timer that ends the run's suspension.
func (r *run) publishOnWaking() error {
	d := r.driver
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

// markNew marks the extensions of a new signal or update, which may wait in the inbox until replayed
// input lets the run handle it. For a further restore, it is unfinished until then.
func (r *run) markNew(ext []byte, m *functions.Message) []byte {
	s := r.driver.Scope
	isNew := s.Report.Skips && !identity.IsQuiet(m.Ext) || s.Era != "" && s.Era.In(m.Ext)
	if !isNew || !s.Report.Open {
		return ext
	}
	id := identity.Of(m)
	r.driver.Output.Input.NoteID(id[:], inputlog.Unfinished)
	return id.Append(identity.EraAfter(s.Report.Time).Append(ext))
}

// beginTurn takes the journal entry of a turn, before its commands are applied.
func (r *run) beginTurn(entry []byte) {
	s, head := r.driver.Scope, &r.machine.Run
	if stop, found := s.Stops[head.ID]; found && !stop.Ended && head.Steps >= stop.Steps {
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
}

// reach takes a step that the run makes, or math.MaxUint32 if it has completed.
func (r *run) reach(step uint32) {
	if stop, found := r.driver.Scope.Stops[r.machine.Run.ID]; found && step > stop.Steps {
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
		return inputlog.Stop{Run: head.ID, Steps: head.Steps, Ended: head.Status == workflow.Failed}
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
