// Package master runs one job. See [Handle].
package master

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/metrics"
	"github.com/weir-run/weir/runtime/jobmanager/internal/points"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Handle is the only way to reach a job's master, and is safe for concurrent use.
//
// The master is one goroutine that owns the job's record, manifest log and tasks. It works in
// turns: it takes a request from its inbox, feeds the lifecycle and coordinator state machines, and
// performs the I/O that they ask for. At most one checkpoint is in progress, and its manifest is
// written only after every task has acknowledged it.
//
// Methods with a context may wait for a turn. The others never block: they queue a notice, or
// return a value that the master has published. So calls and state reads continue while the master
// is blocked on storage.
type Handle struct {
	Name, UID string
	History   *eventlog.Log
	Lookups   *checkpoint.Lookups
	Stages    chan struct{} // admits one import or restore of keys at a time, to bound their memory
	Tasks     *tasklink.Link
	Metrics   *metrics.Job
	Policy    router.PolicyCheck

	PointFiles points.Index
	Namespaced bool // see registry.Record

	env    *Factory
	log    *slog.Logger
	master *master // only for functions that run in its goroutine
	inbox  *wire.Inbox[func(context.Context) error]
	ready  chan struct{} // of inbox
	exited chan struct{}
	queued atomic.Bool // see startTicket

	// The master publishes these values.
	current atomic.Pointer[functions.Job]
	record  atomic.Pointer[registry.Record]
	stopped atomic.Pointer[router.Problem]
	latest  atomic.Pointer[checkpoint.Manifest]
	offered atomic.Uint64
	writing atomic.Pointer[manifestWrite] // nil unless a manifest is being written
	summary atomic.Pointer[api.JobView]   // as of the master's last use of the storage
	holds   atomic.Bool
	waits   atomic.Pointer[string]
	outcome atomic.Pointer[outcome]

	commitFailed atomic.Bool
}

func newHandle(env *Factory, r *registry.Record) *Handle {
	log, ready := env.Log.With("job", r.Name), make(chan struct{}, 1)
	return &Handle{
		env: env, Name: r.Name, UID: r.UID, log: log, exited: make(chan struct{}), Tasks: tasklink.New(env.Endpoint), Metrics: env.Instruments.ForJob(r.Name),
		inbox: wire.NewInbox[func(context.Context) error](ready), ready: ready,
		History: eventlog.New(env.Storage, r.UID, r.Discarded, log),
		Lookups: checkpoint.NewLookups(env.Storage), Stages: make(chan struct{}, 1), Namespaced: r.Namespaced,
	}
}

// Spec returns the job's current version, which must not be changed.
func (h *Handle) Spec() *functions.Job { return h.current.Load() }

// MeantToRun reports whether the job's desired state is running.
func (h *Handle) MeantToRun() bool { return h.record.Load().Desired == lifecycle.WantRunning }

// Done returns a channel that is closed when the master has exited.
func (h *Handle) Done() <-chan struct{} { return h.exited }

// Deleted reports whether the job has left the directory.
func (h *Handle) Deleted() bool { return h.env.Jobs.Get(h.Name) != h }

// Holding reports whether requests must wake the job and wait until it runs.
func (h *Handle) Holding() bool { return h.holds.Load() }

// WaitReason returns what keeps the job from running, such as slots, a quota or an outage, or "". The
// text completes "waiting for ".
func (h *Handle) WaitReason() string {
	if reason := h.waits.Load(); reason != nil {
		return *reason
	}
	return ""
}

// StoppedProblem returns the error for requests to a stopped job, or nil if it is meant to run.
func (h *Handle) StoppedProblem() *router.Problem { return h.stopped.Load() }

// LatestManifest returns the last manifest that this process committed or ran from, or nil.
func (h *Handle) LatestManifest() *checkpoint.Manifest { return h.latest.Load() }

// OfferedEpoch returns the last epoch whose manifest may be visible, committed or not.
func (h *Handle) OfferedEpoch() uint64 { return h.offered.Load() }

// CommitTrouble reports whether a manifest has taken longer than limit to write, or one has failed
// since the last call.
func (h *Handle) CommitTrouble(limit time.Duration) bool {
	write := h.writing.Load()
	return h.commitFailed.Swap(false) || write != nil && time.Since(write.since) > limit
}

// Run runs the master until ctx ends, or the job is drained or deleted.
func (h *Handle) Run(ctx context.Context) error { return h.master.run(ctx) }

// Abandon fails all requests to a master that will never run.
func (h *Handle) Abandon() { close(h.exited) }

// post queues do for the master's goroutine. An error from do ends the master's term.
func (h *Handle) post(do func(context.Context, *master) error) {
	h.inbox.Put(func(ctx context.Context) error { return do(ctx, h.master) })
}

// ask runs do in the master's goroutine and returns its result.
func ask[T any](ctx context.Context, h *Handle, do func(*master) (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	h.post(func(_ context.Context, j *master) error {
		v, err := do(j)
		done <- result{v, err}
		return nil
	})
	r, err := reply(ctx, h, done)
	return r.value, cmp.Or(err, r.err)
}

// reply waits for a response from the master. It fails if the master exits first, because the job
// was deleted or the JobManager is stopping.
func reply[T any](ctx context.Context, h *Handle, answered <-chan T) (answer T, err error) {
	select {
	case answer = <-answered:
		return answer, nil
	case <-ctx.Done():
		return answer, ctx.Err()
	case <-h.exited:
	}
	select {
	case answer = <-answered: // sent just before the master exited
		return answer, nil
	default:
	}
	if h.Deleted() {
		return answer, status.UnknownJob(h.Name)
	}
	return answer, status.Stopping("try again after it restarts; weir jobs " + h.Name + " will show whether a change took effect")
}

// change runs a user's command in the master, provided that this JobManager is the leader.
func (h *Handle) change(ctx context.Context, do func(context.Context, *master) error) error {
	if err := h.env.Leader.Check(ctx); err != nil {
		return err
	}
	done := make(chan error, 1)
	h.post(func(ctx context.Context, j *master) error {
		err := do(ctx, j)
		done <- err
		return ifOvertaken(err)
	})
	failed, err := reply(ctx, h, done)
	if err != nil {
		return err
	}
	if failed != nil {
		return failed
	}
	return h.env.Leader.Check(ctx) // a new leader may have read the job before this change
}

// operate is change for an operation that the admission table may refuse.
func (h *Handle) operate(ctx context.Context, op lifecycle.Operation, do func(context.Context, *master) error) error {
	return h.change(ctx, func(ctx context.Context, j *master) error {
		if err := j.gate.refusal(op); err != nil {
			return err
		}
		return do(ctx, j)
	})
}

// await waits for the result of a deployment, which continues if ctx ends.
func (h *Handle) await(ctx context.Context, done <-chan changed) (api.DeployedView, error) {
	c, err := reply(ctx, h, done)
	switch {
	case err != nil && ctx.Err() != nil:
		return api.DeployedView{}, fmt.Errorf("the change is still in progress, see weir jobs: %w", err)
	case err != nil:
		return api.DeployedView{}, err
	case c.err == nil: // as in change
		if c.view.Waiting == "" {
			c.view.Waiting = c.starts.await(ctx)
		}
		c.err = h.env.Leader.Check(ctx)
	}
	return c.view, c.err
}

// Gone reports whether err only means that the job was deleted after it was looked up.
func (h *Handle) Gone(err error) bool {
	return status.Is(err, "unknown-job") && h.Deleted()
}

// attemptEnded fails the queries and calls that wait for an attempt.
func (h *Handle) attemptEnded(attempt wire.Attempt) {
	h.Tasks.EndAttempt()
	h.env.Calls.AttemptEnded(attempt)
}

// Function returns a function's declaration in the current version.
func (h *Handle) Function(function functions.TypeName) (functions.FunctionSpec, error) {
	return FunctionOf(h.Spec(), function)
}

// FunctionOf returns a function's declaration in a version.
func FunctionOf(job *functions.Job, function functions.TypeName) (functions.FunctionSpec, error) {
	if job.EndpointFor(function) != nil {
		function = function.AnyName()
	}
	for i := range job.Modules {
		for _, f := range job.Modules[i].Description.Functions {
			if f.Type == function {
				return f, nil
			}
		}
	}
	return functions.FunctionSpec{}, status.Error(status.NotFound, "unknown-function", "no such function",
		fmt.Sprintf("job %s has no function %s; it has %v", job.Name, function, jobspec.FunctionNames(job)))
}

// IsRemote reports whether an endpoint of the job's current version runs a function.
func (h *Handle) IsRemote(function functions.TypeName) bool {
	return h.Spec().EndpointFor(function) != nil
}

// Deliver queues a control message. The master drops it unless it is about the current attempt.
func (h *Handle) Deliver(from string, message wire.Message) {
	if h.observeStorage(from, message) {
		return
	}
	h.post(func(ctx context.Context, j *master) error {
		if report, ok := message.(*wire.Followed); ok { // standbys outlive attempts
			j.spares.standbys.Followed(time.Now(), from, report)
			return nil
		}
		if attempt := tasklink.AttemptOf(message); attempt != j.store.Attempt() {
			tasklink.Dismiss(j.env.Endpoint, from, message)
			j.env.Instruments.CountStale()
			j.log.Debug("stale message dropped", "from", from, "attempt", attempt.Attempt)
			return nil
		}
		return j.receive(ctx, from, message)
	})
}

// TaskManagerLost fails the attempt if it has tasks in that TaskManager.
func (h *Handle) TaskManagerLost(name string) {
	h.post(func(ctx context.Context, j *master) error { return j.lost(ctx, name) })
}

// Vacate moves the job's tasks off a TaskManager, or calls unused if it has none there. See
// wire.Leave for within.
func (h *Handle) Vacate(taskManager string, within time.Duration, unused func()) {
	h.post(func(ctx context.Context, j *master) error {
		if j.tasks.uses(taskManager) {
			return j.advance(ctx, j.rollout.vacate(taskManager, within))
		}
		j.rollout.warmWithout(taskManager)
		unused()
		return nil
	})
}

// ResourcesLost reports that the connection to the ResourceManager has ended.
func (h *Handle) ResourcesLost() {
	h.post(func(_ context.Context, j *master) error { j.resourcesLost(); return nil })
}

// ResourcesConnected repeats the job's slots, or its request, to a remote ResourceManager.
func (h *Handle) ResourcesConnected() {
	h.post(func(_ context.Context, j *master) error {
		switch {
		case j.life.Phase() == lifecycle.Requesting:
			j.requestSlots()
		case j.tasks.slotsOf != wire.Attempt{}:
			j.tasks.holdSlots()
			j.yielder.send()
		}
		return nil
	})
}

// changeWhen repeats a change until it reports that it is done.
func (h *Handle) changeWhen(ctx context.Context, try func(context.Context, *master) (done bool, _ error)) error {
	for {
		done := false
		err := h.change(ctx, func(ctx context.Context, j *master) (err error) {
			done, err = try(ctx, j)
			return err
		})
		if err != nil || done {
			return err
		}
		if !backoff.Sleep(ctx, SettlePoll) {
			return ctx.Err()
		}
	}
}
