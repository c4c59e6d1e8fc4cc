// Package router defines how messages enter and leave a job: the Ingress and Egress contracts, their
// records, and the encoding of an outbox. Package connector registers their implementations.
//
// The contracts use Kafka's terms for every system. A topic is any named input or output, such as a
// stream or a table, and a partition is an ordered part of one. Checkpoints own the read positions,
// so an ingress starts where it is told to and stores nothing itself.
package router

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Partition is one ordered input of an ingress, or the name under which it keeps a State.
type Partition struct {
	Ingress string `json:"ingress"` // functions.Ingress.ID
	Topic   string `json:"topic"`
	ID      int32  `json:"partition"`
}

// Position is where a partition resumes. TopicID and LeaderEpoch detect a replaced log.
type Position struct {
	Partition
	TopicID     [16]byte `json:"topicId"`
	Offset      int64    `json:"offset"`          // the next record to read
	LeaderEpoch int32    `json:"leaderEpoch"`     // of the last record read; -1 unknown
	End         int64    `json:"end,omitempty"`   // exclusive end offset; 0 if unbounded, -1 if nothing is to be read
	State       State    `json:"state,omitempty"` // what else the ingress needs to resume there
	// Cluster is the ID of the Kafka cluster to which the offset belongs, or empty if that is unknown.
	Cluster string `json:"cluster,omitempty"`
	// OnTimeFrom is the partition's watermark plus 1. The task sets it, and ingresses ignore it.
	OnTimeFrom int64 `json:"onTimeFrom,omitempty"`
	// Unconfirmed is a timestamp that is far ahead of that watermark and awaits the next record.
	Unconfirmed int64 `json:"unconfirmed,omitempty"`
	// RepeatsBefore is set while the job may have processed the records before that offset, and must hold
	// their calls. The task sets it, and ingresses ignore it.
	RepeatsBefore int64 `json:"repeatsBefore,omitempty"`
}

// Record is an input record. Its bytes are valid until the next Poll.
type Record struct {
	Key       []byte // nil: no key
	Value     []byte // nil: a tombstone
	Headers   []Header
	Time      int64 // unix ms
	Offset    int64
	Oversized bool // exceeds the ingress's limit; it is complete, for its dead letter
}

// Header is one header of a record.
type Header struct {
	Key   string
	Value []byte
}

// Fetch holds consecutive records of one partition, and the position after them. Records may be
// empty if only the position advances, as it does past an aborted transaction.
type Fetch struct {
	Partition Partition
	Topic     int // index into functions.Ingress.Topics
	Records   []Record
	Next      Position
	HighWater int64

	// Records that are invalid, or that a filter dropped, are not in Records.
	Rejected                []Rejected
	Filtered, FilteredBytes int
	// FilteredTime is the event time of the last record if a filter dropped it, and otherwise 0.
	FilteredTime int64
	// Missing counts records that were removed from the source before the ingress could read them.
	Missing int
	// SourceTime is the timestamp of the last record before a format gave it an event time, or 0.
	SourceTime int64
}

// Ingress reads one task's share of an input. Run has its own goroutine. The other methods must not
// block, because the task calls them.
type Ingress interface {
	// Run fetches until ctx is done, and joins the goroutines that it started. It is called once.
	// If the source is unavailable, Run logs a warning and waits. An error restarts the job, except
	// that ErrTopicGone, ErrOtherCluster, ErrTruncated, ErrUnreadable, ErrStart and ErrAuth fail it.
	Run(ctx context.Context) error
	// Ready receives a value when Poll, having returned nil, may have a fetch again. There is no
	// signal per fetch, so the caller must poll until it gets nil.
	Ready() <-chan struct{}
	// Poll returns the next fetch, with up to about max records, or nil. It invalidates the
	// previous fetch.
	Poll(max int) *Fetch
	// Positions returns the start position of each partition that the task owns. At a checkpoint,
	// the task replaces them with the Next of the fetches that it has consumed. settled reports
	// whether every partition discovered so far has a start position.
	Positions() (p []Position, settled bool)
	// Done reports whether the ingress is bounded and Poll has returned all of the task's records.
	// Once true, it stays true.
	Done() bool
	// Committed reports that a committed checkpoint has these positions. The ingress may pass them
	// on in the background, as Kafka's does to its consumer group.
	Committed(p []Position)
}

// Lane publishes a task's output exactly once, in checkpoint order.
//
// The output of one checkpoint is an outbox, which has the checkpoint's number. The lane writes an
// outbox and its number, the marker, in one transaction. After a crash, the marker shows which
// outboxes are still unpublished. Numbers increase, but may have gaps. Different lanes are not
// ordered relative to each other.
//
// Only Cookie is called concurrently with other methods. A lane must not retain an outbox after
// publishing it.
type Lane interface {
	// Recover fences all earlier lanes with the same ID, so that they can no longer publish. It
	// then publishes, in order, the pending outboxes whose numbers are above the marker. A new lane
	// writes marker 0. last is the number of the restored checkpoint, and known is set if that lists
	// the lane. Recover returns ErrMarker if a known lane has no marker, or if it is above last.
	Recover(ctx context.Context, known bool, last uint64, cookie []byte, pending []Pending) error
	// Cookie returns bytes that the next checkpoint stores for Recover. It must not block.
	Cookie() []byte
	// Prepare may write an outbox in an open transaction while its checkpoint is being committed.
	// Nothing may become visible. It may also do nothing, and leaves errors to Publish.
	Prepare(ctx context.Context, number uint64, outbox [][]byte)
	// Discard aborts the prepared transaction, if there is one. So does the next Prepare, or a
	// Publish with another number.
	Discard(ctx context.Context)
	// Publish commits an outbox with its marker, and returns when both are visible. It retries
	// during an outage, which applies backpressure. An error ends the job's attempt. If the
	// destination permanently refuses a record, Publish and Recover either store a Refusal,
	// or publish nothing and return a *Refused.
	Publish(ctx context.Context, number uint64, outbox [][]byte) error
	// Close releases the lane's connections without publishing.
	Close() error
}

// Pending is a committed outbox that may already be published.
type Pending struct {
	Number uint64
	Outbox [][]byte // each element holds whole records; see EgressRecords
}

// Egress is a job's connection to one destination, shared by the job's tasks in one process. It is
// safe for concurrent use.
type Egress interface {
	// Run does background work, such as refreshing metadata, until ctx is done.
	Run(ctx context.Context) error
	// Check returns an error if the destination would refuse a record. That fails the invocation
	// that wrote it. Tasks call Check, so it may wait only briefly. For Kafka, they skip a keyed
	// record without headers if a larger one for the same topic has just passed.
	Check(r *EgressRecord) error
	// Lane returns the lane with an ID. It sends nothing before Recover.
	Lane(id string) (Lane, error)
	// Adopt takes over a lane from the previous attempt's Egress, which may be closed. The lane has
	// published everything and has not been fenced, so it continues without Recover. Adopt may
	// always return false, and then leaves the lane unchanged.
	Adopt(l Lane) bool
	// Send writes at-least-once records without waiting for a checkpoint, in order for each key. It
	// calls done, from any goroutine, after all are acknowledged or one has failed permanently.
	// The egress owns batch until then.
	Send(batch []byte, done func(error))
	// Close releases the connections, except those of lanes.
	Close() error
}

// Clustered is an Egress whose destination has an ID, which checkpoints store with its lanes.
type Clustered interface {
	// ClusterID returns the ID, or "" if it is unknown. It does not block.
	ClusterID() string
}

// Delayer is an Ingress or Egress that can explain a stall.
type Delayer interface {
	// Delay returns what it is currently waiting for, or "". It is safe for concurrent use.
	Delay() string
}

// Call is a request to one function instance, usually from HTTP.
type Call struct {
	Namespace   string // tenant
	Type        string // namespace/name
	Key         []byte
	Body        []byte
	ContentType string
	Idempotency string // Idempotency-Key, or empty
	Async       bool   // answer 202, without the reply, when the effects are committed
	Ext         []byte // more extensions of the message, such as headers
	Alone       bool   // no other message is in its guest call: the answer's Fuel is exact
	Redrive     bool   // the call is a dead letter that is tried again

	Handler  string // a named handler, or empty for the default one
	ReadOnly bool   // the method is GET or HEAD, so Handler must be read-only
	Query    string // as sent, without the "?"
	Header   []byte // request headers with lower-case names; see functions.HTTPHeaders
	// Anonymous marks a webhook request without a valid token, on a server that requires tokens.
	Anonymous bool

	Method string // PUT, PATCH, DELETE or MethodProbe; otherwise empty
	Policy string // the digest of the policy that admitted the call, or Trusted; see PolicyCheck
	Claims string // the verified claims of an end user, as JSON
	// Subject and Expires are from Claims, and are set only in the process that verified them.
	Subject string
	Expires time.Time

	Watch *Watch // set if the call is a poll of a subscription
}

// Answer is the response to a Call. It is sent after the effects of the call are committed.
type Answer struct {
	Status int // HTTP status: 200 with a reply, 204 without, 202 for Async; 4xx and 5xx with Problem
	Body   []byte
	Epoch  uint64 // the checkpoint that committed it
	// Fuel is the fuel that the invocation used, or its share of a batch. It is not stored.
	Fuel int64 `json:"-"`
	// Replayed marks the stored answer to an earlier request with the same Idempotency-Key.
	Replayed bool
	// Redriven counts the redrives of the request's dead letter. It is stored with the answer.
	Redriven int `json:",omitempty"`
	// Problem is set instead of Body when the invocation failed or could not be accepted.
	Problem *Problem
	// Header holds the lower-case names and the values of the headers that the function set.
	Header [][2]string `json:",omitempty"`
	// Held is set in a stored answer whose request still waits for this token.
	Held []byte `json:",omitempty"`
	// Cursor is set in the result of a Watch.
	Cursor *Cursor `json:"-"`
	// Pending replaces all other fields if a Watch with Detach has to wait.
	Pending PendingPoll `json:"-"`

	// AwaitsSuccessor is set if the call was refused because its job was stopped for a successor,
	// which may soon accept the call.
	AwaitsSuccessor bool
}

// Problem is an error in the format of RFC 9457.
type Problem struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail,omitempty"`
	Docs   string `json:"docs,omitempty"`
	// Subject names what the problem is about, for the types whose documentation says so.
	Subject string `json:"subject,omitempty"`
}

// Dispatch sends a call to the task that owns its key, and waits for the answer. It returns an error
// only if ctx ends; other failures are in Answer.Problem.
type Dispatch func(ctx context.Context, call *Call) (Answer, error)

var (
	// ErrTopicGone means that a topic with a checkpointed position was deleted or re-created.
	ErrTopicGone = errors.New("topic is gone or was re-created")
	// ErrOtherCluster means that an address leads to another Kafka cluster than the one to which the
	// job's positions or lanes belong.
	ErrOtherCluster = errors.New("the address leads to another Kafka cluster")
	// ErrTruncated means that the source no longer has the records at a position.
	ErrTruncated = errors.New("position is outside of the log")
	// ErrAuth means that the server has rejected the credentials.
	ErrAuth = errors.New("credentials are refused")
	// ErrMarker means that a lane's marker is missing or contradicts the checkpoint.
	ErrMarker = errors.New("lane marker does not fit the manifest")
	// ErrPartial is a result of a probe: some servers of a destination respond, and others do not.
	ErrPartial = errors.New("some servers do not respond")
	// ErrStart means that the start position of an ingress can never be resolved.
	ErrStart = errors.New("start position is not valid")
	// ErrRefused means that the destination permanently refuses a committed record.
	ErrRefused = errors.New("record is refused by its destination")
	// ErrUnknownTopic means that the topic of an egress record does not exist.
	ErrUnknownTopic = errors.New("topic does not exist")
	// ErrNoKey is returned by Egress.Check for a record without a key whose topic requires one.
	ErrNoKey = errors.New("record has no key")
	// ErrTooLarge means that a record exceeds the size limit of its topic.
	ErrTooLarge = errors.New("record is too large for the topic")
)

// DiscoveryInterval is the time between searches for new topics and partitions. It is shorter than
// Flink's 5 minutes because a search is one small request.
const DiscoveryInterval = 10 * time.Second

// Error returns the title and the detail.
func (p *Problem) Error() string {
	if p.Detail == "" {
		return p.Title
	}
	return p.Title + ": " + p.Detail
}

// Refused identifies a committed record that the destination permanently refuses. It suspends the
// job until an operator fixes the cause or diverts the record. It wraps ErrRefused and Err, which
// should wrap ErrTooLarge if the size is the cause.
type Refused struct {
	Number uint64 // of the outbox; 0 when it is not an outbox
	Record int    // in the outbox, from 0
	Topic  string
	Err    error
}

func (r *Refused) Error() string {
	return fmt.Sprintf("%v: record %d of outbox %d to topic %s: %v", ErrRefused, r.Record, r.Number, r.Topic, r.Err)
}

func (r *Refused) Unwrap() []error { return []error{ErrRefused, r.Err} }
