package jobmanager

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/failpoint"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

const (
	// sweepEvery is how many epochs leave their files behind before the next sweep: one listing of the directory for
	// so many deletions.
	sweepEvery = 64
	// epochsMeasured is how many epochs a median is taken of.
	epochsMeasured = 64
)

// step drives the coordinator and does what it says.
func (j *master) step(ctx context.Context, e coordinator.Event) error {
	if j.coordinator == nil {
		return nil
	}
	actions := j.coordinator.Step(time.Now(), e)
	for i := 0; i < len(actions) && j.coordinator != nil; i++ {
		more, err := j.act(ctx, actions[i])
		if err != nil {
			return err
		}
		actions = append(actions, more...)
	}
	return nil
}

func (j *master) act(ctx context.Context, a coordinator.Action) ([]coordinator.Action, error) {
	switch a := a.(type) {
	case coordinator.Trigger:
		j.broadcast(&wire.Trigger{
			Attempt: j.attempt, Trigger: a.ID, Number: j.manifest.Number + 1, Switch: a.Request.Version, Final: a.Request.Final, Inline: j.inline(),
			Trace: j.trace.begin(ctx, j.env.config.Tracing, j),
		})
		j.schedule(time.Now().Add(coordinator.EpochTimeout))
	case coordinator.Commit:
		started := time.Now()
		if err := j.append(ctx, nextManifest(j.manifest, a.Epoch, j.takeCompacted(), time.Now())); err != nil {
			return nil, err
		}
		failpoint.Hit("manifest-written")
		j.trace.manifest(ctx, j.env.config.Tracing, started)
		j.trace.end(j.manifest.Number, "")
		j.measure(a.Epoch)
		if j.env.instruments != nil {
			j.ledger.commit(a.Epoch.Acks, j.manifest)
			j.env.instruments.phases(ctx, j, a.Epoch.Acks, j.committed.Sub(started), j.committed.Sub(a.Epoch.Started))
		}
		more := j.coordinator.Step(time.Now(), coordinator.Committed{Number: j.manifest.Number})
		j.epochCommitted(ctx, a.Epoch)
		return more, nil
	case coordinator.Complete:
		j.broadcast(&wire.Complete{Attempt: j.attempt, Trigger: a.ID, Number: j.manifest.Number, Folded: j.folded()})
	case coordinator.Abort:
		j.ledger.failed++
		j.trace.end(0, a.Reason)
		j.log.Warn("checkpoint failed", "trigger", a.ID, "err", a.Reason)
		j.note(eventlog.CheckpointFailed, a.Reason)
		j.broadcast(&wire.Abort{Attempt: j.attempt, Trigger: a.ID})
	case coordinator.Settle:
		if err := j.append(ctx, settledManifest(j.manifest, time.Now())); err != nil {
			return nil, err
		}
		return j.coordinator.Step(time.Now(), coordinator.Settled{}), nil
	case coordinator.GiveUp:
		j.failed(ctx, &wire.Failed{Attempt: j.attempt, Error: fmt.Sprintf("checkpoints fail: %s", a.Reason)}, lifecycle.TaskFailed)
	case coordinator.Wake:
		j.schedule(a.At)
	}
	return nil, nil
}

// inline is how many bytes of the next epoch its manifest would hold for each TaskManager.
func (j *master) inline() int {
	if j.manifest.Crowded() {
		return 0
	}
	return max(j.env.config.Inline, 0) / max(len(j.workers), 1)
}

func (j *master) broadcast(m wire.Message) {
	for w := range j.workers {
		j.env.endpoint.Send(w, m)
	}
}

func (j *master) measure(e *coordinator.Epoch) {
	j.committed = time.Now()
	j.epochTook = append(j.epochTook, j.committed.Sub(e.Started))
	if len(j.epochTook) > epochsMeasured {
		j.epochTook = j.epochTook[1:]
	}
}

// epochCommitted follows up on a commit: a version that has taken over, a fold that is due, files to sweep.
func (j *master) epochCommitted(ctx context.Context, e *coordinator.Epoch) {
	j.widest = 0 // the manifest names every lane that may have written
	unresolved := ""
	for _, ack := range e.Acks {
		unresolved = max(unresolved, ack.Unresolved)
	}
	j.starts.update(unresolved, time.Now())
	j.notify(ctx, lifecycle.CheckpointCommitted)
	if c := j.change; c.begun(j.record) && j.manifest.Version == c.version { // it runs, whatever the job is to do next
		j.finishChange(c.view(j.manifest.Number, !c.swap), nil)
	}
	if e.Request.Savepoint && j.saving != nil {
		j.saving.manifest = j.manifest
	}
	if e.Idle() {
		j.inbox.Put(j.finishIdle) // behind what this commit lets out
	}
	j.compact()
	if j.sinceSweep++; j.sinceSweep >= planted.Limit(sweepEvery, 6) {
		j.sweep(ctx)
	}
}

// sweep deletes manifests beyond those retained, and files that no manifest names, in background.
func (j *master) sweep(ctx context.Context) {
	if j.sweeping {
		return
	}
	j.sweeping, j.sinceSweep = true, 0
	inUse := j.namesInUse()
	newest, retain := j.manifest.Number, uint64(max(j.version().Job.Checkpoints.Retain, 1))
	oldest := newest + 1 - min(retain, newest) // fixed here, like inUse: a savepoint that begins meanwhile reads later manifests
	age := j.version().Job.Checkpoints.RetainFor
	manifests, left := j.manifests, j.leftBehind()
	j.env.background.Go(func() error {
		err := manifests.Reclaim(ctx, left)
		if err == nil && age > 0 {
			oldest, err = manifests.Since(ctx, time.Now().Add(-age), newest+1-min(functions.MaxRetain, newest), oldest)
		}
		if err == nil {
			err = manifests.Sweep(ctx, oldest, inUse)
		}
		j.inbox.Put(func(context.Context) error {
			j.sweeping = false
			if err != nil && ctx.Err() == nil {
				j.log.Warn("sweep failed", "err", err)
			}
			return nil
		})
		return nil
	})
}

// leftBehind says which files may go though no manifest has ever named them: what epochs, folds and attempts that failed have left. Of this
// attempt's, namesInUse knows those that a manifest may name yet; its segments are no matter of this, as all of them may be. What has a
// later term or attempt is of the next leader's tasks, if this one was replaced and does not know.
func (j *master) leftBehind() func(name string) bool {
	own, term, attempt := registry.FilesPrefix(j.record.UID), j.term, j.attempt.Attempt
	return func(name string) bool {
		for _, directory := range []string{"data/", "base/"} {
			if of, by, ok := makerOf(name, own+directory); ok {
				return of <= term && by <= attempt
			}
		}
		return olderFile(name, own+"spill/", attempt)
	}
}

// namesInUse says which files belong to the epoch or fold in progress: those of this attempt that are newer than any
// manifest. They carry term and attempt in their names. Of an attempt that began under another leader its segments are kept too,
// which no manifest may name yet, until the attempt ends.
func (j *master) namesInUse() func(name string) bool {
	data := fmt.Sprintf("%sdata/%d-%d-", registry.FilesPrefix(j.record.UID), j.term, j.attempt.Attempt)
	base := fmt.Sprintf("%sbase/%d-%d-", registry.FilesPrefix(j.record.UID), j.term, j.attempt.Attempt)
	spill, term, attempt := registry.FilesPrefix(j.record.UID)+"spill/", j.term, j.attempt.Attempt
	oldest := j.manifest.Number // folds and joins from here on may be under way
	for _, c := range []*compaction{j.fold, j.join} {
		if c != nil {
			oldest = min(oldest, c.started)
		}
	}
	read := maps.Clone(j.pinned) // by a savepoint under way, or by somebody who asked
	if j.saving != nil && j.saving.manifest != nil {
		read[j.saving.manifest] = true
	}
	wanted := map[string]bool{}
	for m := range read {
		for _, ref := range m.Files() {
			wanted[ref.Name] = true
		}
	}
	var undecided uint64 // triggers from here on are not decided
	if j.coordinator != nil {
		undecided = j.coordinator.LastTrigger()
	}
	return func(name string) bool {
		if wanted[name] {
			return true
		}
		if number, ok := fileNumber(name, data); ok {
			return number >= undecided
		}
		if of, ok := fileNumber(name, spill); ok {
			return of < term && !olderFile(name, spill, attempt)
		}
		number, ok := fileNumber(name, base)
		return ok && number >= oldest
	}
}

// olderFile says that a file was made by an attempt before this one, which may have begun in an earlier term.
func olderFile(name, prefix string, attempt uint64) bool {
	_, by, ok := makerOf(name, prefix)
	return ok && by < attempt
}

// makerOf reads the name of a file "<prefix><term>-<attempt>-...".
func makerOf(name, prefix string) (term, attempt uint64, ok bool) {
	if term, ok = fileNumber(name, prefix); ok {
		attempt, ok = fileNumber(name, fmt.Sprintf("%s%d-", prefix, term))
	}
	return term, attempt, ok
}

// fileNumber reads the number behind a prefix of a snapshot file's name.
func fileNumber(name, prefix string) (uint64, bool) {
	if len(name) <= len(prefix) || name[:len(prefix)] != prefix {
		return 0, false
	}
	var n uint64
	for _, c := range []byte(name[len(prefix):]) {
		if c < '0' || c > '9' {
			break
		}
		n = n*10 + uint64(c-'0')
	}
	return n, true
}

func clustersOf(job *functions.Job) map[string]bool {
	keys := map[string]bool{}
	for i := range job.Egresses {
		keys[wire.ClusterKey(job.Egresses[i].Cluster)] = true
	}
	for i := range job.Ingresses {
		keys[wire.ClusterKey(job.Ingresses[i].Cluster)] = true
	}
	return keys
}
