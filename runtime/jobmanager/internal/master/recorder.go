package master

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// recorder collects the events and task state changes of one turn of the master, and adds them to
// the event log at the end of the turn.
type recorder struct {
	*core
	tasks *taskSet

	pending         []eventlog.Event
	last            turn // as of the last flush
	taskViews       []api.TaskView
	taskChanges     []eventlog.TaskChange // attached to the next event, because each event costs a storage write
	failedIn        []string              // TaskManagers in which the attempt failed, or that were lost afterwards
	deleted         map[string]uint64     // by topic, the last attempt that reported its deletion
	witnessed       bool                  // this JobManager has run an attempt, or recorded the failure of one
	finishedCleanly bool                  // the tasks published a final checkpoint; Manifest.Final is also set by a cancel

	waitingFor string    // what keeps the attempt from starting
	droppedAt  time.Time // of the last event about dropped at-most-once records
}

// turn holds the values whose change needs recording.
type turn struct {
	state lifecycle.JobState
	phase lifecycle.Phase
	claim uint64
}

// note records an event. The last event of a turn carries the job's resulting state.
func (r *recorder) note(kind, detail string) {
	detail = eventlog.Detail(detail)
	r.pending = append(r.pending, eventlog.Event{Time: time.Now(), State: r.last.state, Attempt: r.store.Attempt().Attempt, Version: r.store.Record().Current, Kind: kind, Detail: detail})
}

// restarted records an event that counts as a restart.
func (r *recorder) restarted(kind, detail string) {
	r.note(kind, detail)
	e := &r.pending[len(r.pending)-1]
	e.State, e.IsRestart, r.witnessed = r.life.State(), true, true
}

// attemptRecorded reports the previous attempt if it ended with its JobManager, which could not
// record that.
func (r *recorder) attemptRecorded(previous *checkpoint.Manifest) {
	if !r.witnessed && previous.Attempt > 0 && !previous.Final {
		r.restarted(eventlog.Interrupted, fmt.Sprintf("the server or JobManager stopped or was replaced before attempt %d took a final checkpoint", previous.Attempt))
	}
	r.witnessed = true
}

// created records the first event of a new job.
func (r *recorder) created() {
	detail := fmt.Sprintf("version %d", r.store.Record().Current)
	if from := r.store.Record().Unconfirmed; from != nil {
		detail += ", from backup " + from.Backup
	} else if from := r.store.Record().From; from != nil {
		detail += ", from savepoint " + from.Savepoint
	}
	r.note(eventlog.Deployed, detail)
}

// topicsDeleted records the deletion of pattern topics, once per topic and attempt.
func (r *recorder) topicsDeleted(topics []string) {
	for _, topic := range topics {
		if attempt := r.store.Attempt().Attempt; r.deleted[topic] != attempt {
			r.deleted[topic] = attempt
			r.note(eventlog.TopicDeleted, "topic "+topic+" was deleted and any unread records are lost; the job continues with the other topics")
		}
	}
}

// stopped records that the job has stopped, with the totals of its last attempt.
func (r *recorder) stopped() {
	r.noteResult(string(r.life.State()), fmt.Sprintf("checkpoint %d is the last", r.store.Manifest().Number))
}

// noteResult records an event with the totals of the attempt that has just ended.
func (r *recorder) noteResult(kind, detail string) {
	r.note(kind, detail)
	r.pending[len(r.pending)-1].Result, r.tasks.result = r.tasks.result, nil
}

// startWaiting sets what the job waits for, and records an event about it.
func (r *recorder) startWaiting(reason string) {
	r.waitingFor = reason
	if reason != "" {
		r.note(eventlog.Waiting, reason)
	}
}

// waitSilently is startWaiting without the event.
func (r *recorder) waitSilently(reason string) { r.waitingFor = reason }

func (r *recorder) stopWaiting() { r.waitingFor = "" }

// flush ends a turn. Most turns, such as checkpoints, have nothing to record.
func (r *recorder) flush(ctx context.Context) {
	now := turn{state: r.life.State(), phase: r.life.Phase()}
	if sequence, ok := r.store.Claimed(); ok {
		now.claim = sequence
	}
	if now == r.last && len(r.pending) == 0 {
		return
	}
	if now.state != r.last.state && len(r.pending) == 0 {
		why := r.waitingFor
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
	r.handle.History.Append(r.pending, now.claim)
	r.pending = nil
	r.handle.History.Persist(ctx, r.handle.env.Background)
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
		r.taskViews, r.failedIn, r.finishedCleanly = make([]api.TaskView, r.store.Version().Job.Parallelism), nil, false
	case lifecycle.Deploying, lifecycle.Active:
		r.taskViews = make([]api.TaskView, len(r.tasks.placeOf))
	default:
		r.taskViews = slices.Clone(before)
	}
	var changed []api.TaskView
	for i := range r.taskViews {
		t := api.TaskView{Task: i, Since: now, Cause: cause}
		if i < len(before) {
			t.State, t.TaskManager = before[i].State, before[i].TaskManager
		}
		switch r.life.Phase() {
		case lifecycle.Requesting:
			t.State, t.TaskManager = api.TaskScheduled, ""
		case lifecycle.Deploying:
			t.State, t.TaskManager = api.TaskDeploying, r.tasks.placeOf[i].Endpoint
		case lifecycle.Active:
			t.State, t.TaskManager = api.TaskRunning, r.tasks.placeOf[i].Endpoint
			t.Cause = "" // the event has the totals of the whole job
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
func (r *recorder) endOf(t api.TaskView) eventlog.TaskState {
	switch {
	case t.State == api.TaskScheduled && r.life.Phase() == lifecycle.Idle: // else slots may be asked for again
		return api.TaskCanceled
	case t.State != api.TaskDeploying && t.State != api.TaskRunning:
		return t.State
	case slices.Contains(r.failedIn, t.TaskManager):
		return api.TaskFailed
	case r.life.Phase() == lifecycle.Halting:
		return t.State
	case len(r.failedIn) == 0 && r.finishedCleanly:
		return api.TaskFinished
	}
	return api.TaskCanceled
}

// showHistory adds the time and cause of the current state to view, and the totals of a stopped
// job.
func (r *recorder) showHistory(view *api.JobView) {
	view.TaskStates = slices.Clone(r.taskViews)
	view.Restarts = max(view.Restarts, r.handle.History.Restarts())
	e := r.handle.History.LastTransition()
	if e.State != r.life.State() {
		return
	}
	view.Since, view.Cause = e.Time, e.Detail
	if result := e.Result; result != nil {
		view.In, view.Out, view.Invocations, view.Fuel = result.In, result.Out, result.Invocations, result.Fuel
		view.DeadLettersWritten, view.Keys, view.StateBytes = result.DeadLetters, result.Keys, result.StateBytes
	}
}

const (
	// maxNamedPlaces is how many TaskManagers an event tells apart: the changes of a job that is spread over a hundred would
	// leave room for a few attempts only.
	maxNamedPlaces = 8
	// maxRangesBytes bounds the numbers of the tasks of one change, likewise.
	maxRangesBytes = 128
)

// together makes one change of tasks that have come to the same state in the same TaskManager.
func together(tasks []api.TaskView) (changes []eventlog.TaskChange) {
	places := map[string]bool{}
	for i := range tasks {
		places[tasks[i].TaskManager] = true
	}
	numbers := map[eventlog.TaskChange][]int{}
	for _, t := range tasks {
		c := eventlog.TaskChange{State: t.State, Time: t.Since, TaskManager: t.TaskManager}
		if len(places) > maxNamedPlaces && t.State != api.TaskFailed {
			c.TaskManager = ""
		}
		if numbers[c] == nil {
			changes = append(changes, c)
		}
		numbers[c] = append(numbers[c], t.Task)
	}
	for i, c := range changes {
		changes[i].Tasks = ranges(numbers[c])
	}
	return changes
}

// ranges writes ascending numbers as 0-3,7.
func ranges(numbers []int) string {
	var text string
	for from, to := 0, 0; from < len(numbers); from = to + 1 {
		if len(text) > maxRangesBytes {
			return text + "…"
		}
		to = from
		for to+1 < len(numbers) && numbers[to+1] == numbers[to]+1 {
			to++
		}
		text += strconv.Itoa(numbers[from])
		if to > from {
			text += "-" + strconv.Itoa(numbers[to])
		}
		text += ","
	}
	return strings.TrimSuffix(text, ",")
}

// droppedEventGap keeps a steady loss from displacing the job's other events.
const droppedEventGap = time.Minute

// dropped counts at-most-once records that a TaskManager has given up.
func (r *recorder) dropped(d *wire.Dropped) {
	r.handle.Metrics.Drop(d.Records)
	if time.Since(r.droppedAt) >= droppedEventGap {
		r.droppedAt = time.Now()
		r.note(eventlog.OutputDiscarded, fmt.Sprintf("%d at-most-once records were dropped without an acknowledgement: %s", d.Records, d.Cause))
	}
}
