package deployment

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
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
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/savepoints"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// plan is a deployment that has passed every check.
type plan struct {
	next      *registry.Version
	from      *registry.Origin
	savepoint *checkpoint.Savepoint // that from names
	view      api.DeployedView
	// names are the states by ID at planning time. A rollback or drop may change them.
	names []functions.StateKey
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
// It calls makeRoom before it checks the quota for a real change.
func (d *Deployer) plan(ctx context.Context, job *functions.Job, current *registry.Record, options *DeployOptions, makeRoom func()) (*plan, error) {
	p := &plan{next: &registry.Version{Version: wire.Version{Number: 1, Job: *job}, CreatedAt: time.Now(), KnowsCompatibility: true}}
	p.view = api.DeployedView{Job: job.Name, Version: 1, Tasks: job.Parallelism}
	job = &p.next.Job
	var dictionary functions.Dictionary
	switch {
	case current != nil && options.Savepoint != "":
		return nil, status.Error(status.Conflict, "job-exists", "the job already exists", fmt.Sprintf(
			"job %s has its own state, which savepoint %s would replace; run weir stop %s and weir delete %s first (savepoints are kept)",
			job.Name, options.Savepoint, job.Name, job.Name))
	case options.Savepoint != "":
		if err := d.planRestore(ctx, p, options); err != nil {
			return nil, err
		}
		p.keepRules(p.savepoint.Spec().Compatibility, nil)
		dictionary = p.savepoint.Dictionary
	case current == nil:
		p.keepRules("", nil)
	default:
		running := current.Version(current.Current)
		p.keepRules(running.Job.Compatibility, running)
		p.next.Number = current.Latest() + 1
		if options.automatic {
			p.next.ScaledFrom = running.Deployed()
		}
		p.view.Version, p.view.Previous = p.next.Number, running.Number
		if running.Job.Parallelism != job.Parallelism {
			p.view.TasksBefore = running.Job.Parallelism
		}
		if jobspec.Equal(job, &running.Job) && current.Desired == lifecycle.WantRunning {
			p.view.Version, p.view.Unchanged = running.Number, true
			p.view.Functions = jobspec.FunctionNames(job)
			return p, nil
		}
		dictionary = *current.Dictionary()
		p.names = dictionary.States
		if err := checkStateTypes(current, job, &dictionary); err != nil {
			return nil, err
		}
		p.view.Dropped = functions.Dropped(&running.Job, job)
		if retyped := functions.Retyped(&running.Job, job); len(retyped) > 0 {
			p.view.Checked = append(p.view.Checked, fmt.Sprintf("rollback will not be possible without --with-state: changed type of %s", strings.Join(retyped, ", ")))
		}
	}
	if err := stored.Room(dictionary, job); err != nil {
		return nil, status.Error(status.Conflict, "job-too-old", "the job has run out of function or state IDs", err.Error())
	}
	p.next.Dictionary = dictionary.Extend(job)
	if err := d.Jobs.CheckFunctions(ctx, job); err != nil {
		return nil, err
	}
	if !options.DryRun {
		makeRoom()
	}
	quota, err := d.Quotas.Check(job.Name, quotas.UsageOf(job, true))
	if err != nil {
		return nil, err
	}
	if quota != "" {
		p.view.Checked = append(p.view.Checked, quota)
	}
	checked, err := d.Check(ctx, job)
	if err != nil {
		return nil, err
	}
	p.view.Checked = append(p.view.Checked, checked...)
	p.next.Offsets, p.view.Reread = d.planOffsets(ctx, current, p.from, job, false)
	p.view.Functions = jobspec.FunctionNames(job)
	return p, nil
}

// planRestore checks the savepoint of a new job, and adds it to the plan.
func (d *Deployer) planRestore(ctx context.Context, p *plan, options *DeployOptions) error {
	job := &p.next.Job
	s, err := d.Savepoints.CheckRestore(ctx, job, options.Savepoint, options.AllowNonRestoredState)
	if err != nil {
		return err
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
	if err := d.checkPositions(ctx, job, s); err != nil {
		return err
	}
	return d.planKeyGroups(ctx, p)
}

// checkStateTypes refuses a version that changes a state's type. Values outlive their declarations,
// so it checks all retained versions, and the dictionary for the others.
func checkStateTypes(r *registry.Record, job *functions.Job, dictionary *functions.Dictionary) error {
	for i := range r.Versions {
		if err := dictionary.Compatible(&r.Versions[i].Job, job); err != nil {
			return incompatible(err, r.Versions[i].Number, r.Latest()+1, r.Current)
		}
	}
	if r.From != nil {
		if err := savepoints.Compatible(dictionary, r.From.Versions, job); err != nil {
			return status.Error(status.Conflict, "state-incompatible", "state type changed",
				fmt.Sprintf("the job was restored from savepoint %s: %v; nothing was changed", r.From.Savepoint, err))
		}
	}
	if err := dictionary.Fits(job); err != nil {
		return incompatible(err, 0, r.Latest()+1, r.Current)
	}
	return nil
}

// incompatible turns an incompatibility between two versions into an API error.
func incompatible(err error, old, next, running int) error {
	var states *functions.Incompatible
	if errors.As(err, &states) {
		title := "state type changed"
		if states.Changes[0].State == "" {
			title = "number of key groups changed"
		}
		return status.Error(status.Conflict, "state-incompatible", title,
			fmt.Sprintf("%s; nothing was changed; version %d is still running", states.Between(old, next), running))
	}
	return status.Error(status.Conflict, "job-incompatible", "incompatible job change", err.Error()+"; nothing was changed")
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

// admittedClusterID reads a cluster's ID if the namespace may use the cluster. The cluster of an
// earlier version or a savepoint may no longer be allowed, and connecting sends its credentials.
func (d *Deployer) admittedClusterID(ctx context.Context, namespace string, cluster functions.Cluster) (string, error) {
	if err := d.Policy.Admit(&functions.Job{Namespace: namespace, Ingresses: []functions.Ingress{{Cluster: cluster}}}, nil); err != nil {
		return "", err
	}
	return d.ClusterID(ctx, cluster)
}

// planOffsets decides which offsets next takes over from the current version of r. A new job has
// no record, and from is its savepoint, if any.
func (d *Deployer) planOffsets(ctx context.Context, r *registry.Record, from *registry.Origin, next *functions.Job, rollback bool) (offsets.Carry, []api.RereadView) {
	change := offsets.Change{Next: next, Rollback: rollback, SameCluster: d.sameCluster(ctx, next.Namespace)}
	if r != nil {
		current := r.Version(r.Current)
		change.Current, change.Carry, from = &current.Job, current.Offsets, r.From
		for _, v := range slices.Backward(r.Versions) {
			if !v.TakenBack {
				change.History = append(change.History, &v.Job)
			}
		}
	}
	if from != nil && len(from.Versions) > 0 {
		saved := &from.Versions[len(from.Versions)-1]
		if change.History = append(change.History, saved); r == nil {
			change.Current, change.Carry = saved, from.Offsets
		}
		if len(from.Offsets) > 0 { // its sources belong to earlier versions
			for i := range slices.Backward(from.Versions) {
				change.History = append(change.History, &from.Versions[i])
			}
		}
	}
	if change.Current == nil {
		return nil, nil
	}
	carry, restarts := offsets.Plan(change)
	var views []api.RereadView
	for _, restart := range restarts {
		views = append(views, api.RereadView(restart))
	}
	return carry, views
}

// sameCluster compares clusters by their IDs. A cluster that does not respond counts as the same:
// if that is wrong, the ingress detects the different topic ID and fails, while the opposite
// mistake would silently process records twice.
func (d *Deployer) sameCluster(ctx context.Context, namespace string) func(a, b functions.Cluster) bool {
	ids := map[string]string{}
	id := func(c functions.Cluster) string {
		if d.ClusterID == nil {
			return c.Address
		}
		if _, ok := ids[c.Address]; !ok {
			found, err := d.admittedClusterID(ctx, namespace, c)
			if err != nil {
				d.Log.Warn("cannot read the Kafka cluster ID; assuming that the cluster is unchanged", "address", c.Address, "err", err)
			}
			ids[c.Address] = found
		}
		return ids[c.Address]
	}
	return func(a, b functions.Cluster) bool { return id(a) == "" || id(b) == "" || id(a) == id(b) }
}
