package lifecycle

// JobState is the state of a job as users see it. The names are Flink's.
type JobState string

const (
	Created     JobState = "created"
	Running     JobState = "running"
	Failing     JobState = "failing"
	Restarting  JobState = "restarting"
	Reconciling JobState = "reconciling"
	Cancelling  JobState = "cancelling"
	Canceled    JobState = "canceled"
	Failed      JobState = "failed"
	Finished    JobState = "finished"
	Suspended   JobState = "suspended"
	Sleeping    JobState = "sleeping" // scaled to zero; Flink has no such state
)

// Stopped reports whether a job in state s runs again only if a user starts it.
func Stopped(s JobState) bool {
	return s == Canceled || s == Failed || s == Finished || s == Suspended
}

// Desired is the state that the user asked for. It is stored in the job record.
type Desired string

const (
	WantRunning   Desired = "running"
	WantSuspended Desired = "suspended"
	WantFinished  Desired = "finished"
	WantCanceled  Desired = "canceled"
)

// Phase is the progress of the current attempt. It is finer than JobState and not shown to users.
type Phase string

const (
	Idle       Phase = "Idle"       // no tasks, and none planned
	Requesting Phase = "Requesting" // waiting for slots
	Deploying  Phase = "Deploying"  // tasks are restoring, or being adopted
	Active     Phase = "Active"     // tasks are running
	Halting    Phase = "Halting"    // waiting for tasks to exit
	Waiting    Phase = "Waiting"    // for a retry delay, or for tasks to report to a new leader
)
