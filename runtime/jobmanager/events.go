package jobmanager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

const (
	// keptEvents is how many events a job keeps: years of a quiet one, the last sixty attempts of one that fails over and over.
	keptEvents = 300
	// maxHistoryBytes bounds them together, since each event costs the storage a file with all of them.
	maxHistoryBytes = 128 << 10
	// maxDetailBytes bounds what one event says: errors may quote what somebody has sent.
	maxDetailBytes = 4 << 10
	// eventBytes is what an event takes beside its detail, about.
	eventBytes = 200
	// taskChangeBytes is what a change of tasks takes beside their numbers and their TaskManager, about.
	taskChangeBytes = 90
)

// Kinds of events. An event by which the job comes to a state, and that has no more to say, has the state's name as its kind.
const (
	eventDeployed         = "deployed" // a version
	eventScaled           = "scaled"   // a version that differs in its parallelism only
	eventRolledBack       = "rolled-back"
	eventTakenBack        = "taken-back" // a version that did not run
	eventResumed          = "resumed"    // by somebody
	eventRestart          = "restart"    // likewise
	eventWaiting          = "waiting"    // for slots, or for a broker
	eventStarting         = "starting"   // slots are there, and tasks restore
	eventRestored         = "restored"
	eventFailed           = "failed" // the attempt
	eventGaveUp           = "gave-up"
	eventOvertaken        = "overtaken" // another JobManager has written, and the job is read again
	eventDrained          = "drained"   // its JobManager ends
	eventMoving           = "moving"
	eventWarming          = "warming" // TaskManagers read what is to come to them
	eventTakenOver        = "taken-over"
	eventNotTakenOver     = "not-taken-over"
	eventCheckpointFailed = "checkpoint-failed"
	eventSavepoint        = "savepoint"
	eventSavepointFailed  = "savepoint-failed"
)

// endings are the kinds of events by which a job is told to come to rest.
var endings = map[lifecycle.Desired]string{lifecycle.WantFinished: "stopping", lifecycle.WantSuspended: "pausing", lifecycle.WantCanceled: "canceling"}

// Event is one line of a job's history.
type Event struct {
	Number  uint64    `json:"number" doc:"one higher with each event of the job"`
	Time    time.Time `json:"time"`
	State   JobState  `json:"state" doc:"of the job from here on"`
	Kind    string    `json:"kind" doc:"what has happened: docs/events.md lists them"`
	Attempt uint64    `json:"attempt" doc:"0 before the first one"`
	Version int       `json:"version"`
	Detail  string    `json:"detail" doc:"the cause, or what else there is to know, in one line"`
	Result  *Result   `json:"result,omitempty"`

	Tasks []TaskChange `json:"tasks,omitempty" doc:"how states of tasks have changed with it, or since the event before; the oldest first"`
}

// bytes is what the event takes in a file, about.
func (e *Event) bytes() int {
	size := eventBytes + len(e.Detail)
	for _, c := range e.Tasks {
		size += taskChangeBytes + len(c.Tasks) + len(c.TaskManager)
	}
	return size
}

// Result is what a job's last attempt has done, when it has ended behind a final checkpoint.
type Result struct {
	In          uint64 `json:"in" doc:"messages taken from ingresses"`
	Out         uint64 `json:"out" doc:"egress records published"`
	Invocations uint64 `json:"invocations"`
	Fuel        uint64 `json:"fuel"`
	DeadLetters uint64 `json:"deadLetters"`
	Keys        int64  `json:"keys"`
	StateBytes  int64  `json:"stateBytes"`
}

// extend adds an event to those before it, unless it says nothing new, and lets the oldest go beyond the limits. It may change events.
func extend(events []Event, e Event) []Event {
	if n := len(events); n > 0 {
		last := &events[n-1]
		counts := e.Kind == eventStateSet || e.Kind == eventStateDeleted || len(e.Tasks) > 0
		if e.State == last.State && !counts && (e.Kind == string(e.State) || e.Kind == last.Kind && e.Detail == last.Detail) {
			return events
		}
		e.Attempt = max(e.Attempt, last.Attempt) // one whose beginning was in doubt may never have been
	}
	e.Number = lastNumber(events) + 1
	events = append(events, e)
	size := 0
	for i := range events {
		size += events[i].bytes()
	}
	for len(events) > keptEvents || size > maxHistoryBytes {
		at := oldest(events)
		size -= events[at].bytes()
		events = slices.Delete(events, at, at+1)
	}
	return events
}

// oldest is the first event that may go. Two stay: that by which the job has come to its state, and the first failure since somebody
// has deployed or resumed it, of which later ones may be mere consequences.
func oldest(events []Event) int {
	state, failure := stateSince(events), -1
	for i := range events {
		switch events[i].Kind {
		case eventDeployed, eventScaled, eventRolledBack, eventResumed, eventRestart:
			failure = -1
		case eventFailed:
			if failure < 0 {
				failure = i
			}
		}
	}
	at := 0
	for at == state || at == failure {
		at++
	}
	return at
}

// stateSince is the event by which the job has come to its state.
func stateSince(events []Event) int {
	at := len(events) - 1
	for at > 0 && events[at-1].State == events[at].State {
		at--
	}
	return at
}

func lastNumber(events []Event) uint64 {
	if len(events) == 0 {
		return 0
	}
	return events[len(events)-1].Number
}

// turn is what of a master is looked at when it has done something: whether there is anything to tell.
type turn struct {
	state JobState
	phase phase
	claim uint64
}

// chronicle is what a master keeps to tell what has happened.
type chronicle struct {
	history     *history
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
		return eventOvertaken
	}
	return eventFailed
}

// made begins the history of a job by its first record, which is this JobManager's.
func (j *master) made() {
	j.claimed, j.claimedWith = true, j.record.Sequence
	detail := fmt.Sprintf("version %d", j.record.Current)
	if j.record.From != nil {
		detail += ", from savepoint " + j.record.From.Savepoint
	}
	j.note(eventDeployed, detail)
}

// note adds an event to the job's history. The last one that a master notes while it does one thing tells the state in which that
// leaves the job.
func (j *master) note(kind, detail string) {
	detail = strings.ReplaceAll(strings.TrimSpace(detail), "\n", "; ")
	if len(detail) > maxDetailBytes {
		detail = strings.ToValidUTF8(detail[:maxDetailBytes], "") + "…"
	}
	j.noted = append(j.noted, Event{Time: time.Now(), State: j.told.state, Attempt: j.attempt.Attempt, Version: j.record.Current, Kind: kind, Detail: detail})
}

// tell gives what was noted to the job's history, when the master has done something. Most of what it does, such as an epoch, leaves nothing
// to tell.
func (j *master) tell(ctx context.Context) {
	now := turn{state: j.state, phase: j.phase}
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
	j.history.add(j.noted, now.claim)
	j.noted = nil
	j.history.keep(ctx, &j.manager.background)
}

// Events are those of a job behind the one with a number, the oldest first. When wait is set and there are none it waits for the next. What
// it returns is in the storage too, unless that takes nothing. Nothing at all comes back from a wait when ctx has ended, or the job.
func (m *Manager) Events(ctx context.Context, name string, after uint64, wait bool) ([]Event, error) {
	j := m.master(name)
	if j == nil {
		return nil, unknownJob(name)
	}
	h := j.history
	behind := func() []Event {
		at := slices.IndexFunc(h.events, func(e Event) bool { return e.Number > after })
		if at < 0 {
			return nil
		}
		return h.events[at:]
	}
	// Behind its turn, what the master has done is told.
	if _, err := ask1(ctx, j, func() (struct{}, error) { return struct{}{}, nil }); err != nil {
		return nil, err
	}
	if wait {
		h.wait(ctx, j.over, func() bool { return h.over || len(behind()) > 0 })
	}
	h.flush(ctx)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.over {
		return nil, unknownJob(name)
	}
	return append([]Event{}, behind()...), nil
}

// flushHistories waits for a moment until the storage has the events of all jobs.
func (m *Manager) flushHistories(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, historyPatience)
	defer cancel()
	for _, j := range m.all() {
		j.history.flush(ctx)
	}
}

// showHistory says since when and why the job is in its state, and what its last attempt has done while none runs.
func (j *master) showHistory(view *JobView) {
	view.TaskStates = slices.Clone(j.tasks)
	h := j.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.loaded || len(h.events) == 0 {
		return
	}
	e := &h.events[stateSince(h.events)]
	if e.State != j.state {
		return
	}
	view.Since, view.Cause = e.Time, e.Detail
	if r := e.Result; r != nil {
		view.In, view.Out, view.Invocations, view.Fuel = r.In, r.Out, r.Invocations, r.Fuel
		view.DeadLetters, view.Keys, view.StateBytes = r.DeadLetters, r.Keys, r.StateBytes
	}
}

// plus adds what the tasks of one TaskManager have done.
func (r *Result) plus(s *wire.Stats) *Result {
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
