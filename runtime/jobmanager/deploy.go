package jobmanager

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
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
	if err != nil {
		return DeployedView{}, err
	}
	if plan.view.DryRun = options.DryRun; options.DryRun {
		return plan.view, nil
	}
	if plan.view.Unchanged {
		h, err := m.env.jobs.find(job.Name)
		if err != nil {
			return DeployedView{}, err
		}
		return h.revive(ctx, plan.view)
	}
	release, err := m.deployer.proposeUse(job, current != nil)
	if err != nil {
		return DeployedView{}, err
	}
	defer release()
	if current == nil {
		return m.deployer.create(ctx, plan)
	}
	deleted := status.Error(status.Conflict, "deploy-in-progress", "the job was deleted during the deployment", "deploy again to create it")
	h := m.env.jobs.get(job.Name)
	if h == nil {
		return DeployedView{}, deleted
	}
	deployed, err := h.deploy(ctx, plan.view, func(r *registry.Record) (*registry.Version, error) {
		err := options.outdated(r)
		if err == nil && (plan.next.Number <= r.Latest() || !plan.current(r)) {
			err = status.Error(status.Conflict, "deploy-in-progress", "another deployment of this job came first", "check the job with weir jobs, then deploy again")
		}
		return plan.next, err
	})
	if h.gone(err) {
		err = deleted
	}
	return deployed, err
}

// revive restarts a failed job that is deployed again unchanged, because the upload may have
// repaired its modules.
func (h *jobHandle) revive(ctx context.Context, view DeployedView) (DeployedView, error) {
	err := h.change(ctx, func(ctx context.Context, j *master) error {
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
	if err != nil { // the master may still be writing to view
		return DeployedView{}, err
	}
	return view, nil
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

func (d *deployer) create(ctx context.Context, plan *plan) (DeployedView, error) {
	if plan.savepoint != nil {
		if err := plan.savepoint.Sync(ctx, d.env.config.Storage); err != nil {
			return DeployedView{}, err
		}
	}
	h, err := d.register(ctx, plan.next, plan.from)
	if err != nil {
		return DeployedView{}, err
	}
	return h.deployFirst(ctx, plan.view, d.env.jobs.add)
}

// createFork creates one of a shadow's jobs. It stays stopped until its first round.
func (d *deployer) createFork(ctx context.Context, fork *functions.Job, names *functions.Dictionary, from registry.Origin) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), createLimit)
	defer cancel()
	version := wire.Version{Number: 1, Job: *fork, Dictionary: names.Extend(fork), Shadow: &shadow.Target{}}
	h, err := d.register(ctx, &registry.Version{Version: version, CreatedAt: time.Now()}, &from)
	if err == nil {
		d.env.jobs.add(h)
	}
	return err
}

// register writes a job's first record. The caller must add the job to the directory.
func (d *deployer) register(ctx context.Context, first *registry.Version, from *registry.Origin) (*jobHandle, error) {
	above, err := d.env.registry.Vacate(ctx, first.Job.Name)
	if errors.Is(err, checkpoint.ErrExists) && d.env.leader.elected {
		return nil, d.pickUp(ctx, first.Job.Name, err)
	}
	if err != nil {
		return nil, err
	}
	r := registry.NewRecord(newUID(), above, first, from)
	if first.Shadow != nil { // round 0 is complete, and no task starts
		r.Desired, r.Discard, r.Exhausted = lifecycle.WantCanceled, true, true
	}
	saving, cancel := context.WithTimeout(context.WithoutCancel(ctx), createLimit) // finish even if the caller leaves, or the record would have no master
	defer cancel()
	if err := d.env.registry.Save(saving, r); err != nil {
		d.env.config.Log.Warn("cannot create job; if the write took effect, the job starts with the next JobManager", "job", first.Job.Name, "err", err)
		d.env.jobs.keepUnmade(r)
		return nil, err
	}
	return d.env.create(r), nil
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
	d.env.jobs.add(d.env.load(r))
	return status.Error(status.Conflict, "deploy-in-progress", "another JobManager has just created this job", "check the job with weir jobs, then deploy again")
}

// newUID returns a new job UID, so that a job shares no lanes or files with a deleted one of its
// name.
func newUID() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}
