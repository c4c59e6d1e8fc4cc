package deployment

import (
	"context"
	"slices"

	"github.com/weir-run/weir/runtime/jobmanager/internal/preflight"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// statesUnchanged is the check result for states whose names and types stay the same.
const statesUnchanged = "states unchanged"

// checkPlan tests a planned version against the state that it inherits, and adds the results to the plan.
func checkPlan(ctx context.Context, d *Deployer, p *plan, current *registry.Record, options *DeployOptions) error {
	recheck := options.DryRun && options.scales == 0
	if p.view.Unchanged && !recheck || current == nil && p.savepoint == nil {
		return nil
	}
	if p.view.Unchanged {
		p.next.Dictionary = *current.Dictionary()
	}
	report, err := inheritance{d, current, p.savepoint, recheck}.check(ctx, p.next, options.AllowIncompatibleWorkflows || options.shadow)
	if len(report.Warnings) > 0 {
		p.view.Checked = slices.DeleteFunc(p.view.Checked, func(s string) bool { return s == statesUnchanged })
	}
	p.view.Checked, p.view.Warnings = append(p.view.Checked, report.Checked...), slices.Concat(p.view.Warnings, report.Opened, report.Warnings)
	return err
}

// inheritance is the state that a version starts from: that of an existing job, or a savepoint.
type inheritance struct {
	deployer  *Deployer
	job       *registry.Record
	savepoint *checkpoint.Savepoint // locked by the caller
	recheck   bool                  // see preflight.Change
}

func (i inheritance) check(ctx context.Context, next *registry.Version, override bool) (preflight.Report, error) {
	change := preflight.Change{Next: &next.Job, Sandbox: i.deployer.Sandbox, Override: override, Recheck: i.recheck}
	if i.job != nil {
		change.Current, change.Known = &i.job.Version(i.job.Current).Job, i.job.Dictionary().States
	} else {
		change.Current, change.Known = i.savepoint.Spec(), i.savepoint.Dictionary.States
	}
	change.Open = func(ctx context.Context) (*statequery.Snapshot, func(), error) {
		state, err := i.open(ctx)
		if state == nil || err != nil {
			return nil, nil, err
		}
		state.Dictionary = next.Dictionary // a migration renames the state that it converts
		return &state.Snapshot, state.Release, nil
	}
	return change.Check(ctx)
}

// open returns nil if the job has no state yet.
func (i inheritance) open(ctx context.Context) (*snapshots.Snapshot, error) {
	d := i.deployer
	if i.job == nil {
		saved := statequery.Snapshot{Pool: statequery.NewPool(d.Storage), Manifest: i.savepoint.Manifest()}
		return &snapshots.Snapshot{Snapshot: saved, Release: func() {}}, nil
	}
	h, err := d.Jobs.Find(i.job.Name)
	if err != nil {
		return nil, err
	}
	state, err := d.Snapshots.Open(ctx, h, "")
	if err == nil {
		return state, nil
	}
	if latest, unread := checkpoint.OpenLog(d.Storage, registry.FilesPrefix(i.job.UID)).Latest(ctx); latest != nil || unread != nil {
		return nil, err
	}
	if i.job.From == nil {
		return nil, nil
	}
	return d.Snapshots.Open(ctx, h, i.job.From.Savepoint)
}
