package deployment

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Scale deploys the current version of a running job with another parallelism.
func (d *Deployer) Scale(ctx context.Context, name string, parallelism int, options DeployOptions) (api.DeployedView, error) {
	h, info, err := d.Jobs.Inspect(ctx, name)
	if err != nil {
		return api.DeployedView{}, err
	}
	if info.Stopped != nil {
		return api.DeployedView{}, info.Stopped
	}
	job := info.Version.Job
	if info.State == lifecycle.Sleeping { // the new version wakes it
		if err := d.Policy.Admit(&job, info.Record); err != nil {
			return api.DeployedView{}, err
		}
	}
	if parallelism < 1 || parallelism > job.KeyGroups {
		return api.DeployedView{}, status.Error(status.Invalid, "parallelism", "invalid parallelism", fmt.Sprintf(
			"job %s has %d key groups, so its parallelism must be from 1 to %d; nothing was changed\n"+
				"for more tasks, raise keyGroups through a savepoint: docs/reference/savepoints.md#changing-key-groups", name, job.KeyGroups, job.KeyGroups))
	}
	if a := job.Autoscale; a != nil && a.Clamp(parallelism) != parallelism {
		return api.DeployedView{}, status.Error(status.Invalid, "parallelism", "invalid parallelism", fmt.Sprintf(
			"job %s autoscales from %d to %d tasks; change autoscale in module.yaml and deploy it; nothing was changed", name, a.Clamp(1), a.Max))
	}
	job.Parallelism, options.scales = parallelism, info.Record.Current
	view, err := d.Deploy(ctx, &job, options)
	if err == nil && options.DryRun && !view.Unchanged {
		err = d.previewMoves(ctx, h, &view)
	}
	return view, err
}

// Autoscale is Scale on behalf of the autoscaler. A rollback skips the versions that it creates.
func (d *Deployer) Autoscale(ctx context.Context, name string, parallelism int) error {
	_, err := d.Scale(ctx, name, parallelism, DeployOptions{automatic: true})
	return err
}

// previewMoves adds to a dry run how the state of a running job would move.
func (d *Deployer) previewMoves(ctx context.Context, h *master.Handle, view *api.DeployedView) error {
	info, err := h.Inspect(ctx)
	if err != nil || info.Phase != lifecycle.Active { // without tasks, there is no state in memory to move
		return err
	}
	var before []string
	for _, place := range info.Places {
		before = append(before, place.Endpoint)
	}
	found, err := d.Survey(ctx, &wire.Survey{Job: h.UID, Tasks: view.Tasks, Placement: info.Version.Job.Placement})
	if err != nil {
		return err
	}
	if found.Places == nil {
		view.Waiting = master.Shortage(found.Short)
		return nil
	}
	m, _, release, err := h.PinLatest(ctx)
	if err != nil {
		return err
	}
	defer release()
	state, err := checkpoint.OpenState(ctx, d.Storage, m, time.Now().UnixMilli())
	if err != nil {
		return err
	}
	view.Plan = planOf(before, found.Places, m.KeyGroups, state.Bytes)
	return state.Close()
}

// planOf returns the key groups that move between two placements of a job's tasks.
func planOf(before, after []string, groups int, bytes func(functions.KeyGroup) int64) *api.PlanView {
	plan := &api.PlanView{Moves: []api.MoveView{}}
	for g := range groups {
		group := functions.KeyGroup(g)
		next := api.MoveView{First: g, Last: g, From: before[functions.Owner(group, groups, len(before))], To: after[functions.Owner(group, groups, len(after))], Bytes: bytes(group)}
		if next.From == next.To {
			plan.Stays += next.Bytes
			continue
		}
		if n := len(plan.Moves); n > 0 {
			if last := &plan.Moves[n-1]; last.Last == g-1 && last.From == next.From && last.To == next.To {
				last.Last, last.Bytes = g, last.Bytes+next.Bytes
				continue
			}
		}
		plan.Moves = append(plan.Moves, next)
	}
	return plan
}
