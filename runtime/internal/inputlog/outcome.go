package inputlog

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Outcome says how a service call has ended.
type Outcome struct {
	Status    uint16
	Known     bool // the caller could tell whether the call took effect
	Cancelled bool // by the caller, before any response
}

// Succeeded reports whether the status is 2xx.
func (o Outcome) Succeeded() bool { return o.Status/100 == 2 }

// Ending is the first Result of a call.
type Ending struct {
	Outcome       // not Known if a replay has ended the call differently, or left it Reopened
	Place   int64 // its Entry.Time, or Passed
	Failed  bool  // it has not succeeded, at first or in a replay
	WasHeld bool  // its key was paused for it before this restore, so no timer could beat it
}

// Passed is the place of a Result that a replay has passed before the current attempt.
const Passed = 1

// SetResult makes e the end of a call, which has the key name in the state. Message.SenderKey has the status.
func (e *Entry) SetResult(function uint16, key, name string, o Outcome) {
	e.Kind, e.Flags, e.Source = Result, Known.If(o.Known)|Cancelled.If(o.Cancelled), nil
	e.Message = functions.Message{Target: function, Key: []byte(key), Value: []byte(name), SenderKey: le.AppendUint16(nil, o.Status)}
}

// Outcome returns the outcome in a Result.
func (e *Entry) Outcome() Outcome {
	var status [2]byte
	copy(status[:], e.Message.SenderKey)
	return Outcome{le.Uint16(status[:]), e.Flags&Known != 0, e.Flags&Cancelled != 0}
}

// Endings returns the calls in a checkpoint's replay, by the hash of their keys in the state. Under
// the hash of a caller's key, it has only the Place of that key's first Result, and under the
// complement of that hash, the Place of its last.
func Endings(ctx context.Context, storage checkpoint.Storage, m *checkpoint.Manifest) (map[uint64]Ending, error) {
	endings, open := map[uint64]Ending{}, map[uint64]bool{}
	err := ScanReplay(ctx, storage, m, func(_ int64, e *Entry, passed bool) error {
		if e.Kind != Result && e.Kind != Reopened {
			return nil
		}
		if caller := functions.Hash(e.Message.Key); e.Kind == Result && endings[caller].Place == 0 {
			endings[caller] = Ending{Place: e.Time()}
		}
		endings[^functions.Hash(e.Message.Key)] = Ending{Place: e.Time()}
		call := functions.Hash(e.Message.Value)
		first, repeated := endings[call]
		switch {
		case e.Kind == Reopened:
			open[call] = repeated // otherwise it first ended before the restore point
			return nil
		case repeated:
			first.Known = first.Known && first.Outcome == e.Outcome()
			first.Failed = first.Failed && !e.Outcome().Succeeded()
			open[call] = false
		case passed:
			first = Ending{e.Outcome(), Passed, !e.Outcome().Succeeded(), false}
		default:
			sent, _ := e.send()
			first = Ending{e.Outcome(), e.Time(), !e.Outcome().Succeeded(), sent.By == replayplan.ByOperator}
		}
		endings[call] = first
		return nil
	})
	for call, first := range endings {
		first.Known = first.Known && !open[call]
		endings[call] = first
	}
	return endings, err
}
