// Package api defines the response types that several parts of the JobManager build. Package
// jobmanager exports them under the same names.
package api

import (
	"maps"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/series"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// JobView is a job as the API shows it.
type JobView struct {
	Name        string             `json:"name"`
	Namespace   string             `json:"namespace"`
	UID         string             `json:"uid"`
	State       lifecycle.JobState `json:"state"`
	Since       time.Time          `json:"since,omitzero" doc:"When the job entered its current state."`
	Cause       string             `json:"cause,omitempty" doc:"Why the job entered its current state."`
	Waiting     string             `json:"waiting,omitempty" doc:"What the job is waiting for, such as an unreachable broker."`
	Held        []string           `json:"held,omitempty" doc:"Quota limits that throttled the job's tasks in the last few seconds."`
	Error       string             `json:"error,omitempty" doc:"Why the last attempt failed."`
	Version     int                `json:"version"`
	ETag        string             `json:"etag,omitempty" doc:"Identifies the job's current definition, for If-Match."`
	Edition     int                `json:"edition,omitempty" doc:"Lowest edition that the job's modules declare. See docs/reference/compatibility.md#editions."`
	Parallelism int                `json:"parallelism"`
	KeyGroups   int                `json:"keyGroups"`
	Tasks       int                `json:"tasks" doc:"Number of running tasks."`
	Attempt     uint64             `json:"attempt"`
	Restarts    int                `json:"restarts"`
	Checkpoint  uint64             `json:"checkpoint" doc:"Number of the last committed checkpoint."`
	CommittedAt time.Time          `json:"committedAt,omitzero"`
	Restored    *RestoredView      `json:"restored,omitempty"`
	In          uint64             `json:"in" doc:"Messages read from ingresses in this attempt. The counters remain after the job stops with a final checkpoint."`
	Out         uint64             `json:"out" doc:"Egress records published in this attempt."`
	Invocations uint64             `json:"invocations" doc:"Messages delivered to functions in this attempt."`
	Fuel        uint64             `json:"fuel" doc:"Fuel used by functions in this attempt. See docs/reference/sandbox.md for the unit."`
	InRate      float64            `json:"inRate" doc:"Messages read per second since the previous request."`
	OutRate     float64            `json:"outRate"`
	Lag         int64              `json:"lag" doc:"Records between the job's offsets and the high watermarks. It is measured only while tasks run."`
	EpochMillis float64            `json:"epochMillis" doc:"Median time from trigger to commit of recent checkpoints, in milliseconds."`
	P99Millis   float64            `json:"p99Millis" doc:"99th percentile of the time from arrival to commit in recent checkpoints, in milliseconds."`
	Keys        int64              `json:"keys" doc:"Number of state values: one per key and state, per response stored for an Idempotency-Key, and per delayed message."`
	StateBytes  int64              `json:"stateBytes"`
	DeadLetters uint64             `json:"deadLetters" doc:"Dead letters that are neither redriven nor deleted."`
	CreatedAt   time.Time          `json:"createdAt"`
	From        string             `json:"from,omitempty" doc:"Savepoint that the job was started from."`
	Savepoint   string             `json:"savepoint,omitempty" doc:"Savepoint that was created. Present only in the response to a stop with a savepoint."`
	TaskStates  []TaskView         `json:"taskStates,omitempty" doc:"State of each task. Omitted in the list of jobs."`
	Schedules   []ScheduleView     `json:"schedules,omitempty" doc:"Schedules of a running job. Omitted in the list of jobs."`
	Retained    []RetentionView    `json:"retained,omitempty" doc:"What sources keep for the job, even while it is stopped. It is measured every 10 seconds."`
	RedisStates map[string]int     `json:"redisStates,omitempty" doc:"With the Redis backend, the ID of each single-value state, by function and state name with a space between them."`
	ProgressView
	AttentionView

	DeadLettersWritten uint64 `json:"deadLettersWritten,omitempty" doc:"Dead letters written in this attempt."`

	LagUnknown      bool `json:"lagUnknown,omitempty" doc:"True if the lag is not being measured, as in a paused job. A lag of 0 then does not mean that the job has caught up."`
	StatsIncomplete bool `json:"statsIncomplete,omitempty" doc:"Some tasks did not report, as in a storage outage. The task count, counters, rates, lag and state sizes then exclude them, so 0 means unknown."`

	Warnings      []string `json:"warnings,omitempty" doc:"Warnings as for a deployment. Present only in the response to a rollback."`
	Subscriptions int64    `json:"subscriptions,omitempty" doc:"Open subscriptions to the job's read-only handlers."`

	DeploymentPlan *deployplan.Plan `json:"deploymentPlan,omitempty" doc:"What a rollback has changed. Present only in its response."`

	UnconfirmedBackup string `json:"unconfirmedBackup,omitempty" doc:"Backup from which the job was restored. Present until an operator confirms that the original is gone."`

	EarlierCode []EarlierCode `json:"earlierCode,omitempty" doc:"Earlier modules that unfinished workflow runs are on, as of the last checkpoint. Absent while they are being counted after a deployment."`

	AcceptedFields []AcceptedPair `json:"acceptedFields,omitempty" doc:"Pairs of fields that pause no workflow run."`

	Owner *Owner `json:"owner,omitempty" doc:"Present if a declarative client, such as a Kubernetes resource, has managed the job."`
	Stops int    `json:"stops,omitempty" doc:"Number of requests to pause, stop or cancel the job."`
}

// Owner records which declarative client manages a job, and what that client last applied. It
// restricts no request.
type Owner struct {
	Name     string `json:"name" doc:"Empty if the job has been released."`
	Revision string `json:"revision,omitempty" doc:"The owner's name for the content of its last deployment."`
	Releases int    `json:"releases" doc:"Number of deployments by owners, including those that changed nothing."`
	Version  int    `json:"version,omitempty" doc:"Version that the last of them resulted in."`
	Stop     string `json:"stop,omitempty" enum:"requested,done" doc:"Present if the owner has stopped the job."`
	Current  int    `json:"current,omitempty" doc:"The job's version, or the one of which that is an autoscaled copy. If it is not version, someone else has changed the job."`
	Restored string `json:"restored,omitempty" doc:"Backup from which the job was restored. Present from the confirmation until the owner starts the job or keeps it stopped."`
}

// EarlierCode counts the runs of a workflow that are on a module of an earlier version.
type EarlierCode struct {
	Workflow string `json:"workflow"`
	Module   string `json:"module" doc:"Digest of the module."`
	Runs     int64  `json:"runs" doc:"Unfinished runs, including those that move to the current code at their next event."`
}

// ProgressView reports how a job is advancing, and what holds it back.
type ProgressView struct {
	Stalled   string             `json:"stalled,omitempty" doc:"Why the job is making no progress. Absent if the job is healthy or is not meant to run."`
	Delays    []string           `json:"delays,omitempty" doc:"What currently slows the job's ingresses and egresses, such as a broker quota."`
	Loading   []LoadingView      `json:"loading,omitempty" doc:"Ingresses whose initial data other inputs still wait for, as of the last checkpoint."`
	EventTime *EventTimeView     `json:"eventTime,omitempty" doc:"Present if the job has event-time functions."`
	Totals    *checkpoint.Totals `json:"totals,omitempty" doc:"What became of the input in all attempts, as of the last checkpoint."`
	Dropped   uint64             `json:"dropped,omitempty" doc:"At-most-once records given up without an acknowledgement since the JobManager started. It excludes those lost with a TaskManager."`
	Standby   *StandbyView       `json:"standby,omitempty" doc:"Present while a job with standbys is running."`
	Problem   *JobProblem        `json:"problem,omitempty" doc:"The job's most serious problem."`
}

// AttentionView reports what an operator must look at, even if the job makes progress.
type AttentionView struct {
	LateRecords uint64         `json:"lateRecords,omitempty" doc:"Messages that windows dropped as late, and that are kept for a redrive."`
	PausedRuns  uint64         `json:"pausedRuns,omitempty" doc:"Workflow runs that are paused."`
	Attention   *AttentionList `json:"attention,omitempty" doc:"Open dead letters, late records, paused workflow runs and warnings about correctness."`
}

// AttentionList is held by pointer, so that a JobSummary is comparable.
type AttentionList []AttentionItem

// Items returns the items of a list, which may be nil.
func (l *AttentionList) Items() []AttentionItem {
	if l == nil {
		return nil
	}
	return *l
}

// AttentionItem is a warning, or a count of work that waits for an operator.
type AttentionItem struct {
	functions.Warning
	LastSeen time.Time `json:"lastSeen,omitzero" doc:"When the running job last raised the warning. Only items with this field can be dismissed."`
}

// ScheduleView is a schedule of a job, and when it is due.
type ScheduleView struct {
	ID       string    `json:"id"`
	Function string    `json:"function"`
	Key      string    `json:"key"`
	Next     time.Time `json:"next,omitzero" doc:"Time of the next run, without jitter."`
}

// NewScheduleViews returns the next run of each schedule after now.
func NewScheduleViews(schedules []functions.Schedule, now time.Time) []ScheduleView {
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

// RestoredView tells what an attempt started from.
type RestoredView struct {
	Checkpoint uint64  `json:"checkpoint"`
	Millis     float64 `json:"millis"`
	Keys       int64   `json:"keys" doc:"Number of state values restored."`
	Messages   int64   `json:"messages" doc:"In-flight messages restored from the checkpoint, excluding those spilled to disk."`
	Outboxes   int     `json:"outboxes" doc:"Number of outboxes that recovery had to publish."`
}

// TaskView is a task as the API shows it.
type TaskView struct {
	Task        int                `json:"task"`
	State       eventlog.TaskState `json:"state" enum:"scheduled,deploying,running,finished,canceled,failed"`
	Since       time.Time          `json:"since"`
	Cause       string             `json:"cause,omitempty"`
	TaskManager string             `json:"taskManager,omitempty" doc:"TaskManager that runs the task, or last ran it."`
}

// EventTimeView is a job's progress in event time, as of its last checkpoint.
type EventTimeView struct {
	Watermark time.Time            `json:"watermark,omitzero" doc:"Watermark of the ingresses. Absent until every partition has delivered a record or become idle."`
	Ended     bool                 `json:"ended,omitempty" doc:"True if the input has ended, so that all timers fire."`
	Slowest   string               `json:"slowest,omitempty" doc:"Partition that the watermark is waiting for."`
	Functions map[string]time.Time `json:"functions,omitempty" doc:"Watermark of each event-time function. It also waits for pending messages and upstream timers."`
	Reason    string               `json:"reason,omitempty" doc:"Why the watermark of the ingresses does not advance, such as idle input or an open transaction."`
	Waiting   map[string]string    `json:"waiting,omitempty" doc:"What each function that is behind that watermark is waiting for, such as calls to a service."`
	Late      uint64               `json:"late" doc:"Messages that reached an event-time function at or behind its watermark, in all attempts."`
	Outliers  uint64               `json:"outliers" doc:"Timestamps that the watermark ignored because they were too far ahead, in all attempts."`

	OrderedBytes int64 `json:"orderedBytes,omitempty" doc:"Estimated size of the messages that wait for ordered functions, with the event-time timers of those functions."`
}

// NewEventTimeView describes the watermarks of a checkpoint, or returns nil if it has none.
func NewEventTimeView(e *checkpoint.EventTime) *EventTimeView {
	if e == nil {
		return nil
	}
	view := &EventTimeView{Ended: e.Input == functions.EndOfTime, Slowest: e.Slowest, Functions: map[string]time.Time{}, Late: e.Late, Outliers: e.Outliers}
	view.Reason, view.Waiting, view.OrderedBytes = e.Reason, maps.Clone(e.Waiting), e.Ordered
	if e.Input != functions.NoWatermark {
		view.Watermark = time.UnixMilli(e.Input).UTC()
	}
	for function, watermark := range e.Watermarks {
		if watermark != functions.NoWatermark {
			view.Functions[function] = time.UnixMilli(watermark).UTC()
		}
	}
	return view
}

// JobSummary is a job's current state with its latest sample.
type JobSummary struct {
	Name        string             `json:"name"`
	Namespace   string             `json:"namespace"`
	State       lifecycle.JobState `json:"state"`
	Since       time.Time          `json:"since,omitzero" doc:"When the job entered its current state."`
	Version     int                `json:"version"`
	Parallelism int                `json:"parallelism"`
	Restarts    int                `json:"restarts"`
	Checkpoint  uint64             `json:"checkpoint"`
	CommittedAt time.Time          `json:"committedAt,omitzero"`
	series.Gauges
	Failures    uint64      `json:"failures" doc:"Failed invocations in this attempt."`
	DeadLetters uint64      `json:"deadLetters" doc:"Dead letters that are neither redriven nor deleted."`
	Keys        int64       `json:"keys" doc:"Number of state values."`
	StateBytes  int64       `json:"stateBytes"`
	SampledAt   time.Time   `json:"sampledAt,omitzero" doc:"Time of the measurements. Absent if the job is not running or has just started."`
	Problem     *JobProblem `json:"problem,omitempty"`
	LagUnknown  bool        `json:"lagUnknown,omitempty" doc:"True if the lag is not being measured, as in a paused job. A lag of 0 then does not mean that the job has caught up."`
	AttentionView
}

// NewJobSummary returns the part of a summary that needs no sample.
func NewJobSummary(v *JobView) JobSummary {
	return JobSummary{
		Name: v.Name, Namespace: v.Namespace, State: v.State, Since: v.Since, Version: v.Version, Parallelism: v.Parallelism,
		Restarts: v.Restarts, Checkpoint: v.Checkpoint, CommittedAt: v.CommittedAt, DeadLetters: v.DeadLetters, Keys: v.Keys, StateBytes: v.StateBytes,
		LagUnknown: v.LagUnknown, AttentionView: v.AttentionView,
	}
}

// JobProblem says why a job needs attention, and what to do.
type JobProblem struct {
	Code     string `json:"code" enum:"failed,record-rejected,dead-letters,broker,slots,waiting,output,checkpoint,storage,restarting,service,input,quota,failures,standby"`
	Severity string `json:"severity" enum:"error,warning" doc:"A job with an error makes no progress."`
	Reason   string `json:"reason"`
	Advice   string `json:"advice"`
}

// DeployedView is the answer to a deployment.
type DeployedView struct {
	Job         string               `json:"job"`
	Version     int                  `json:"version"`
	ETag        string               `json:"etag,omitempty" doc:"The job's ETag after this request. A dry run leaves it unchanged."`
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
	Warnings    []string             `json:"warnings,omitempty" doc:"Warnings about correctness, access restrictions that this version removes, stored values that it does not decode, and workflow runs that it cannot replay."`

	DeploymentPlan *deployplan.Plan `json:"deploymentPlan,omitempty" doc:"What the version changes. A dry run returns the same plan."`
}

// PlanView tells where the state of a job would go if its tasks began anew now.
type PlanView struct {
	Stays int64      `json:"stays" doc:"Bytes of state that stay on their TaskManager, as measured in the checkpoint."`
	Moves []MoveView `json:"moves" doc:"Key groups that move to another TaskManager, which reads them from the checkpoint."`
}

// MoveView is a range of key groups that one TaskManager has and another one gets.
type MoveView struct {
	First int    `json:"first" doc:"First key group of the range."`
	Last  int    `json:"last"`
	From  string `json:"from" doc:"TaskManager that currently holds the key groups."`
	To    string `json:"to"`
	Bytes int64  `json:"bytes" doc:"Bytes of state in the range, as measured in the checkpoint."`
}

// RereadView is a topic whose stored offsets a deployment does not use.
type RereadView struct {
	Ingress string `json:"ingress" doc:"ID of the ingress that reads the topic."`
	Topic   string `json:"topic" doc:"Topic name or pattern."`
	Start   string `json:"start" doc:"Start position from which the topic is read, such as earliest."`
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

	Alignment AlignmentView `json:"alignment,omitzero" doc:"Present for the last 30 checkpoints that this JobManager committed."`
}

// NewCheckpointView describes a manifest.
func NewCheckpointView(c *checkpoint.Manifest) CheckpointView {
	view := CheckpointView{Number: c.Number, Attempt: c.Attempt, Term: c.Term, Version: c.Version, Time: c.Time, Epoch: c.Epoch}
	for _, f := range c.Files() {
		view.Files++
		view.Bytes += f.Length
	}
	for _, b := range c.Inline {
		view.Bytes += int64(len(b))
	}
	for _, lane := range c.Lanes {
		view.Pending += len(lane.Outboxes)
	}
	return view
}

const (
	TaskScheduled eventlog.TaskState = "scheduled" // it waits for a slot
	TaskDeploying eventlog.TaskState = "deploying" // it restores
	TaskRunning   eventlog.TaskState = "running"
	TaskFinished  eventlog.TaskState = "finished" // behind a final checkpoint
	TaskCanceled  eventlog.TaskState = "canceled" // as somebody asked, or because another one has failed
	TaskFailed    eventlog.TaskState = "failed"   // it, or another one in its TaskManager
)

// Provenance says who deployed a version, and from which source. It is not part of the job's
// definition, and releases that lack it drop it.
type Provenance struct {
	DeployedBy   string `json:"deployedBy,omitempty" doc:"Authenticated principal whose request created the version. Absent without authentication, and for the autoscaler."`
	Commit       string `json:"commit,omitempty" doc:"Git commit that the client reported. The server does not verify it."`
	Dirty        bool   `json:"dirty,omitempty" doc:"True if the client reported uncommitted changes."`
	RolledBackBy string `json:"rolledBackBy,omitempty" doc:"Authenticated principal who last returned the job to this version."`
}
