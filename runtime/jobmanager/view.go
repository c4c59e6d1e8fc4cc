package jobmanager

import (
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deadletters"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deployment"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/metrics"
	"github.com/weir-run/weir/runtime/jobmanager/internal/observe"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/savepoints"
	"github.com/weir-run/weir/runtime/jobmanager/internal/shadows"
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
	Sleeping    = lifecycle.Sleeping
)

// VersionView is one deployed version of a job.
type VersionView struct {
	Version   int           `json:"version"`
	CreatedAt time.Time     `json:"createdAt"`
	Current   bool          `json:"current"`
	Spec      functions.Job `json:"spec" doc:"The job with all defaults applied. Durations are in nanoseconds."`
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

// Types of package api.
type (
	JobView        = api.JobView
	ProgressView   = api.ProgressView
	ScheduleView   = api.ScheduleView
	RestoredView   = api.RestoredView
	TaskView       = api.TaskView
	EventTimeView  = api.EventTimeView
	JobSummary     = api.JobSummary
	JobProblem     = api.JobProblem
	DeployedView   = api.DeployedView
	PlanView       = api.PlanView
	MoveView       = api.MoveView
	RereadView     = api.RereadView
	CheckpointView = api.CheckpointView
)

// Constants of package api.
const (
	TaskScheduled = api.TaskScheduled
	TaskDeploying = api.TaskDeploying
	TaskRunning   = api.TaskRunning
	TaskFinished  = api.TaskFinished
	TaskCanceled  = api.TaskCanceled
	TaskFailed    = api.TaskFailed
)

// Types of package quotas.
type (
	QuotaView = quotas.QuotaView
)

// Types of package savepoints.
type (
	SavepointView = savepoints.SavepointView
)

// Types of package metrics.
type (
	CheckpointStats   = metrics.CheckpointStats
	CheckpointTiming  = metrics.CheckpointTiming
	CheckpointFailure = metrics.CheckpointFailure
)

// Types of package observe.
type (
	MetricHistory = observe.MetricHistory
	LogLine       = observe.LogLine
	KeyHeat       = observe.KeyHeat
	GroupHeat     = observe.GroupHeat
	HotKey        = observe.HotKey
)

// Types of package deployment.
type (
	DeployOptions = deployment.DeployOptions
)

// Types of package deadletters.
type (
	Selection      = deadletters.Selection
	DeletedLetters = deadletters.DeletedLetters
	DeadLetterView = deadletters.DeadLetterView
	Redriven       = deadletters.Redriven
	Letter         = deadletters.Letter
	RedriveView    = deadletters.RedriveView
)

// Types of package shadows.
type (
	ShadowView       = shadows.ShadowView
	ShadowComparison = shadows.ShadowComparison
	ShadowPartition  = shadows.ShadowPartition
)

// Constants of package shadows.
const (
	ShadowRunning  = shadows.ShadowRunning
	ShadowCompared = shadows.ShadowCompared
	ShadowFailed   = shadows.ShadowFailed
	ShadowOutdated = shadows.ShadowOutdated
)
