package jobmanager

import (
	"context"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// PlanView tells where the state of a job would go if its tasks began anew now.
type PlanView struct {
	Stays int64      `json:"stays" doc:"Bytes of state that stay on their TaskManager, as measured in the checkpoint."`
	Moves []MoveView `json:"moves" doc:"Key groups that move to another TaskManager, which reads them from the checkpoint."`
}

// MoveView is a range of key groups that one TaskManager has and another one gets.
type MoveView struct {
	First int    `json:"first" doc:"First key group of the range."`
	Last  int    `json:"last"`
	From  string `json:"from" doc:"TaskManager that currently holds the key groups."`
	To    string `json:"to"`
	Bytes int64  `json:"bytes" doc:"Bytes of state in the range, as measured in the checkpoint."`
}

// foresee adds to a dry run how the state of a running job would move.
func (d *deployer) foresee(ctx context.Context, h *jobHandle, view *DeployedView) error {
	info, err := h.inspect(ctx)
	if err != nil || info.Phase != lifecycle.Active { // without tasks, there is no state in memory to move
		return err
	}
	var before []string
	for _, place := range info.Places {
		before = append(before, place.Endpoint)
	}
	found, err := d.survey(ctx, &wire.Survey{Job: h.uid, Tasks: view.Tasks, Placement: info.Version.Job.Placement})
	if err != nil {
		return err
	}
	if found.Places == nil {
		view.Waiting = "slots: " + found.Short
		return nil
	}
	m, _, release, err := h.pinLatest(ctx)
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
