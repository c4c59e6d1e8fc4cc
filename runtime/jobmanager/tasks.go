package jobmanager

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

const (
	// maxNamedPlaces is how many TaskManagers an event tells apart: the changes of a job that is spread over a hundred would
	// leave room for a few attempts only.
	maxNamedPlaces = 8
	// maxRangesBytes bounds the numbers of the tasks of one change, likewise.
	maxRangesBytes = 128
)

const (
	TaskScheduled TaskState = "scheduled" // it waits for a slot
	TaskDeploying TaskState = "deploying" // it restores
	TaskRunning   TaskState = "running"
	TaskFinished  TaskState = "finished" // behind a final checkpoint
	TaskCanceled  TaskState = "canceled" // as somebody asked, or because another one has failed
	TaskFailed    TaskState = "failed"   // it, or another one in its TaskManager
)

// TaskView is a task as the API shows it.
type TaskView struct {
	Task        int       `json:"task"`
	State       TaskState `json:"state" enum:"scheduled,deploying,running,finished,canceled,failed"`
	Since       time.Time `json:"since"`
	Cause       string    `json:"cause,omitempty"`
	TaskManager string    `json:"taskManager,omitempty" doc:"where it is, or was"`
}

// tellTasks follows the attempt from phase to phase. What changes goes with the next event, and has its time when that is noted already.
func (j *master) tellTasks(cause string) {
	now := time.Now()
	if len(j.noted) > 0 {
		now = j.noted[0].Time
	}
	before := j.tasks
	switch j.life.Phase() {
	case lifecycle.Requesting:
		j.tasks, j.failedIn, j.wentToEnd = make([]TaskView, j.version().Job.Parallelism), nil, false
	case lifecycle.Deploying, lifecycle.Active:
		j.tasks = make([]TaskView, len(j.placeOf))
	default:
		j.tasks = slices.Clone(before)
	}
	var changed []TaskView
	for i := range j.tasks {
		t := TaskView{Task: i, Since: now, Cause: cause}
		if i < len(before) {
			t.State, t.TaskManager = before[i].State, before[i].TaskManager
		}
		switch j.life.Phase() {
		case lifecycle.Requesting:
			t.State, t.TaskManager = TaskScheduled, ""
		case lifecycle.Deploying:
			t.State, t.TaskManager = TaskDeploying, j.placeOf[i].Endpoint
		case lifecycle.Active:
			t.State, t.TaskManager = TaskRunning, j.placeOf[i].Endpoint
		default:
			t.State = j.endOf(t)
		}
		if i < len(before) && t.State == before[i].State && t.TaskManager == before[i].TaskManager {
			t = before[i]
		} else {
			changed = append(changed, t)
		}
		j.tasks[i] = t
	}
	j.untold = append(j.untold, together(changed)...)
}

// endOf is the state of a task whose attempt ends, or has.
func (j *master) endOf(t TaskView) TaskState {
	switch {
	case t.State == TaskScheduled && j.life.Phase() == lifecycle.Idle: // else slots may be asked for again
		return TaskCanceled
	case t.State != TaskDeploying && t.State != TaskRunning:
		return t.State
	case slices.Contains(j.failedIn, t.TaskManager):
		return TaskFailed
	case j.life.Phase() == lifecycle.Halting:
		return t.State
	case len(j.failedIn) == 0 && j.wentToEnd:
		return TaskFinished
	}
	return TaskCanceled
}

// together makes one change of tasks that have come to the same state in the same TaskManager.
func together(tasks []TaskView) (changes []TaskChange) {
	places := map[string]bool{}
	for i := range tasks {
		places[tasks[i].TaskManager] = true
	}
	numbers := map[TaskChange][]int{}
	for _, t := range tasks {
		c := TaskChange{State: t.State, Time: t.Since, TaskManager: t.TaskManager}
		if len(places) > maxNamedPlaces && t.State != TaskFailed {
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
