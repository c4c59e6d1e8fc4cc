// Package rules lists the behaviors that depend on the compatibility setting of a job. The runtime,
// the plan of a deployment and the manual's table all use this list.
package rules

// Rule is a behavior that a job has if its compatibility is Release or later. The texts are plain
// sentences without a final period, for the plan and the manual.
type Rule struct {
	Release string
	With    string // what a job with the rule does
	Without string // what other jobs do
}

// In reports whether the rule applies to a job.
func (r *Rule) In(job interface{ HasRules(release string) bool }) bool {
	return job.HasRules(r.Release)
}

// All lists the rules in the order of their declaration, which is oldest first.
var All []*Rule

func since(release, with, without string) *Rule {
	r := &Rule{Release: release, With: with, Without: without}
	All = append(All, r)
	return r
}

// These rules have no name, because inputs and egresses inherit the job's setting and apply it
// themselves.
var (
	_ = since("0.3.0",
		"in an input or egress without its own compatibility, / on numbers keeps the remainder, "+
			"1.250 among decimal commas is 1250, string() keeps all digits, and the Avro schema \"bytes\" has no length prefix",
		"expressions and formats have the results of 0.2.0")
	_ = since("0.4.0",
		"in an input without its own compatibility, a record that 0.3.0 refused and 0.2.0 accepted is accepted with a warning",
		"the record has the result of the job's release")
	_ = since("0.4.0",
		"tombstones for PostgreSQL are checked against generated IDs",
		"a tombstone can delete a row whose generated ID equals its key, and an egress without a key has the warning unchecked-tombstones")
)

// The rules of 0.6.0.
var (
	RunsKeepCode = since("0.6.0",
		"workflow runs of edition 3 and their children keep their code until weir workflows move, "+
			"and pause after a rollback of that code or before a message that the current code would not read whole",
		"a run moves to new code that replays it, and continues after a rollback; the plan warns")
	RefuseLosses = since("0.6.0",
		"in every edition, a deployment is refused if it loses stored data, also in a rare field or a migration, or a service that has pending calls",
		"the plan warns; edition 3 refuses the losses that a sample shows")
	RefuseRereads = since("0.6.0",
		"a deployment is refused if it reads consumed input again without being told to",
		"the plan warns")
	RefuseUnreadableEdits = since("0.6.0",
		"an import or edit is refused if the code cannot decode a value, or would partly erase it",
		"it succeeds with a warning")
	DerivedCallKeys = since("0.6.0",
		"the idempotency keys of new service calls derive from their cause, so they are the same for a record that is read again, "+
			"and after a restored backup for a request that is repeated with its Idempotency-Key on the same day (UTC), "+
			"if the job has had no undo since the backup",
		"a record that is read again has the same keys only with keepInput, and a repeated request never has")
	RestoreNeedsConsent = since("0.6.0",
		"a restore of a job with services and without kept input needs --accept-repeats",
		"the plan warns that the restore can pay twice")
	AllMethods = since("0.6.0",
		"a handler without a name also receives PUT, PATCH and DELETE, even without http.cors or http.rules",
		"those methods get status 405, unless the job has http.cors, http.auth or http.rules")
	BuildSubfolders = since("0.6.0",
		"the only Go main package of a project is built, even if it is in a subfolder; without a main.go, the build fails if it would overwrite a .wasm file that Weir did not build",
		"in both cases, the existing .wasm file is deployed, with a warning")
)

// The rules of 0.7.0.
var (
	TimersWaitForBacklog = since("0.7.0",
		"after a crash, a pause or any other start, delayed messages and workflow deadlines wait for the input that has arrived meanwhile",
		"overdue timers fire first, with the warning timers-before-backlog if input was waiting")
	BatchesSteadyInput = since("0.7.0",
		"the output of a steady stream is committed about 10 times a second, and its input is fetched every 50 ms, unless checkpoints.lowLatency is set",
		"the job commits and fetches as often as possible, which takes several times the CPU")
	BackupHoldsCalls = since("0.7.0",
		"after a restored backup, a service call that new input has not caused is held until an operator decides it",
		"such a call is sent, and can pay twice, unless the job is resumed with --hold-calls")
	ReplaysKeepExpiry = since("0.7.0",
		"a TTL that replayed input sets counts from when the job first processed that input, and a job with a TTL holds requests during every replay",
		"such a TTL starts again, so an expired login code can be valid again after a restore")
	RunsReplayTheirClock = since("0.7.0",
		"after a restore with kept input, a workflow run handles its events in their first order and at their first times, also if a call is held",
		"a run sees the current time, so a timeout that it computes from the clock differs, and a signal that was late can be in time")
	AcknowledgementGuardsCalls = since("0.7.0",
		"a restore's report cannot be acknowledged while it lists a call as not made yet, "+
			"and afterwards a timer's call is held if it has the path and body of one that is listed as no longer made",
		"the report can be acknowledged, and a later call is held only if it has the idempotency key of a listed one, so it can pay twice")
	RetriesRespectKeyMemory = since("0.7.0",
		"a service call that may have taken effect is held instead of being sent again after the service's remembersKeys",
		"such a call is sent again, and can pay twice")
	RefuseUnreadStarts = since("0.7.0",
		"a deployment is refused if it would not read the whole input of a pending or delayed start of a workflow",
		"the plan warns")
	RefuseLossyRepairs = since("0.7.0",
		"weir workflows move, restart and reset refuse a run if the current code loses a field that the run's code read of a recorded value",
		"they warn; move refuses only because of the run's input")
	KeysRunTogether = since("0.7.0",
		"in a backlog, the records of one key run together, so those of different keys, and their messages and output, can swap places within 8,192 records of a partition",
		"the records of different keys swap places only within a batch of 64 messages")
	MisreadsPause = since("0.7.0",
		"a workflow run pauses if it would both ignore a field and default another in a value from other code of its job, unless the run is on an SDK before 0.7.0",
		"the run reads the default, with the warning misread-value")
	PointsGiveWay = since("0.7.0",
		"a job that grows beyond its storage quota loses its oldest automatic restore points, except the one before the running version and the last undo point",
		"the job stops growing until points expire or are deleted")
	ConventionalTraces = since("0.7.0",
		"the span of a message has messaging.destination.partition.id as a string and weir.message.batch_size, and output and calls keep the random flag of traceparent",
		"the partition is a number, the size is messaging.batch.message_count, and the flag is cleared")
)
