package shadows

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// shadowSavepoint, followed by the live job's UID, names the savepoint that the forks start from.
	shadowSavepoint = "shadow-"
	// forkPoll is the interval at which a running fork is checked.
	forkPoll = 50 * time.Millisecond
	// removeRetry is the pause after a failure to remove a shadow.
	removeRetry = 5 * time.Second
)

// shadowForks creates, runs and removes the two jobs and the savepoint of a shadow.
type shadowForks struct {
	*Config
	job, savepoint string
}

// create takes the savepoint and stores both forks as stopped jobs.
func (f *shadowForks) create(ctx context.Context, next *functions.Job) (*registry.Shadow, error) {
	if err := f.removeOnce(ctx); err != nil {
		return nil, err
	}
	if _, err := f.Control.CreateSavepoint(ctx, f.job, f.savepoint); err != nil {
		return nil, err
	}
	saved, err := f.Savepoints.CheckRestore(ctx, next, f.savepoint, true)
	if err != nil {
		return nil, err
	}
	base := saved.Spec()
	next = jobspec.WithRules(next, base.Compatibility)
	spec := &registry.Shadow{CreatedAt: time.Now(), LiveUID: saved.UID, BaseVersion: saved.Version, Base: *base, Next: *next}
	if spec.Start, err = f.replayPositions(ctx, saved.Manifest(), base); err != nil {
		return nil, err
	}
	names := shadow.WithDigests(&saved.Dictionary, next)
	if err := cmp.Or(checkShadow(base, next), stored.Room(names, next)); err != nil { // the job may have changed since the first check
		return nil, err
	}
	from := registry.Origin{Savepoint: saved.Name, Versions: saved.Versions}
	if err := f.Deployer.CreateFork(ctx, shadow.Fork(base, shadow.Baseline, base.Parallelism), &names, from); err != nil {
		return nil, err
	}
	from.Shadow = spec
	if err := f.Deployer.CreateFork(ctx, shadow.Fork(next, shadow.Candidate, base.Parallelism), &names, from); err != nil {
		return nil, err
	}
	return spec, nil
}

// replayPositions returns the positions of replayable ingresses in a checkpoint. It fails if a
// topic has none, because the forks would then choose their own.
func (f *shadowForks) replayPositions(ctx context.Context, m *checkpoint.Manifest, job *functions.Job) (positions []router.Position, _ error) {
	all, err := offsets.Positions(ctx, f.Storage, m)
	if err != nil {
		return nil, err
	}
	for _, in := range job.Ingresses {
		if !in.Replayable() {
			continue
		}
		own := slices.DeleteFunc(slices.Clone(all), func(p router.Position) bool { return p.Ingress != in.ID })
		for _, t := range in.Topics {
			if t.Topic != "" && !slices.ContainsFunc(own, func(p router.Position) bool { return p.Topic == t.Topic }) {
				return nil, status.Error(status.Conflict, "no-checkpoint", "the job has no offsets yet",
					fmt.Sprintf("job %s has not started to read topic %s; see weir jobs %s, and try again", job.Name, t.Topic, job.Name))
			}
		}
		positions = append(positions, own...)
	}
	return positions, nil
}

// advance runs the forks to a target, unless they have reached it. They take turns, to need fewer
// slots.
func (f *shadowForks) advance(ctx context.Context, target *shadow.Target, progress func(string)) error {
	for _, suffix := range []string{shadow.Baseline, shadow.Candidate} {
		if err := f.run(ctx, f.job+suffix, target, progress); err != nil {
			return err
		}
	}
	return nil
}

// run runs one fork to a target. While the live job needs slots, the fork gives up its own.
func (f *shadowForks) run(ctx context.Context, name string, target *shadow.Target, progress func(string)) error {
	fork, err := f.Jobs.Find(name)
	if err != nil {
		return err
	}
	for started, yielded := false, false; ; {
		complete := false
		_, live, err := f.Jobs.Inspect(ctx, f.job)
		starved := err == nil && live.NeedsSlots
		switch {
		case err != nil || starved && yielded:
		case starved:
			progress("the live job is waiting for slots")
			_, err = f.Control.CancelDiscarding(ctx, name)
		case !started:
			err = fork.StartRound(ctx, target)
		default:
			complete, err = checkRound(ctx, fork, progress)
		}
		if err != nil || complete {
			return err
		}
		started, yielded = !starved, starved
		if !backoff.Sleep(ctx, forkPoll) {
			return ctx.Err()
		}
	}
}

// checkRound reports whether a fork has reached its target, or returns why it has stopped short.
func checkRound(ctx context.Context, fork *master.Handle, progress func(string)) (complete bool, _ error) {
	info, err := fork.Inspect(ctx)
	switch {
	case err != nil:
		return false, err
	case info.Phase == lifecycle.Idle && info.Record.Exhausted:
		return true, nil
	case info.Phase == lifecycle.Idle:
		return false, fmt.Errorf("%s is %s: %s", fork.Name, info.State, cmp.Or(info.LastError, "see weir events "+fork.Name))
	case info.WaitReason != "":
		progress(fork.Name + " is waiting for " + info.WaitReason)
	default:
		progress(fork.Name + " is catching up")
	}
	return false, nil
}

// diff compares the forks' last checkpoints.
func (f *shadowForks) diff(ctx context.Context) (statequery.ShadowDiff, error) {
	var states []*statequery.Snapshot
	for _, name := range []string{f.job + shadow.Baseline, f.job + shadow.Candidate} {
		h, err := f.Jobs.Find(name)
		if err != nil {
			return statequery.ShadowDiff{}, err
		}
		c, err := f.Snapshots.Open(ctx, h, "")
		if err != nil {
			return statequery.ShadowDiff{}, err
		}
		defer c.Release()
		states = append(states, &c.Snapshot)
	}
	_, candidate, err := f.Jobs.Inspect(ctx, f.job+shadow.Candidate)
	if err != nil {
		return statequery.ShadowDiff{}, err
	}
	return statequery.DiffForks(ctx, states[0], states[1], candidate.Record.StateTypes())
}

// remove retries removeOnce until ctx ends, and reports whether it succeeded.
func (f *shadowForks) remove(ctx context.Context) bool {
	for ctx.Err() == nil {
		err := f.removeOnce(ctx)
		if err == nil {
			return true
		}
		if backoff.Sleep(ctx, removeRetry) {
			f.Log.Warn("cannot remove a shadow; retrying", "job", f.job, "err", err)
		}
	}
	return false
}

// removeOnce deletes whichever of the forks and the savepoint exist.
func (f *shadowForks) removeOnce(ctx context.Context) error {
	for _, name := range []string{f.job + shadow.Candidate, f.job + shadow.Baseline} {
		_, err := f.Control.CancelDiscarding(ctx, name)
		if err == nil {
			err = f.Control.Delete(ctx, name)
		}
		if err != nil && !status.Is(err, "unknown-job") {
			return err
		}
	}
	if err := f.Control.DeleteSavepoint(ctx, f.savepoint); !status.Is(err, "unknown-savepoint") {
		return err
	}
	return nil
}
