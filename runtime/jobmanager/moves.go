package jobmanager

import (
	"context"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// foresee adds to a dry run how the state of a running job would move.
func (d *deployer) foresee(ctx context.Context, h *master.Handle, view *DeployedView) error {
	info, err := h.Inspect(ctx)
	if err != nil || info.Phase != lifecycle.Active { // without tasks, there is no state in memory to move
		return err
	}
	var before []string
	for _, place := range info.Places {
		before = append(before, place.Endpoint)
	}
	found, err := d.survey(ctx, &wire.Survey{Job: h.Uid, Tasks: view.Tasks, Placement: info.Version.Job.Placement})
	if err != nil {
		return err
	}
	if found.Places == nil {
		view.Waiting = "slots: " + found.Short
		return nil
	}
	m, _, release, err := h.PinLatest(ctx)
	if err != nil {
		return err
	}
	defer release()
	state, err := checkpoint.OpenState(ctx, d.storage, m, time.Now().UnixMilli())
	if err != nil {
		return err
	}
	view.Plan = planOf(before, found.Places, m.KeyGroups, state.Bytes)
	return state.Close()
}

// planOf returns the key groups that move between two placements of a job's tasks.
func planOf(before, after []string, groups int, bytes func(functions.KeyGroup) int64) *PlanView {
	plan := &PlanView{Moves: []MoveView{}}
	for g := range groups {
		group := functions.KeyGroup(g)
		next := MoveView{First: g, Last: g, From: before[functions.Owner(group, groups, len(before))], To: after[functions.Owner(group, groups, len(after))], Bytes: bytes(group)}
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
