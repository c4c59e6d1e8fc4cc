package jobmanager

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Deploy creates a job or a new version of one. It returns when the version is running.
func (m *Manager) Deploy(ctx context.Context, job *functions.Job, options DeployOptions) (DeployedView, error) {
	if err := errors.Join(m.Ready(ctx), m.env.leader.check(ctx)); err != nil {
		return DeployedView{}, err
	}
	current, err := m.env.jobs.current(ctx, job.Name)
	if err != nil {
		return DeployedView{}, err
	}
	if options.Savepoint != "" {
		release, err := m.env.savepoints.reserve(options.Savepoint, false)
		if err != nil {
			return DeployedView{}, err
		}
		defer release()
	}
	if err := cmp.Or(options.outdated(current), m.env.jobs.checkUpstream(job, current)); err != nil {
		return DeployedView{}, err
	}
	if job, err = m.env.config.admitted(job, current, options.scales != 0); err != nil {
		return DeployedView{}, err
	}
	plan, err := m.deployer.plan(ctx, job, current, &options)
	if err != nil || options.DryRun || plan.view.Unchanged {
		if plan == nil {
			return DeployedView{}, err
		}
		plan.view.DryRun = options.DryRun
		if err == nil && !options.DryRun {
			return m.revive(ctx, plan.view)
		}
		return plan.view, err
	}
	release, err := m.deployer.proposeUse(job, current != nil)
	if err != nil {
		return DeployedView{}, err
	}
	defer release()
	view := func(checkpoint uint64, restarted bool) DeployedView {
		v := plan.view
		v.Checkpoint, v.Restarted = checkpoint, restarted
		return v
	}
	done := make(chan changed, 1)
	if current == nil {
		return m.deployer.create(ctx, job, plan, view, done)
	}
	deleted := status.Error(status.Conflict, "deploy-in-progress", "the job was deleted during the deployment", "deploy again to create it")
	h := m.env.jobs.get(job.Name)
	if h == nil {
		return DeployedView{}, deleted
	}
	h.post(func(ctx context.Context, j *master) error {
		err := options.outdated(j.store.record)
		if err == nil && (plan.next.Number <= j.store.record.Latest() || !plan.current(j.store.record)) {
			err = status.Error(status.Conflict, "deploy-in-progress", "another deployment of this job came first", "check the job with weir jobs, then deploy again")
		}
		if err != nil {
			done <- changed{err: err}
			return nil
		}
		return j.advance(ctx, j.rollout.deploy(plan.next, view, done))
	})
	deployed, err := h.await(ctx, done)
	if h.gone(err) {
		err = deleted
	}
	return deployed, err
}

// revive restarts a failed job that is deployed again unchanged, because the upload may have
// repaired its modules.
func (m *Manager) revive(ctx context.Context, view DeployedView) (DeployedView, error) {
	_, err := m.verb(ctx, view.Job, func(ctx context.Context, j *master) error {
		if err := j.alive(ctx); err != nil {
			return err
		}
		if j.life.Phase() != lifecycle.Idle || j.store.record.Desired != lifecycle.WantRunning || j.store.record.Current != view.Version {
			return nil
		}
		if j.life.State() == Sleeping || j.life.Blocked() {
			return nil
		}
		view.Unchanged, view.Restarted, view.Checkpoint, j.status.lastError = false, true, 0, ""
		if j.store.manifest != nil {
			view.Checkpoint = j.store.manifest.Number
		}
		return j.resume(ctx)
	})
	return view, err
}

// deployer does the part of a deployment that runs in the caller's goroutine: checking the job and
// creating a new one. The job's rollout does the rest.
type deployer struct{ env *environment }

// proposeUse reserves a job's name and functions, and the quota of a new job. It returns the
// release.
func (d *deployer) proposeUse(job *functions.Job, exists bool) (func(), error) {
	done, err := d.env.jobs.propose(job)
	if err != nil || exists {
		return done, err
	}
	release, err := d.env.quotas.admit(job.Name, useOf(job, true))
	if err != nil {
		done()
		return nil, err
	}
	return func() { release(); done() }, nil
}

// createLimit bounds the write of a job's first record, including the storage's retries.
const createLimit = time.Minute

func (d *deployer) create(ctx context.Context, job *functions.Job, plan *plan, view func(uint64, bool) DeployedView, done chan changed) (DeployedView, error) {
	if plan.savepoint != nil {
		if err := plan.savepoint.Sync(ctx, d.env.config.Storage); err != nil {
			return DeployedView{}, err
		}
	}
	above, err := d.env.registry.Vacate(ctx, job.Name)
	if errors.Is(err, checkpoint.ErrExists) && d.env.leader.elected {
		return DeployedView{}, d.pickUp(ctx, job.Name, err)
	}
	if err != nil {
		return DeployedView{}, err
	}
	r := registry.NewRecord(newUID(), above, plan.next, plan.from)
	saving, cancel := context.WithTimeout(context.WithoutCancel(ctx), createLimit) // finish even if the caller leaves, or the record would have no master
	defer cancel()
	if err := d.env.registry.Save(saving, r); err != nil {
		d.env.config.Log.Warn("cannot create job; if the write took effect, the job starts with the next JobManager", "job", job.Name, "err", err)
		d.env.jobs.keepUnmade(r)
		return DeployedView{}, err
	}
	j := newMaster(d.env, r, false)
	j.store.created()
	j.events.created()
	j.rollout.change = &change{version: plan.next.Number, view: func(checkpoint uint64, _ bool) DeployedView { return view(checkpoint, false) }, done: done}
	d.env.jobs.add(j.handle)
	return j.handle.await(ctx, done)
}

// pickUp takes over a job that the previous leader created after this one loaded the registry.
func (d *deployer) pickUp(ctx context.Context, name string, cause error) error {
	r, err := d.env.registry.Newest(ctx, name)
	if err != nil {
		return err
	}
	if r == nil || r.Deleted {
		return cause
	}
	d.env.jobs.add(newMaster(d.env, r, true).handle)
	return status.Error(status.Conflict, "deploy-in-progress", "another JobManager has just created this job", "check the job with weir jobs, then deploy again")
}

// newUID returns a new job UID, so that a job shares no lanes or files with a deleted one of its
// name.
func newUID() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}
