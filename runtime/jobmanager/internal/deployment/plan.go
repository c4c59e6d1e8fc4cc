package deployment

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/moves"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/savepoints"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// plan is a deployment that is being checked.
type plan struct {
	next      *registry.Version
	from      *registry.Origin
	savepoint *checkpoint.Savepoint // that from names
	view      api.DeployedView
	// names are the states by ID at planning time. A rollback or drop may change them.
	names []functions.StateKey
	// refusals are those that do not keep the other checks from running.
	refusals []error
	retyped  []functions.Change // the state types that are refused
	restarts []offsets.Restart
	move     *moves.Survey // nil unless the job moves to another Kafka cluster
}

// current reports whether the state IDs are the same as when the plan was made.
func (p *plan) current(r *registry.Record) bool {
	return slices.Equal(p.names, r.Dictionary().States)
}

// withParallelism fills in the parallelism. An existing job keeps its own if it autoscales or names none.
func withParallelism(job *functions.Job, current *registry.Record, scaling bool) *functions.Job {
	if job.Parallelism > 0 && (job.Autoscale == nil || current == nil || scaling) {
		return job
	}
	sized := *job
	sized.Parallelism = functions.DefaultParallelism
	if current != nil {
		sized.Parallelism = current.Version(current.Current).Job.Parallelism
	}
	if job.Autoscale != nil {
		sized.Parallelism = job.Autoscale.Clamp(sized.Parallelism)
	}
	return &sized
}

// withKafkaPrefix returns a copy of job with its Kafka prefix applied. An existing job keeps its
// prefix: under another one, recovery would miss its markers and publish output twice.
func withKafkaPrefix(job *functions.Job, current *registry.Record, serverPrefix string) (*functions.Job, error) {
	prefix := cmp.Or(job.KafkaPrefix, serverPrefix)
	if current != nil {
		prefix = current.Version(current.Current).Job.KafkaPrefix
	}
	if job.KafkaPrefix != "" && job.KafkaPrefix != prefix {
		return nil, status.Error(status.Conflict, "job-incompatible", "incompatible job change", fmt.Sprintf(
			"kafkaPrefix is fixed when a job is created: job %s has %q, not %q; nothing was changed\n"+
				"to change it, stop the job with a savepoint and deploy a new job from that savepoint", job.Name, prefix, job.KafkaPrefix))
	}
	prefixed := *job
	prefixed.ApplyKafkaPrefix(prefix)
	return &prefixed, nil
}

// plan checks a job against everything that could refuse it, and changes nothing.
// It calls makeRoom before it checks the quota for a real change. The caller must report plan.refusals,
// unless there is an error, which includes them.
func (d *Deployer) plan(ctx context.Context, job *functions.Job, current *registry.Record, options *DeployOptions, makeRoom func()) (*plan, error) {
	p := &plan{next: &registry.Version{Version: wire.Version{Number: 1, Job: *job}, CreatedAt: time.Now(), KnowsCompatibility: true}}
	p.view = api.DeployedView{Job: job.Name, Version: 1, Tasks: job.Parallelism}
	if err := d.fillPlan(ctx, p, current, options, makeRoom); err != nil {
		return nil, status.Join(append(p.refusals, err)...)
	}
	return p, nil
}

// follow numbers the next version, and relates it to the current one.
func (p *plan) follow(r *registry.Record, automatic bool) {
	running := r.Version(r.Current)
	p.next.Number = r.Latest() + 1
	if automatic {
		p.next.ScaledFrom = running.Deployed()
	}
	if jobspec.EqualExceptParallelism(&p.next.Job, &running.Job) {
		p.next.Continues = r.Introduced(running.Number)
	}
}

func (d *Deployer) fillPlan(ctx context.Context, p *plan, current *registry.Record, options *DeployOptions, makeRoom func()) error {
	job := &p.next.Job
	var dictionary functions.Dictionary
	switch {
	case current != nil && options.Savepoint != "":
		return status.Error(status.Conflict, "job-exists", "the job already exists", fmt.Sprintf(
			"job %s has its own state, which savepoint %s would replace; run weir stop %s and weir delete %s first (savepoints are kept)",
			job.Name, options.Savepoint, job.Name, job.Name))
	case options.Savepoint != "":
		if err := d.planRestore(ctx, p, options); err != nil {
			return err
		}
		p.keepRules(p.savepoint.Spec().Compatibility, nil)
		dictionary = p.savepoint.Dictionary
	case current == nil:
		p.view.Warnings = oldDefaults(job)
		p.keepRules("", nil)
	default:
		running := current.Version(current.Current)
		p.keepRules(running.Job.Compatibility, running)
		p.follow(current, options.automatic)
		p.view.Version, p.view.Previous = p.next.Number, running.Number
		if running.Job.Parallelism != job.Parallelism {
			p.view.TasksBefore = running.Job.Parallelism
		}
		if jobspec.Equal(job, &running.Job) && current.Desired == lifecycle.WantRunning {
			p.view.Version, p.view.Unchanged = running.Number, true
			p.view.Functions = jobspec.FunctionNames(job)
			return nil
		}
		dictionary = *current.Dictionary()
		p.names = dictionary.States
		p.retyped, p.refusals = checkStateTypes(current, job, &dictionary)
		p.view.Dropped = functions.Dropped(&running.Job, job)
		if retyped := functions.Retyped(&running.Job, job); len(retyped) > 0 {
			p.view.Checked = append(p.view.Checked, fmt.Sprintf("rollback will not be possible without --with-state: changed type of %s", strings.Join(retyped, ", ")))
		}
	}
	dictionary = withoutRetyped(dictionary, p.retyped)
	if err := stored.Room(dictionary, job); err != nil {
		return status.Error(status.Conflict, "job-too-old", "the job has run out of function or state IDs", err.Error())
	}
	p.next.Dictionary = dictionary.Extend(job)
	if err := d.Jobs.CheckFunctions(ctx, job); err != nil {
		return err
	}
	checked, err := d.Check(ctx, job) // first, so that no job has to sleep for a version that lacks a topic
	if err != nil {
		return err
	}
	if !options.DryRun && len(p.refusals) == 0 {
		makeRoom()
	}
	quota, err := d.Quotas.Check(job.Name, quotas.UsageOf(job, true))
	if err != nil {
		return err
	}
	if quota != "" {
		p.view.Checked = append(p.view.Checked, quota)
	}
	p.view.Checked = append(p.view.Checked, checked...)
	p.next.Offsets, p.restarts = d.planOffsets(ctx, current, p.from, job, false)
	for _, r := range p.restarts {
		p.view.Reread = append(p.view.Reread, api.RereadView{Ingress: r.Ingress, Topic: r.Topic, Start: r.Start})
	}
	p.view.Functions = jobspec.FunctionNames(job)
	return nil
}

// planRestore checks the savepoint of a new job, and adds it to the plan.
func (d *Deployer) planRestore(ctx context.Context, p *plan, options *DeployOptions) error {
	job := &p.next.Job
	s, err := d.Savepoints.CheckRestore(ctx, job, options.Savepoint, options.AllowNonRestoredState)
	if s == nil {
		return err
	}
	if err != nil {
		p.refusals = append(p.refusals, err)
		p.retyped = changesOf(s.Dictionary.Fits(job), savepoints.Compatible(&s.Dictionary, s.Versions, job))
	}
	p.savepoint, p.from = s, &registry.Origin{Savepoint: s.Name, Versions: s.Versions, Periods: s.PeriodsFor(job)}
	if len(s.Offsets) > 0 {
		if err := json.Unmarshal(s.Offsets, &p.from.Offsets); err != nil {
			return fmt.Errorf("read the offsets of savepoint %s: %w", s.Name, err)
		}
	}
	p.view.Checked = append(p.view.Checked, fmt.Sprintf("savepoint %s of checkpoint %d", s.Name, s.Checkpoint))
	if err := savepoints.StoreModules(ctx, d.Storage, d.Masters.Modules, s); err != nil {
		return savepoints.ExplainDamage(s.Name, err)
	}
	carry, _ := d.planOffsets(ctx, nil, p.from, job, false)
	if err := status.Join(d.checkPositions(ctx, job, s, carry), d.planKeyGroups(ctx, p)); err != nil {
		p.refusals = append(p.refusals, err)
	}
	return nil
}

// admitted returns a job with its parallelism and Kafka prefix, if the policy allows it. Scaling
// is exempt because it uses no new resource.
func (d *Deployer) admitted(job *functions.Job, current *registry.Record, scaling bool) (*functions.Job, error) {
	job, err := withKafkaPrefix(withParallelism(job, current, scaling), current, d.KafkaPrefix)
	if err != nil || scaling {
		return job, err
	}
	if !job.StoreDeadLetters && d.storesLetters(job, current) {
		job = new(*job)
		job.StoreDeadLetters = true
	}
	return job, d.Policy.Admit(job, current)
}

// storesLetters reports whether a job that needs Kafka only for its default dead-letter topic runs
// without it. A job stays with its choice, so that its letters remain listed.
func (d *Deployer) storesLetters(job *functions.Job, current *registry.Record) bool {
	if !job.KafkaOptional() {
		return false
	}
	if current != nil {
		if running := &current.Version(current.Current).Job; running.KafkaOptional() {
			return running.StoreDeadLetters
		}
	}
	return d.NoBroker || d.Policy.Admit(job, current) != nil
}
