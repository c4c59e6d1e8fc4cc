package executor

import (
	"fmt"
	"math"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// prepared is the outcome of prepare: a request, or the reason why there is none.
type prepared struct {
	request request
	split   bool   // the batch must run as several calls
	refused string // why the batch cannot be encoded
}

// prepare reads a batch's states and encodes the request.
func (x *Executor) prepare(module int, b *invocation) (prepared, error) {
	if err := x.readStates(b); err != nil {
		return prepared{}, err
	}
	if b.states > partBytes && b.NumGroups > 1 || x.scope.Plan.HasOperatorLists && x.sharesLists(b) {
		return prepared{split: true}, nil
	}
	if cause := x.encode(b); cause != "" {
		return prepared{refused: cause}, nil
	}
	x.sequence++
	return prepared{request: request{module: module, input: b.encoder.Bytes(), now: x.scope.Now, seed: x.seed()}}, nil
}

// readStates reads the states of all groups in one backend call. Filling consecutive groups of one
// function state by state saves 1% of BenchmarkEngine's instructions.
func (x *Executor) readStates(b *invocation) (err error) {
	b.entries = b.entries[:0]
	for groups := b.Groups[:b.NumGroups]; len(groups) > 0; {
		n := sameFunction(groups)
		reads, from := x.scope.Plan.Functions[groups[0].Target].Reads, len(b.entries)
		b.entries = slices.Grow(b.entries, n*len(reads))[:from+n*len(reads)]
		for i, id := range reads {
			b.locate(b.entries[from+i:], len(reads), groups[:n], id, x.scope.Groups)
		}
		groups = groups[n:]
	}
	if x.scope.Plan.HasWindows {
		err = x.Windows().Read(&b.Batch, b.entries)
	} else {
		err = x.state.Read(x.scope.Now, b.entries)
	}
	b.states = valueBytes(b.entries)
	return err
}

// sameFunction returns the number of leading groups that have the same function.
func sameFunction(groups []batch.Group) (n int) {
	for n < len(groups) && groups[n].Target == groups[0].Target {
		n++
	}
	return n
}

// locate points every step-th entry at the given state of the next group.
func (b *invocation) locate(entries []statestore.Entry, step int, groups []batch.Group, state uint16, keyGroups int) {
	for i := range groups {
		g, e := &groups[i], &entries[i*step]
		e.Group, e.State, e.Hash, e.Key = functions.GroupOf(g.Hash, keyGroups), state, g.Hash, b.First(g).Key
	}
}

// encode encodes the batch for the guest, or returns why it cannot.
func (x *Executor) encode(b *invocation) (refused string) {
	if size := b.states + b.Bytes; size > maxCallBytes {
		return b.oversized(size)
	}
	b.renewals.list = b.renewals.list[:0]
	if x.scope.Plan.Renews {
		b.findRenewals(x.scope.Plan, x.scope.Now)
	}
	b.encoder.Reset(x.scope.Now, x.seed())
	entries := b.entries
	for i := 0; i < b.NumGroups; i++ {
		g := &b.Groups[i]
		function := &x.scope.Plan.Functions[g.Target]
		if n := x.encodeSingles(b, function, b.Groups[i:b.NumGroups], entries); n > 0 {
			i, entries = i+n-1, entries[n*len(function.Reads):]
			continue
		}
		states := entries
		entries = entries[len(function.Reads):]
		b.encoder.Group(function.Index, b.First(g).Key)
		for state := range function.Inline {
			b.encoder.State(states[state].Value, states[state].Present)
		}
		for at := g.First; at >= 0; at = b.Next[at] {
			if !x.encodeMessage(b, &b.Messages[at]) {
				return longType
			}
		}
	}
	if size := b.encoder.Len(); size > maxCallBytes { // now including headers and sender keys
		return b.oversized(size)
	}
	return ""
}

// oversized returns the failure cause for a call of the given size.
func (b *invocation) oversized(size int) string {
	return fmt.Sprintf("the call would have %d bytes, of which %d are this key's state; the limit is %d", size, b.states, maxCallBytes)
}

// longType is the failure cause of a message whose type name does not fit the ABI.
const longType = "the message's type name is longer than 65535 bytes"

// encodeMessage encodes one message. It returns false if the type name is too long.
func (x *Executor) encodeMessage(b *invocation, m *functions.Message) bool {
	var message abi.Message
	x.convert(m, &message)
	if message.Type = functions.Ext(m.Ext, functions.TagType); len(message.Type) > math.MaxUint16 {
		return false
	}
	b.encoder.Message(&message)
	return true
}

// convert assigns a message ID and fills in everything but the type, field by field as in
// Batch.Add.
func (x *Executor) convert(m *functions.Message, to *abi.Message) {
	x.sequence++
	to.Kind, to.Time, to.ID, to.SenderType = uint8(m.Kind), m.Time, x.sequence, nil
	to.SenderKey, to.Value, to.Ext = m.SenderKey, m.Value, m.Ext
	if m.Kind == functions.KindRequest {
		to.Kind = uint8(deadletter.OriginalKind(m))
	}
	if x.scope.Watermarks != nil {
		x.addWatermark(m, to)
	}
	if m.Sender != functions.NoSender {
		sender := &x.scope.Plan.Functions[m.Sender]
		if to.SenderType = sender.NameBytes; sender.Remote() {
			name, key := functions.UserAddress(sender.Name, m.SenderKey)
			to.SenderType, to.SenderKey = []byte(name.String()), key
		}
	}
}

// seed derives a different random seed for each call, using the SplitMix64 finalizer.
func (x *Executor) seed() uint64 {
	z := x.baseSeed + uint64(x.scope.ID)<<48 + x.sequence
	z ^= z >> 30
	z *= 0xbf58476d1ce4e5b9
	z ^= z >> 27
	z *= 0x94d049bb133111eb
	return z ^ z>>31
}
