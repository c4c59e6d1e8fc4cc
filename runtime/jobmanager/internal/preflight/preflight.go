// Package preflight tests a job's next version against its committed state, before the version is
// deployed. See [Change].
package preflight

import (
	"context"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/stacktrace"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Change is a switch from one version of a job to another.
//
// Its checks read a checkpoint or savepoint, and run the next version's modules in the JobManager's
// own sandbox, where all effects are discarded. They need no task, so they also work for sleeping and
// stopped jobs. A running job moves on meanwhile. If a workflow run diverges only in its later steps,
// its task pauses it after the switch, or keeps it on its code.
type Change struct {
	Current, Next *functions.Job
	// Version is the number of Next.
	Version int
	// Withdraws has the digests of the modules that a rollback withdraws.
	Withdraws []string
	// Known are the states that the job has had so far.
	Known []functions.StateKey
	// Saved is the savepoint from which a new job starts, or nil.
	Saved *checkpoint.Manifest
	// Recheck also samples the state of functions whose code does not change.
	Recheck bool
	// Open returns the state, with the dictionary of Next, or nil if the job has none yet. It is
	// called only if there is something to check.
	Open func(context.Context) (state *statequery.Snapshot, release func(), err error)
	// Sandbox is nil if the versions are only compared. Current may then be nil, for a new job.
	Sandbox Sandbox
	// Override turns a refusal into warnings.
	Override bool
	// AcceptLoss does so for a refusal because of lost values or messages.
	AcceptLoss bool
	// Accepted holds the names of losses that the request accepts, one per line.
	Accepted string
	// Rollback and Promotion are set if Next was uploaded earlier, so the user cannot edit it.
	Rollback, Promotion bool
	// Restore is set if the job returns to earlier state, and keeps its version.
	Restore bool
	// Shadow is set if Next only runs as a shadow.
	Shadow bool
	// CheckAll looks for losses in every key group, however large the job is.
	CheckAll bool

	hasUnstarted bool // checkRuns has seen a run that awaits its first turn
}

// Report is the plan to which the checks add their results.
type Report = deployplan.Plan

// Check compares the versions, replays all unfinished workflow runs, and looks for values and messages
// that would be lost. If it refuses the next version, it returns the plan with all of its refusals.
func (c *Change) Check(ctx context.Context) (Report, error) {
	report := deployplan.New(c.Current, c.Next)
	if c.Sandbox == nil {
		return report, nil
	}
	var refusals []error
	for _, check := range []func(context.Context, *Change, *Report) error{checkEditions, checkRuns, checkRemovedCallees, checkLosses} {
		refusals = append(refusals, check(ctx, c, &report))
		if err := ctx.Err(); err != nil {
			return report, err
		}
	}
	return report, status.Join(refusals...)
}

// function is a function type in the module that implements it.
type function struct {
	*functions.FunctionSpec
	module  *functions.Module
	index   uint16   // in the module's description
	service *service // nil unless it is a function of a described endpoint
}

// isWorkflow is false if f is nil.
func (f *function) isWorkflow() bool { return f != nil && f.Workflow != nil }

func functionsOf(job *functions.Job) map[functions.TypeName]*function {
	all := map[functions.TypeName]*function{}
	for m := range job.Modules {
		module := &job.Modules[m]
		for i := range module.Description.Functions {
			spec := &module.Description.Functions[i]
			all[spec.Type] = &function{FunctionSpec: spec, module: module, index: uint16(i)}
		}
	}
	return all
}

// sameCode reports whether two functions exist and have the same module and limits.
func sameCode(a, b *function) bool {
	return a != nil && b != nil && a.module.Digest == b.module.Digest && a.module.Memory == b.module.Memory && a.module.Time == b.module.Time
}

// maxCause limits the bytes of a guest's error in a report.
const maxCause = 600

// oneLine shortens a guest's error to one line without its stack.
func oneLine(cause string) string {
	cause = strings.Join(strings.Fields(stacktrace.Strip(cause)), " ")
	if len(cause) > maxCause {
		return strings.ToValidUTF8(cause[:maxCause], "") + "…"
	}
	return cause
}
