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
	"github.com/weir-run/weir/internal/shared/conditional"
	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deployment"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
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
	// These fields are described in jobmanager.Config.
	Rewind  func(context.Context, *functions.Ingress, []router.Position) (*functions.Ingress, error)
	Appends func(context.Context, *functions.Egress) bool
}

// Request selects the state to which a job returns.
type Request struct {
	// At is a number or a time. If it is empty, the job returns to the moment at which a deployment
	// replaced Version, or to the moment before the last deployment if that is 0.
	At      string
	Version int

	replayplan.Options
	// Move is required for a point from before a move to another Kafka cluster.
	Move        offsetplan.Move
	DryRun      bool
	NewSnapshot bool // allows an ingress that cannot rewind to read all of its source again
	// ErasedRecords is "skip" or "read". It is required if input from before an erasure is read again.
	ErasedRecords string
	// CheckModule, if set, returns an error unless a module is stored and intact.
	CheckModule func(digest string) error
	Conditions  *conditional.Request // as in DeployOptions
}

func refuse(format string, args ...any) error {
	return status.Error(status.Conflict, "cannot-restore", "cannot restore the job", fmt.Sprintf(format, args...))
}

// Restore returns a job's code, state and input positions to a checkpoint, and runs the job.
func (s *Service) Restore(ctx context.Context, job string, r Request) (view RestoreView, _ error) {
	h, info, err := s.inspect(ctx, job)
	if err == nil && r.At == "" {
		r.At, err = rollbackPoint(info.Record, r.Version)
		r.At = s.beforeMove(ctx, h, info.Record, r.At)
	}
	if err != nil {
		return view, err
	}
	then, err := s.open(ctx, h, r.At)
	if err != nil {
		return view, err
	}
	defer then.Release()
	p := &planned{Request: r, info: info, then: then, view: &view}
	if err := s.plan(ctx, h, p); err != nil {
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
	if err := undecided(view.Replay); err != nil {
		return view, err
	}
	restore := &registry.Restore{Checkpoint: then.Manifest.Number, ErasedRecords: view.ErasedRecords, Input: p.input, Moved: p.moved}
	deployed, err := s.commit(ctx, h, p, restore)
	running := deployed.Waiting == ""
	if err == nil {
		if running {
			deployed.Waiting = awaitReplay(ctx, h)
		}
		info, err = h.Inspect(ctx)
	}
	if err != nil {
		return view, err
	}
	view.Point.Kept, view.Version, view.Waiting = true, deployed.Version, deployed.Waiting
	if running && restore.ID != 0 && info.Manifest != nil && info.Manifest.Restored > restore.ID {
		view.Waiting = "nothing, because a later restore has replaced this one"
		return view, nil
	}
	if returns := info.Record.Returns; len(returns) > 0 && returns[len(returns)-1].To == view.Point.Checkpoint {
		view.Undo = returns[len(returns)-1].From
	}
	if view.Replay != nil && info.Manifest != nil && !info.Record.AwaitsRestore(info.Manifest) {
		if report, err := s.Report(ctx, job, summaryLimit); err == nil { // the restore has succeeded anyway
			view.Report = &report
		}
	}
	return view, nil
}

// planned is a restore with the results of its checks.
type planned struct {
	Request
	info *master.Info
	then *snapshots.Snapshot
	view *RestoreView

	target *registry.Version // a copy of the version that will run
	edited bool              // the restore changes its connectors
	input  *inputlog.Choice  // nil if the job keeps none

	crossing []string             // the ingresses that have moved since the point
	moved    *registry.MovedInput // nil if they return to its cluster
}

// plan runs the checks that a dry run shares, and completes p.
func (s *Service) plan(ctx context.Context, h *master.Handle, p *planned) (err error) {
	record, then := p.info.Record, p.then
	p.target = new(*then.Version)
	if p.KeepCode {
		p.target = record.Version(record.Current)
	}
	if err := s.admit(ctx, record, &p.target.Job, p.CheckModule); err != nil {
		return err
	}
	state := *then.Manifest
	facts.Point(&state) // a restore needs no more of a checkpoint than a point has
	if err := p.info.Log.Verify(ctx, &state, true); err != nil {
		return refuse("cannot read %s: %v\nnothing was changed; see weir restore-points list %s", then.Moment(), err, h.Name)
	}
	*p.view = describe(p.info, then, p.target)
	if p.KeepCode {
		p.target, p.view.DeploymentPlan, err = s.PlanOn(ctx, record, then)
	} else {
		p.view.DeploymentPlan, err = s.PlanReturn(ctx, record, then.Version)
	}
	if err != nil {
		return err
	}
	if err := s.describeReplay(ctx, h, p.info, &p.target.Job, then.Manifest, p.view); err != nil {
		return err
	}
	if err := s.planMove(ctx, h, p); err != nil {
		return err
	}
	if err := s.planInput(ctx, h, p); err != nil {
		return err
	}
	if err := s.rewind(ctx, p); err != nil {
		return err
	}
	s.planOutput(ctx, p)
	return cmp.Or(p.view.chooseErased(&p.Request), p.planCalls())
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

// rewind checks that the sources still have their input, and replaces the ingresses that need a new
// snapshot.
func (s *Service) rewind(ctx context.Context, p *planned) error {
	live, err := offsets.Positions(ctx, s.Storage, p.then.Manifest)
	if err != nil || s.Rewind == nil {
		return err
	}
	job, view := &p.target.Job, p.view
	positions := p.target.Offsets.Restore(job, live, nil).Positions
	job.Ingresses = slices.Clone(job.Ingresses)
	for i := range job.Ingresses {
		id := job.Ingresses[i].ID
		if p.input != nil && slices.Contains(p.input.Ingresses, id) {
			delete(view.Reread, id)
			continue
		}
		if p.moved != nil && slices.Contains(p.moved.Ingresses, id) {
			continue
		}
		substitute, err := s.Rewind(ctx, &job.Ingresses[i], positions[id])
		if err != nil {
			return refuse("cannot return ingress %s to %s: %v\n"+
				"nothing was changed; choose a later point, or repair keys with weir state restore, which reads no input", id, view.Point, err)
		}
		if substitute != nil {
			job.Ingresses[i], view.NewSnapshots, p.edited = *substitute, append(view.NewSnapshots, id), true
			delete(view.Reread, id)
		}
	}
	return nil
}

func (s *Service) commit(ctx context.Context, h *master.Handle, p *planned, restore *registry.Restore) (api.DeployedView, error) {
	then, before := p.then, p.info
	release, err := s.Jobs.ReserveDeployment(&p.target.Job)
	if err != nil {
		return api.DeployedView{}, err
	}
	defer release()
	if !then.Kept {
		if err := h.KeepPoint(ctx, points.Of(*then.Manifest, then.Version)); err != nil {
			return api.DeployedView{}, err
		}
	}
	return h.Restore(ctx, restore, p.Conditions, func(r *registry.Record, m *checkpoint.Manifest, v *registry.Version) error {
		erasedSince := m != nil && before.Manifest != nil && !slices.Equal(m.Erasures, before.Manifest.Erasures)
		if erasedSince || r.Version(r.Current).Deployed() != before.Record.Version(before.Record.Current).Deployed() {
			return status.Error(status.Conflict, "deploy-in-progress", "the job changed during the restore", "check its version with weir jobs, then try again")
		}
		if p.KeepCode {
			p.target.Dictionary = v.Dictionary.Extend(&p.target.Job)
			*v = *p.target
		}
		if v.Number == r.Current { // only the state returns
			v.Plan = r.Version(r.Current).Plan
		} else {
			v.Plan = p.view.DeploymentPlan.Stored()
		}
		if p.edited { // like the autoscaler's copies, this one is not a step of a rollback
			v.ScaledFrom = v.Deployed()
			v.Number, v.CreatedAt, v.Job = r.Latest()+1, time.Now(), p.target.Job
		}
		return nil
	})
}
