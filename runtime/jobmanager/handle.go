package jobmanager

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/metrics"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// jobHandle is the only way to reach a job's master, and is safe for concurrent use.
//
// The master is one goroutine that owns the job's record, manifest log and tasks. It works in
// turns: it takes a request from its inbox, feeds the lifecycle and coordinator state machines, and
// performs the I/O that they ask for. At most one checkpoint is in progress, and its manifest is
// written only after every task has acknowledged it.
//
// Methods with a context may wait for a turn. The others never block: they queue a notice, or
// return a value that the master has published. So calls and state reads continue while the master
// is blocked on storage.
type jobHandle struct {
	name, uid string
	history   *eventlog.Log
	lookups   *checkpoint.Lookups
	link      *tasklink.Link
	metrics   *metrics.Job

	env    *environment
	log    *slog.Logger
	master *master // only for functions that run in its goroutine
	inbox  *wire.Inbox[func(context.Context) error]
	over   chan struct{}

	// The master publishes these values.
	current atomic.Pointer[functions.Job]
	rests   atomic.Pointer[router.Problem]
	latest  atomic.Pointer[checkpoint.Manifest]
	offered atomic.Uint64
	writing atomic.Pointer[manifestWrite] // nil unless a manifest is being written
	holds   atomic.Bool
	outcome atomic.Pointer[outcome]
}

func newHandle(env *environment, r *registry.Record) *jobHandle {
	log := env.Log.With("job", r.Name)
	return &jobHandle{
		env: env, name: r.Name, uid: r.UID, log: log, over: make(chan struct{}), link: tasklink.New(env.endpoint), metrics: env.instruments.ForJob(r.Name),
		inbox:   wire.NewInbox[func(context.Context) error](nil),
		history: eventlog.New(env.Storage, r.UID, r.Discarded, log),
		lookups: checkpoint.NewLookups(env.Storage),
	}
}

// specification returns the job's current version, which must not be changed.
func (h *jobHandle) specification() *functions.Job { return h.current.Load() }

// done returns a channel that is closed when the master has exited.
func (h *jobHandle) done() <-chan struct{} { return h.over }

// deleted reports whether the job has left the directory.
func (h *jobHandle) deleted() bool { return h.env.jobs.get(h.name) != h }

// holding reports whether requests must wake the job and wait until it runs.
func (h *jobHandle) holding() bool { return h.holds.Load() }

// stoppedProblem returns the error for requests to a stopped job, or nil if it is meant to run.
func (h *jobHandle) stoppedProblem() *router.Problem { return h.rests.Load() }

// latestManifest returns the last manifest that this process committed or ran from, or nil.
func (h *jobHandle) latestManifest() *checkpoint.Manifest { return h.latest.Load() }

// offeredEpoch returns the last epoch whose manifest may be visible, committed or not.
func (h *jobHandle) offeredEpoch() uint64 { return h.offered.Load() }

// run runs the master until ctx ends, or the job is drained or deleted.
func (h *jobHandle) run(ctx context.Context) error { return h.master.run(ctx) }

// abandon fails all requests to a master that will never run.
func (h *jobHandle) abandon() { close(h.over) }

// post queues do for the master's goroutine. An error from do ends the master's term.
func (h *jobHandle) post(do func(context.Context, *master) error) {
	h.inbox.Put(func(ctx context.Context) error { return do(ctx, h.master) })
}

// ask runs do in the master's goroutine and returns its result.
func ask[T any](ctx context.Context, h *jobHandle, do func(*master) (T, error)) (T, error) {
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
func reply[T any](ctx context.Context, h *jobHandle, answered <-chan T) (answer T, err error) {
	select {
	case answer = <-answered:
		return answer, nil
	case <-ctx.Done():
		return answer, ctx.Err()
	case <-h.over:
	}
	select {
	case answer = <-answered: // sent just before the master exited
		return answer, nil
	default:
	}
	if h.deleted() {
		return answer, status.UnknownJob(h.name)
	}
	return answer, status.Stopping("try again after it restarts; weir jobs " + h.name + " will show whether a change took effect")
}

// change runs a user's command in the master, provided that this JobManager is the leader.
func (h *jobHandle) change(ctx context.Context, do func(context.Context, *master) error) error {
	if err := h.env.leader.Check(ctx); err != nil {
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
	return h.env.leader.Check(ctx) // a new leader may have read the job before this change
}

// await waits for the result of a deployment, which continues if ctx ends.
func (h *jobHandle) await(ctx context.Context, done <-chan changed) (DeployedView, error) {
	c, err := reply(ctx, h, done)
	switch {
	case err != nil && ctx.Err() != nil:
		return DeployedView{}, fmt.Errorf("the change is still in progress, see weir jobs: %w", err)
	case err != nil:
		return DeployedView{}, err
	case c.err == nil: // as in change
		if c.view.Waiting == "" {
			c.view.Waiting = c.starts.await(ctx)
		}
		c.err = h.env.leader.Check(ctx)
	}
	return c.view, c.err
}

// gone reports whether err only means that the job was deleted after it was looked up.
func (h *jobHandle) gone(err error) bool {
	return status.Is(err, "unknown-job") && h.deleted()
}

// job returns the job's view, with statistics from its tasks.
func (h *jobHandle) job(ctx context.Context) (JobView, error) {
	return h.view(ctx, h.stats(ctx))
}

// listed is View for the list of jobs, which must not hang on a master that is blocked on storage.
func (h *jobHandle) listed(ctx context.Context) (JobView, error) {
	if view, blocked := h.writing.Load().stalled(); blocked {
		return view, nil
	}
	answers := h.stats(ctx) // times out if the master has become blocked
	if view, blocked := h.writing.Load().stalled(); blocked {
		return view, nil
	}
	return h.view(ctx, answers)
}

func (h *jobHandle) view(ctx context.Context, answers []*wire.Answer) (JobView, error) {
	return ask(ctx, h, func(j *master) (JobView, error) {
		for _, a := range answers {
			if a.Stats != nil {
				j.events.topicsDeleted(a.Stats.DeletedTopics)
			}
		}
		return j.status.view(answers), nil
	})
}

// stats returns the statistics of the TaskManagers that respond in time.
func (h *jobHandle) stats(ctx context.Context) []*wire.Answer {
	return h.query(ctx, func(wire.Attempt, string) wire.Query { return wire.Query{Stats: true} })
}

// query sends a query to every TaskManager of a running job and returns the responses that arrive
// in time.
func (h *jobHandle) query(ctx context.Context, build func(attempt wire.Attempt, taskManager string) wire.Query) []*wire.Answer {
	ctx, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	answers := make(chan *wire.Answer, 1)
	asked, err := ask(ctx, h, func(j *master) (int, error) {
		if j.life.Phase() != lifecycle.Active { // TaskManagers that restore do not answer before they are done
			return 0, nil
		}
		answers = make(chan *wire.Answer, len(j.tasks.workers))
		for w := range j.tasks.workers {
			h.link.Send(w, j.store.attempt, build(j.store.attempt, w), answers)
		}
		return len(j.tasks.workers), nil
	})
	if err != nil {
		return nil
	}
	var all []*wire.Answer
	for range asked {
		select {
		case a := <-answers:
			if a.Problem == "" {
				all = append(all, a)
			}
		case <-ctx.Done():
			return all
		}
	}
	return all
}

// attemptEnded fails the queries and calls that wait for an attempt.
func (h *jobHandle) attemptEnded(attempt wire.Attempt) {
	h.link.EndAttempt()
	h.env.calls.attemptEnded(attempt)
}
