package jobmanager

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// Scale gives a job that runs another parallelism, as a version of its own: its tasks end behind a final checkpoint, and as many as are
// wanted go on from there. A dry run says what becomes of the state. A job at rest stays so, and is refused.
func (m *Manager) Scale(ctx context.Context, name string, parallelism int, options DeployOptions) (DeployedView, error) {
	h, info, err := m.env.jobs.inspect(ctx, name)
	if err != nil {
		return DeployedView{}, err
	}
	if info.Stopped != nil {
		return DeployedView{}, info.Stopped
	}
	job := info.Version.Job
	if info.State == Sleeping { // the new version wakes it
		if err := m.env.policy.admit(&job, info.Record); err != nil {
			return DeployedView{}, err
		}
	}
	if parallelism < 1 || parallelism > job.KeyGroups {
		return DeployedView{}, status.Error(status.Invalid, "parallelism", "invalid parallelism", fmt.Sprintf(
			"job %s has %d key groups, so its parallelism must be from 1 to %d; nothing was changed", name, job.KeyGroups, job.KeyGroups))
	}
	if a := job.Autoscale; a != nil && a.Clamp(parallelism) != parallelism {
		return DeployedView{}, status.Error(status.Invalid, "parallelism", "invalid parallelism", fmt.Sprintf(
			"job %s autoscales from %d to %d tasks; change autoscale in module.yaml and deploy it; nothing was changed", name, a.Clamp(1), a.Max))
	}
	job.Parallelism, options.scales = parallelism, info.Record.Current
	view, err := m.Deploy(ctx, &job, options)
	if err == nil && options.DryRun && !view.Unchanged {
		err = m.deployer.foresee(ctx, h, &view)
	}
	return view, err
}

// outdated refuses to scale a version that is not the current one any more, or a job that is to come to rest.
func (o *DeployOptions) outdated(r *registry.Record) error {
	if o.promotes != nil {
		return checkBase(o.promotes, r)
	}
	if o.scales == 0 || r != nil && r.Current == o.scales && r.Desired == lifecycle.WantRunning {
		return nil
	}
	return status.Error(status.Conflict, "deploy-in-progress", "the job changed during the request", "check the job with weir jobs, then scale it again")
}
