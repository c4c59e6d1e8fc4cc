// Package report stores the requests that got another answer in a replay, and the input that overtook a result.
//
// Each difference is an [Entry] in the state of the key that it concerns, so it commits with its cause,
// moves with its key, and is erased with it. The totals are a fact of the checkpoint, Manifest.Report.
// Entries have no expiry until the report is acknowledged, and then get the report's. So an entry
// belongs to the current report if their expiries are equal.
package report

import (
	"encoding/json"
	"fmt"
	"math"
)

// State is the ID of the entries in keyed state.
const State = 0x7FFD

// Kind says how the replay differs. Its text is stored, and the API returns it.
type Kind string

const (
	KeptRefused Kind = "kept-refused" // a refused request would now succeed, and is a dead letter
	OtherStatus Kind = "other-status"
	OtherReply  Kind = "other-reply" // the status is the same
	NoReply     Kind = "no-reply"    // the reply is still held
	Overtook    Kind = "overtook"    // it may have run out of order with a held call's result
	Unchecked   Kind = "unchecked"   // the input log lacks the first answer
)

// These have only totals, which the restore sets.
const (
	Gap     Kind = "gap"     // 1 if the input log is incomplete
	Missing Kind = "missing" // omitted or erased input
)

// Kinds lists the kinds that tasks record.
var Kinds = []Kind{KeptRefused, OtherStatus, OtherReply, NoReply, Overtook, Unchecked}

// Limit returns how many entries of the kind a job stores. The totals count the others too.
func (k Kind) Limit() int64 {
	switch k {
	case OtherReply: // a timestamp in a reply makes every request differ
		return 10_000
	case Unchecked:
		return 0
	case NoReply: // each has a waiter in the state anyway, and Recorder.Remove must find it
		return math.MaxInt64
	}
	return 100_000
}

// Entry is one difference. Viewers can read it, so it has no bodies or headers.
type Entry struct {
	Kind    Kind   `json:"kind"`
	Time    int64  `json:"time"` // of the request, in Unix milliseconds
	Handler string `json:"handler,omitempty"`
	Before  int    `json:"before"`          // the status in the first pass
	After   int    `json:"after,omitempty"` // the status in the replay, or 0 if the reply is held
}

// Encode returns the stored form.
func (e *Entry) Encode() []byte {
	b, _ := json.Marshal(e) // only strings and numbers
	return b
}

// Parse reverses Encode.
func Parse(value []byte) (e Entry, _ error) {
	if err := json.Unmarshal(value, &e); err != nil {
		return e, fmt.Errorf("decode an entry of the restore report: %w", err)
	}
	return e, nil
}
