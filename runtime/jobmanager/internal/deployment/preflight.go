package deployment

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/attention"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/moves"
	"github.com/weir-run/weir/runtime/jobmanager/internal/preflight"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// checkPlan completes a planned deployment with its comparison and the checks of its state.
func checkPlan(ctx context.Context, d *Deployer, p *plan, current *registry.Record, options *DeployOptions) error {
	from := inheritance{deployer: d, job: current, savepoint: p.savepoint, acceptLoss: options.AllowNonRestoredState || options.shadow}
	from.checkAll, from.accepted, from.promotion = options.CheckAll, options.AcceptLoss, options.promotes != nil
	from.shadow, from.refusals, from.rereads = options.shadow, p.refusals, p.restarts
	if p.view.Unchanged {
		p.next.Number, p.next.Dictionary = current.Current, *current.Dictionary()
		from.recheck = options.DryRun && options.scales == 0
		from.unchanged = true
	}
	if current != nil && options.scales == 0 {
		carry := p.next.Offsets
		if p.view.Unchanged {
			carry = current.Version(current.Current).Offsets
		}
		from.survey = d.SurveyClusters(current, &p.next.Job, carry, options.Move)
		from.clusters = func(report *deployplan.Plan) (err error) {
			p.move, err = d.checkClusters(ctx, current, from.survey, deployCommand, report)
			return err
		}
	}
	report, err := from.plan(ctx, p.next, options.AllowIncompatibleWorkflows || options.shadow)
	p.view.Reread = slices.DeleteFunc(p.view.Reread, func(r api.RereadView) bool { return from.survey.Places(r.Ingress) })
	report.Checked, report.Warnings = slices.Concat(p.view.Checked, report.Checked), slices.Concat(p.view.Warnings, report.Warnings)
	p.view.Checked, p.view.Warnings = append([]string{}, report.Checked...), report.AllWarnings()
	p.view.DeploymentPlan, p.next.Plan = report, report.Stored()
	return err
}

// PlanReturn returns the plan for a job that returns to a version together with its state.
func (d *Deployer) PlanReturn(ctx context.Context, job *registry.Record, version *registry.Version) (*deployplan.Plan, error) {
	return inheritance{deployer: d, job: job, restores: true}.plan(ctx, version, false)
}

// inheritance is what a version takes over: an existing job, a savepoint, or nothing.
type inheritance struct {
	deployer  *Deployer
	job       *registry.Record
	savepoint *checkpoint.Savepoint // locked by the caller
	point     *snapshots.Snapshot   // replaces the state of job
	unchanged bool                  // the version is the current one
	recheck   bool                  // see preflight.Change
	restores  bool                  // the version brings its own state
	shadow    bool                  // see DeployOptions

	refusals []error // of earlier checks
	rereads  []offsets.Restart
	clusters func(*deployplan.Plan) error // see checkClusters; may be nil
	survey   *moves.Survey                // that clusters uses, or nil

	acceptLoss, checkAll bool   // see preflight.Change
	rollback, promotion  bool   // likewise
	accepted             string // likewise
}

// plan makes the plan of every deployment, rollback, promotion and restore. It returns one even if
// it refuses the version.
func (i inheritance) plan(ctx context.Context, next *registry.Version, override bool) (*deployplan.Plan, error) {
	report, err := i.check(ctx, next, override)
	if i.clusters != nil {
		i.refusals = append([]error{i.clusters(&report)}, i.refusals...)
	}
	err = status.Join(append(i.refusals, err, i.checkRereads(&next.Job, &report))...)
	shown := attention.Lines(attention.OfVersion(&next.Job, i.deployer.Masters.Warnings)) // while the version is current
	report.Warnings = slices.Concat(report.Warnings, shown, i.deployer.calleeWarnings(&next.Job))
	report.Version = next.Number
	if i.job != nil {
		report.Previous, report.Restarts = i.job.Current, report.Restarts || i.restarts(ctx, &next.Job)
	}
	if i.job != nil && i.job.Desired != lifecycle.WantRunning && !i.restores {
		report.Notes = append(report.Notes, "the job is paused or stopped, and this change starts it")
	}
	if i.savepoint != nil && next.Job.Compatibility == "" && jobspec.DependsOnRules(&next.Job) {
		report.Notes = append(report.Notes, "the job gets the rules of 0.4.0; if Weir 0.3.0 or earlier deployed the savepoint's job, set compatibility to keep its results")
	}
	if i.savepoint != nil {
		report.Warnings = append(report.Warnings, lettersLeftBehind(i.savepoint, &next.Job)...)
	}
	removesState := func(c deployplan.Change) bool { return c.Kind == "state" && c.Action == deployplan.Removed }
	if !i.restores && slices.ContainsFunc(report.Changes, removesState) {
		report.Notes = append(report.Notes, "the values of a removed state are kept, but inaccessible until a version declares it again")
	}
	if err != nil {
		return &report, &deployplan.Refusal{Err: err, Plan: &report}
	}
	return &report, nil
}

// lettersLeftBehind warns of the open dead letters that a job does not inherit; see deadletter.Ledger.Adopt.
func lettersLeftBehind(from *checkpoint.Savepoint, job *functions.Job) []string {
	open, saved := deadletter.Sum(from.Letters).Topic, from.Spec()
	if open == 0 || saved.Name == job.Name && saved.Namespace == job.Namespace {
		return nil
	}
	return []string{fmt.Sprintf("the savepoint has %d open dead letter(s) in Kafka, which a job with another name or namespace cannot list or redrive; "+
		"to move the job, redrive them under its old name, and take a new savepoint", open)}
}

// restarts reports whether an existing job needs a new attempt to run next.
func (i inheritance) restarts(ctx context.Context, next *functions.Job) bool {
	_, info, err := i.deployer.Jobs.Inspect(ctx, i.job.Name)
	switch {
	case err != nil: // the switch reports it
		return true
	case i.unchanged:
		return info.State == lifecycle.Failed
	}
	return i.restores || info.Phase != lifecycle.Active || !jobspec.Swappable(&i.job.Version(i.job.Current).Job, next)
}

// previous returns the version that is replaced, or nil, and the states that the job has had so far.
func (i inheritance) previous() (*functions.Job, []functions.StateKey) {
	switch {
	case i.job != nil:
		return &i.job.Version(i.job.Current).Job, i.job.Dictionary().States
	case i.savepoint != nil:
		return i.savepoint.Spec(), i.savepoint.Dictionary.States
	}
	return nil, nil
}

func (i inheritance) check(ctx context.Context, next *registry.Version, override bool) (preflight.Report, error) {
	change := preflight.Change{Next: &next.Job, Sandbox: i.deployer.Sandbox, Override: override, AcceptLoss: i.acceptLoss, Recheck: i.recheck}
	change.Current, change.Known = i.previous()
	if i.savepoint != nil {
		change.Saved = i.savepoint.Manifest()
	}
	if change.Current == nil || i.restores && i.point == nil || i.unchanged && !i.recheck {
		change.Sandbox = nil // no state meets new code
	}
	change.CheckAll, change.Accepted, change.Rollback, change.Promotion = i.checkAll, i.accepted, i.rollback, i.promotion
	change.Version, change.Withdraws, change.Restore, change.Shadow = next.Number, next.Withdraws, i.restores, i.shadow
	var opened, stale bool
	change.Open = func(ctx context.Context) (*statequery.Snapshot, func(), error) {
		if !opened {
			opened, stale = true, i.commitChanges(ctx) != nil
		}
		state, err := i.open(ctx)
		if state == nil || err != nil {
			return nil, nil, err
		}
		state.Dictionary = next.Dictionary // a migration renames the state that it converts
		return &state.Snapshot, state.Release, nil
	}
	report, err := change.Check(ctx)
	if change.Sandbox != nil && !i.unchanged {
		next.Dictionary.AddDropped(change.DroppedFields(&report))
	}
	if stale {
		report.Warnings = append(report.Warnings, fmt.Sprintf("the job did not commit a checkpoint within %v, so its latest changes were not checked", commitWait))
	}
	return report, err
}

// commitWait limits the wait for a checkpoint, because a job that cannot commit may need the deployment.
const commitWait = 10 * time.Second

// commitChanges makes the last checkpoint of a running job current.
func (i inheritance) commitChanges(ctx context.Context) error {
	if i.job == nil || i.point != nil {
		return nil
	}
	h, err := i.deployer.Jobs.Find(i.job.Name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, commitWait)
	defer cancel()
	return h.CommitChanges(ctx)
}

// open returns nil if the job has no state yet.
func (i inheritance) open(ctx context.Context) (*snapshots.Snapshot, error) {
	d := i.deployer
	if i.point != nil {
		return &snapshots.Snapshot{Snapshot: i.point.Snapshot, Release: func() {}}, nil
	}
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
