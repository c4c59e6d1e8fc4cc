// Package tags numbers the extensions of messages and output records, and describes their values.
//
// Tags are stored, so a number never changes and is never reused. Integers are little-endian. The
// packages functions and router export some of the tags, and sdk/abi repeats those that guests read.
package tags

// Tags of any message or record.
const (
	Type        = 1  // the name of the value's type, such as io.statefun.types/long
	Header      = 2  // u16 key length, key, value; it may repeat, and the order is kept
	Coordinates = 3  // the source of an ingress record: i32 partition, i64 offset, topic
	Trace       = 7  // the trace context of a sampled message; it precedes all other tags
	Tombstone   = 11 // empty: the input record has a null value
	Timestamp   = 12 // of an egress record: i64 Unix milliseconds
	Watermark   = 16 // of the event-time function that receives the message: i64 Unix milliseconds
	WindowTimer = 24 // empty: a timer of the window operator, which never reaches a guest
	Call        = 42 // a delayed message that stands for a service call: a PendingCall as JSON
	Delay       = 74 // of a timer in a job that keeps its input: the i64 milliseconds for which it was set
	Digest      = 76 // in the input log, of the end of a call: a hash of its request, or empty for GET and HEAD
	Token       = 78 // of a due timer that has had to wait: a u64 serial number, then its token
	Paused      = 84 // of a timer that has waited for a held call: i64 0, or the Unix milliseconds until which further calls postpone it; then u8 1 if it fired before the restore
	Pause       = 86 // a notice that a call pauses the receiving key: u64 attempt plus 1, or 0 for the end; i64 places of its first result and of its key's last; its name
	Part        = 44 // a part of a streamed response: the token of its call
)

// Tags of messages for ordered functions.
const (
	InOrder = 17 // empty: its turn has come; such a message also has the Watermark that the function sees
	Waiting = 18 // of its entry in the state: u8 kind, u16 sender, the sender's key
	Delayed = 19 // empty: it was a delayed message, so it does not wait again
	Cause   = 20 // a stateless function has sent it: the source of the message that it handled, which breaks ties
)

// Tags of requests and reads.
const (
	Correlation = 4  // opaque bytes that route the response to the waiting client
	Idempotency = 5  // the Idempotency-Key
	Redrive     = 6  // a dead letter that is retried, and replaces a stored failure
	Alone       = 8  // the guest call has no other message, so that its cost is known exactly
	Edit        = 9  // values that a read writes first, as JSON
	Erase       = 10 // values that a read deletes first, as JSON
	ReadOnly    = 40 // empty: the handler is read-only
	Async       = 41 // empty: the client does not wait for a held response
	Release     = 96 // runs nothing: the calling job will not repeat the idempotency key, except in a replay within the optional u64 milliseconds
	Replayed    = 73 // a restore replays the request: i64 Unix milliseconds of its acceptance, u8 1 if it failed then
	Answer      = 77 // the input log keeps the request: an inputlog.Answer, which in a replay is the one that the client got
	Refused     = 97 // runs nothing: the reason why a webhook refused a request
	Callee      = 98 // of another job's call: the UID of the job that may run it, or empty for none; with Step, it reports that UID
)

// Tags that name the cause of a message. The messages that it sends can inherit them.
const (
	Firing  = 25  // the mark of a window's firing; see docs/internals/window-protocol.md
	User    = 43  // u64 hash of the end user who made the request
	Link    = 60  // a held request: a held.Link
	Loading = 70  // the ID of an awaited ingress, for its initial data
	Origin  = 71  // 16 bytes that identify the message in every replay, together with the Coordinates of a record; 20 bytes if a task has derived it
	Era     = 75  // an identity.Era: input after a restore, or a dropped call, causes the message
	Trail   = 79  // an identity.Trail: the keys through which the cause has passed
	Span    = 88  // a loading.Span: when the job first processed a message of a replay
	Sent    = 102 // an i64 stamp of what has decided the time of the message; see inputlog.SentIn
	Quiet   = 72  // empty: a replay causes the message, and appends no output; on an egress record, only an upsert or a delete is written
)

// Tags of workflows. Neither guests nor clients can set them. A return address is u64 run, u32 step,
// u16 function, key.
const (
	Caller   = 61  // a step's call: its return address
	Step     = 62  // a step's result: u64 run, u32 step, u16 status, u8 flags
	Cancel   = 63  // the return address of a cancelled step that waits for the receiving run
	NewRun   = 64  // empty: the call must not join an existing run
	Seed     = 65  // the ID and the random seed of the run that the message starts, and the doubts of its parent
	Repair   = 80  // a request from the JobManager: a workflow.Repair as JSON
	Repeat   = 81  // a child or a request that may be in progress from before a repair; u8 1 if the child's input differs
	Schedule = 82  // a firing whose run must not overlap another: the key of that run
	Code     = 83  // the start of a child: the u64 ID of its code, and u8 1 if an operator has accepted that code after a rollback
	Writer   = 99  // a value for a run: the u64 runcode.Writer of the module that wrote it; the run's event keeps it
	Sleep    = 100 // the timer of a sleep in a job that keeps its input: u64 run, u64 workflow.Machine.Position
	NewSleep = 101 // the timer of a sleep that repeats none: the i64 Unix milliseconds of the restore that skips repeated output
)
