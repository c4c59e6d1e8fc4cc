// Package restores lists a job's restore points, and returns the job to one. See [Service].
package restores

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deployment"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/points"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Service plans and checks restores. A restore is a deployment of a point's version that also brings
// its state, so the same limits apply. Everything that is slow happens here, while the job runs; the
// master then commits the change between two attempts.
type Service struct {
	*deployment.Deployer
	HasShadow func(job string) bool
	// Rewind is described in jobmanager.Config.
	Rewind func(context.Context, *functions.Ingress, []router.Position) (*functions.Ingress, error)
}

// Request selects the state to which a job returns.
type Request struct {
	// At is a number or a time. If it is empty, the job returns to the moment at which a deployment
	// replaced Version, or to the moment before the last deployment if that is 0.
	At      string
	Version int

	DryRun      bool
	NewSnapshot bool // allows an ingress that cannot rewind to read all of its source again
	// ErasedRecords is "skip" or "read". It is required if input from before an erasure is read again.
	ErasedRecords string
	// CheckModule, if set, returns an error unless a module is stored and intact.
	CheckModule func(digest string) error
}

func refuse(format string, args ...any) error {
	return status.Error(status.Conflict, "cannot-restore", "cannot restore the job", fmt.Sprintf(format, args...))
}

// Restore returns a job's code, state and input positions to a checkpoint, and runs the job.
func (s *Service) Restore(ctx context.Context, job string, r Request) (view RestoreView, _ error) {
	h, info, err := s.inspect(ctx, job)
	if err == nil && r.At == "" {
		r.At, err = rollbackPoint(info.Record, r.Version)
	}
	if err != nil {
		return view, err
	}
	then, err := s.open(ctx, h, r.At)
	if err != nil {
		return view, err
	}
	defer then.Release()
	if err := s.admit(ctx, info.Record, &then.Version.Job, r.CheckModule); err != nil {
		return view, err
	}
	if err := info.Log.Verify(ctx, then.Manifest, true); err != nil {
		return view, refuse("cannot read %s: %v\nnothing was changed; see weir restore-points list %s", then.Moment(), err, job)
	}
	view = describe(info, then)
	if view.DeploymentPlan, err = s.PlanReturn(ctx, info.Record, then.Version); err != nil {
		return view, err
	}
	if err := s.describeReplay(ctx, h, info, then, &view); err != nil {
		return view, err
	}
	ingresses, err := s.rewind(ctx, then, &view)
	if err != nil {
		return view, err
	}
	if err := view.chooseErased(&r); err != nil {
		return view, err
	}
	if r.DryRun {
		view.DryRun = true
		return view, countPending(ctx, then, &view)
	}
	if len(view.NewSnapshots) > 0 && !r.NewSnapshot {
		return view, refuse("ingress %s cannot rewind, so the job would miss the changes since %s; nothing was changed\n"+
			"add --new-snapshot to read its tables again; rows that were deleted meanwhile get no message", view.NewSnapshots[0], view.Point)
	}
	deployed, err := s.commit(ctx, h, info, then, ingresses, &view)
	if err == nil {
		info, err = h.Inspect(ctx)
	}
	if err != nil {
		return view, err
	}
	view.Point.Kept, view.Version, view.Waiting = true, deployed.Version, deployed.Waiting
	if returns := info.Record.Returns; len(returns) > 0 && returns[len(returns)-1].To == view.Point.Checkpoint {
		view.Undo = returns[len(returns)-1].From
	}
	return view, nil
}

func (s *Service) inspect(ctx context.Context, job string) (*master.Handle, *master.Info, error) {
	h, err := s.Jobs.Find(job)
	if err != nil {
		return nil, nil, err
	}
	info, err := h.InspectPoints(ctx)
	return h, info, cmp.Or(err, s.Leader.Check(ctx))
}

// open opens a checkpoint whose version is known. Until its release, the job's origin savepoint
// cannot be deleted, because the checkpoint may use its files.
func (s *Service) open(ctx context.Context, h *master.Handle, at string) (*snapshots.Snapshot, error) {
	at, err := s.Snapshots.Resolve(ctx, h, at)
	if err != nil {
		return nil, err
	}
	number, err := strconv.ParseUint(at, 10, 64)
	if err != nil {
		return nil, refuse("%q is not a checkpoint number or a time; to start a job from a savepoint, use weir deploy --savepoint", at)
	}
	unlock := func() {}
	if origin := h.Origin(); origin != "" {
		if unlock, err = s.Savepoints.Lock(origin, false); err != nil {
			return nil, err
		}
	}
	c, err := s.Snapshots.OpenStored(ctx, h, number)
	if err != nil {
		unlock()
		return nil, err
	}
	unpin := c.Release
	c.Release = func() { unpin(); unlock() }
	if c.Version == nil || len(c.Manifest.Snapshots) == 0 {
		c.Release()
		return nil, refuse("the version of %s had not run yet, or is no longer known; see weir restore-points list %s", c.Moment(), h.Name)
	}
	return c, nil
}

// admit applies the checks of a deployment. The policy comes before anything that connects.
func (s *Service) admit(ctx context.Context, r *registry.Record, job *functions.Job, checkModule func(string) error) error {
	if s.HasShadow(r.Name) {
		return refuse("job %s cannot be restored while it has a shadow; run weir shadow discard %[1]s first", r.Name)
	}
	_, overQuota := s.Quotas.Check(job.Name, quotas.UsageOf(job, true))
	if err := cmp.Or(s.Policy.Admit(job, r), s.Jobs.CheckFunctions(ctx, job), overQuota); err != nil {
		return err
	}
	for i := range job.Modules {
		if m := &job.Modules[i]; checkModule != nil && len(m.Endpoints) == 0 {
			if err := checkModule(m.Digest); err != nil {
				return refuse("cannot read module %s: %v\nnothing was changed; upload the module again with POST /v1/modules", m.File, err)
			}
		}
	}
	return nil
}

// rewind checks that the sources still have their input. If any ingress needs a new snapshot, it
// returns the ingresses with which the job must run.
func (s *Service) rewind(ctx context.Context, then *snapshots.Snapshot, view *RestoreView) ([]functions.Ingress, error) {
	live, err := snapshots.Positions(ctx, s.Storage, then.Manifest)
	if err != nil || s.Rewind == nil {
		return nil, err
	}
	job := &then.Version.Job
	ingresses, positions := slices.Clone(job.Ingresses), then.Version.Offsets.Restore(job, live, nil).Positions
	for i := range ingresses {
		id := ingresses[i].ID
		substitute, err := s.Rewind(ctx, &job.Ingresses[i], positions[id])
		if err != nil {
			return nil, refuse("cannot return ingress %s to %s: %v\n"+
				"nothing was changed; choose a later point, or repair keys with weir state restore, which reads no input", id, view.Point, err)
		}
		if substitute != nil {
			ingresses[i], view.NewSnapshots = *substitute, append(view.NewSnapshots, id)
			delete(view.Reread, id)
		}
	}
	if len(view.NewSnapshots) == 0 {
		return nil, nil
	}
	return ingresses, nil
}

func (s *Service) commit(ctx context.Context, h *master.Handle, planned *master.Info, then *snapshots.Snapshot,
	ingresses []functions.Ingress, view *RestoreView) (api.DeployedView, error) {
	release, err := s.Jobs.ReserveDeployment(&then.Version.Job)
	if err != nil {
		return api.DeployedView{}, err
	}
	defer release()
	if !then.Kept {
		if err := h.KeepPoint(ctx, points.Of(*then.Manifest, then.Version)); err != nil {
			return api.DeployedView{}, err
		}
	}
	return h.Restore(ctx, then.Manifest.Number, view.ErasedRecords, func(r *registry.Record, m *checkpoint.Manifest, v *registry.Version) error {
		erasedSince := m != nil && planned.Manifest != nil && !slices.Equal(m.Erasures, planned.Manifest.Erasures)
		if erasedSince || r.Version(r.Current).Deployed() != planned.Record.Version(planned.Record.Current).Deployed() {
			return status.Error(status.Conflict, "deploy-in-progress", "the job changed during the restore", "check its version with weir jobs, then try again")
		}
		if v.Number == r.Current { // only the state returns
			v.Plan = r.Version(r.Current).Plan
		} else {
			v.Plan = view.DeploymentPlan.Stored()
		}
		if ingresses != nil { // like the autoscaler's copies, this one is not a step of a rollback
			v.ScaledFrom = v.Deployed()
			v.Number, v.CreatedAt, v.Job.Ingresses = r.Latest()+1, time.Now(), ingresses
		}
		return nil
	})
}
