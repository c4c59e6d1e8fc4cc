package workflows

import (
	"math"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// This file decides whether a turn of a run repeats earlier output; see tags.Quiet. It does if a replay
// has caused its event, unless the run had not handled that event, or now passes a place at which it had failed.

// mixesQuiet reports whether a run may have a replayed message and another one in a batch. Those must run
// apart, because a signal that arrives after a turn would look like one that has waited for it.
func mixesQuiet(b *batch.Batch) bool {
	return b.NumGroups < b.Len && slices.ContainsFunc(b.Messages[:b.Len], func(m functions.Message) bool { return identity.IsQuiet(m.Ext) })
}

// appendIdentity adds the identity of a signal or an update to its extensions.
func (r *run) appendIdentity(ext []byte, m *functions.Message) []byte {
	if r.driver.Scope.Plan.Job.RestorePoints.KeepInput && identity.Known(m) {
		return identity.Of(m).Append(ext)
	}
	return ext
}

// Mark lets an event remember whether it is replayed or new, because it may wait in the inbox.
func (r *run) Mark(event abi.Record, arrival int64) []byte {
	r.noteArrival(&event, arrival)
	s, ext, quiet := r.driver.Scope, event.Ext, identity.IsQuiet(r.message.Ext)
	if r.early && event.Step != 0 {
		quiet = r.fireEarly(event.Step)
	}
	quiet = quiet || r.hadEnded(event.Step)
	if !s.Report.Skips || !s.Report.Exists(s.Now) || identity.EraAfter(s.Report.Time).In(ext) {
		return ext
	}
	ext = identity.Without(ext, tags.Quiet) // a reset returns earlier events to the inbox
	if quiet {
		return functions.AppendExt(ext, tags.Quiet, nil)
	}
	return identity.EraAfter(s.Report.Time).Replace(ext)
}

// Waiting logs that an event is unfinished while it waits in the inbox, for a later restore.
func (r *run) Waiting(event workflow.ID, waits bool) {
	if !r.driver.Scope.Plan.Job.RestorePoints.KeepInput {
		return
	}
	kind := inputlog.Finished
	if waits {
		kind = inputlog.Unfinished
	}
	e, err := workflow.ParseEntry(r.Get(event))
	if id, known := r.turnOf(&e.Event); err == nil && known && !identity.IsQuiet(e.Event.Ext) {
		r.driver.Output.Input.NoteStop(inputlog.Stop{Subject: id}, kind)
	}
}

// setQuiet decides about the run's further output in this batch.
func (r *run) setQuiet(quiet bool) {
	switch ext := r.message.Ext; {
	case quiet == identity.IsQuiet(ext):
	case quiet:
		r.message.Ext = functions.AppendExt(slices.Clip(ext), tags.Quiet, nil)
	default:
		r.message.Ext = identity.Without(ext, tags.Quiet)
	}
}

// turn is the turn whose commands a run is applying.
type turn struct {
	entry  []byte        // in the journal
	loaded uint32        // the run's steps before this batch
	made   []bool        // for each later step, whether its turn has ended quiet
	before uint32        // the run's steps before this turn
	update inputlog.Stop // where an update had failed in it, or zero
	quiet  bool          // what the turn was before it passed that place
}

// beginTurn takes the journal entry of a turn, before its commands are applied. An event from before the
// restore follows the message that has woken the run, and one that has waited for a step follows that step.
func (r *run) beginTurn(entry []byte) {
	s, head := r.driver.Scope, &r.machine.Run
	r.turn = turn{entry: entry, loaded: r.turn.loaded, made: r.turn.made, before: head.Steps}
	if s.Report.Time == 0 && len(s.Stops) == 0 {
		return
	}
	for r.turn.loaded+uint32(len(r.turn.made)) < head.Steps {
		r.turn.made = append(r.turn.made, identity.IsQuiet(r.message.Ext))
	}
	e, _ := workflow.ParseEntry(entry) // the machine has just encoded it
	handled, known := r.wasHandled(&e.Event)
	switch event := &e.Event; {
	case identity.EraAfter(s.Report.Time).In(event.Ext):
		r.setQuiet(false)
	case !identity.IsQuiet(event.Ext) && known: // the restore point has it in the inbox
		r.setQuiet(handled && s.Report.Skips && s.Report.Exists(s.Now))
	case event.Step <= r.turn.loaded:
		r.setQuiet(identity.IsQuiet(r.input.Ext) || identity.IsQuiet(event.Ext) && s.Report.Skips && s.Report.Exists(s.Now))
	case event.Step-r.turn.loaded <= uint32(len(r.turn.made)):
		r.setQuiet(r.turn.made[event.Step-r.turn.loaded-1])
	}
	if head.Cancelled && identity.IsQuiet(r.message.Ext) && r.newlyCancelled() {
		r.setQuiet(false)
	}
	if len(s.Stops) == 0 {
		return
	}
	if stop, found := s.Stops[inputlog.Subject{Run: head.ID}]; found && !stop.Ended && head.Steps >= stop.Steps {
		r.pass(stop)
	}
	if id, known := r.turnOf(&e.Event); known {
		if stop, found := s.Stops[id]; stop.Ended {
			r.turn.update, r.turn.quiet = stop, identity.IsQuiet(r.message.Ext)
		} else if found {
			r.pass(stop)
		}
	}
}

// newlyCancelled reports whether the run has handled a cancellation that came after the restore. What it
// does from then on is no repeat, whichever event it handles.
func (r *run) newlyCancelled() bool {
	for n := r.machine.Run.Entries; n > 0; n-- {
		if e, err := workflow.ParseEntry(r.Get(workflow.ID{Kind: workflow.Journal, Number: n - 1})); err == nil && e.Event.Kind == abi.RecordCancel {
			return identity.EraAfter(r.driver.Scope.Report.Time).In(e.Event.Ext)
		}
	}
	return false
}

// turnOf identifies a turn by its signal or update, or by the step whose result it handles.
func (r *run) turnOf(event *abi.Record) (_ inputlog.Subject, known bool) {
	if origin := functions.Ext(event.Ext, tags.Origin); origin != nil { // it can precede the run's start
		return inputlog.Subject{Turn: functions.Hash(origin)}, true
	}
	position := r.machine.Position(event.Step)
	if event.Kind == abi.RecordStart {
		position = math.MaxUint64
	}
	return inputlog.Subject{Run: r.machine.Run.ID, Turn: position}, position != 0
}

// endUpdate takes the result of an update. If its handler has failed, it logs where, for a later restore.
func (r *run) endUpdate(update int64, result *abi.Record) {
	d, before, failed := r.driver, r.turn.update, result.Flags&abi.FlagFailed != 0
	r.turn.update = inputlog.Stop{}
	if before.Turn != 0 && !failed {
		r.pass(before)
	}
	if failed && d.Scope.Plan.Job.RestorePoints.KeepInput && !identity.IsQuiet(r.message.Ext) {
		e, _ := workflow.ParseEntry(r.turn.entry) // there is none if the run refuses the update before any turn
		at := slices.IndexFunc(e.Commands, func(c workflow.Command) bool { return c.Kind == abi.RecordAnswer && c.Time == update })
		if id, known := r.turnOf(&e.Event); known && at >= 0 {
			stop := inputlog.Stop{Subject: id, Steps: r.machine.Run.Steps - r.turn.before, Ended: true}
			stop.Followed = slices.ContainsFunc(e.Commands[at:], func(c workflow.Command) bool { return c.Step > r.machine.Run.Steps })
			d.Output.Input.NoteStop(stop, inputlog.Unfinished)
		}
	}
	if before.Followed {
		r.setQuiet(r.turn.quiet)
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
	r.setQuiet(false)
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
