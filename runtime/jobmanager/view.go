package jobmanager

import (
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

// JobState is the state of a job. The names are Flink's.
type JobState = lifecycle.JobState

// The states of a job. In Reconciling, a new leader is waiting for running tasks to report.
const (
	Created     = lifecycle.Created
	Running     = lifecycle.Running
	Failing     = lifecycle.Failing
	Restarting  = lifecycle.Restarting
	Reconciling = lifecycle.Reconciling
	Cancelling  = lifecycle.Cancelling
	Canceled    = lifecycle.Canceled
	Failed      = lifecycle.Failed
	Finished    = lifecycle.Finished
	Suspended   = lifecycle.Suspended
)

// JobView is a job as the API shows it.
type JobView struct {
	Name        string         `json:"name"`
	Namespace   string         `json:"namespace"`
	UID         string         `json:"uid"`
	State       JobState       `json:"state"`
	Since       time.Time      `json:"since,omitzero" doc:"when the job came to its state"`
	Cause       string         `json:"cause,omitempty" doc:"of that"`
	Waiting     string         `json:"waiting,omitempty" doc:"what the job waits for, such as a broker that does not answer"`
	Stalled     string         `json:"stalled,omitempty" doc:"Why the job is making no progress. Absent if the job is healthy or is not meant to run."`
	Delays      []string       `json:"delays,omitempty" doc:"What currently slows the job's ingresses and egresses, such as a broker quota."`
	Held        []string       `json:"held,omitempty" doc:"limits of its namespace's quota that have held its tasks back in the last seconds"`
	Error       string         `json:"error,omitempty" doc:"why the last attempt ended"`
	Version     int            `json:"version"`
	Parallelism int            `json:"parallelism"`
	KeyGroups   int            `json:"keyGroups"`
	Tasks       int            `json:"tasks" doc:"tasks that run"`
	Attempt     uint64         `json:"attempt"`
	Restarts    int            `json:"restarts"`
	Checkpoint  uint64         `json:"checkpoint" doc:"number of the last committed checkpoint"`
	CommittedAt time.Time      `json:"committedAt,omitzero"`
	Restored    *RestoredView  `json:"restored,omitempty"`
	In          uint64         `json:"in" doc:"messages taken from ingresses in this attempt; this and what follows also of one that has ended behind a final checkpoint"`
	Out         uint64         `json:"out" doc:"egress records published in this attempt"`
	Invocations uint64         `json:"invocations" doc:"messages given to functions in this attempt"`
	Fuel        uint64         `json:"fuel" doc:"units of fuel that they spent: docs/sandbox.md has what a unit is"`
	InRate      float64        `json:"inRate" doc:"per second, over the last interval"`
	OutRate     float64        `json:"outRate"`
	Lag         int64          `json:"lag" doc:"records between position and high watermark"`
	EpochMillis float64        `json:"epochMillis" doc:"time from trigger to commit, median of the last epochs"`
	P99Millis   float64        `json:"p99Millis" doc:"time from arrival to commit, of the last epochs"`
	Keys        int64          `json:"keys" doc:"values of state: one per key and state of a function, one per answer that is kept for an Idempotency-Key, and one per delayed message"`
	StateBytes  int64          `json:"stateBytes"`
	DeadLetters uint64         `json:"deadLetters" doc:"messages and records given up in this attempt"`
	CreatedAt   time.Time      `json:"createdAt"`
	From        string         `json:"from,omitempty" doc:"savepoint that it was started from"`
	Savepoint   string         `json:"savepoint,omitempty" doc:"that it was stopped with; in the answer to that alone"`
	TaskStates  []TaskView     `json:"taskStates,omitempty" doc:"of each task; not in the list of jobs"`
	Schedules   []ScheduleView `json:"schedules,omitempty" doc:"of a job that runs; not in the list of jobs"`
}

// ScheduleView is a schedule of a job, and when it is due.
type ScheduleView struct {
	ID       string    `json:"id"`
	Function string    `json:"function"`
	Key      string    `json:"key"`
	Next     time.Time `json:"next,omitzero" doc:"the next run, without its jitter"`
}

// RestoredView tells what an attempt started from.
type RestoredView struct {
	Checkpoint uint64  `json:"checkpoint"`
	Millis     float64 `json:"millis"`
	Keys       int64   `json:"keys" doc:"values of state, as in the job"`
	Messages   int64   `json:"messages" doc:"messages taken from mailboxes and channels of the checkpoint; those that wait on disk are not counted"`
	Outboxes   int     `json:"outboxes" doc:"outboxes that recovery had to publish"`
}

// VersionView is one deployed version of a job.
type VersionView struct {
	Version   int           `json:"version"`
	CreatedAt time.Time     `json:"createdAt"`
	Current   bool          `json:"current"`
	Spec      functions.Job `json:"spec" doc:"the job with every default filled in; durations are in nanoseconds"`
}

// DeployedView is the answer to a deployment.
type DeployedView struct {
	Job         string               `json:"job"`
	Version     int                  `json:"version"`
	Previous    int                  `json:"previous" doc:"0 for a new job"`
	Checkpoint  uint64               `json:"checkpoint" doc:"the epoch from which this version runs"`
	Restarted   bool                 `json:"restarted" doc:"false when the modules were swapped at a barrier"`
	Unchanged   bool                 `json:"unchanged" doc:"the version that runs is the same; nothing was done"`
	DryRun      bool                 `json:"dryRun"`
	Tasks       int                  `json:"tasks,omitempty" doc:"of this version"`
	TasksBefore int                  `json:"tasksBefore,omitempty" doc:"of the version before, when it has others"`
	Waiting     string               `json:"waiting,omitempty" doc:"what the job waits for before it runs, such as a broker that does not answer; in a dry run of a scale, the slots that are missing"`
	Plan        *PlanView            `json:"plan,omitempty" doc:"what becomes of the state; in a dry run of a scale alone"`
	Checked     []string             `json:"checked"`
	Functions   []string             `json:"functions"`
	Reread      []RereadView         `json:"reread,omitempty" doc:"Topics that the job has read before and now reads again from the start position."`
	Dropped     []functions.StateKey `json:"dropped,omitempty" doc:"states of the version before that this one does not declare: their values stay, out of reach"`
}

// CheckpointView is one manifest that is kept.
type CheckpointView struct {
	Number  uint64    `json:"number"`
	Attempt uint64    `json:"attempt" doc:"life of the job between two recoveries, counted from 1"`
	Term    uint64    `json:"term" doc:"counts who has written the job's manifests: one more with every start of the server, and after a write whose result was unclear"`
	Version int       `json:"version"`
	Time    time.Time `json:"time"`
	Epoch   bool      `json:"epoch" doc:"false for an entry without changes: of a new term or attempt, or one that records that all output is published"`
	Files   int       `json:"files" doc:"files that hold its state, positions and output; small ones are in the manifest itself and not counted"`
	Bytes   int64     `json:"bytes" doc:"of those files, and of what is in the manifest itself"`
	Pending int       `json:"pending" doc:"outboxes not known to be published when it was written"`
}

// StateView is the state of one key.
type StateView struct {
	Function   string       `json:"function"`
	Key        string       `json:"key"`
	KeyBytes   []byte       `json:"keyBytes,omitempty" doc:"The key in base64. Present only if the key is not valid UTF-8."`
	Checkpoint uint64       `json:"checkpoint"`
	Age        float64      `json:"ageMillis" doc:"milliseconds since that checkpoint was committed"`
	States     []StateValue `json:"states"`
}

// LaneView is one publisher of exactly-once output.
type LaneView struct {
	ID        string `json:"id"`
	Task      int    `json:"task"`
	Cluster   string `json:"cluster" doc:"address of the Kafka cluster"`
	Published uint64 `json:"published"`
	Pending   uint64 `json:"pending" doc:"epoch waiting to be published; 0 is none"`
	Bytes     int64  `json:"bytes"`
	Error     string `json:"error,omitempty"`
}

// LogLine is one line that a guest wrote.
type LogLine struct {
	Time     time.Time `json:"time"`
	Level    string    `json:"level"`
	Function string    `json:"function,omitempty"`
	Key      string    `json:"key,omitempty"`
	Task     int       `json:"task"`
	Text     string    `json:"text"`
}

// DeployOptions changes what a deployment does.
type DeployOptions struct {
	DryRun bool // check everything and change nothing
	// Savepoint is what a new job starts from; empty is nothing.
	Savepoint string
	// AllowNonRestoredState starts it although it lacks functions or ingresses that the savepoint has (Flink's
	// --allowNonRestoredState).
	AllowNonRestoredState bool
	// scales is the version whose document this is but for its parallelism; 0: it is a document of its own.
	scales int
}

// DeadLetterView is one message that failed for good, as its dead-letter topic holds it.
type DeadLetterView struct {
	ID       string    `json:"id" doc:"topic[partition]@offset of the dead letter itself; names it when it is redriven"`
	Time     time.Time `json:"time"`
	Function string    `json:"function,omitempty" doc:"absent when the record never became a message"`
	Key      string    `json:"key"`
	KeyBytes []byte    `json:"keyBytes,omitempty" doc:"The key in base64. Present only if the key is not valid UTF-8."`
	Source   string    `json:"source,omitempty" doc:"topic[partition]@offset of the record it came from"`
	Attempts int       `json:"attempts"`
	Cause    string    `json:"cause"`
	Where    string    `json:"where,omitempty" doc:"place in the guest's source, when known"`
	Value    []byte    `json:"value,omitempty" doc:"the original bytes"`
	Redriven *Redriven `json:"redriven,omitempty" doc:"what became of it when it was sent again; absent while the job does not answer, and of a letter without a function"`
}

// Redriven tells how often a message was sent again from a dead-letter topic. Letters of one message, of which a redrive
// failed again, share it.
type Redriven struct {
	Times   int  `json:"times"`
	Through bool `json:"through" doc:"the last time it did not fail"`
}

// RedriveView tells what a redrive did.
type RedriveView struct {
	Redriven int `json:"redriven" doc:"messages that were sent again"`
	Failed   int `json:"failed" doc:"of those, messages that failed again: each has another letter"`
	Skipped  int `json:"skipped" doc:"messages that had been redriven before"`
	Unfit    int `json:"unfit" doc:"letters without a function, left where they are: their records never became messages, or were too large to keep"`
}

// upcoming tells when schedules are due after a moment.
func upcoming(schedules []functions.Schedule, now time.Time) []ScheduleView {
	var views []ScheduleView
	for i := range schedules {
		s := &schedules[i]
		view := ScheduleView{ID: s.ID, Function: s.Target.String(), Key: s.Key}
		if table, err := functions.ParseTimetable(s.Schedule, s.TimeZone); err == nil { // else its tasks cannot begin either
			view.Next = table.Next(now)
		}
		views = append(views, view)
	}
	return views
}

type (
	// Event is one entry in a job's history.
	Event = eventlog.Event
	// Result holds the totals of an attempt that ended with a final checkpoint.
	Result = eventlog.Result
	// TaskState is the state of a task. The names are Flink's.
	TaskState = eventlog.TaskState
	// TaskChange describes tasks that entered a state together.
	TaskChange = eventlog.TaskChange
)

type (
	// StateCounts reports how much state a job has in a checkpoint.
	StateCounts = statequery.StateCounts
	// FunctionCount reports how much state a function has.
	FunctionCount = statequery.FunctionCount
	// KeyRange selects keys of a function.
	KeyRange = statequery.KeyRange
	// KeyPage is one page of a function's keys, ordered by key group.
	KeyPage = statequery.KeyPage
	// KeyView is a key with its state.
	KeyView = statequery.KeyView
	// StateValue is one named state. Value is JSON for int64, string and json, and base64 otherwise.
	StateValue = statequery.StateValue
	// ValueDiff is a value that differs between two checkpoints.
	ValueDiff = statequery.ValueDiff
	// CheckpointDiff summarizes the differences between two checkpoints.
	CheckpointDiff = statequery.CheckpointDiff
	// StateDiff summarizes the differences in one state.
	StateDiff = statequery.StateDiff
	// ValueForm is the media type in which a state value is given.
	ValueForm = statequery.ValueForm
)

// The forms of a value for EditState.
const (
	FormStored = statequery.FormStored // the bytes that a function reads
	FormText   = statequery.FormText   // as printed by weir state get
	FormJSON   = statequery.FormJSON   // as returned by State
)
