package master

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/jobstore"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/regroup"
)

// regroupNotice is how long a deployment waits for a conversion before it reports that the job is
// waiting. It is well within the API's timeout.
const regroupNotice = 30 * time.Second

// regrouper converts the savepoint of a job that has another number of key groups, in the
// background. Until a manifest commits the result, the job is blocked and its latest manifest has
// the savepoint's files and number, so a new leader starts the conversion again.
type regrouper struct {
	tries  int
	cancel func()          // ends the conversion and waits for it; nil if none is running
	result *regroup.Result // valid in later terms too, because no sweep precedes the first attempt
}

func (r *regrouper) close() {
	if r.cancel != nil {
		r.cancel()
	}
}

// needsRegroup reports whether the latest manifest must be converted before a task can restore it.
func needsRegroup(s *jobstore.Store) bool {
	m := s.Manifest()
	return s.Record().From != nil && m != nil && m.Attempt == 0 && m.KeyGroups != s.Version().Job.KeyGroups
}

// regroup takes the next step for a job that is blocked by needsRegroup.
func (j *master) regroup(ctx context.Context) error {
	r := &j.regrouper
	if r.result != nil {
		next := j.store.Repeated()
		r.result.Apply(next)
		j.events.stopWaiting()
		if err := j.append(ctx, next, lifecycle.WriteFailed); err != nil {
			return err
		}
		r.result = nil
		return j.upstream.recheck(ctx)
	}
	if err := j.claim(ctx); err != nil { // makes the file names unique among JobManagers
		return err
	}
	reason := fmt.Sprintf("its state to be converted from %d to %d key groups", j.store.Manifest().KeyGroups, j.store.Version().Job.KeyGroups)
	if r.cancel == nil {
		j.events.startWaiting(reason)
		r.start(ctx, j.handle, j.store)
	} else { // for a deployment that came later
		j.events.waitSilently(reason)
		j.rollout.reportWaiting(reason)
	}
	return nil
}

func (r *regrouper) start(ctx context.Context, h *Handle, s *jobstore.Store) {
	r.tries++
	request := &regroup.Request{
		Storage: h.env.Storage, From: s.Manifest(), States: s.Record().Dictionary().States, KeyGroups: s.Version().Job.KeyGroups,
		Prefix: fmt.Sprintf("%sregroup/%d-%d-", registry.FilesPrefix(s.Record().UID), s.Record().Sequence, r.tries),
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	r.cancel = func() { cancel(); <-done }
	notice := time.AfterFunc(regroupNotice, func() {
		h.post(func(_ context.Context, j *master) error {
			if j.life.Blocked() {
				j.rollout.reportWaiting(j.events.waitingFor)
			}
			return nil
		})
	})
	h.env.Background.Go(func() error {
		defer close(done)
		defer cancel()
		result, err := request.Run(ctx)
		notice.Stop()
		h.post(func(ctx context.Context, j *master) error {
			if r.cancel, r.result = nil, result; !j.life.Blocked() || !needsRegroup(s) {
				return nil // the next start of the job continues from here
			}
			j.events.stopWaiting()
			if err != nil {
				return err
			}
			return j.regroup(ctx)
		})
		return nil
	})
}

// reportWaiting responds to the caller of a deployment whose first attempt cannot start yet.
func (r *rollout) reportWaiting(reason string) {
	if c := r.change; c.begun(r.store.Record()) {
		view := c.view(0, true)
		view.Waiting = reason
		r.finish(view, nil)
	}
}
