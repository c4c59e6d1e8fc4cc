package master

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobstore"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/runtime/jobmanager/internal/metrics"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// epochsMeasured is the number of epochs over which the median duration is taken.
const epochsMeasured = 64

// checkpointer carries out the coordinator's decisions, apart from writing manifests, and keeps the
// checkpoint statistics.
type checkpointer struct {
	*core
	tasks  *taskSet
	stored *storedBytes

	coordinator *coordinator.Coordinator // nil unless the phase is Active
	compactor   manifests.Compactor
	sweeper     manifests.Sweeper
	tidying     tidying
	gap         time.Duration // of the last Throttled
	foldFrom    uint64        // the checkpoint at which the inputs of the last large compaction expire
	starts      startGate
	aligner     aligner
	drain       callDrain

	committed time.Time // of the last epoch
	epochTook []time.Duration
	trace     metrics.EpochTrace

	overShare share.Excess // as of the last epoch

	unquiesced bool // records may have been refused after the last committed epoch
}

func (c *checkpointer) trigger(ctx context.Context, t coordinator.Trigger) {
	attempt := c.store.Attempt()
	c.tasks.broadcast(&wire.Trigger{
		Attempt: attempt, Trigger: t.ID, Number: c.store.Manifest().Number + 1,
		Switch: t.Request.Version, Final: t.Request.Final, Pause: t.Request.Pause > 0, Inline: c.inline(),
		Trace: c.trace.Begin(ctx, c.env.Tracing, c.handle.Name, attempt.Attempt),
	})
}

// inline returns how many bytes each TaskManager may store in the next manifest itself.
func (c *checkpointer) inline() int {
	if c.store.Manifest().Crowded() {
		return 0
	}
	return max(c.env.Inline, 0) / max(len(c.tasks.workers), 1)
}

// commit records an epoch whose manifest write began at started and has succeeded.
func (c *checkpointer) commit(ctx context.Context, e *coordinator.Epoch, started time.Time) []coordinator.Action {
	m := c.store.Manifest()
	c.trace.Manifest(ctx, c.env.Tracing, started)
	c.trace.End(m.Number, "")
	c.measure(e)
	c.stored.count(ctx) // tasks must have the new room when they learn of the commit
	c.chargeRequests(e)
	c.handle.Metrics.Committed(ctx, m, e, c.aligner.Result, started, c.committed)
	c.tasks.widest = 0 // the manifest lists every lane that may have written
	c.overShare = c.usersToRefuse(e)
	unresolved := ""
	for _, ack := range e.Acks {
		unresolved = max(unresolved, ack.Unresolved)
	}
	c.starts.update(unresolved, time.Now())
	c.coordinator.Step(time.Now(), c.throttle()) // returns no action while the epoch is open
	return c.coordinator.Step(time.Now(), coordinator.Committed{Number: m.Number})
}

// usersToRefuse merges the end users that the tasks reported with a committed epoch.
func (c *checkpointer) usersToRefuse(e *coordinator.Epoch) (excess share.Excess) {
	for _, ack := range e.Acks {
		excess.Add(ack.OverShare)
	}
	if !deadletter.Full(c.store.Manifest().Letters) {
		delete(excess, share.Letters)
	}
	return excess
}

func (c *checkpointer) measure(e *coordinator.Epoch) {
	c.committed = time.Now()
	c.epochTook = append(c.epochTook, c.committed.Sub(e.Started))
	if len(c.epochTook) > epochsMeasured {
		c.epochTook = c.epochTook[1:]
	}
}

// assignCompaction divides the compaction among the TaskManagers of a new or adopted attempt.
func (c *checkpointer) assignCompaction() {
	c.gap = 0
	c.compactor.Assign(c.tasks.workers, c.store.Manifest().KeyGroups, func(worker string) bool {
		return c.env.Endpoint.Supports(worker, wire.FeatureRangeCompaction)
	})
}

// backlog returns how far accumulated files slow the checkpoints.
func (c *checkpointer) backlog() manifests.Backlog {
	if c.coordinator == nil || c.store.Manifest() == nil {
		return manifests.Backlog{}
	}
	deltas, garbage := c.compactor.Backlog(c.store.Manifest()), c.sweeper.Backlog()
	if garbage.Gap > deltas.Gap {
		return garbage
	}
	return deltas
}

// throttle returns the event that applies the backlog to the coordinator.
func (c *checkpointer) throttle() coordinator.Throttled {
	c.gap = c.backlog().Gap
	return coordinator.Throttled{Gap: c.gap}
}

// maintain starts the compactions and the sweep that are due after a commit.
func (c *checkpointer) maintain(ctx context.Context, warming bool) {
	at := c.store.Head()
	c.compactor.Frugal = c.env.Quotas.LimitsStorage(c.store.Version().Job.Namespace)
	c.compactor.Compact(at, warming || at.Manifest.Number < c.foldFrom, func(worker string, f *wire.Fold) { c.env.Endpoint.Send(worker, f) })
	if c.sweeper.Due(at.Manifest) {
		c.sweep(ctx)
	}
}

// planSweep needs a claimed job that is active or idle, and no sweep in progress.
func (c *checkpointer) planSweep(retain functions.Checkpoints) func(context.Context) error {
	at, kept, undecided := c.store.Head(), c.store.Record().Points, uint64(0)
	if c.coordinator != nil {
		undecided = c.coordinator.LastTrigger()
	} else if at.Manifest.Final {
		undecided = math.MaxUint64
	}
	return c.sweeper.Plan(c.store.Log(), at, manifests.Keep{
		Checkpoints: retain, Unkept: c.store.Record().NextUnkept(c.store.Manifest()), InUse: at.NamesInUse(c.pinned, c.compactor.Outputs(), undecided),
		Points: func(ctx context.Context) (map[string][]checkpoint.FileRef, error) {
			return c.handle.PointFiles.Files(ctx, c.env.Storage, kept)
		},
	})
}

func (c *checkpointer) sweep(ctx context.Context) {
	sweep := c.planSweep(c.store.Version().Job.Checkpoints)
	c.env.Background.Go(func() error {
		if err := sweep(ctx); err != nil && ctx.Err() == nil {
			c.handle.log.Warn("cannot delete old checkpoint files; retrying later", "err", err)
		}
		return nil
	})
}

func (c *checkpointer) complete(a coordinator.Complete) {
	for worker := range c.tasks.workers {
		c.env.Endpoint.Send(worker, &wire.Complete{Attempt: c.store.Attempt(), Trigger: a.ID, Number: c.store.Manifest().Number, Folded: c.compactor.Folded(c.store.Head(), worker), EventTime: c.store.Manifest().EventTime,
			LettersFull: lettersFull(c.store) != "", OverShare: c.overShare, History: c.stored.history, Loads: c.store.Manifest().Loads, DelayFetches: a.DelayFetches})
	}
}

func (c *checkpointer) abort(a coordinator.Abort) {
	c.handle.Metrics.Failed(a.Reason)
	c.trace.End(0, a.Reason)
	c.handle.log.Warn("checkpoint failed", "trigger", a.ID, "err", a.Reason)
	c.tasks.broadcast(&wire.Abort{Attempt: c.store.Attempt(), Trigger: a.ID})
}

// measurePublish records the time from an outbox's commit to its publication.
func (c *checkpointer) measurePublish(ctx context.Context, p *wire.Published) {
	if c.coordinator == nil {
		return
	}
	if since, ok := c.coordinator.CommittedAt(p.Lane, p.Number); ok {
		c.handle.Metrics.Published(ctx, p.Number, time.Since(since))
	}
}

// unpublishedThrough reports whether output of an epoch up to number may be unpublished.
func (c *checkpointer) unpublishedThrough(number uint64) bool {
	if c.coordinator == nil {
		return c.store.Manifest() == nil || manifests.HasUnpublished(c.store.Manifest())
	}
	oldest, _, ok := c.coordinator.OldestUnpublished()
	return ok && oldest <= number
}

// startGrace is how long resolving start offsets may take before a job is reported as waiting.
const startGrace = 5 * time.Second

// startGate keeps a job from being reported as running until a checkpoint holds the start and end
// offsets of its ingresses. Before that, a recovery would resolve "latest" again and skip records.
// The zero value is open. A copy may be used by another goroutine to wait.
type startGate struct {
	ingress string // an ingress whose offsets are missing; empty if the gate is open
	since   time.Time
	opened  chan struct{}
}

// update records an ingress whose offsets are not durable, or opens the gate if ingress is empty.
func (g *startGate) update(ingress string, now time.Time) {
	switch {
	case g.open() && ingress != "":
		g.since, g.opened = now, make(chan struct{})
	case !g.open() && ingress == "":
		close(g.opened)
	}
	g.ingress = ingress
}

func (g *startGate) open() bool { return g.ingress == "" }

// waiting returns what the job is waiting for, once that has taken longer than startGrace.
func (g *startGate) waiting(now time.Time) string {
	if g.open() || now.Sub(g.since) < startGrace {
		return ""
	}
	return fmt.Sprintf("the start and end offsets of ingress %s; check that all its partitions have a leader", g.ingress)
}

// await blocks until the gate opens or startGrace passes. It returns what the job still waits for.
func (g *startGate) await(ctx context.Context) string {
	if g.open() {
		return ""
	}
	select {
	case <-g.opened:
		return ""
	case <-time.After(startGrace):
	case <-ctx.Done():
	}
	return g.waiting(g.since.Add(startGrace))
}

// lettersFull returns why stored dead letters keep the job from taking input, or "".
func lettersFull(s *jobstore.Store) string {
	if s.Manifest() == nil || !deadletter.Full(s.Manifest().Letters) {
		return ""
	}
	if job := &s.Version().Job; job.UsesKafka() || !deadletter.PauseInput(job, s.Manifest().Letters) {
		return ""
	}
	sum := deadletter.Sum(s.Manifest().Letters)
	return fmt.Sprintf("input is paused by %d stored dead letters of %d MiB (the limit is %d or %d MiB); redrive or delete them with weir dlq",
		sum.Stored, sum.Bytes>>20, deadletter.MaxStored, deadletter.MaxStoredBytes>>20)
}
