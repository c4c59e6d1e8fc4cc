package jobmanager

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

// recorder collects the events and task state changes of one turn of the master, and adds them to
// the event log at the end of the turn.
type recorder struct {
	handle *jobHandle
	store  *jobStore
	life   *lifecycle.Machine
	tasks  *taskSet

	pending         []Event
	last            turn // as of the last flush
	taskViews       []TaskView
	taskChanges     []TaskChange      // attached to the next event, because each event costs a storage write
	failedIn        []string          // TaskManagers in which the attempt failed, or that were lost afterwards
	deleted         map[string]uint64 // by topic, the last attempt that reported its deletion
	finishedCleanly bool              // the tasks published a final checkpoint; Manifest.Final is also set by a cancel
}

// turn holds the values whose change needs recording.
type turn struct {
	state JobState
	phase lifecycle.Phase
	claim uint64
}

// note records an event. The last event of a turn carries the job's resulting state.
func (r *recorder) note(kind, detail string) {
	detail = eventlog.Detail(detail)
	r.pending = append(r.pending, Event{Time: time.Now(), State: r.last.state, Attempt: r.store.attempt.Attempt, Version: r.store.record.Current, Kind: kind, Detail: detail})
}

// created records the first event of a new job.
func (r *recorder) created() {
	detail := fmt.Sprintf("version %d", r.store.record.Current)
	if from := r.store.record.From; from != nil {
		detail += ", from savepoint " + from.Savepoint
	}
	r.note(eventlog.Deployed, detail)
}

// topicsDeleted records the deletion of pattern topics, once per topic and attempt.
func (r *recorder) topicsDeleted(topics []string) {
	for _, topic := range topics {
		if attempt := r.store.attempt.Attempt; r.deleted[topic] != attempt {
			r.deleted[topic] = attempt
			r.note(eventlog.TopicDeleted, "topic "+topic+" was deleted and any unread records are lost; the job continues with the other topics")
		}
	}
}

// stopped records that the job has stopped, with the totals of its last attempt.
func (r *recorder) stopped() {
	r.noteResult(string(r.life.State()), fmt.Sprintf("checkpoint %d is the last", r.store.manifest.Number))
}

// noteResult records an event with the totals of the attempt that has just ended.
func (r *recorder) noteResult(kind, detail string) {
	r.note(kind, detail)
	r.pending[len(r.pending)-1].Result, r.tasks.result = r.tasks.result, nil
}

// flush ends a turn. Most turns, such as checkpoints, have nothing to record.
func (r *recorder) flush(ctx context.Context, waitingFor string) {
	now := turn{state: r.life.State(), phase: r.life.Phase()}
	if r.store.claimed {
		now.claim = r.store.claimedWith
	}
	if now == r.last && len(r.pending) == 0 {
		return
	}
	if now.state != r.last.state && len(r.pending) == 0 {
		why := waitingFor
		if r.last.state == "" {
			why = "the JobManager started and loaded the job"
		}
		r.note(string(now.state), why)
	}
	cause := ""
	if n := len(r.pending); n > 0 {
		r.pending[n-1].State = now.state
		cause = r.pending[n-1].Detail
	}
	if now.phase != r.last.phase {
		r.updateTasks(cause)
	}
	// The first turn gets no task changes, so that a JobManager restart alone adds no event.
	if len(r.pending) > 0 && r.last.state != "" {
		r.pending[0].Tasks, r.taskChanges = r.taskChanges, nil
	}
	r.last = now
	r.handle.history.Append(r.pending, now.claim)
	r.pending = nil
	r.handle.history.Persist(ctx, r.handle.env.background)
}

// updateTasks derives the task states from the phase, and queues the changes for the next event.
func (r *recorder) updateTasks(cause string) {
	now := time.Now()
	if len(r.pending) > 0 {
		now = r.pending[0].Time
	}
	before := r.taskViews
	switch r.life.Phase() {
	case lifecycle.Requesting:
		r.taskViews, r.failedIn, r.finishedCleanly = make([]TaskView, r.store.version().Job.Parallelism), nil, false
	case lifecycle.Deploying, lifecycle.Active:
		r.taskViews = make([]TaskView, len(r.tasks.placeOf))
	default:
		r.taskViews = slices.Clone(before)
	}
	var changed []TaskView
	for i := range r.taskViews {
		t := TaskView{Task: i, Since: now, Cause: cause}
		if i < len(before) {
			t.State, t.TaskManager = before[i].State, before[i].TaskManager
		}
		switch r.life.Phase() {
		case lifecycle.Requesting:
			t.State, t.TaskManager = TaskScheduled, ""
		case lifecycle.Deploying:
			t.State, t.TaskManager = TaskDeploying, r.tasks.placeOf[i].Endpoint
		case lifecycle.Active:
			t.State, t.TaskManager = TaskRunning, r.tasks.placeOf[i].Endpoint
		default:
			t.State = r.endOf(t)
		}
		if i < len(before) && t.State == before[i].State && t.TaskManager == before[i].TaskManager {
			t = before[i]
		} else {
			changed = append(changed, t)
		}
		r.taskViews[i] = t
	}
	r.taskChanges = append(r.taskChanges, together(changed)...)
}

// endOf returns the state of a task whose attempt is ending or has ended.
func (r *recorder) endOf(t TaskView) TaskState {
	switch {
	case t.State == TaskScheduled && r.life.Phase() == lifecycle.Idle: // else slots may be asked for again
		return TaskCanceled
	case t.State != TaskDeploying && t.State != TaskRunning:
		return t.State
	case slices.Contains(r.failedIn, t.TaskManager):
		return TaskFailed
	case r.life.Phase() == lifecycle.Halting:
		return t.State
	case len(r.failedIn) == 0 && r.finishedCleanly:
		return TaskFinished
	}
	return TaskCanceled
}

// showHistory adds the time and cause of the current state to view, and the totals of a stopped
// job.
func (r *recorder) showHistory(view *JobView) {
	view.TaskStates = slices.Clone(r.taskViews)
	e := r.handle.history.LastTransition()
	if e.State != r.life.State() {
		return
	}
	view.Since, view.Cause = e.Time, e.Detail
	if result := e.Result; result != nil {
		view.In, view.Out, view.Invocations, view.Fuel = result.In, result.Out, result.Invocations, result.Fuel
		view.DeadLettersWritten, view.Keys, view.StateBytes = result.DeadLetters, result.Keys, result.StateBytes
	}
}
