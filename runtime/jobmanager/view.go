package jobmanager

import (
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deadletters"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deployment"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/graph"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/metrics"
	"github.com/weir-run/weir/runtime/jobmanager/internal/observe"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/savepoints"
	"github.com/weir-run/weir/runtime/jobmanager/internal/series"
	"github.com/weir-run/weir/runtime/jobmanager/internal/shadows"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/timeline"
)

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

// AcceptedPair is two fields that pause no run of a workflow.
type AcceptedPair = api.AcceptedPair

// Owner records which declarative client manages a job.
type Owner = api.Owner

// VersionView is one deployed version of a job.
type VersionView struct {
	Version   int           `json:"version"`
	CreatedAt time.Time     `json:"createdAt"`
	Current   bool          `json:"current"`
	Spec      functions.Job `json:"spec" doc:"The job with all defaults applied. Durations are in nanoseconds."`

	DeploymentPlan *deployplan.Plan `json:"deploymentPlan,omitempty" doc:"Plan of the last deployment, rollback or restore that switched to this version."`
	Provenance
}

// Provenance says who deployed a version, and from which source.
type Provenance = api.Provenance

// StateView is the state of one key.
type StateView struct {
	Function   string       `json:"function"`
	Key        string       `json:"key"`
	KeyBytes   []byte       `json:"keyBytes,omitempty" doc:"The key in base64. Present only if the key is not valid UTF-8."`
	Checkpoint uint64       `json:"checkpoint"`
	Age        float64      `json:"ageMillis" doc:"Milliseconds since the checkpoint was committed."`
	States     []StateValue `json:"states"`
	Pending    *PendingView `json:"pending,omitempty" doc:"Timers and service calls, if requested and if there are any."`
	Warnings   []string     `json:"warnings,omitempty" doc:"After an edit, what the running version cannot decode, or would erase."`
}

// LaneView is one publisher of exactly-once output.
type LaneView struct {
	ID        string `json:"id"`
	Task      int    `json:"task"`
	Cluster   string `json:"cluster" doc:"Address of the Kafka cluster or other destination."`
	Published uint64 `json:"published"`
	Pending   uint64 `json:"pending" doc:"Oldest epoch waiting to be published, or 0 if there is none."`
	Bytes     int64  `json:"bytes"`
	Error     string `json:"error,omitempty"`
}

// The forms of a value for EditState.
const (
	FormStored = statequery.FormStored // the bytes that a function reads
	FormText   = statequery.FormText   // as printed by weir state get
	FormJSON   = statequery.FormJSON   // as returned by State
)

// The states of a task.
const (
	TaskScheduled = api.TaskScheduled
	TaskDeploying = api.TaskDeploying
	TaskRunning   = api.TaskRunning
	TaskFinished  = api.TaskFinished
	TaskCanceled  = api.TaskCanceled
	TaskFailed    = api.TaskFailed
)

// The states of a shadow.
const (
	ShadowRunning  = shadows.ShadowRunning
	ShadowCompared = shadows.ShadowCompared
	ShadowFailed   = shadows.ShadowFailed
	ShadowOutdated = shadows.ShadowOutdated
)

// Jobs, their tasks, versions and events.
type (
	JobView        = api.JobView
	ProgressView   = api.ProgressView
	ScheduleView   = api.ScheduleView
	RetentionView  = api.RetentionView
	StandbyView    = api.StandbyView
	StandbyHost    = api.StandbyHost
	RestoredView   = api.RestoredView
	TaskView       = api.TaskView
	EventTimeView  = api.EventTimeView
	LoadingView    = api.LoadingView
	JobSummary     = api.JobSummary
	JobProblem     = api.JobProblem
	AttentionView  = api.AttentionView
	AttentionList  = api.AttentionList
	AttentionItem  = api.AttentionItem
	DeployedView   = api.DeployedView
	PlanView       = api.PlanView
	MoveView       = api.MoveView
	RereadView     = api.RereadView
	CheckpointView = api.CheckpointView
	JobState       = lifecycle.JobState
	Event          = eventlog.Event
	Result         = eventlog.Result
	TaskState      = eventlog.TaskState
	TaskChange     = eventlog.TaskChange
	DeployOptions  = deployment.DeployOptions
)

// State, savepoints and quotas.
type (
	KeySearch        = statequery.KeySearch
	KeyMatches       = statequery.KeyMatches
	ShadowDiff       = statequery.ShadowDiff
	ShadowDifference = statequery.ShadowDifference
	PendingView      = statequery.PendingView
	PendingItem      = statequery.PendingItem
	PendingHold      = stored.PendingHold
	StateCounts      = statequery.StateCounts
	FunctionCount    = statequery.FunctionCount
	KeyRange         = statequery.KeyRange
	KeyPage          = statequery.KeyPage
	KeyView          = statequery.KeyView
	StateValue       = statequery.StateValue
	ValueDiff        = statequery.ValueDiff
	CheckpointDiff   = statequery.CheckpointDiff
	StateDiff        = statequery.StateDiff
	ValueForm        = statequery.ValueForm
	SavepointView    = savepoints.SavepointView
	QuotaView        = quotas.QuotaView
	StoredView       = quotas.StoredView
)

// Measurements, logs and timelines.
type (
	MetricHistory     = observe.MetricHistory
	LogLine           = observe.LogLine
	KeyHeat           = observe.KeyHeat
	GroupHeat         = observe.GroupHeat
	HotKey            = observe.HotKey
	AlignmentView     = api.AlignmentView
	CheckpointStats   = metrics.CheckpointStats
	CheckpointTiming  = metrics.CheckpointTiming
	StorageUsage      = metrics.StorageUsage
	CheckpointFailure = metrics.CheckpointFailure
	MetricPoint       = series.MetricPoint
	Gauges            = series.Gauges
	GraphView         = graph.GraphView
	GraphNode         = graph.GraphNode
	GraphEdge         = graph.GraphEdge
	GraphTask         = graph.GraphTask
	Timeline          = timeline.Timeline
	TaskManagerView   = wire.TaskManager
	Invocation        = wire.Invocation
	KeyAddress        = wire.KeyAddress
	Payload           = wire.Payload
	StateChange       = wire.StateChange
	Effect            = wire.Effect
	InvocationLog     = wire.InvocationLog
)

// Dead letters and shadows.
type (
	Selection        = deadletters.Selection
	LetterFilter     = deadletters.LetterFilter
	LetterGroup      = deadletters.LetterGroup
	FoundLetters     = deadletters.FoundLetters
	DeletedLetters   = deadletters.DeletedLetters
	DeadLetterView   = deadletters.DeadLetterView
	Redriven         = deadletters.Redriven
	Letter           = deadletters.Letter
	RedriveView      = deadletters.RedriveView
	ShadowView       = shadows.ShadowView
	ShadowComparison = shadows.ShadowComparison
	ShadowPartition  = shadows.ShadowPartition
)
