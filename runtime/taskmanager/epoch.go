package taskmanager

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/failpoint"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// unsettledSection names an ingress of which a task did not know every start when it sealed: after a recovery, partitions
	// without a position start as the job says, and not at 0 as those that appeared later.
	unsettledSection = "unsettled/"
	// settledSection names one of which a task knew them all, and had none: no position says that it has started.
	settledSection = "settled/"
	// retiredSection holds, for task 0, the positions of topics that only earlier versions read.
	retiredSection = "retired"
)

// epoch is one trigger in this worker: the snapshots of its tasks, and those of epochs that failed before it.
type epoch struct {
	trigger   uint64
	number    uint64 // of its manifest, should it be committed; 0 before the trigger has come
	snapshots []*snapshot
	carried   []*snapshot // of aborted epochs: their deltas, outboxes and replies join this one
	aborted   bool
	trace     *functions.Trace // of the epoch; nil: it is not traced
	written   bool             // its file is, or was tried to be
	ordered   bool             // the trigger has come, and with it what became of the epochs before
	final     bool             // it is the last one
	shared    bool             // the lanes of the first task take all its output
	inline    int              // bytes that the manifest would hold
	file      string           // that it is in
}

// collect takes one task's snapshot; with the last one, the worker writes its file and acknowledges.
func (w *worker) collect(ctx context.Context, s *snapshot) error {
	e := w.epoch(s.trigger)
	if e == nil {
		// Sealed by a barrier that overtook the trigger.
		e = &epoch{trigger: s.trigger}
		w.epochs, w.lastTrigger = append(w.epochs, e), max(w.lastTrigger, s.trigger)
	}
	e.snapshots = append(e.snapshots, s)
	if e.aborted {
		w.carried = append(w.carried, s)
	}
	return w.acknowledge(ctx, e)
}

// acknowledge writes an epoch whose snapshots are all in. One whose barrier was faster than its trigger waits for that: the
// word that the epoch before it failed, whose changes it takes along, comes on the trigger's way.
func (w *worker) acknowledge(ctx context.Context, e *epoch) error {
	if len(e.snapshots) < len(w.local) || e.aborted || !e.ordered && !planted.Is(planted.BarrierAheadOfItsTrigger) || e.written {
		return nil
	}
	e.written = true
	e.carried, w.carried = w.carried, nil
	if e.unwritten() {
		w.awaiting = e
		return nil
	}
	w.persist(ctx, e)
	return nil
}

// persist writes an epoch's file, and tells the JobManager.
func (w *worker) persist(ctx context.Context, e *epoch) {
	drain := w.chooseLanes(e)
	ack := &wire.Acknowledge{Attempt: w.attempt, Trigger: e.trigger, Lanes: w.laneOutputs(e), Drain: drain, Idle: e.idle(), Segments: e.segments()}
	for _, p := range w.publishers {
		if outbox := w.outbox(e, p); len(outbox) > 0 {
			p.prepare(e, outbox)
		}
	}
	var err error
	w.traceSeals(ctx, e)
	writing, written := time.Now(), w.epochSpan(ctx, e, "write")
	if err = w.write(ctx, e, ack); err != nil {
		ack.Error = err.Error()
	}
	ack.Write = time.Since(writing)
	written()
	failpoint.Hit("file-written")
	for _, lane := range ack.Lanes {
		if lane.Output {
			ack.Cost += publishCost
		}
	}
	for _, s := range e.snapshots {
		ack.Cost += s.sealing
		ack.Unresolved = max(ack.Unresolved, s.unresolved)
		ack.Seal = max(ack.Seal, s.sealing)
	}
	w.send(ack)
}

func (w *worker) epoch(trigger uint64) *epoch {
	for _, e := range w.epochs {
		if e.trigger == trigger {
			return e
		}
	}
	return nil
}

// publishCost stands for the CPU time of one short transaction, beside that of its records. It is an estimate: four requests,
// each with its scheduling.
const publishCost = 200 * time.Microsecond

// write makes the epoch's files durable, or hands them to the manifest when they are small. Cost is the CPU time it took: waiting
// for the disk costs none.
func (w *worker) write(ctx context.Context, e *epoch, ack *wire.Acknowledge) error {
	e.file = w.fileName(e, "")
	if w.writeInline(e, ack) {
		return nil
	}
	apart, parts := w.apart(e), []filePart{writeDeltas, w.writeRest}
	if apart {
		parts = []filePart{w.writeRest}
		ack.Delta.Name = w.fileName(e, ".delta")
		if err := w.create(ctx, ack.Delta.Name, &ack.Cost, func(out io.Writer) error { return fill(out, e, &ack.Delta, writeDeltas) }); err != nil {
			return err
		}
	}
	ack.File.Name = e.file
	return w.create(ctx, e.file, &ack.Cost, func(out io.Writer) error {
		err := fill(out, e, &ack.File, parts...)
		if e.changes() && !apart {
			ack.Delta = ack.File
		}
		if err == nil && planted.Is(planted.AcknowledgeBeforeSync) {
			early := *ack
			w.send(&early)
		}
		return err
	})
}

func (w *worker) fileName(e *epoch, suffix string) string {
	return fmt.Sprintf("%sdata/%d-%d-%d%s-%s", w.prefix, w.term.Load(), w.attempt.Attempt, e.trigger, suffix, w.manager.endpoint.Name())
}

// create makes a file durable, and adds the time that write takes to cost.
func (w *worker) create(ctx context.Context, name string, cost *time.Duration, write func(io.Writer) error) error {
	err := w.config.Storage.Create(ctx, name, func(out io.Writer) error {
		started := time.Now()
		defer func() { *cost += time.Since(started) }()
		return write(out)
	})
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// filePart writes some sections of an epoch.
type filePart func(*checkpoint.Writer, *epoch) error

// fill writes a whole snapshot file of these parts, and notes in ref what it says of it.
func fill(out io.Writer, e *epoch, ref *checkpoint.FileRef, parts ...filePart) error {
	file := checkpoint.NewWriter(out)
	for _, write := range parts {
		if err := write(file, e); err != nil {
			return err
		}
	}
	return file.Close(ref)
}

// writeInline makes an epoch's files for its manifest to hold: one of changes, which later manifests repeat until they are
// joined, and one of the rest, which is over with the next epoch. False when they are too large.
func (w *worker) writeInline(e *epoch, ack *wire.Acknowledge) bool {
	started := time.Now()
	delta := checkpoint.LimitedBuffer{Limit: e.inline}
	ref := checkpoint.FileRef{Name: e.file + "/delta"} // no TaskManager's name holds a slash
	if fill(&delta, e, &ref, writeDeltas) != nil {
		return false
	}
	rest := checkpoint.LimitedBuffer{Limit: e.inline - len(delta.Bytes())}
	if fill(&rest, e, &ack.File, w.writeRest) != nil {
		return false
	}
	ack.File.Name, ack.Inline = e.file, map[string][]byte{e.file: rest.Bytes()}
	if e.changes() {
		ack.Delta, ack.Inline[ref.Name] = ref, delta.Bytes()
	}
	ack.Cost = time.Since(started)
	return true
}

// changes says that something has changed in the state.
func (e *epoch) changes() bool {
	for s := range e.all {
		if len(s.delta.Blocks) > 0 {
			return true
		}
	}
	return false
}

// writeDeltas writes what has changed in the state, that of failed epochs first.
func writeDeltas(file *checkpoint.Writer, e *epoch) error {
	for s := range e.all {
		for _, block := range s.delta.Blocks {
			if err := file.Section(checkpoint.KindDelta, s.task, block.Group, "", block.Bytes); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeRest writes what an epoch holds beside changes: output, positions and messages.
func (w *worker) writeRest(file *checkpoint.Writer, e *epoch) error {
	if err := w.writeOutboxes(file, e); err != nil {
		return err
	}
	for _, s := range e.snapshots {
		if err := w.writeTask(file, s); err != nil {
			return err
		}
	}
	return nil
}

// all yields the snapshots of an epoch, behind those of failed epochs before it.
func (e *epoch) all(yield func(*snapshot) bool) {
	for _, list := range [][]*snapshot{e.carried, e.snapshots} {
		for _, s := range list {
			if !yield(s) {
				return
			}
		}
	}
}

func (w *worker) writeTask(file *checkpoint.Writer, s *snapshot) error {
	for i := range s.positions {
		if p := &s.positions[i]; len(p.State) > router.MaxStateBytes {
			return fmt.Errorf("ingress %s keeps %d bytes of state for %s[%d]; the limit is %d", p.Ingress, len(p.State), p.Topic, p.ID, router.MaxStateBytes)
		}
	}
	if len(s.positions) > 0 {
		positions, err := json.Marshal(s.positions)
		if err != nil {
			return err
		}
		if err := file.Section(checkpoint.KindPositions, s.task, 0, "", positions); err != nil {
			return err
		}
	}
	if s.task == 0 && w.retired != nil {
		if err := file.Section(checkpoint.KindMeta, s.task, 0, retiredSection, w.retired); err != nil {
			return err
		}
	}
	for _, ingress := range s.unsettled {
		if err := file.Section(checkpoint.KindMeta, s.task, 0, unsettledSection+ingress, nil); err != nil {
			return err
		}
	}
	for _, ingress := range s.settled {
		if err := file.Section(checkpoint.KindMeta, s.task, 0, settledSection+ingress, nil); err != nil {
			return err
		}
	}
	for cluster, chunks := range s.output.Unacked {
		if len(chunks) == 0 {
			continue
		}
		if err := file.Section(checkpoint.KindOutbox, s.task, 0, wire.SendSection+w.program.Clusters[cluster].Key, chunks...); err != nil {
			return err
		}
	}
	for _, queue := range []struct {
		kind  checkpoint.SectionKind
		parts []queue.Part
	}{{checkpoint.KindMailbox, s.mailbox}, {checkpoint.KindRecorded, queue.AppendRuns(nil, s.recorded)}, {checkpoint.KindQueued, s.queued}} {
		if err := writeQueue(file, s.task, queue.kind, queue.parts); err != nil {
			return err
		}
	}
	return nil
}

// writeQueue writes a queue, oldest first: a section of each run of messages, and one of references where segments stand.
func writeQueue(file *checkpoint.Writer, task int, kind checkpoint.SectionKind, parts []queue.Part) error {
	var runs [][]byte
	for len(parts) > 0 {
		runs = runs[:0]
		for len(parts) > 0 && !parts[0].Spilled() {
			runs = append(runs, parts[0].Run)
			parts = parts[1:]
		}
		if len(runs) > 0 {
			if err := file.Section(kind, task, 0, "", runs...); err != nil {
				return err
			}
		}
		var references []checkpoint.Segment
		for len(parts) > 0 && parts[0].Spilled() {
			references = append(references, parts[0].Reference())
			parts = parts[1:]
		}
		if len(references) == 0 {
			continue
		}
		body, err := checkpoint.EncodeSegments(references)
		if err != nil {
			return err
		}
		if err := file.Section(checkpoint.KindReferences, task, 0, kind.String(), body); err != nil {
			return err
		}
	}
	return nil
}

// complete lets the effects of a committed epoch out: replies, outboxes, consumer group offsets.
func (w *worker) complete(ctx context.Context, c *wire.Complete) error {
	e := w.epoch(c.Trigger)
	if e == nil {
		return fmt.Errorf("epoch of trigger %d is complete but unknown here", c.Trigger)
	}
	w.forgetThrough(c.Trigger)
	w.tellFolded(c.Folded)
	for s := range e.all { // also those of epochs before that failed: this one has committed them
		if s.delta.Committed != nil {
			s.delta.Committed(c.Number)
		}
	}
	for _, p := range w.publishers {
		if outbox := w.outbox(e, p); len(outbox) > 0 {
			w.unpublished++
			p.put(&publication{epoch: e.trigger, number: c.Number, outbox: outbox, trace: e.trace, links: w.links(e, p)})
		}
	}
	for s := range e.all {
		for i := range s.output.Replies {
			s.output.Replies[i].Answer.Epoch = c.Number
			w.manager.front.answer(s.output.Replies[i].Correlation, s.output.Replies[i].Answer)
		}
		w.latency.add(s.output.Samples)
		w.manager.instruments.Committed(ctx, w.job, s.output.Samples)
		s.delta.Release()
	}
	w.last = cut{e.file, c.Number, e.trigger}
	w.unresolved = ""
	for _, s := range e.snapshots {
		w.unresolved = max(w.unresolved, s.unresolved)
		w.final = w.final || s.final
		w.taskAt(s.task).ingress.Committed(s.positions)
	}
	if w.upcoming != nil && w.switched == w.upcoming.Version {
		w.linked = slices.DeleteFunc(w.linked, func(p *plan.Plan) bool { return p == w.program })
		w.program.Close() // every task has closed its instances, and switched
		w.program, w.upcoming = w.upcoming, nil
	}
	if w.settled != w.program.Version {
		w.settled = w.program.Version
		w.manager.front.settle(w)
	}
	w.reportFinished()
	return nil
}

// forgetThrough drops the epochs up to a decided trigger.
func (w *worker) forgetThrough(trigger uint64) {
	kept := w.epochs[:0]
	for _, e := range w.epochs {
		if e.trigger > trigger {
			kept = append(kept, e)
		}
	}
	w.epochs = kept
}

// abort keeps what a failed epoch sealed: it joins the next.
func (w *worker) abort(trigger uint64) {
	e := w.epoch(trigger)
	if e == nil || e.aborted {
		return
	}
	e.aborted = true
	if w.awaiting == e {
		w.awaiting = nil
	}
	for _, p := range w.publishers {
		p.discard(trigger)
	}
	if planted.Is(planted.DeltaDroppedAfterFailedCheckpoint) {
		return
	}
	w.carried = append(append(w.carried, e.carried...), e.snapshots...)
	e.carried = nil
}

// published is run in the worker's loop after a lane has published an epoch.
func (w *worker) published(p *publisher, number uint64) error {
	if w.closing {
		return nil // recovery finds it by its marker
	}
	w.unpublished--
	w.send(&wire.Published{Attempt: w.attempt, Lane: p.id, Number: number})
	w.reportFinished()
	return nil
}

// reportFinished tells that the final epoch is committed and everything of it is out.
func (w *worker) reportFinished() {
	w.ending.Store(w.final) // before unsent is read: whoever sends the last batch sees one or the other
	if w.final && w.unpublished == 0 && w.unsent.empty() && !w.reported {
		w.reported = true
		w.send(&wire.Finished{Attempt: w.attempt, Stats: w.stats()})
	}
}
