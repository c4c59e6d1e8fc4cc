package apiclient

import (
	"context"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// WorkflowPath returns the path of a job's workflows.
func WorkflowPath(job string) string { return Path("v1", "jobs", job, "workflows") }

// WorkflowJobs returns the jobs that have a workflow in a retained version, without those of shadows.
func (c *Client) WorkflowJobs(ctx context.Context) ([]string, error) {
	return c.jobsWith(ctx, func(functions.TypeName) bool { return true })
}

// JobOfWorkflow is like JobOf. It also finds a workflow that was removed, whose runs may remain.
func (c *Client) JobOfWorkflow(ctx context.Context, named string, workflow functions.TypeName) (string, error) {
	job, err := c.JobOf(ctx, named, workflow)
	if err != nil {
		if former, failed := c.jobsWith(ctx, func(t functions.TypeName) bool { return t == workflow }); failed == nil && len(former) == 1 {
			return former[0], nil
		}
	}
	return job, err
}

func (c *Client) jobsWith(ctx context.Context, wanted func(workflow functions.TypeName) bool) (names []string, _ error) {
	var jobs []jobmanager.JobView
	if err := c.Get(ctx, &jobs, "v1", "jobs"); err != nil {
		return nil, err
	}
	has := func(v jobmanager.VersionView) bool {
		return slices.ContainsFunc(jobmanager.WorkflowTypes(&v.Spec), wanted)
	}
	for i := range jobs {
		var versions []jobmanager.VersionView
		if err := c.Get(ctx, &versions, "v1", "jobs", jobs[i].Name, "versions"); err != nil {
			return nil, err
		}
		if !jobmanager.IsShadowJob(jobs[i].Name) && slices.ContainsFunc(versions, has) {
			names = append(names, jobs[i].Name)
		}
	}
	return names, nil
}
