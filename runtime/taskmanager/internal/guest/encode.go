package guest

import (
	"errors"
	"fmt"
	"math"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// Encode encodes the batch for the guest, or returns why it cannot.
func (r *Runner) Encode(b *Call) (refused error) {
	if size := b.StateBytes + b.Bytes; size > MaxCallBytes {
		return b.oversized(size)
	}
	b.Encoder.Reset(r.Scope.Now, r.seed())
	entries := b.States
	for i := 0; i < b.NumGroups; i++ {
		g := &b.Groups[i]
		function := &r.Scope.Plan.Functions[g.Target]
		if n := r.encodeSingles(b, function, b.Groups[i:b.NumGroups], entries); n > 0 {
			i, entries = i+n-1, entries[n*len(function.Reads):]
			continue
		}
		states := entries
		entries = entries[len(function.Reads):]
		index := function.Index
		if b.Earlier != nil {
			index = b.Index
		}
		b.Encoder.Group(index, b.First(g).Key)
		for state := range function.Inline {
			b.Encoder.State(states[state].Value, states[state].Present)
		}
		for at := g.First; at >= 0; at = b.Next[at] {
			if !r.encodeMessage(b, &b.Messages[at]) {
				return errLongType
			}
		}
	}
	if size := b.Encoder.Len(); size > MaxCallBytes { // now including headers and sender keys
		return b.oversized(size)
	}
	return nil
}

// encodeSingles encodes the leading groups of function f that have one message and one stored
// state, and returns their number.
func (r *Runner) encodeSingles(b *Call, f *plan.Function, groups []batch.Group, entries []statestore.Entry) int {
	if f.Inline != 1 {
		return 0
	}
	var single abi.Message
	for i := range groups {
		g := &groups[i]
		if g.Count != 1 || g.Target != groups[0].Target {
			return i
		}
		m, state := b.First(g), &entries[i*len(f.Reads)]
		single.Type = functions.Ext(m.Ext, functions.TagType)
		if !state.Present || len(single.Type) > math.MaxUint16 {
			return i
		}
		r.convert(m, &single)
		b.Encoder.Single(f.Index, m.Key, state.Value, &single)
	}
	return len(groups)
}

// oversized returns the failure cause for a call of the given size.
func (b *Call) oversized(size int) error {
	return fmt.Errorf("the call would have %d bytes, of which %d are this key's state; the limit is %d", size, b.StateBytes, MaxCallBytes)
}

// errLongType is the failure cause of a message whose type name does not fit the ABI.
var errLongType = errors.New("the message's type name is longer than 65535 bytes")

// encodeMessage encodes one message. It returns false if the type name is too long.
func (r *Runner) encodeMessage(b *Call, m *functions.Message) bool {
	var message abi.Message
	r.convert(m, &message)
	if message.Type = functions.Ext(m.Ext, functions.TagType); len(message.Type) > math.MaxUint16 {
		return false
	}
	b.Encoder.Message(&message)
	return true
}

// convert assigns a message ID and fills in everything but the type, field by field as in
// Batch.Add.
func (r *Runner) convert(m *functions.Message, to *abi.Message) {
	r.sequence++
	to.Kind, to.Time, to.ID, to.SenderType = uint8(m.Kind), m.Time, r.sequence, nil
	to.SenderKey, to.Value, to.Ext = m.SenderKey, m.Value, m.Ext
	if m.Kind == functions.KindRequest {
		to.Kind = uint8(deadletter.OriginalKind(m))
	}
	if r.Scope.Watermarks != nil {
		r.addWatermark(m, to)
	}
	if m.Sender != functions.NoSender {
		sender := &r.Scope.Plan.Functions[m.Sender]
		if to.SenderType = sender.NameBytes; sender.Remote() {
			name, key := functions.UserAddress(sender.Name, m.SenderKey)
			to.SenderType, to.SenderKey = []byte(name.String()), key
		}
	}
}

// addWatermark gives a message to an event-time function its watermark, unless it has its own. The
// message must be encoded before the next call.
func (r *Runner) addWatermark(m *functions.Message, to *abi.Message) {
	if f := &r.Scope.Plan.Functions[m.Target]; f.EventTime != nil && (f.Windows != nil || functions.Ext(m.Ext, tags.Watermark) == nil) {
		r.ext = append(abi.AppendWatermark(r.ext[:0], r.Scope.Watermark(m.Target)), to.Ext...)
		to.Ext = r.ext
	}
}

// Random returns the next number of the sequence that also seeds the guests.
func (r *Runner) Random() uint64 {
	r.sequence++
	return r.seed()
}

// seed derives a different random seed for each call, using the SplitMix64 finalizer.
func (r *Runner) seed() uint64 {
	z := r.config.Seed + uint64(r.Scope.ID)<<48 + r.sequence
	z ^= z >> 30
	z *= 0xbf58476d1ce4e5b9
	z ^= z >> 27
	z *= 0x94d049bb133111eb
	return z ^ z>>31
}
