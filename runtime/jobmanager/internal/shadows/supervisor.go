// Package shadows compares a new version of a job with the live one. See [Supervisor].
package shadows

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/jobmanager/internal/admission"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deployment"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/savepoints"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Supervisor runs the shadows of all jobs. A shadow tries a version on live input without outside
// effects.
//
// It consists of a savepoint and two hidden jobs that start from it, one with each version. A
// goroutine per shadow runs both to the live job's offsets in rounds, compares them, and finally
// removes them. Package shadow explains what their tasks do differently.
type Supervisor struct {
	Config
	running sync.WaitGroup

	mu   sync.Mutex            // guards the fields below
	ctx  context.Context       // of Manager.Run
	runs map[string]*shadowRun // by live job; an entry lasts until its forks are removed
}

// Config holds the dependencies of a Supervisor.
type Config struct {
	Jobs       Jobs
	Control    Control
	Deployer   *deployment.Deployer
	Savepoints *savepoints.Catalog
	Snapshots  *snapshots.Reader
	Storage    checkpoint.Storage
	Leader     admission.Leader
	Policy     admission.Policy
	Log        *slog.Logger
}

// Jobs finds live jobs and forks.
type Jobs interface {
	CheckReady() error
	AwaitLoaded(context.Context)
	Find(name string) (*master.Handle, error)
	ByUID(uid string) *master.Handle
	Inspect(ctx context.Context, name string) (*master.Handle, *master.Info, error)
}

// Control is the part of the control API that a shadow uses as any client would.
type Control interface {
	CreateSavepoint(ctx context.Context, job, name string) (savepoints.SavepointView, error)
	DeleteSavepoint(ctx context.Context, name string) error
	CancelDiscarding(ctx context.Context, job string) (api.JobView, error)
	Delete(ctx context.Context, job string) error
}

// New returns a Supervisor. Call Open and Restore before any other method.
func New(config Config) *Supervisor {
	return &Supervisor{Config: config, runs: map[string]*shadowRun{}}
}

// StartShadow forks a job and runs next on its input, replacing any earlier shadow.
func (s *Supervisor) StartShadow(ctx context.Context, next *functions.Job) (ShadowView, error) {
	checked, err := s.Deployer.Deploy(ctx, next, deployment.ForShadow())
	if err != nil {
		return ShadowView{}, err
	}
	live, err := s.Jobs.Find(next.Name)
	if err != nil {
		return ShadowView{}, err
	}
	base := live.Spec()
	if err := cmp.Or(checkShadow(base, next), s.Policy.Admit(base, nil)); err != nil {
		return ShadowView{}, err
	}
	replaces := s.Has(next.Name)
	if err := s.DiscardShadow(ctx, next.Name); err != nil && !status.Is(err, "no-shadow") {
		return ShadowView{}, err
	}
	created := make(chan error, 1)
	r := s.newRun(next.Name, shadowSavepoint+live.UID)
	if err := s.launch(r, func(ctx context.Context) {
		spec, err := r.forks.create(ctx, next)
		r.spec.Store(spec)
		created <- err
		r.follow(ctx)
	}); err != nil {
		return ShadowView{}, err
	}
	select {
	case err := <-created:
		if replaces {
			err = status.Partial(err, "the job's previous shadow was discarded")
		}
		if err != nil {
			return ShadowView{}, err
		}
		view, err := r.view(ctx)
		view.Warnings = checked.Warnings
		return view, err
	case <-ctx.Done():
		return ShadowView{}, fmt.Errorf("the shadow is still being created, see weir shadow status: %w", ctx.Err())
	}
}

// Shadow describes a job's shadow and its last comparison.
func (s *Supervisor) Shadow(ctx context.Context, job string) (ShadowView, error) {
	r, err := s.find(job)
	if err != nil {
		return ShadowView{}, err
	}
	return r.view(ctx)
}

// Has reports whether a job has a shadow.
func (s *Supervisor) Has(job string) bool {
	_, err := s.find(job)
	return err == nil
}

// CompareShadow starts a comparison at the job's current offsets.
func (s *Supervisor) CompareShadow(ctx context.Context, job string) (ShadowView, error) {
	r, err := s.find(job)
	if err != nil {
		return ShadowView{}, err
	}
	r.request()
	return r.view(ctx)
}

// PromoteShadow deploys the shadow's version and discards the shadow.
func (s *Supervisor) PromoteShadow(ctx context.Context, job string, options deployment.SwitchOptions) (api.DeployedView, error) {
	r, err := s.find(job)
	if err != nil {
		return api.DeployedView{}, err
	}
	spec := r.spec.Load()
	view, err := s.Deployer.Promote(ctx, spec, options)
	if err != nil || options.DryRun {
		return view, err
	}
	return view, status.Partial(r.discard(ctx), fmt.Sprintf("version %d is deployed; only the removal of the shadow is incomplete", view.Version))
}

// DiscardShadow deletes a job's shadow.
func (s *Supervisor) DiscardShadow(ctx context.Context, job string) error {
	if err := errors.Join(s.Jobs.CheckReady(), s.Leader.Check(ctx)); err != nil {
		return err
	}
	if _, err := s.Jobs.Find(job); err != nil {
		return err
	}
	r := s.runOf(job)
	if r == nil {
		return noShadow(job)
	}
	return r.discard(ctx)
}

func (s *Supervisor) runOf(job string) *shadowRun {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.runs[job]
}

// find returns a job's complete shadow. That of a deleted job with the same name does not count.
func (s *Supervisor) find(job string) (*shadowRun, error) {
	if err := s.Jobs.CheckReady(); err != nil {
		return nil, err
	}
	if _, err := s.Jobs.Find(job); err != nil {
		return nil, err
	}
	if r := s.runOf(job); r != nil && r.live() != nil {
		return r, nil
	}
	return nil, noShadow(job)
}

// launch runs work in the background, and then removes the shadow unless the JobManager is stopping.
func (s *Supervisor) launch(r *shadowRun, work func(context.Context)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	serving, job := s.ctx, r.forks.job
	if serving.Err() != nil {
		return status.Stopping("try again after it restarts")
	}
	if s.runs[job] != nil {
		return status.Error(status.Conflict, "deploy-in-progress", "another shadow of this job is being created", "see weir shadow status "+job)
	}
	ctx, cancel := context.WithCancel(serving)
	s.runs[job], r.cancel = r, cancel
	s.running.Go(func() {
		defer close(r.done)
		defer cancel()
		s.Jobs.AwaitLoaded(ctx)
		work(ctx)
		r.removed = r.forks.remove(serving)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.runs, job)
	})
	return nil
}

// Open lets shadows run until the returned function is called, which waits for them.
func (s *Supervisor) Open(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ctx = ctx
	return func() {
		s.mu.Lock()
		cancel()
		s.mu.Unlock()
		s.running.Wait()
	}
}

// Restore resumes the complete shadows among the stored jobs, and removes the remains of others.
// It reads the records and then calls addJobs, whose masters change them.
func (s *Supervisor) Restore(ctx context.Context, records []*registry.Record, addJobs func()) {
	found := map[string]*shadowRun{}
	for _, record := range records {
		if record.Deleted || !shadow.IsFork(record.Name) {
			continue
		}
		job := shadow.LiveName(record.Name)
		if found[job] == nil || record.From.Shadow != nil {
			found[job] = s.newRun(job, record.From.Savepoint)
			found[job].spec.Store(record.From.Shadow)
		}
	}
	addJobs()
	for _, r := range found {
		_ = s.launch(r, r.follow) // fails only during a shutdown
	}
	s.running.Go(func() {
		if err := s.removeOrphans(ctx); err != nil && ctx.Err() == nil {
			s.Log.Warn("cannot look for the savepoints of unfinished shadows", "err", err)
		}
	})
}

// removeOrphans removes the savepoints of shadows that have no fork.
func (s *Supervisor) removeOrphans(ctx context.Context) error {
	storage := s.Storage
	prefix := strings.TrimSuffix((&checkpoint.Savepoint{Name: shadowSavepoint}).Directory(), "/")
	if files, err := storage.List(ctx, prefix); len(files) == 0 {
		return err
	}
	savepoints, err := checkpoint.ListSavepoints(ctx, storage)
	for _, savepoint := range savepoints {
		if savepoint.Name == shadowSavepoint+savepoint.UID {
			r := s.newRun(savepoint.Job, savepoint.Name)
			_ = s.launch(r, r.follow) // refused if the job has a shadow, which then owns the savepoint
		}
	}
	return err
}

func noShadow(job string) error {
	return status.Error(status.NotFound, "no-shadow", "the job has no shadow", fmt.Sprintf("start one for job %s with weir deploy --shadow", job))
}

func checkShadow(live, next *functions.Job) error {
	if err := shadow.Check(live, next); err != nil {
		return status.Error(status.Invalid, "shadow-unsupported", "this version cannot run as a shadow", err.Error()+"; nothing was changed")
	}
	return nil
}
