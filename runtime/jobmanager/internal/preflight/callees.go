package preflight

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/sdk/workflow"
)

// checkRemovedCallees warns if the next version removes a function or handler while runs wait on code
// that was written for a job that had it. A module does not say what its workflows call.
func checkRemovedCallees(ctx context.Context, c *Change, report *Report) error {
	current, next := functionsOf(c.Current), functionsOf(c.Next)
	removed, workflows := removedCallees(current, next), jobspec.Workflows(c.Next)
	if len(removed) == 0 || len(workflows) == 0 {
		return nil
	}
	waiting := 0
	state, release, err := c.Open(ctx)
	if state != nil {
		defer release()
		code := runcode.List(state.Manifest.Code).Deploy(c.Current, c.Next, c.Withdraws...)
		err = state.Runs(ctx, statequery.RunScan{Workflows: workflows, Now: time.Now().UnixMilli()}, func(runs []statequery.Run) error {
			for i := range runs {
				run := &runs[i]
				own := code.Of(run.Workflow, &run.Run)
				mayStay := own != nil && !own.Current || sameCode(current[run.Workflow], next[run.Workflow])
				if mayStay && (run.Status == workflow.Running || run.Status == workflow.Paused) {
					waiting++
				}
			}
			return nil
		})
	}
	names := strings.Join(removed[:min(len(removed), maxExamples)], ", ")
	if len(removed) > maxExamples {
		names += fmt.Sprintf(" and %d more", len(removed)-maxExamples)
	}
	switch {
	case err != nil:
		report.Warnings = append(report.Warnings, fmt.Sprintf("cannot count the workflow runs that may call %s: %v", names, err))
	case waiting > 0:
		report.Warnings = append(report.Warnings, fmt.Sprintf(
			"this version removes %s, which %s may still call\n"+
				"a run pauses at such a call; keep what it calls until the run has ended, or move it to code without the call: weir workflows move",
			names, count(waiting, "waiting workflow run")))
	}
	return nil
}

// removedCallees returns the sorted names of the functions and handlers that only current has.
func removedCallees(current, next map[functions.TypeName]*function) (names []string) {
	for name, f := range current {
		if next[name] == nil {
			names = append(names, name.String())
			continue
		}
		for _, h := range f.Handlers {
			if f.Workflow == nil && !slices.ContainsFunc(next[name].Handlers, func(other functions.HandlerSpec) bool { return other.Name == h.Name }) {
				names = append(names, name.String()+"#"+h.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}
