package jobmanager

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// Scale deploys the current version of a running job with another parallelism.
func (d *deployer) Scale(ctx context.Context, name string, parallelism int, options DeployOptions) (DeployedView, error) {
	h, info, err := d.jobs.Inspect(ctx, name)
	if err != nil {
		return DeployedView{}, err
	}
	if info.Stopped != nil {
		return DeployedView{}, info.Stopped
	}
	job := info.Version.Job
	if info.State == Sleeping { // the new version wakes it
		if err := d.policy.Admit(&job, info.Record); err != nil {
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
	view, err := d.Deploy(ctx, &job, options)
	if err == nil && options.DryRun && !view.Unchanged {
		err = d.foresee(ctx, h, &view)
	}
	return view, err
}

// outdated refuses a scale or promotion if the job has changed since it was requested.
func (o *DeployOptions) outdated(r *registry.Record) error {
	if o.promotes != nil {
		return checkBase(o.promotes, r)
	}
	if o.scales == 0 || r != nil && r.Current == o.scales && r.Desired == lifecycle.WantRunning {
		return nil
	}
	return status.Error(status.Conflict, "deploy-in-progress", "the job changed during the request", "check the job with weir jobs, then scale it again")
}

// autoscale is Scale on behalf of the autoscaler. A rollback skips the versions that it creates.
func (d *deployer) autoscale(ctx context.Context, name string, parallelism int) error {
	_, err := d.Scale(ctx, name, parallelism, DeployOptions{automatic: true})
	return err
}
