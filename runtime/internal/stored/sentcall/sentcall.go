// Package sentcall has the stored forms with which a replay compares its service calls to those that
// were sent before the restore.
package sentcall

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
)

// The IDs of the entries in the state of a caller. They expire with the restore's report.
const (
	State        = 0x7FFC // a Call that the replay has not made, by its idempotency key
	DecidedState = 0x7FFB // a Decided, likewise
	RunState     = 0x7FFA // a Run, by its Call.Cause
)

// MaxBody limits Call.Body.
const MaxBody = 1 << 10

// HeldMark ends the stored path of a held call. A path with a fragment is invalid, so a release
// that holds no calls does not send it either.
const HeldMark = "#held"

// Call is a call from before a restore. The input log of 0.5.0 has only its History.
type Call struct {
	Service string  `json:"service,omitempty"`
	Method  string  `json:"method,omitempty"`
	Path    string  `json:"path,omitempty"`
	OwnKey  string  `json:"ownKey,omitempty"` // see OwnKey
	Body    []byte  `json:"body,omitempty"`   // its start
	Size    int     `json:"size,omitempty"`   // of the whole body
	Cause   []byte  `json:"cause,omitempty"`  // equal for the calls that can replace each other
	History History `json:"history,omitempty"`
}

// RunCause returns the Call.Cause of the calls of a run.
func RunCause(run uint64) []byte { return binary.LittleEndian.AppendUint64(nil, run) }

// Decided is a call that was held.
type Decided struct {
	Call
	To     string `json:"to,omitempty"` // see Send
	Action string `json:"action"`
	Status int    `json:"status,omitempty"` // with which it was completed
	At     int64  `json:"at"`               // Unix ms
}

// Run says how a workflow's run has departed from its course before the restore. New input can wake
// such a run, but is then not the only cause of its calls.
type Run struct {
	Unmade  int  `json:"unmade,omitempty"`  // its entries under State
	Held    bool `json:"held,omitempty"`    // a call of it is or was held
	Dropped bool `json:"dropped,omitempty"` // it has learned of a drop, and no later call was approved
	// Replayed is set under the run ID 0 if the key's run may repeat one of a restored backup's original.
	Replayed bool `json:"replayed,omitempty"`
}

// Pause is stored under RunState too, with the item PauseItem, for a run whose timers have waited for a held call.
type Pause struct {
	Children []uint32 `json:"children,omitempty"` // the sorted steps whose children are paused
	Parents  [][]byte `json:"parents,omitempty"`  // the return addresses that this run has paused
}

// These items are not the cause of any run. MarkItem has an empty Pause, at any address that the call
// of another key has paused.
const PauseItem, MarkItem = "pause", "asked"

// MissedItem, followed by the cause of a timer without its delay, has a Firing at the timer's owner. The timer has
// fired before the restore, and the replay had not set it yet when it passed that firing.
const MissedItem = "missed "

// Firing is stored under RunState with MissedItem.
type Firing struct {
	Delay  int64  `json:"delay,omitempty"`  // in milliseconds
	Newest uint32 `json:"newest,omitempty"` // of a sleep: the number of the last event that was then in the run's inbox
}

// RequestItem, followed by Call.Request, has a Run whose Unmade counts the caller's unmade calls with that request.
const RequestItem = "request "

// Request returns a digest of what the service receives, less the headers and the idempotency key.
func (c *Call) Request() []byte {
	sum := sha256.Sum256(Encode(&Call{Service: c.Service, Method: c.Method, Path: c.Path, Body: c.Body, Size: c.Size}))
	return sum[:16]
}

// Record is a value that this package stores.
type Record interface {
	Call | Decided | Run | Pause | Firing
}

// Review is the part of a pending call that decides whether it is held.
type Review struct {
	Restore int64             `json:"restore,omitempty"` // the Manifest.RestoredAt for which Earlier was looked up
	Earlier History           `json:"earlier,omitempty"` // of the identical call, if there was one
	Held    replayplan.Reason `json:"held,omitempty"`
	HeldAt  int64             `json:"heldAt,omitempty"`  // Unix ms
	Cause   []byte            `json:"cause,omitempty"`   // of a held call; see Call
	Allowed int64             `json:"allowed,omitempty"` // when an operator sent it, in Unix ms
}

// OwnKey returns the Idempotency-Key among the headers of a call, which only a workflow can set, or "".
func OwnKey(ext []byte) (key string) {
	for name, value := range functions.HTTPHeaders(ext) {
		if strings.EqualFold(string(name), "idempotency-key") && len(value) > 0 {
			key = string(value)
		}
	}
	return key
}

// Encode returns the value of an entry.
func Encode[T Record](value *T) []byte {
	text, err := json.Marshal(value)
	if err != nil {
		panic("sentcall: encode: " + err.Error()) // only strings and numbers
	}
	return text
}

// Parse reverses Encode.
func Parse[T Record](text []byte) (value T, err error) {
	err = json.Unmarshal(text, &value)
	return value, err
}
