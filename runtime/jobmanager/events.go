package jobmanager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

// endings are the kinds of events by which a job is told to come to rest.
var endings = map[lifecycle.Desired]string{lifecycle.WantFinished: "stopping", lifecycle.WantSuspended: "pausing", lifecycle.WantCanceled: "canceling"}

// turn is what of a master is looked at when it has done something: whether there is anything to tell.
type turn struct {
	state JobState
	phase lifecycle.Phase
	claim uint64
}

// chronicle is what a master keeps to tell what has happened.
type chronicle struct {
	history     *eventlog.Log
	claimedWith uint64  // sequence of the record by which the job was claimed: see claim
	noted       []Event // that the history does not have yet
	told        turn    // what it was told last
	tasks       []TaskView
	untold      []TaskChange // that wait for an event: they make none of their own, which would cost the storage a file
	failedIn    []string     // TaskManagers in which the attempt has failed, or that were lost behind that
	wentToEnd   bool         // its tasks have published a final epoch: the manifest does not tell, which is final behind a cancel too
	result      *Result      // of an attempt that has taken its final checkpoint
}

// kindOf says whether an error that ends a term is a failure.
func kindOf(err error) string {
	if errors.Is(err, errBehind) {
		return eventlog.Overtaken
	}
	return eventlog.Failed
}

// made begins the history of a job by its first record, which is this JobManager's.
func (j *master) made() {
	j.claimed, j.claimedWith = true, j.record.Sequence
	detail := fmt.Sprintf("version %d", j.record.Current)
	if j.record.From != nil {
		detail += ", from savepoint " + j.record.From.Savepoint
	}
	j.note(eventlog.Deployed, detail)
}

// note adds an event to the job's history. The last one that a master notes while it does one thing tells the state in which that
// leaves the job.
func (j *master) note(kind, detail string) {
	detail = eventlog.Detail(detail)
	j.noted = append(j.noted, Event{Time: time.Now(), State: j.told.state, Attempt: j.attempt.Attempt, Version: j.record.Current, Kind: kind, Detail: detail})
}

// tell gives what was noted to the job's history, when the master has done something. Most of what it does, such as an epoch, leaves nothing
// to tell.
func (j *master) tell(ctx context.Context) {
	now := turn{state: j.life.State(), phase: j.life.Phase()}
	if j.claimed {
		now.claim = j.claimedWith
	}
	if now == j.told && len(j.noted) == 0 {
		return
	}
	if now.state != j.told.state && len(j.noted) == 0 {
		why := j.waitingFor
		if j.told.state == "" {
			why = "a JobManager has begun, and goes on with the job"
		}
		j.note(string(now.state), why)
	}
	cause := ""
	if n := len(j.noted); n > 0 {
		j.noted[n-1].State = now.state
		cause = j.noted[n-1].Detail
	}
	if now.phase != j.told.phase {
		j.tellTasks(cause)
	}
	// That a JobManager has begun is no news where the job's state stays, and would be with tasks.
	if len(j.noted) > 0 && j.told.state != "" {
		j.noted[0].Tasks, j.untold = j.untold, nil
	}
	j.told = now
	j.history.Append(j.noted, now.claim)
	j.noted = nil
	j.history.Persist(ctx, &j.env.background)
}

// Events are those of a job behind the one with a number, the oldest first. When wait is set and there are none it waits for the next. What
// it returns is in the storage too, unless that takes nothing. Nothing at all comes back from a wait when ctx has ended, or the job.
func (m *Manager) Events(ctx context.Context, name string, after uint64, wait bool) ([]Event, error) {
	h := m.env.jobs.get(name)
	if h == nil {
		return nil, unknownJob(name)
	}
	// Behind its turn, what the master has done is told.
	if _, err := ask(ctx, h, func(j *master) (struct{}, error) { return struct{}{}, nil }); err != nil {
		return nil, err
	}
	if wait {
		h.history.Await(ctx, h.over, after)
	}
	h.history.Flush(ctx)
	events, ok := h.history.After(after)
	if !ok {
		return nil, unknownJob(name)
	}
	return events, nil
}

// showHistory says since when and why the job is in its state, and what its last attempt has done while none runs.
func (j *master) showHistory(view *JobView) {
	view.TaskStates = slices.Clone(j.tasks)
	e := j.history.LastTransition()
	if e.State != j.life.State() {
		return
	}
	view.Since, view.Cause = e.Time, e.Detail
	if r := e.Result; r != nil {
		view.In, view.Out, view.Invocations, view.Fuel = r.In, r.Out, r.Invocations, r.Fuel
		view.DeadLetters, view.Keys, view.StateBytes = r.DeadLetters, r.Keys, r.StateBytes
	}
}

// plus adds what the tasks of one TaskManager have done.
func addStats(r *Result, s *wire.Stats) *Result {
	sum := Result{}
	if r != nil {
		sum = *r
	}
	if s != nil {
		sum.In, sum.Out, sum.Invocations, sum.Fuel = sum.In+s.In, sum.Out+s.Out, sum.Invocations+s.Invocations, sum.Fuel+s.Fuel
		sum.DeadLetters, sum.Keys, sum.StateBytes = sum.DeadLetters+s.DeadLetters, sum.Keys+s.Keys, sum.StateBytes+s.StateBytes
	}
	return &sum
}
