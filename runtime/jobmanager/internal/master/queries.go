package master

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/autoscale"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// ReadTimeout bounds a state read, which waits for one commit.
const ReadTimeout = 10 * time.Second

// SettlePoll is the interval at which a command checks whether its job has stopped.
const SettlePoll = 10 * time.Millisecond

// Info is a consistent copy of a master's state between two turns. The values that it refers to
// are shared and must not be changed.
type Info struct {
	Record   *registry.Record
	Version  *registry.Version // the current one
	Log      *checkpoint.Log
	Manifest *checkpoint.Manifest // the latest; nil if the log is damaged or in doubt
	Saving   *checkpoint.Manifest // the source of the savepoint in progress, if any

	State      lifecycle.JobState
	Phase      lifecycle.Phase
	Stopped    *router.Problem // set if a user must start the job before it takes requests
	Refused    *wire.Refused   // the output record that suspended the job
	NeedsSlots bool
	WaitReason string
	LastError  string

	Attempt   wire.Attempt
	Places    []wire.Place    // by task
	FinalLoad []wire.TaskLoad // edge counts as of the final checkpoint
}

// Inspect returns the job's state after the master has finished all earlier requests.
func (h *Handle) Inspect(ctx context.Context) (*Info, error) {
	return ask(ctx, h, func(j *master) (*Info, error) {
		s, phase := j.store, j.life.Phase()
		info := &Info{
			Record: new(*s.Record()), Version: s.Version(), Log: s.Log(), Manifest: s.Manifest(),
			State: j.life.State(), Phase: phase, Stopped: j.status.stoppedProblem(), Refused: s.Refused(),
			NeedsSlots: phase == lifecycle.Requesting || phase == lifecycle.Waiting && j.events.waitingFor != "",
			WaitReason: j.status.waitReason(), LastError: j.status.lastError,
			Attempt: s.Attempt(), Places: j.tasks.placeOf, FinalLoad: j.tasks.finalLoad,
		}
		if j.saver.saving != nil {
			info.Saving = j.saver.saving.manifest
		}
		return info, nil
	})
}

// Pin keeps later sweeps from deleting a manifest's files until release is called. It also returns
// the job's current function and state names. Callers must not share m.
func (h *Handle) Pin(ctx context.Context, m *checkpoint.Manifest) (names functions.Dictionary, release func(), err error) {
	return h.pinAfter(ctx, m, func(*master) error { return nil })
}

// PinLatest is Pin for the last committed manifest, which it returns.
func (h *Handle) PinLatest(ctx context.Context) (latest *checkpoint.Manifest, names functions.Dictionary, release func(), err error) {
	own := new(checkpoint.Manifest)
	names, release, err = h.pinAfter(ctx, own, func(j *master) error {
		m, err := j.store.LastCommitted(ctx)
		if err != nil {
			return status.Error(status.Unavailable, "job-not-running", "the last checkpoint is not known",
				fmt.Sprintf("cannot read the checkpoints of job %s: %v; see weir jobs %[1]s", j.name, err))
		}
		*own = *m
		return nil
	})
	return own, names, release, err
}

func (h *Handle) pinAfter(ctx context.Context, m *checkpoint.Manifest, prepare func(*master) error) (functions.Dictionary, func(), error) {
	release := func() {
		h.post(func(_ context.Context, j *master) error { delete(j.pinned, m); return nil })
	}
	names, err := ask(ctx, h, func(j *master) (functions.Dictionary, error) {
		j.pinned[m] = true
		return *j.store.Record().Dictionary(), prepare(j)
	})
	if err != nil {
		release() // the request may still be queued
	}
	return names, release, err
}

// Stats returns the statistics of the TaskManagers that respond in time.
func (h *Handle) Stats(ctx context.Context) []*wire.Answer {
	return h.Query(ctx, func(wire.Attempt, string) wire.Query { return wire.Query{Stats: true} })
}

// Query sends a query to every TaskManager of a running job and returns the responses that arrive
// in time.
func (h *Handle) Query(ctx context.Context, build func(attempt wire.Attempt, taskManager string) wire.Query) []*wire.Answer {
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	answers := make(chan *wire.Answer, 1)
	asked, err := ask(ctx, h, func(j *master) (int, error) {
		if j.life.Phase() != lifecycle.Active { // TaskManagers that restore do not answer before they are done
			return 0, nil
		}
		answers = make(chan *wire.Answer, len(j.tasks.workers))
		for w := range j.tasks.workers {
			h.Tasks.Send(w, j.store.Attempt(), build(j.store.Attempt(), w), answers)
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

// Sample returns the load of all tasks, or nil if they are not running or do not all respond.
func (h *Handle) Sample(ctx context.Context, calls wire.CallRouting) *autoscale.Sample {
	r := h.Tasks.Route()
	if r == nil {
		return nil
	}
	answers := h.Query(ctx, func(wire.Attempt, string) wire.Query {
		return wire.Query{Stats: true, Load: &wire.LoadQuery{Calls: calls}}
	})
	if h.Tasks.Route() != r {
		return nil
	}
	return autoscale.NewSample(time.Now(), len(r.Places), answers)
}

// AskOwner queries the task that owns a key, and waits for the commit if the response needs one.
// After a restart it asks again, unless the query is an edit, which may have been committed.
func (h *Handle) AskOwner(ctx context.Context, q *wire.Query, limit time.Duration) (*wire.Answer, error) {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		a, asked, err := h.AskOnce(limited, q)
		switch {
		case a != nil && a.Refused != nil:
			return nil, a.Refused
		case a != nil && a.Problem == "" && (len(q.Edits)+len(q.Erase)+len(q.Migrate) > 0 || asked.Log.Leads(limited) == nil):
			// Without a commit, only the log proves that this leader and its tasks are current.
			return a, nil
		case len(q.Edits) > 0 && (asked != nil || limited.Err() != nil):
			return nil, editInDoubt(a)
		case err != nil && limited.Err() == nil:
			return nil, err
		}
		if !backoff.Sleep(limited, SettlePoll) {
			return nil, h.readTimeout(ctx)
		}
	}
}

// AskOnce is AskOwner for one attempt. The response is nil if no attempt is running or ctx ends. It
// returns an error if the job is stopped.
func (h *Handle) AskOnce(ctx context.Context, q *wire.Query) (a *wire.Answer, of *tasklink.Route, err error) {
	r := h.Tasks.Route()
	if h.Holding() {
		h.Wake("its state was requested")
		r = nil
	}
	if r == nil {
		rests, err := ask(ctx, h, func(j *master) (*router.Problem, error) { return j.status.stoppedProblem(), nil })
		if rests != nil {
			return nil, nil, rests
		}
		return nil, nil, err
	}
	return h.Tasks.Ask(ctx, r, *q), r, nil
}

// readTimeout explains why a state read got no response.
func (h *Handle) readTimeout(ctx context.Context) error {
	problem, err := ask(ctx, h, func(j *master) (error, error) {
		interval := j.store.Version().Job.Checkpoints.Interval
		switch {
		case j.life.Phase() == lifecycle.Active && interval > 0:
			return status.Error(status.TimedOut, "no-commit", "timed out waiting for a commit",
				fmt.Sprintf("the read needs the next checkpoint of job %s, but none completed within %v (checkpoints.interval is %v); try again later, or deploy the job with a shorter interval",
					j.name, ReadTimeout, interval)), nil
		case j.life.Phase() == lifecycle.Active:
			return status.Error(status.TimedOut, "no-commit", "timed out waiting for a commit",
				fmt.Sprintf("the read needs the next checkpoint of job %s, but none completed within %v; weir jobs %s shows why", j.name, ReadTimeout, j.name)), nil
		}
		if rests := j.status.stoppedProblem(); rests != nil {
			return rests, nil
		}
		return status.Error(status.Unavailable, "job-not-running", "the job is not running",
			fmt.Sprintf("job %s is %s; try again when weir jobs %s shows it running", j.name, j.life.State(), j.name)), nil
	})
	if err != nil {
		return err
	}
	return problem
}

func editInDoubt(a *wire.Answer) error {
	why := fmt.Sprintf("no checkpoint was committed within %v", ReadTimeout)
	if a != nil {
		why = a.Problem
	}
	return status.Error(status.TimedOut, "edit-in-doubt", "the outcome of the edit is unknown",
		why+"; read the state before you try again")
}
