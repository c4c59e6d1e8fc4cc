package deploy

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// RepairQuery selects the runs to repair.
type RepairQuery struct {
	WorkflowQuery
	Key     string   `query:"key" doc:"The key of one run. Without it, status, prefix, version, module or all is required."`
	Status  []string `query:"status" doc:"Only runs with one of these statuses, separated by commas."`
	Prefix  string   `query:"prefix" doc:"Only runs whose key starts with these bytes."`
	Version int      `query:"version" minimum:"0" doc:"Only runs of this workflow version."`
	Module  string   `query:"module" maxLength:"100" doc:"Only runs on the module whose digest starts with this."`
	All     bool     `query:"all" doc:"Select all runs of the workflow."`
	DryRun  bool     `query:"dryRun" doc:"Report what would happen, and change nothing."`
}

// RestartQuery is a RepairQuery for runs that will make steps again.
type RestartQuery struct {
	RepairQuery
	NewKeys string `query:"newKeys" maxLength:"4096" doc:"Discarded requests and children that must take effect again: all, none, or step numbers separated by commas."`
	Force   bool   `query:"force" doc:"Also if the current code loses a field of the run's input, signals or results."`
}

type resetRunsInput struct {
	RestartQuery
	ToStep uint32 `query:"toStep" required:"true" minimum:"1" maximum:"1000000" doc:"The first step to discard."`
}

type allowRunsInput struct {
	RepairQuery
	NewKeys  string `query:"newKeys" maxLength:"4096" doc:"Steps to send as new work, separated by commas, or all to end the check."`
	SameKeys string `query:"sameKeys" maxLength:"4096" doc:"Steps that replace planned ones and get their keys, such as 5=4,7=6."`
	Deliver  bool   `query:"deliver" doc:"Send a message although the current code would not read it whole."`
}

type moveRunsInput struct {
	RepairQuery
	Finished bool `query:"finished" doc:"Also move finished runs, whose code still answers queries. A finished status in the filter implies it."`
	Force    bool `query:"force" doc:"Also if the current code loses a field of the run's input, signals or results."`
}

type purgeRunsInput struct {
	RepairQuery
	Force bool `query:"force" doc:"Also delete unfinished runs, without compensation."`
}

func (q *RepairQuery) repair(ctx context.Context, w *jobmanager.Workflows, how jobmanager.Repair) (jobmanager.RepairedRuns, error) {
	how.RunID = jobmanager.RunID{Job: q.Job, Workflow: q.workflow, Key: q.Key}
	how.Statuses, how.Prefix, how.Version, how.Module, how.All, how.DryRun = q.Status, q.Prefix, q.Version, q.Module, q.All, q.DryRun
	done, err := w.Repair(ctx, how)
	if !q.DryRun {
		callerOf(ctx).audit.Detail = fmt.Sprintf("%d changed, %d refused", done.Repaired, done.Refused)
	}
	return done, err
}

func registerRepairs(api huma.API, c workflowOperator) {
	workflowRoute(api, c, "restart-workflow-runs", http.MethodPost, "/restart", "Start workflow runs again from their input",
		func(ctx context.Context, w *jobmanager.Workflows, in *RestartQuery) (jobmanager.RepairedRuns, error) {
			return in.repair(ctx, w, jobmanager.Repair{ToStep: 1, NewKeys: in.NewKeys, Force: in.Force})
		})
	workflowRoute(api, c, "reset-workflow-runs", http.MethodPost, "/reset", "Continue workflow runs from an earlier step",
		func(ctx context.Context, w *jobmanager.Workflows, in *resetRunsInput) (jobmanager.RepairedRuns, error) {
			return in.repair(ctx, w, jobmanager.Repair{ToStep: in.ToStep, NewKeys: in.NewKeys, Force: in.Force})
		})
	workflowRoute(api, c, "allow-workflow-steps", http.MethodPost, "/allow", "Let workflow runs make the steps before which they have paused",
		func(ctx context.Context, w *jobmanager.Workflows, in *allowRunsInput) (jobmanager.RepairedRuns, error) {
			return in.repair(ctx, w, jobmanager.Repair{Allow: true, NewKeys: in.NewKeys, SameKeys: in.SameKeys, Deliver: in.Deliver})
		})
	workflowRoute(api, c, "move-workflow-runs", http.MethodPost, "/move", "Move workflow runs to the current code if it can replay them",
		func(ctx context.Context, w *jobmanager.Workflows, in *moveRunsInput) (jobmanager.RepairedRuns, error) {
			return in.repair(ctx, w, jobmanager.Repair{Move: true, Finished: in.Finished, Force: in.Force})
		})
	workflowRoute(api, c, "purge-workflow-runs", http.MethodPost, "/purge", "Delete workflow runs and free their keys",
		func(ctx context.Context, w *jobmanager.Workflows, in *purgeRunsInput) (jobmanager.RepairedRuns, error) {
			return in.repair(ctx, w, jobmanager.Repair{Purge: true, Force: in.Force})
		})
}
