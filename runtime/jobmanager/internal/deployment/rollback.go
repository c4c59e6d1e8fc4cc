package deployment

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// Rollback deploys a retained version again, or the previous one if version is 0. The result has the
// plan and its warnings.
func (d *Deployer) Rollback(ctx context.Context, h *master.Handle, version int, options SwitchOptions) (api.DeployedView, error) {
	var none api.DeployedView
	if err := d.Leader.Check(ctx); err != nil {
		return none, err
	}
	info, err := h.Inspect(ctx)
	if err != nil {
		return none, err
	}
	planned := info.Record
	if version == planned.Current {
		return api.DeployedView{DeploymentPlan: &deployplan.Plan{Version: version, Previous: version, Changes: []deployplan.Change{}}}, nil
	}
	if version == 0 {
		if version, err = previousVersion(ctx, planned, h.History); err != nil {
			return none, err
		}
	}
	older, refusal := rollbackTarget(planned, version)
	if older == nil {
		return none, refusal
	}
	if err := d.Policy.Admit(&older.Job, planned); err != nil {
		return none, status.Join(refusal, err)
	}
	carry, rereads := d.planOffsets(ctx, planned, nil, &older.Job, true) // may call Kafka, so not in the job's goroutine
	from := inheritance{deployer: d, job: planned, rollback: true, acceptLoss: options.AllowNonRestoredState, accepted: options.AcceptLoss}
	from.refusals, from.rereads = []error{refusal}, rereads
	from.clusters = func(report *deployplan.Plan) error {
		_, err := d.checkClusters(ctx, planned, d.SurveyClusters(planned, &older.Job, carry, offsetplan.Move{}), deployCommand, report)
		return status.Partial(err, "a rollback cannot move a job, so run that with the module.yaml of that version")
	}
	plan, err := from.plan(ctx, older, options.AllowIncompatibleWorkflows)
	if err != nil {
		return none, err
	}
	view := api.DeployedView{Warnings: plan.AllWarnings(), DeploymentPlan: plan}
	if options.DryRun {
		return view, nil
	}
	defer h.MakeRoom(ctx, &older.Job)()
	return h.Deploy(ctx, view, options.Conditions, func(r *registry.Record) (*registry.Version, error) {
		target, err := rollbackTarget(r, version)
		if err == nil && r.Current != planned.Current {
			err = status.Error(status.Conflict, "deploy-in-progress", "the job changed during the rollback", "check its version with weir jobs, then try again")
		}
		if err != nil {
			return nil, err
		}
		target.Dictionary.AddDropped(older.Dictionary.DroppedFields)
		target.Offsets, target.Plan = carry, plan.Stored()
		return target, nil
	})
}

// previousVersion returns the default target of a rollback.
func previousVersion(ctx context.Context, r *registry.Record, history *eventlog.Log) (int, error) {
	v := r.Previous()
	if v == nil {
		history.AwaitLoaded(ctx)
		events, _ := history.After(0)
		v = previousInEvents(r, events)
	}
	if v == nil {
		detail := fmt.Sprintf("job %s retains no version that ran before version %d; weir jobs %[1]s lists the versions for --to", r.Name, r.Current)
		if r.From != nil && r.From.Regrouped {
			detail += fmt.Sprintf("\nit was created from savepoint %s; to change keyGroups back, restore a new savepoint: docs/reference/savepoints.md#changing-key-groups", r.From.Savepoint)
		}
		return 0, status.Error(status.Conflict, "no-older-version", "there is nothing to roll back to", detail)
	}
	return v.Number, nil
}

// replacement matches the detail of a deployment's event, as each release words it.
var replacement = regexp.MustCompile(`^version (\d+) (?:replaces|in place of) (\d+)`)

// previousInEvents finds the predecessor of a version that was deployed by a release without
// Record.Trail. If the event has expired, it returns the next lower version, as those releases did.
func previousInEvents(r *registry.Record, events []eventlog.Event) *registry.Version {
	number := r.Version(r.Current).Deployed()
	for _, e := range slices.Backward(events) {
		match := replacement.FindStringSubmatch(e.Detail)
		if e.Kind != eventlog.Deployed && e.Kind != eventlog.Scaled || match == nil || match[1] != strconv.Itoa(number) {
			continue
		}
		number, _ = strconv.Atoi(match[2]) // only digits
		if v := r.Version(number); v != nil {
			return v
		}
	}
	for number--; number > 0; number-- {
		if v := r.Deployment(number); v != nil {
			return v
		}
	}
	return nil
}

// rollbackTarget returns a retained version with the newest function and state IDs, because IDs are
// never reused. If it refuses the types of states, it also returns the version, for the other checks.
func rollbackTarget(r *registry.Record, number int) (*registry.Version, error) {
	v := r.Version(number)
	if v == nil || v.TakenBack {
		why := "does not exist or is no longer retained"
		if v != nil {
			why = "failed to start when it was deployed"
		}
		return nil, status.Error(status.Conflict, "no-older-version", "cannot roll back to that version",
			fmt.Sprintf("version %d of job %s %s; weir jobs %[2]s lists its versions", number, r.Name, why))
	}
	target, last := *v, &r.Versions[len(r.Versions)-1]
	var refusal error
	names := last.Dictionary
	if err := names.Fits(&target.Job); err != nil {
		refusal, names = incompatible(err, r.Current, target.Number, r.Current), withoutRetyped(names, changesOf(err))
	}
	if err := stored.Room(names, &target.Job); err != nil {
		return nil, status.Join(refusal, status.Error(status.Conflict, "job-too-old", "the job has run out of function or state IDs", err.Error()))
	}
	target.Dictionary = names.Extend(&target.Job) // with states that were dropped by name since
	target.Withdraws = withdrawnModules(r, v)
	return &target, refusal
}

// withdrawnModules returns the digests of the modules that were deployed, or have run, after the
// target of a rollback. It omits a version if neither has the rules that pause runs.
func withdrawnModules(r *registry.Record, target *registry.Version) (digests []string) {
	at := slices.Index(r.Trail, target.Deployed())
	for i := range r.Versions {
		v := &r.Versions[i]
		later := v.Deployed() > target.Deployed() || at >= 0 && slices.Contains(r.Trail[at+1:], v.Deployed())
		if !later || v.TakenBack || !rules.RunsKeepCode.In(&v.Job) && !rules.RunsKeepCode.In(&target.Job) {
			continue
		}
		for m := range v.Job.Modules {
			if module := &v.Job.Modules[m]; !module.Remote() {
				digests = append(digests, module.Digest)
			}
		}
	}
	slices.Sort(digests)
	return slices.Compact(digests)
}
