package jobmanager

import (
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/statestore/checkpoint"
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
	Sleeping    = lifecycle.Sleeping
)

// JobView is a job as the API shows it.
type JobView struct {
	Name        string         `json:"name"`
	Namespace   string         `json:"namespace"`
	UID         string         `json:"uid"`
	State       JobState       `json:"state"`
	Since       time.Time      `json:"since,omitzero" doc:"When the job entered its current state."`
	Cause       string         `json:"cause,omitempty" doc:"Why the job entered its current state."`
	Waiting     string         `json:"waiting,omitempty" doc:"What the job is waiting for, such as an unreachable broker."`
	Held        []string       `json:"held,omitempty" doc:"Quota limits that throttled the job's tasks in the last few seconds."`
	Error       string         `json:"error,omitempty" doc:"Why the last attempt failed."`
	Version     int            `json:"version"`
	Parallelism int            `json:"parallelism"`
	KeyGroups   int            `json:"keyGroups"`
	Tasks       int            `json:"tasks" doc:"Number of running tasks."`
	Attempt     uint64         `json:"attempt"`
	Restarts    int            `json:"restarts"`
	Checkpoint  uint64         `json:"checkpoint" doc:"Number of the last committed checkpoint."`
	CommittedAt time.Time      `json:"committedAt,omitzero"`
	Restored    *RestoredView  `json:"restored,omitempty"`
	In          uint64         `json:"in" doc:"Messages read from ingresses in this attempt. The counters remain after the job stops with a final checkpoint."`
	Out         uint64         `json:"out" doc:"Egress records published in this attempt."`
	Invocations uint64         `json:"invocations" doc:"Messages delivered to functions in this attempt."`
	Fuel        uint64         `json:"fuel" doc:"Fuel used by functions in this attempt. See docs/sandbox.md for the unit."`
	InRate      float64        `json:"inRate" doc:"Messages read per second since the previous request."`
	OutRate     float64        `json:"outRate"`
	Lag         int64          `json:"lag" doc:"Records between the job's offsets and the high watermarks. It is measured only while tasks run."`
	EpochMillis float64        `json:"epochMillis" doc:"Median time from trigger to commit of recent checkpoints, in milliseconds."`
	P99Millis   float64        `json:"p99Millis" doc:"99th percentile of the time from arrival to commit in recent checkpoints, in milliseconds."`
	Keys        int64          `json:"keys" doc:"Number of state values: one per key and state, per response stored for an Idempotency-Key, and per delayed message."`
	StateBytes  int64          `json:"stateBytes"`
	DeadLetters uint64         `json:"deadLetters" doc:"Dead letters that are neither redriven nor deleted."`
	CreatedAt   time.Time      `json:"createdAt"`
	From        string         `json:"from,omitempty" doc:"Savepoint that the job was started from."`
	Savepoint   string         `json:"savepoint,omitempty" doc:"Savepoint that was created. Present only in the response to a stop with a savepoint."`
	TaskStates  []TaskView     `json:"taskStates,omitempty" doc:"State of each task. Omitted in the list of jobs."`
	Schedules   []ScheduleView `json:"schedules,omitempty" doc:"Schedules of a running job. Omitted in the list of jobs."`
	ProgressView

	DeadLettersWritten uint64 `json:"deadLettersWritten,omitempty" doc:"Dead letters written in this attempt."`
}

// ProgressView reports how a job is advancing, and what holds it back.
type ProgressView struct {
	Stalled   string             `json:"stalled,omitempty" doc:"Why the job is making no progress. Absent if the job is healthy or is not meant to run."`
	Delays    []string           `json:"delays,omitempty" doc:"What currently slows the job's ingresses and egresses, such as a broker quota."`
	EventTime *EventTimeView     `json:"eventTime,omitempty" doc:"Present if the job has event-time functions."`
	Totals    *checkpoint.Totals `json:"totals,omitempty" doc:"What became of the input in all attempts, as of the last checkpoint."`
	Problem   *JobProblem        `json:"problem,omitempty" doc:"The job's most serious problem."`
}

// ScheduleView is a schedule of a job, and when it is due.
type ScheduleView struct {
	ID       string    `json:"id"`
	Function string    `json:"function"`
	Key      string    `json:"key"`
	Next     time.Time `json:"next,omitzero" doc:"Time of the next run, without jitter."`
}

// RestoredView tells what an attempt started from.
type RestoredView struct {
	Checkpoint uint64  `json:"checkpoint"`
	Millis     float64 `json:"millis"`
	Keys       int64   `json:"keys" doc:"Number of state values restored."`
	Messages   int64   `json:"messages" doc:"In-flight messages restored from the checkpoint, excluding those spilled to disk."`
	Outboxes   int     `json:"outboxes" doc:"Number of outboxes that recovery had to publish."`
}

// VersionView is one deployed version of a job.
type VersionView struct {
	Version   int           `json:"version"`
	CreatedAt time.Time     `json:"createdAt"`
	Current   bool          `json:"current"`
	Spec      functions.Job `json:"spec" doc:"The job with all defaults applied. Durations are in nanoseconds."`
}

// DeployedView is the answer to a deployment.
type DeployedView struct {
	Job         string               `json:"job"`
	Version     int                  `json:"version"`
	Previous    int                  `json:"previous" doc:"Previous version, or 0 for a new job."`
	Checkpoint  uint64               `json:"checkpoint" doc:"Checkpoint from which this version runs."`
	Restarted   bool                 `json:"restarted" doc:"True if the job restarted, and false if its modules were swapped at a barrier."`
	Unchanged   bool                 `json:"unchanged" doc:"True if the job equals its current version, so nothing was deployed."`
	DryRun      bool                 `json:"dryRun"`
	Tasks       int                  `json:"tasks,omitempty" doc:"Parallelism of this version."`
	TasksBefore int                  `json:"tasksBefore,omitempty" doc:"Parallelism of the previous version, if different."`
	Waiting     string               `json:"waiting,omitempty" doc:"What the job is waiting for before it can run, such as an unreachable broker. In a dry run of a scale, the missing slots."`
	Plan        *PlanView            `json:"plan,omitempty" doc:"How state would move. Present only in a dry run of a scale."`
	Checked     []string             `json:"checked"`
	Functions   []string             `json:"functions"`
	Reread      []RereadView         `json:"reread,omitempty" doc:"Topics that the job has read before and now reads again from the start position."`
	Dropped     []functions.StateKey `json:"dropped,omitempty" doc:"States that the previous version declares and this one does not. Their values are kept but are inaccessible."`
}

// CheckpointView is one manifest that is kept.
type CheckpointView struct {
	Number  uint64    `json:"number"`
	Attempt uint64    `json:"attempt" doc:"Attempt number. It starts at 1 and increases with each restart of the job."`
	Term    uint64    `json:"term" doc:"Writer generation. It increases with each JobManager start, and after a write with an unknown outcome."`
	Version int       `json:"version"`
	Time    time.Time `json:"time"`
	Epoch   bool      `json:"epoch" doc:"False for a manifest without state changes, which records a new term, a new attempt or published output."`
	Files   int       `json:"files" doc:"Number of files with state, offsets and output, excluding small ones stored inside the manifest."`
	Bytes   int64     `json:"bytes" doc:"Total size of the files in bytes, including those inside the manifest."`
	Pending int       `json:"pending" doc:"Number of outboxes not known to be published when the checkpoint was written."`
}

// StateView is the state of one key.
type StateView struct {
	Function   string       `json:"function"`
	Key        string       `json:"key"`
	KeyBytes   []byte       `json:"keyBytes,omitempty" doc:"The key in base64. Present only if the key is not valid UTF-8."`
	Checkpoint uint64       `json:"checkpoint"`
	Age        float64      `json:"ageMillis" doc:"Milliseconds since the checkpoint was committed."`
	States     []StateValue `json:"states"`
	Pending    *PendingView `json:"pending,omitempty" doc:"Timers and service calls, if requested and if there are any."`
}

// LaneView is one publisher of exactly-once output.
type LaneView struct {
	ID        string `json:"id"`
	Task      int    `json:"task"`
	Cluster   string `json:"cluster" doc:"Address of the Kafka cluster."`
	Published uint64 `json:"published"`
	Pending   uint64 `json:"pending" doc:"Oldest epoch waiting to be published, or 0 if there is none."`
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
	Source   string    `json:"source,omitempty"` // file:line
}

// DeployOptions changes what a deployment does.
type DeployOptions struct {
	DryRun bool // check everything and change nothing
	// Savepoint is what a new job starts from; empty is nothing.
	Savepoint string
	// AllowNonRestoredState starts it although it lacks functions or ingresses that the savepoint has (Flink's
	// --allowNonRestoredState).
	AllowNonRestoredState bool
	// scales is the version being rescaled, or 0.
	scales int
	// automatic is set if the autoscaler requests the change.
	automatic bool
	// promotes is the shadow whose version this is, or nil.
	promotes *registry.Shadow
}

// upcoming returns the next run of each schedule after now.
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
