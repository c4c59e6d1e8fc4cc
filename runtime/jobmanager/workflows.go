package jobmanager

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deployment"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/preflight"
	"github.com/weir-run/weir/runtime/jobmanager/internal/workflows"
)

type (
	// Workflows lists, describes, signals, cancels and resumes workflow runs.
	Workflows = workflows.Service
	// RunID identifies a workflow run.
	RunID = workflows.RunID
	// RunFilter selects a page of runs.
	RunFilter = workflows.Filter
	// Signal is a signal to send to a run.
	Signal = workflows.Signal
	// Cancellation describes how a run is cancelled.
	Cancellation = workflows.Cancellation
	// WorkflowRuns is a page of runs.
	WorkflowRuns = workflows.WorkflowRuns
	// WorkflowRun summarizes a run.
	WorkflowRun = workflows.WorkflowRun
	// WorkflowRunDetail is a run with its steps.
	WorkflowRunDetail = workflows.WorkflowRunDetail
	// WorkflowStep is one step of a run.
	WorkflowStep = workflows.WorkflowStep
	// WorkflowValue is the payload of a run, step or signal.
	WorkflowValue = workflows.WorkflowValue
	// ResumedRuns is the result of resuming all paused runs of a workflow.
	ResumedRuns = workflows.ResumedRuns
	// Acceptance declares pairs of fields unrelated, so that they pause no run.
	Acceptance = workflows.Acceptance
	// AcceptedFields is the result of an Acceptance.
	AcceptedFields = workflows.AcceptedFields
	// Repair selects runs, and describes how they are reset or purged.
	Repair = workflows.Repair
	// RepairedRuns is the result of a Repair.
	RepairedRuns = workflows.RepairedRuns

	// SwitchOptions changes what a rollback or the promotion of a shadow does.
	SwitchOptions = deployment.SwitchOptions
	// Guest is an instance of a module; see Config.Sandbox.
	Guest = preflight.Guest
)

// Workflows returns the operations on workflow runs.
func (m Manager) Workflows() *Workflows { return m.workflows }

// HasWorkflows reports whether a job exists and its current version has a workflow.
func (m Manager) HasWorkflows(job string) bool {
	h, err := m.jobs.Find(job)
	return err == nil && len(WorkflowTypes(h.Spec())) > 0
}

// WorkflowTypes returns the workflows of a job.
func WorkflowTypes(job *functions.Job) []functions.TypeName { return jobspec.Workflows(job) }
