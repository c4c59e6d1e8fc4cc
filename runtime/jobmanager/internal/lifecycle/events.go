package lifecycle

// Facts are the inputs to a transition or an admission that other components own.
type Facts struct {
	// From the job record.
	Desired       Desired
	Discard       bool // a cancel may drop unpublished output
	Refused       bool // a broker has permanently refused a committed record
	RecordInDoubt bool // its last write has failed

	// From the latest manifest. The others are false unless LogKnown is set.
	LogKnown     bool // the log was read, and no write is in doubt
	Empty        bool // nothing was written yet
	Final        bool // the last attempt ended cleanly
	Unpublished  bool // it lists outboxes
	OtherVersion bool // its version is not the record's current one
	HasRun       bool // tasks of the job have used its checkpoint
	Unconfirmed  bool // the job was restored from a backup, and its original may be running
	Replaying    bool // a restore has kept input left to replay

	Asleep       bool // the job has scaled to zero, and nothing has woken it
	Blocked      bool // the job has never run, and an upstream job is not complete
	Publishing   bool // the running attempt has unpublished outboxes
	Unresolved   bool // start offsets are not in a checkpoint yet
	Takeover     bool // tasks of a previous leader are being collected or adopted
	Deployment   bool // a caller is waiting for a deployment
	Attempted    bool // the latest attempt ran that deployment's version
	Restoring    bool // a restore is requested, and not complete
	Warming      bool // other TaskManagers prefetch the state
	Stalled      bool // something keeps the attempt from starting
	Saving       bool // a savepoint is in progress
	SavepointDue bool // its checkpoint is not committed yet
}

// Event is an input of the machine.
type Event string

// Commands of users and of the JobManager. The record already holds the new desired state.
const (
	Stop    Event = "Stop"    // stop, pause or cancel, according to Facts.Desired
	Discard Event = "Discard" // cancel and drop unpublished output
	Resume  Event = "Resume"
	Restart Event = "Restart" // also for a new version or a move
	Sleep   Event = "Sleep"   // scale to zero; only while Steady
	Drain   Event = "Drain"   // the JobManager is shutting down
)

// Events that start an attempt.
const (
	LogRead             Event = "LogRead"
	DelayElapsed        Event = "DelayElapsed"
	AttemptRecorded     Event = "AttemptRecorded"
	SlotsGranted        Event = "SlotsGranted"
	SlotsRefused        Event = "SlotsRefused"
	TasksRestored       Event = "TasksRestored"
	TakeoverRecorded    Event = "TakeoverRecorded"
	TakeoverFailed      Event = "TakeoverFailed"
	TasksAdopted        Event = "TasksAdopted"
	CheckpointCommitted Event = "CheckpointCommitted"
)

// Events that end an attempt.
const (
	OutputPublished Event = "OutputPublished" // an outbox of the running attempt
	FinalPublished  Event = "FinalPublished"  // all output of the final checkpoint
	FinalRecorded   Event = "FinalRecorded"
	TasksHalted     Event = "TasksHalted"
	AttemptReleased Event = "AttemptReleased"
	UnsentFound     Event = "UnsentFound"
	NothingUnsent   Event = "NothingUnsent"
	StopRecorded    Event = "StopRecorded"
	SleepRecorded   Event = "SleepRecorded"
	Deleted         Event = "Deleted"
)

// Failures and their outcomes.
const (
	TaskFailed       Event = "TaskFailed"
	FatalError       Event = "FatalError"    // a restart cannot help
	OutputRefused    Event = "OutputRefused" // a broker permanently refused a record
	Evacuated        Event = "Evacuated"     // tasks leave a TaskManager with a fault
	StorageFailed    Event = "StorageFailed"
	Overtaken        Event = "Overtaken"    // a replaced leader has written to the job
	WriteFailed      Event = "WriteFailed"  // a manifest is in doubt
	DeleteFailed     Event = "DeleteFailed" // the manifest that precedes a deletion is in doubt
	RestartScheduled Event = "RestartScheduled"
	GaveUp           Event = "GaveUp"
	RefusalRecorded  Event = "RefusalRecorded"
	Reverted         Event = "Reverted"
)

// Action is an output of the machine. The comments name the events that report each one's result.
type Action string

const (
	ReadLog          Action = "ReadLog"          // LogRead
	RecordAttempt    Action = "RecordAttempt"    // AttemptRecorded
	RecordFinal      Action = "RecordFinal"      // FinalRecorded
	RecordStop       Action = "RecordStop"       // StopRecorded
	RecordSleep      Action = "RecordSleep"      // SleepRecorded or Resume
	RecordRefusal    Action = "RecordRefusal"    // RefusalRecorded
	CheckUnsent      Action = "CheckUnsent"      // UnsentFound or NothingUnsent
	RevertDeployment Action = "RevertDeployment" // Reverted, GaveUp or Deleted
	ForgetManifest   Action = "ForgetManifest"
	ForgetClaim      Action = "ForgetClaim"

	RequestSlots   Action = "RequestSlots" // SlotsGranted or SlotsRefused
	StartTasks     Action = "StartTasks"
	AwaitTasks     Action = "AwaitTasks" // TakeoverRecorded, TakeoverFailed or DelayElapsed
	DismissTasks   Action = "DismissTasks"
	CloseAttempt   Action = "CloseAttempt"
	HaltTasks      Action = "HaltTasks"      // TasksHalted
	SkipHalt       Action = "SkipHalt"       // TasksHalted, after the work that is already queued
	ReleaseAttempt Action = "ReleaseAttempt" // AttemptReleased

	FirstCheckpoint  Action = "FirstCheckpoint"  // CheckpointCommitted
	UrgentCheckpoint Action = "UrgentCheckpoint" // CheckpointCommitted
	FinalCheckpoint  Action = "FinalCheckpoint"  // FinalPublished
	StopCheckpoints  Action = "StopCheckpoints"

	RetryLater      Action = "RetryLater"      // DelayElapsed
	ConsultStrategy Action = "ConsultStrategy" // RestartScheduled or GaveUp
	GiveUp          Action = "GiveUp"          // GaveUp
	ReportRunning   Action = "ReportRunning"
	ReportBlocked   Action = "ReportBlocked"
	ReportDrained   Action = "ReportDrained"
)
