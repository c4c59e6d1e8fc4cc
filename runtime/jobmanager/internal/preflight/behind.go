package preflight

import (
	"cmp"
	"context"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const behindChoice = `choose in the spec of weir.v1/job in module.yaml:
  workflows: {runsBehind: move}   to move them to the running version, which they then keep
  workflows: {runsBehind: keep}   to keep them on the code of their last event`

// isBehind reports whether a run would move to the current version at its next event. If that version
// cannot be loaded, it assumes so.
func (r *replayer) isBehind(ctx context.Context, w worker, run *statequery.Run) bool {
	f := r.current[run.Workflow]
	if f == nil || f.Workflow == nil || !runcode.Behind(run.Module, &run.Run, runcode.ID(run.Workflow, f.module.Digest)) {
		return false
	}
	failure, err := replay(ctx, w.current, f, run, true)
	return failure == nil || err != nil
}

// addBehind records a run that is behind. due is the entry that it will move to, or nil.
func (f *findings) addBehind(run *statequery.Run, own, due *checkpoint.RunCode) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.needs(own)
	if due != nil {
		f.behindMove++
	}
	if due != nil && !due.Current {
		f.needs(due)
	}
	if code := cmp.Or(due, own); !code.Current && !code.Reports {
		f.unchecked++
	}
	f.behind.addRun(run, "its last event ran on "+own.Digest)
}

// reportBehind says what happens to the runs that are behind, or returns the refusal if the user has
// yet to choose. A rollback or restore has no module.yaml to choose in, and must not wait for one.
// A shadow changes no run of the job.
func (f *findings) reportBehind(c *Change, report *Report) error {
	if f.behindMove > 0 {
		report.Notes = append(report.Notes, fmt.Sprintf(
			"%s on earlier code will move to the version that this one replaces, each at its next event, and then keep that code; "+
				"a run that cannot replay on it, or would lose a field, may stay or pause instead", count(f.behindMove, "workflow run")))
	}
	staying := f.behind.count - f.behindMove
	report.StayingRuns += staying
	runs := count(staying, "workflow run")
	switch {
	case staying == 0:
	case c.Next.Workflows.RunsBehind == functions.KeepRunsBehind:
		report.Notes = append(report.Notes, runs+" will stay on earlier code because of runsBehind, without the fixes deployed since; see weir workflows move")
	case c.Rollback || c.Restore || c.Shadow:
		report.Warnings = append(report.Warnings, fmt.Sprintf(
			"%s will stay on earlier code, without the fixes deployed since; to bring those to them, use weir workflows move\n%s", runs, &f.behind))
	default:
		return status.Error(status.Conflict, "workflow-runs-behind", "workflow runs are behind the running version", fmt.Sprintf(
			"%s would move to the running version at the next event, but with this compatibility a run keeps its code, and any bug that was fixed since; "+
				"nothing was changed\n%s\n%s", runs, &f.behind, behindChoice))
	}
	return nil
}
