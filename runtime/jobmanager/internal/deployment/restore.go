package deployment

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/savepoints"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// PlanOn returns the job's current version as it takes over the state of
// a restore point. It applies the checks of a deployment to that state.
func (d *Deployer) PlanOn(ctx context.Context, job *registry.Record, point *snapshots.Snapshot) (*registry.Version, *deployplan.Plan, error) {
	next, old := *job.Version(job.Current), *point.Version
	old.Dictionary = job.Dictionary().Without(&old.Dictionary)
	then := *job
	then.Versions, then.Current = []registry.Version{old}, old.Number
	from, names := inheritance{deployer: d, job: &then, point: point, restores: true}, old.Dictionary
	declared, known := names.Compatible(&old.Job, &next.Job), names.Fits(&next.Job)
	if err := cmp.Or(declared, known); err != nil {
		from.refusals, names = []error{incompatible(err, old.Number, job.Current, job.Current)}, withoutRetyped(names, changesOf(declared, known))
	}
	if err := stored.Room(names, &next.Job); err != nil {
		return nil, nil, status.Join(append(from.refusals, incompatible(err, old.Number, job.Current, job.Current))...)
	}
	next.Dictionary = names.Extend(&next.Job)
	next.Offsets, _ = d.planOffsets(ctx, &then, nil, &next.Job, true)
	plan, err := from.plan(ctx, &next, false)
	plan.Previous, plan.Changes, plan.Widens = job.Current, plan.Changes[:0], nil // only the state returns
	return &next, plan, err
}

// checkPositions refuses a savepoint with which the job would fail at once, because a topic that it
// names has lost the saved positions. A source that does not respond is waited for, as usual.
func (d *Deployer) checkPositions(ctx context.Context, job *functions.Job, s *checkpoint.Savepoint, carry offsets.Carry) error {
	live, err := offsets.Positions(ctx, d.Storage, s.Manifest())
	saved := carry.Restore(job, live, nil).Positions
	for i := 0; err == nil && i < len(job.Ingresses); i++ {
		in := &job.Ingresses[i]
		named := slices.DeleteFunc(saved[in.ID], func(p router.Position) bool {
			return !slices.ContainsFunc(in.Topics, func(t functions.IngressTopic) bool { return t.Topic == p.Topic })
		})
		if _, lost, _ := d.Rewind.Find(ctx, in, named); len(lost.Positions) > 0 {
			return status.Error(status.Conflict, "savepoint-of-another-job", "the job cannot restore all of the savepoint", fmt.Sprintf(
				"ingress %s cannot continue from savepoint %s: %s; nothing was changed\n"+
					"use the original Kafka cluster (weir deploy --move-to can then move the job), or give the ingress another id, and name the old one in ignoreOffsetsOf", in.ID, s.Name, strings.Join(lost.Reasons, "; ")))
		}
	}
	return savepoints.ExplainDamage(s.Name, err)
}
