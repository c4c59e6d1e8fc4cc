// Package planted names the deliberate bugs that the simulation must find, and selects the active
// one. The bugs themselves are patches in runtime/internal/sim/testdata/planted.txt, so production
// code does not contain them. Production code uses only Limit, which the build tag "planted"
// lowers so that short simulated runs reach it.
package planted

// Bug is one deliberate bug.
type Bug uint8

// The bugs. The patch of each one checks Is.
const (
	None Bug = iota
	FenceOff
	AcknowledgeBeforeSync
	ManifestBeforeAllAcknowledgements
	MarkerOutsideTheTransaction
	MarkerReadBeforeFencing
	VanishedLaneForgotten
	EpochNumberReused
	BarrierBehindQueuedOutput
	ReplyBeforeCommit
	DeltaDroppedAfterFailedCheckpoint
	InFlightNotRecorded
	OlderOutboxSkipped
	IdempotencyOutsideTheEpoch
	OldFrameAccepted
	FoldRacesDelta
	SharedFileDropped
	PublishedBeforeCommit
	UnacknowledgedForgotten
	CancelAwaitsOneLane
	UnacknowledgedCalledSent
	RepeatTakenForEpoch
	TriggerUsedTwice
	OldLeaderObeyed
	BarrierAfterFirstSeal
	StampDoesNotSeal
	NextEpochRecorded
	LoanNotRepaid
	SavepointBeforeItsOutput
	SavepointWithoutMessages
	KeptStateOfAnotherEpoch
	ErasureForgotten
	PatchNotLoaded
	ChangesNotTakenBack
	SlotGivenTwice
	SlotGroupIgnored
	DelayFromEventTime
	AlarmsNotRestored
	SentTimerStays
	ParkedNotInTheEpoch
	FailureHoldsOthers
	FailureOvertaken
	RangesOverlap
	LastDeltaNotRestored
	StateTypesNotCompared
	ReadBeforeCommit
	TornManifestTaken
	LaneChangedWhileOwing
	WarmUpSkipsAnEpoch
	AtMostOnceBeforeCommit
	AlignmentOutlastsBarrier
	StandbyMissesADelta
	StaleStandbyPromoted
	WatermarkIgnoresChannels
	WatermarkIgnoresTimers
	// Bugs that need the parcel workload.
	CallBeforeCommit
	FinishedCallKept
	HeldRequestRunsAgain
	PaneRemovedEarly
	WatermarkIgnoresCalls
	FailedRecordHasEffects
	RemoteCallNotCaptured
	SleepIgnoresTimers
	AbortedEpochNotCounted
	DroppedCountsAsDelivered
	RetryMissesReply
	LetterNotStored
	RegroupLeavesTimers
	// Bugs that need a side job.
	KeyOutlivesTimeout
	KeyAgeFromLastSend
	CalleeSavedFirst
	UncommittedBytesLeak
	// Bugs that the product once had.
	SweptNumberTaken
	BarrierAheadOfItsTrigger
	TermWithoutClaim
	NewJobsRecordDeleted
)

// Names says in words what each bug is, in the order of the constants.
var Names = []string{
	"none", "fence off", "acknowledge before sync", "manifest before all acknowledgements", "marker outside the transaction",
	"marker read before fencing", "outbox of a vanished lane forgotten", "epoch number reused after a restore",
	"barrier behind queued output", "reply before commit", "delta dropped after a failed checkpoint",
	"in-flight messages not recorded", "outbox of n skipped when n+1 exists", "idempotency record not in the epoch",
	"old attempt's frame accepted", "fold racing a delta", "shared file compacted for one owner", "outbox published before its epoch is committed",
	"at-least-once output not in the epoch", "a cancel waits for one lane only",
	"unacknowledged output called acknowledged",
	"an entry of a new term is taken for an epoch", "a new leader uses a trigger again",
	"an old leader is obeyed",
	"a process sends its barrier after its first seal", "a frame of the next epoch does not seal",
	"a frame of the next epoch is recorded", "borrowed credit is not repaid",
	"a savepoint is complete before its output is out", "a savepoint lacks messages that were in flight",
	"state that was kept is taken for whatever epoch comes",
	"a restore ignores erasures",
	"retained state lacks a rewrite",
	"what a failed attempt has changed stays in the state",
	"a slot is given twice behind a takeover", "slot groups are ignored",
	"a delay counts from the time of its event", "alarms are not restored", "a timer stays in the state when it is sent",
	"messages that wait for another attempt are not in the epoch", "a message that fails holds up other keys", "a message that fails is overtaken",
	"a task takes a key group of the next", "the last delta is not restored", "a version is not compared with those before",
	"a read shows what is not committed", "a manifest that is torn is taken for written",
	"output changes its lane while one owes some", "state that was read ahead skips an epoch",
	"at-most-once output is sent before the commit", "input stays paused after an aligned checkpoint",
	"a standby misses a delta", "a standby is promoted before it has caught up",
	"the watermark ignores messages in flight", "the watermark ignores upstream timers",
	"a service is called before the commit",
	"a finished call stays in the state",
	"the retry of a held request runs again",
	"a pane is removed before its last window",
	"the watermark ignores pending service calls",
	"a record that fails in a step keeps its effects",
	"a checkpoint omits remote calls in flight",
	"a job sleeps through its timers",
	"the records of an aborted epoch are not counted",
	"a record that a step drops counts as delivered",
	"the retry of a held request misses its reply",
	"a dead letter is counted but not stored",
	"timers stay behind when a key group splits",
	"a repeated call may arrive after its key is forgotten", "the age of a key counts from its last send",
	"a backup saves a callee before its caller", "a closed task keeps its uncommitted bytes",
	"a number that was swept is taken again", "an epoch is written ahead of its trigger",
	"a term begins without a record of its own", "a record of a new job is deleted with the old one",
}

func (b Bug) String() string { return Names[b] }
