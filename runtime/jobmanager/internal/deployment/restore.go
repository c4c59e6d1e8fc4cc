package deployment

import (
	"cmp"
	"context"

	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
)

// PlanOn returns the job's current version as it takes over the state of
// a restore point. It applies the checks of a deployment to that state.
func (d *Deployer) PlanOn(ctx context.Context, job *registry.Record, point *snapshots.Snapshot) (*registry.Version, *deployplan.Plan, error) {
	next, old := *job.Version(job.Current), *point.Version
	old.Dictionary = job.Dictionary().Without(&old.Dictionary)
	then := *job
	then.Versions, then.Current = []registry.Version{old}, old.Number
	if err := cmp.Or(old.Dictionary.Compatible(&old.Job, &next.Job), old.Dictionary.Fits(&next.Job), stored.Room(old.Dictionary, &next.Job)); err != nil {
		return nil, nil, incompatible(err, old.Number, job.Current, job.Current)
	}
	next.Dictionary = old.Dictionary.Extend(&next.Job)
	next.Offsets, _ = d.planOffsets(ctx, &then, nil, &next.Job, true)
	plan, err := inheritance{deployer: d, job: &then, point: point, restores: true}.plan(ctx, &next, false)
	plan.Previous, plan.Changes, plan.Widens = job.Current, plan.Changes[:0], nil // only the state returns
	return &next, plan, err
}
