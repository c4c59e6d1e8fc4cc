package deploy

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/weir-run/weir/deploy/internal/overlap"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/runtime/jobmanager"
)

var stoppedStates = []jobmanager.JobState{jobmanager.Finished, jobmanager.Canceled, jobmanager.Failed, jobmanager.Suspended}

// checkDuplicate refuses a new job that would repeat the output of a namesake, which happens if a
// user edits the namespace in order to move a job. It only warns if the jobs differ in a way that
// looks deliberate. It ignores jobs that the caller cannot see.
func (n *naming) checkDuplicate(ctx context.Context, job *functions.Job, restored bool) (warnings []string, _ error) {
	if n.guard.directory == nil || n.violations(*job) > 0 {
		return nil, nil
	}
	if _, exists, err := n.jobOwner(ctx, job.Name); exists || err != nil {
		return nil, err
	}
	name := qualified.Name(job.Name)
	entries, err := viewOf(ctx, &n.jobs).Named(ctx, name)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if e.ID == job.Name || !canView(ctx, e.Namespace) {
			continue
		}
		other, stopped, err := n.currentSpec(ctx, e.ID)
		if err != nil && !hasStatus(err, http.StatusNotFound) {
			return nil, err
		} else if other == nil {
			continue
		}
		shared, found := overlap.Find(job, other)
		if !found || stopped && (restored || !shared.Replays) {
			continue
		}
		ref := qualified.Join(name, e.Namespace)
		what := fmt.Sprintf("job %s also reads %s and writes to %s", ref, shared.Input, shared.Output)
		move := fmt.Sprintf("to move it with its state, run weir stop %s --savepoint --name NAME, and then weir deploy --savepoint NAME", ref)
		if shared.Identical && callerOf(ctx).scope == "" {
			return nil, newProblem(http.StatusConflict, "job-duplicate", "the job would repeat the output of a job in another namespace", fmt.Sprintf(
				"%s; nothing was changed\n%s\nto create a separate job anyway, deploy with --namespace %s", what, move, job.Namespace))
		}
		warnings = append(warnings, what+", so this separate job may repeat its output")
	}
	return warnings, nil
}

// currentSpec returns a job's current version, or nil, and whether the job has stopped reading.
func (n *naming) currentSpec(ctx context.Context, id string) (_ *functions.Job, stopped bool, _ error) {
	view, err := n.guard.controller.Job(ctx, id)
	if err != nil {
		return nil, false, err
	}
	versions, err := n.guard.controller.Versions(ctx, id)
	at := slices.IndexFunc(versions, func(v jobmanager.VersionView) bool { return v.Current })
	if at < 0 {
		return nil, false, err
	}
	return &versions[at].Spec, slices.Contains(stoppedStates, view.State), nil
}
