// Package deployment plans and starts new versions of jobs. See [Deployer].
package deployment

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/conditional"
	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/admission"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/preflight"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/savepoints"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Deployer creates jobs and their versions. Scaling, rolling back and promoting a shadow are all
// deployments.
//
// A deployment has three steps. The plan runs every check against a copy of the job's record; it
// may be slow, so it runs in the caller's goroutine, and a dry run ends here. Next the job's name,
// functions and quota are reserved. Last, the master confirms that the plan still fits its record,
// and rolls the version out. A new job has no master yet, so its first record is written here.
type Deployer struct {
	Jobs       Jobs
	Masters    *master.Factory
	Quotas     *quotas.Ledger
	Savepoints *savepoints.Catalog
	Snapshots  *snapshots.Reader
	Registry   *registry.Registry
	Storage    checkpoint.Storage
	Leader     admission.Leader
	Policy     admission.Policy
	Log        *slog.Logger
	HasShadow  func(job string) bool
	Survey     func(context.Context, *wire.Survey) (*wire.Surveyed, error) // asks the ResourceManager

	// These fields are described in jobmanager.Config.
	Check       func(context.Context, *functions.Job) ([]string, error)
	ClusterID   func(context.Context, functions.Cluster) (string, error)
	Logs        func(context.Context, *functions.Ingress, time.Time) ([]router.Log, error)
	Sandbox     preflight.Sandbox
	Rewind      savepoints.Rewind
	KafkaPrefix string
	NoBroker    bool
}

// Jobs finds jobs, and checks and reserves the names that a version needs.
type Jobs interface {
	InNamespace(namespace, name string) *master.Handle
	CheckReady() error
	Find(name string) (*master.Handle, error)
	Inspect(ctx context.Context, name string) (*master.Handle, *master.Info, error)
	Record(ctx context.Context, name string) (*registry.Record, error)
	CheckUpstream(*functions.Job, *registry.Record) error
	CheckFunctions(context.Context, *functions.Job) error
	ReserveDeployment(*functions.Job) (release func(), err error)
	ReserveInDoubt(*registry.Record)
	Add(*master.Handle)
}

// outdated refuses a scale or promotion if the job has changed since it was requested.
func (o *DeployOptions) outdated(r *registry.Record) error {
	if o.promotes != nil {
		return CheckBase(o.promotes, r)
	}
	if o.scales == 0 || r != nil && r.Current == o.scales && r.Desired == lifecycle.WantRunning {
		return nil
	}
	return status.Error(status.Conflict, "deploy-in-progress", "the job changed during the request", "check the job with weir jobs, then scale it again")
}

// DeployOptions changes what a deployment does.
type DeployOptions struct {
	DryRun bool // check everything and change nothing
	// Savepoint is what a new job starts from; empty is nothing.
	Savepoint string
	// AllowNonRestoredState accepts a version that loses stored values or pending messages, or lacks
	// functions or ingresses that its savepoint has (Flink's --allowNonRestoredState).
	AllowNonRestoredState bool
	// AcceptLoss holds the names of losses to accept in addition to those of the job, one per line.
	AcceptLoss string
	// AllowIncompatibleWorkflows deploys a version even if it cannot replay unfinished workflow runs.
	AllowIncompatibleWorkflows bool
	// CheckAll checks every value of a large job for losses, instead of a sample.
	CheckAll bool
	// Move continues the job on another Kafka cluster.
	Move offsetplan.Move
	// Conditions, if set, must hold when the job accepts the change.
	Conditions *conditional.Request
	// shadow is set if the version only runs as a shadow, so it cannot harm the job's state.
	shadow bool
	// scales is the version being rescaled, or 0.
	scales int
	// automatic is set if the autoscaler requests the change.
	automatic bool
	// promotes is the shadow whose version this is, or nil.
	promotes *registry.Shadow
}

// ForShadow returns the options of the dry run that precedes a shadow.
func ForShadow() DeployOptions { return DeployOptions{DryRun: true, shadow: true} }

// SwitchOptions changes what a rollback or the promotion of a shadow does.
type SwitchOptions struct {
	AllowIncompatibleWorkflows bool                 // as in DeployOptions
	AllowNonRestoredState      bool                 // likewise
	AcceptLoss                 string               // likewise
	DryRun                     bool                 // return the plan and change nothing
	Conditions                 *conditional.Request // as in DeployOptions
}

// Deploy creates a job or a new version of one.
func (d *Deployer) Deploy(ctx context.Context, job *functions.Job, options DeployOptions) (api.DeployedView, error) {
	if err := errors.Join(d.Jobs.CheckReady(), d.Leader.Check(ctx)); err != nil {
		return api.DeployedView{}, err
	}
	current, err := d.Jobs.Record(ctx, job.Name)
	if err := cmp.Or(err, options.Conditions.Check(current.ETag())); err != nil {
		return api.DeployedView{}, err
	}
	if current != nil && current.Unconfirmed != nil { // also a dry run, which precedes a rebuild or a shadow
		return api.DeployedView{}, master.Unconfirmed(job.Name)
	}
	if options.Savepoint != "" {
		release, err := d.Savepoints.Lock(options.Savepoint, false)
		if err != nil {
			return api.DeployedView{}, err
		}
		defer release()
	}
	if err := cmp.Or(options.outdated(current), checkMove(options.Move, current), d.Jobs.CheckUpstream(job, current)); err != nil {
		return api.DeployedView{}, err
	}
	if job, err = d.admitted(job, current, options.scales != 0); err != nil {
		return api.DeployedView{}, err
	}
	releaseRoom := func() {}
	plan, err := d.plan(ctx, job, current, &options, func() { releaseRoom = d.Quotas.MakeRoom(ctx, job.Name, quotas.UsageOf(job, true)) })
	defer releaseRoom()
	if err == nil {
		err = checkPlan(ctx, d, plan, current, &options)
	}
	if err != nil {
		return api.DeployedView{}, err
	}
	plan.view.DryRun, plan.view.ETag = options.DryRun, current.ETag()
	if options.DryRun {
		return plan.view, nil
	}
	if plan.view.Unchanged && plan.move == nil {
		return d.switchTo(ctx, plan, &options)
	}
	plan.next.Provenance = options.provenance(current)
	release, err := d.reserve(job, current != nil)
	if err != nil {
		return api.DeployedView{}, err
	}
	defer release()
	switch {
	case current == nil:
		return d.create(ctx, plan, options.Conditions)
	case plan.move != nil:
		return d.switchMoved(ctx, plan, &options)
	}
	return d.switchTo(ctx, plan, &options)
}

// switchTo runs the planned version of an existing job.
func (d *Deployer) switchTo(ctx context.Context, plan *plan, options *DeployOptions) (api.DeployedView, error) {
	deleted := status.Error(status.Conflict, "deploy-in-progress", "the job was deleted during the deployment", "deploy again to create it")
	h, err := d.Jobs.Find(plan.next.Job.Name)
	switch {
	case err != nil:
		return api.DeployedView{}, deleted
	case plan.view.Unchanged && plan.move != nil:
		plan.view.Unchanged, plan.view.Restarted = false, true
		return plan.view, h.Restart(ctx)
	case plan.view.Unchanged:
		return h.Revive(ctx, plan.view)
	}
	deployed, err := h.Deploy(ctx, plan.view, options.Conditions, func(r *registry.Record) (*registry.Version, error) {
		err := options.outdated(r)
		if err == nil && (plan.next.Number <= r.Latest() || !plan.current(r)) {
			err = status.Error(status.Conflict, "deploy-in-progress", "another deployment of this job came first", "check the job with weir jobs, then deploy again")
		}
		return plan.next, err
	})
	if h.Gone(err) {
		err = deleted
	}
	return deployed, err
}

// provenance returns that of a new version. A rescale keeps the commit, because the code is the same.
func (o *DeployOptions) provenance(current *registry.Record) api.Provenance {
	switch c := o.Conditions; {
	case o.scales != 0:
		return current.Version(current.Current).Provenance
	case c != nil:
		return api.Provenance{DeployedBy: c.By, Commit: c.Commit, Dirty: c.Dirty}
	}
	return api.Provenance{}
}

// reserve reserves a job's name and functions, and the quota of a new job. It returns the
// release.
func (d *Deployer) reserve(job *functions.Job, exists bool) (func(), error) {
	done, err := d.Jobs.ReserveDeployment(job)
	if err != nil || exists {
		return done, err
	}
	release, err := d.Quotas.Reserve(job.Name, quotas.UsageOf(job, true))
	if err != nil {
		done()
		return nil, err
	}
	return func() { release(); done() }, nil
}

// createLimit bounds the write of a job's first record, including the storage's retries.
const createLimit = time.Minute

func (d *Deployer) create(ctx context.Context, plan *plan, request *conditional.Request) (api.DeployedView, error) {
	if plan.savepoint != nil {
		if err := plan.savepoint.Sync(ctx, d.Storage); err != nil {
			return api.DeployedView{}, err
		}
	}
	h, err := d.register(ctx, plan.next, plan.from, request, plan.view)
	if err != nil {
		return api.DeployedView{}, err
	}
	return h.DeployFirst(ctx, plan.view, d.Jobs.Add)
}

// CreateFork creates one of a shadow's jobs. It stays stopped until its first round.
func (d *Deployer) CreateFork(ctx context.Context, fork *functions.Job, names *functions.Dictionary, from registry.Origin) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), createLimit)
	defer cancel()
	version := wire.Version{Number: 1, Job: *fork, Dictionary: names.Extend(fork), Shadow: &shadow.Target{}}
	h, err := d.register(ctx, &registry.Version{Version: version, CreatedAt: time.Now(), KnowsCompatibility: true}, &from, nil, api.DeployedView{})
	if err == nil {
		d.Jobs.Add(h)
	}
	return err
}

// register writes a job's first record. The caller must add the job to the directory.
func (d *Deployer) register(ctx context.Context, first *registry.Version, from *registry.Origin, request *conditional.Request, response api.DeployedView) (*master.Handle, error) {
	above, err := d.Registry.Vacate(ctx, first.Job.Name)
	if errors.Is(err, checkpoint.ErrExists) && d.Leader.Elected {
		return nil, d.pickUp(ctx, first.Job.Name, err)
	}
	if err != nil {
		return nil, err
	}
	r := registry.NewRecord(newUID(), above, first, from)
	response.ETag = r.ETag()
	r.AddReceipt(request, response)
	r.Releases = d.Masters.Reaper.Unreleased(r.Name)
	if first.Shadow != nil { // round 0 is complete, and no task starts
		r.Desired, r.Discard, r.Exhausted = lifecycle.WantCanceled, true, true
	}
	saving, cancel := context.WithTimeout(context.WithoutCancel(ctx), createLimit) // finish even if the caller leaves, or the record would have no master
	defer cancel()
	if err := d.Registry.Save(saving, r); err != nil {
		d.Log.Warn("cannot create job; if the write took effect, the job starts with the next JobManager", "job", first.Job.Name, "err", err)
		d.Jobs.ReserveInDoubt(r)
		return nil, err
	}
	return d.Masters.Create(r), nil
}

// pickUp takes over a job that the previous leader created after this one loaded the registry.
func (d *Deployer) pickUp(ctx context.Context, name string, cause error) error {
	r, err := d.Registry.Newest(ctx, name)
	if err != nil {
		return err
	}
	if r == nil || r.Deleted {
		return cause
	}
	d.Jobs.Add(d.Masters.Load(r))
	return status.Error(status.Conflict, "deploy-in-progress", "another JobManager has just created this job", "check the job with weir jobs, then deploy again")
}

// newUID returns a new job UID, so that a job shares no lanes or files with a deleted one of its
// name.
func newUID() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// Promote deploys a shadow's version, provided that the job still runs the one that was forked.
func (d *Deployer) Promote(ctx context.Context, spec *registry.Shadow, options SwitchOptions) (api.DeployedView, error) {
	return d.Deploy(ctx, &spec.Next, DeployOptions{
		promotes: spec, DryRun: options.DryRun, Conditions: options.Conditions, AcceptLoss: options.AcceptLoss,
		AllowIncompatibleWorkflows: options.AllowIncompatibleWorkflows, AllowNonRestoredState: options.AllowNonRestoredState,
	})
}

// CheckBase returns an error unless a job still has the version that was forked, at any parallelism.
func CheckBase(spec *registry.Shadow, live *registry.Record) error {
	if live == nil || live.UID != spec.LiveUID {
		return status.UnknownJob(spec.Base.Name)
	}
	current, base := live.Version(live.Current), &spec.Base
	if current.InferredCompatibility != "" { // the shadow may be as old as the version
		base = jobspec.WithRules(base, current.InferredCompatibility)
	}
	if jobspec.EqualExceptParallelism(&current.Job, base) {
		return nil
	}
	return status.Error(status.Conflict, "shadow-outdated", "the job has changed since its shadow started", fmt.Sprintf(
		"the shadow was forked from version %d, but job %s now has version %d; run weir deploy --shadow again", spec.BaseVersion, live.Name, live.Current))
}
