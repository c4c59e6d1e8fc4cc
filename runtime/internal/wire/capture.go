package wire

import (
	"time"
	"unicode/utf8"

	"github.com/weir-run/weir/functions"
)

// Watch asks tasks to capture the invocations of an address, and those that its messages cause.
// Repeating it renews the lease.
type Watch struct {
	ID       uint64        `json:"id"`
	Function string        `json:"function"` // as stored; see Job.StoredAddress
	Key      []byte        `json:"key"`
	Lease    time.Duration `json:"lease"`
}

// Captured is a committed invocation, or a number of invocations that were not captured.
type Captured struct {
	Watch      uint64      `json:"watch"`
	Invocation *Invocation `json:"invocation,omitempty"`
	Bytes      int         `json:"bytes,omitempty"` // approximate memory of Invocation
	Skipped    uint64      `json:"skipped,omitempty"`
}

// KeyAddress is a function and a key, as users name them.
type KeyAddress struct {
	Function string `json:"function"`
	Key      string `json:"key"`
	KeyBytes []byte `json:"keyBytes,omitempty" doc:"The key in base64. Present only if the key is not valid UTF-8."`
}

// NewKeyAddress copies a stored address.
func NewKeyAddress(function functions.TypeName, key []byte) KeyAddress {
	function, key = functions.UserAddress(function, key)
	a := KeyAddress{Function: function.String(), Key: string(key)}
	if !utf8.Valid(key) {
		a.KeyBytes = []byte(a.Key)
	}
	return a
}

// Invocation is one committed run of a function.
type Invocation struct {
	KeyAddress
	Sequence   uint64          `json:"sequence" doc:"Position in the timeline, from 1."`
	Time       time.Time       `json:"time" doc:"When the function ran."`
	Checkpoint uint64          `json:"checkpoint" doc:"Checkpoint that committed the invocation."`
	Handler    string          `json:"handler,omitempty"`
	Downstream bool            `json:"downstream" doc:"True if another address ran, on a message from the watched key."`
	Source     string          `json:"source" enum:"ingress,http,function,migration"`
	Origin     string          `json:"origin,omitempty" doc:"Position of the input record as topic[partition]@offset, if the message carries it."`
	Sender     *KeyAddress     `json:"sender,omitempty"`
	EventTime  time.Time       `json:"eventTime"`
	Attempt    int             `json:"attempt" doc:"Delivery attempt, from 1."`
	Batch      int             `json:"batch,omitempty" doc:"Messages in the call of a remote function. The input is the last one, and the effects are those of all."`
	Input      Payload         `json:"input"`
	States     []StateChange   `json:"states" doc:"All value states, and the map and list entries that were written."`
	Effects    []Effect        `json:"effects"`
	Logs       []InvocationLog `json:"logs"`
	Error      string          `json:"error,omitempty" doc:"Why the invocation failed. It then has no effects."`
	Omitted    int             `json:"omitted,omitempty" doc:"States, effects and log lines beyond the size limit."`
	Redacted   bool            `json:"redacted,omitempty" doc:"True for a request that omitRequests lists. It has no input, values, logs or error text."`
}

// Payload is the start of a value.
type Payload struct {
	Text      string `json:"text,omitempty" doc:"The value, if it is text or a number."`
	Bytes     []byte `json:"bytes,omitempty" doc:"The value in base64, if it is binary."`
	Size      int    `json:"size" doc:"Size of the whole value in bytes."`
	Truncated bool   `json:"truncated,omitempty"`
}

// StateChange is a value before and after an invocation.
type StateChange struct {
	Name    string   `json:"name"`
	Type    string   `json:"type"`
	Entry   *Payload `json:"entry,omitempty" doc:"Key of a map entry, sequence number of a list entry, or pane of a window."`
	Before  *Payload `json:"before,omitempty" doc:"Absent if there was no value."`
	After   *Payload `json:"after,omitempty" doc:"Absent if there is no value."`
	Changed bool     `json:"changed"`
}

// Effect is anything that an invocation does, other than writing state or logs.
type Effect struct {
	Kind   string      `json:"kind" enum:"send,timer,event-timer,cancel,egress,reply,call,hold,complete"`
	To     *KeyAddress `json:"to,omitempty" doc:"Receiver of a message or timer."`
	Target string      `json:"target,omitempty" doc:"Egress, service, or named handler of the receiver."`
	Topic  string      `json:"topic,omitempty"`
	Token  string      `json:"token,omitempty"`
	Key    *Payload    `json:"key,omitempty" doc:"Key of an egress record, or method and path of a call."`
	Value  *Payload    `json:"value,omitempty"`
	Due    time.Time   `json:"due,omitzero"`
	Status int         `json:"status,omitempty" doc:"HTTP status of a reply."`
}

// InvocationLog is a line that a function wrote during an invocation.
type InvocationLog struct {
	Level  string `json:"level"`
	Text   string `json:"text"`
	Source string `json:"source,omitempty"`
}
