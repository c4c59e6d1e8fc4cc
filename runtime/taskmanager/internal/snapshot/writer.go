package snapshot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/weir-run/weir/internal/base/commitpath"
	"github.com/weir-run/weir/internal/base/failpoint"
	"github.com/weir-run/weir/internal/base/storagewatch"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// settledSection marks a resolved ingress that has no position to show it.
	settledSection = "settled/"
	// retiredSection holds, for task 0, the positions of topics that only earlier versions read.
	retiredSection = offsets.RetiredSection
)

// publishCost estimates the CPU time of a Kafka transaction without its records: four requests.
const publishCost = 200 * time.Microsecond

// Writer writes a worker's epochs and acknowledges them to the JobManager.
type Writer struct {
	Job      string
	Storage  checkpoint.Storage
	Name     func(id string) string // returns the unique file name for an ID
	Send     func(wire.Message)
	Tracing  *telemetry.Tracing
	Clusters []*plan.Cluster
	Retired  []byte // body of retiredSection; nil if there is none
	// SplitBytes is the output size above which state changes get their own file. That costs two syncs
	// but saves a later merge to free the output's space, which is worth 5% of throughput. Zero or less
	// never splits.
	SplitBytes int
}

// Write writes an epoch, completes ack with the outcome and sends it. The caller has filled in the
// attempt and the lanes.
func (w *Writer) Write(ctx context.Context, e *Epoch, ack *wire.Acknowledge) {
	ack.Trigger, ack.Idle, ack.Segments = e.Trigger, e.idle(), e.segments()
	w.traceSeals(ctx, e)
	started, endSpan := time.Now(), w.span(ctx, e, "write")
	if err := w.write(ctx, e, ack); err != nil {
		ack.Error = err.Error()
		wire.ReportStorage(ack.Attempt, storagewatch.From(ctx), w.Send)
	}
	ack.Requests = new(storagewatch.From(ctx).Take())
	ack.Quiet, ack.Progress = e.quiet(), e.progress()
	ack.InFlight = e.inFlight()
	describeInput(e, ack)
	ack.Totals, ack.PausedRuns, ack.Differences = &checkpoint.Totals{}, new(int64), e.differences()
	for s := range e.All {
		ack.Totals.Add(&s.Totals)
		*ack.PausedRuns += s.PausedRuns
		ack.Code.Merge(s.Code)
		for _, raised := range s.Warnings {
			ack.Warnings = ack.Warnings.With(raised)
		}
		ack.PagedMaps = ack.PagedMaps || s.PagedMaps
		ack.WindowTransfers = ack.WindowTransfers || s.Transfers
	}
	ack.Write = time.Since(started)
	endSpan()
	failpoint.Hit("file-written")
	for _, lane := range ack.Lanes {
		if lane.Output {
			ack.Cost += publishCost
		}
	}
	for _, s := range e.Snapshots {
		ack.Cost += s.Sealing
		ack.Loads.Add(s.Loads)
		ack.Overdue.Add(s.Overdue)
		ack.Cursors = s.Cursors.With(ack.Cursors)
		ack.Unresolved = max(ack.Unresolved, s.Unresolved)
		ack.Seal = max(ack.Seal, s.Sealing)
	}
	w.Send(ack)
}

// write makes the epoch's files durable, or inlines them in ack if they are small. It adds the CPU
// time, but not the wait for storage, to ack.Cost.
func (w *Writer) write(ctx context.Context, e *Epoch, ack *wire.Acknowledge) error {
	id := strconv.FormatUint(e.Trigger, 10)
	e.file = w.Name(id)
	if w.writeInline(e, ack) {
		return nil
	}
	split := w.SplitBytes > 0 && e.OutputBytes() > w.SplitBytes && e.changes()
	parts := []filePart{writeDeltas, w.writeRest, writeInput}
	if split {
		parts = []filePart{w.writeRest, writeInput}
		ack.Delta.Name = w.Name(id + ".delta")
		if err := w.create(ctx, ack.Delta.Name, &ack.Cost, func(out io.Writer) error { return fill(out, e, &ack.Delta, writeDeltas) }); err != nil {
			return err
		}
	}
	ack.File.Name = e.file
	return w.create(ctx, e.file, &ack.Cost, func(out io.Writer) error {
		err := fill(out, e, &ack.File, parts...)
		if e.changes() && !split {
			ack.Delta = ack.File
		}
		return err
	})
}

// create makes a file durable, and adds the time that write takes to cost.
func (w *Writer) create(ctx context.Context, name string, cost *time.Duration, write func(io.Writer) error) error {
	timed := func(out io.Writer) error {
		started := time.Now()
		defer func() { *cost += time.Since(started) }()
		return write(out)
	}
	err := w.Storage.Create(commitpath.Write.On(ctx), name, timed)
	if errors.Is(err, commitpath.ErrLost) { // a copy that arrives late is swept like any unused file
		err = w.Storage.Create(ctx, name, timed)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// filePart writes some sections of an epoch.
type filePart func(*checkpoint.Writer, *Epoch) error

// fill writes a complete file from parts and describes it in ref.
func fill(out io.Writer, e *Epoch, ref *checkpoint.FileRef, parts ...filePart) error {
	file := checkpoint.NewWriter(out)
	for _, write := range parts {
		if err := write(file, e); err != nil {
			return err
		}
	}
	return file.Close(ref)
}

// writeInline encodes the epoch for its manifest, or returns false if it is too large. State
// changes are a separate file, because later manifests repeat them until they are merged.
func (w *Writer) writeInline(e *Epoch, ack *wire.Acknowledge) bool {
	started := time.Now()
	delta := checkpoint.LimitedBuffer{Limit: e.inline}
	ref := checkpoint.FileRef{Name: e.file + "/delta"} // TaskManager names contain no slash
	if fill(&delta, e, &ref, writeDeltas) != nil {
		return false
	}
	rest := checkpoint.LimitedBuffer{Limit: e.inline - len(delta.Bytes())}
	if fill(&rest, e, &ack.File, w.writeRest) != nil {
		return false
	}
	files := map[string][]byte{e.file: rest.Bytes()}
	if !inlineInput(e, ack, files, rest.Limit-len(rest.Bytes())) {
		return false
	}
	ack.File.Name, ack.Inline = e.file, files
	if e.changes() {
		ack.Delta, ack.Inline[ref.Name] = ref, delta.Bytes()
	}
	ack.Cost = time.Since(started)
	return true
}

// writeDeltas writes the state changes, oldest first.
func writeDeltas(file *checkpoint.Writer, e *Epoch) error {
	for s := range e.All {
		for _, block := range s.Delta.Blocks {
			if err := file.Section(checkpoint.KindDelta, s.Task, block.Group, "", block.Bytes); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeRest writes the output, positions and messages.
func (w *Writer) writeRest(file *checkpoint.Writer, e *Epoch) error {
	if err := w.writeOutboxes(file, e); err != nil {
		return err
	}
	for _, s := range e.Snapshots {
		if err := w.writeTask(file, s); err != nil {
			return err
		}
	}
	return nil
}

func (w *Writer) writeOutboxes(file *checkpoint.Writer, e *Epoch) error {
	for s := range e.All {
		for cluster, chunks := range s.Output.Outboxes {
			if len(chunks) == 0 {
				continue
			}
			task := e.Carrier(s)
			if err := file.Section(checkpoint.KindOutbox, task, 0, w.Clusters[cluster].LaneID(task), chunks...); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *Writer) writeTask(file *checkpoint.Writer, s *Snapshot) error {
	for i := range s.Positions {
		if p := &s.Positions[i]; len(p.State) > router.MaxStateBytes {
			return fmt.Errorf("ingress %s keeps %d bytes of state for %s[%d]; the limit is %d", p.Ingress, len(p.State), p.Topic, p.ID, router.MaxStateBytes)
		}
	}
	if len(s.Positions) > 0 {
		positions, err := json.Marshal(s.Positions)
		if err != nil {
			return err
		}
		if err := file.Section(checkpoint.KindPositions, s.Task, 0, "", positions); err != nil {
			return err
		}
	}
	if s.Task == 0 && w.Retired != nil {
		if err := file.Section(checkpoint.KindMeta, s.Task, 0, retiredSection, w.Retired); err != nil {
			return err
		}
	}
	for _, ingress := range s.Unsettled {
		if err := file.Section(checkpoint.KindMeta, s.Task, 0, offsets.UnsettledSection+ingress, nil); err != nil {
			return err
		}
	}
	for _, ingress := range s.Settled {
		if err := file.Section(checkpoint.KindMeta, s.Task, 0, settledSection+ingress, nil); err != nil {
			return err
		}
	}
	for cluster, chunks := range s.Output.Unacked {
		if len(chunks) == 0 {
			continue
		}
		if err := file.Section(checkpoint.KindOutbox, s.Task, 0, wire.SendSection+w.Clusters[cluster].Key, chunks...); err != nil {
			return err
		}
	}
	for _, queue := range []struct {
		kind  checkpoint.SectionKind
		parts []queue.Part
	}{{checkpoint.KindMailbox, s.Mailbox}, {checkpoint.KindRecorded, queue.AppendRuns(nil, s.Recorded)}, {checkpoint.KindQueued, s.Queued}} {
		if err := writeQueue(file, s.Task, queue.kind, queue.parts); err != nil {
			return err
		}
	}
	return nil
}

// writeQueue writes a queue in order, as alternating sections of messages and segment references.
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

// span starts a span if the epoch is traced.
func (w *Writer) span(ctx context.Context, e *Epoch, name string) (end func()) {
	if e.Trace == nil {
		return func() {}
	}
	span := w.Tracing.Start(ctx, e.Trace, name, trace.WithAttributes(monitor.JobKey.String(w.Job)))
	return func() { span.End() }
}

// traceSeals records how long each task paused for its seal.
func (w *Writer) traceSeals(ctx context.Context, e *Epoch) {
	if e.Trace == nil {
		return
	}
	for _, s := range e.Snapshots {
		span := w.Tracing.Start(ctx, e.Trace, "seal", trace.WithTimestamp(s.Began), trace.WithAttributes(monitor.JobKey.String(w.Job), monitor.TaskKey.Int(s.Task)))
		span.End(trace.WithTimestamp(s.Began.Add(s.Sealing)))
	}
}
