package taskmanager

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

const (
	// maxCallBytes is what a module takes in one call, as functions/wasm bounds it.
	maxCallBytes = 32 << 20
	// partBytes of state make a call of their own, when they are of several addresses: copying them takes far longer than the call
	// itself, and an instance has room for them several times.
	partBytes = 4 << 20
	// maxStateBytes bounds the states that travel with the calls of an address, together: beside them a call has room for the
	// largest message that functions send, with its keys and headers.
	maxStateBytes = maxCallBytes - maxSentBytes - 1<<20
)

func valueBytes(entries []statestore.Entry) (sum int) {
	for i := range entries {
		sum += len(entries[i].Value)
	}
	return sum
}

// sharesLists tells whether several addresses of a batch share an operator list. What one of them does to it is settled only behind the call, and a call that fails takes it back.
func (t *task) sharesLists(b *invocation) bool {
	for i := 1; i < b.NumGroups; i++ {
		if t.meets(b.Groups[:i], &b.Groups[i]) {
			return true
		}
	}
	return false
}

// meets tells whether a group shares an operator list with one of others.
func (t *task) meets(others []batch.Group, g *batch.Group) bool {
	if !t.scope.Plan.Functions[g.Target].HasOperatorLists {
		return false
	}
	at := functions.GroupOf(g.Hash, t.scope.Groups)
	return slices.ContainsFunc(others, func(o batch.Group) bool {
		return functions.GroupOf(o.Hash, t.scope.Groups) == at && t.scope.Plan.Functions[o.Target].HasOperatorLists
	})
}

// callParts makes several guest calls of a batch whose states are too large for one, or whose addresses share an operator list. Each reads its own states again, since views of
// them end with the writes of the one before.
func (t *task) callParts(module int, b *invocation) error {
	part := t.part
	if part == nil || part == b { // a part whose states have grown
		part = new(invocation)
		t.part = part
	}
	part.Reset()
	part.encoder = b.encoder
	entries, states := b.entries, 0
	for i := range b.NumGroups {
		g := &b.Groups[i]
		reads := len(t.scope.Plan.Functions[g.Target].Reads)
		size := valueBytes(entries[:reads])
		entries = entries[reads:]
		if part.Len > 0 && states+size > partBytes || t.meets(part.Groups[:part.NumGroups], g) {
			if err := t.call(module, part); err != nil {
				return err
			}
			part.Reset()
			states = 0
		}
		states += size
		for at := g.First; at >= 0; at = b.Next[at] {
			part.Add(&b.Messages[at], g.Hash)
		}
	}
	err := t.call(module, part)
	b.encoder = part.encoder
	return err
}

// refuse gives up a batch that its module cannot have done. A lone message has failed; of several, each runs on its own.
func (t *task) refuse(b *invocation, cause string) error {
	if b.Len == 1 {
		return t.fail(&b.Messages[0], cause)
	}
	t.leaveAll(b)
	return nil
}

// checkStates keeps the states of an address from growing until no call has room for them.
func (t *task) checkStates(b *invocation, g *batch.Group) error {
	entries := b.entries
	for i := 0; &b.Groups[i] != g; i++ {
		entries = entries[len(t.scope.Plan.Functions[b.Groups[i].Target].Reads):]
	}
	before := valueBytes(entries[:t.scope.Plan.Functions[g.Target].Inline])
	after := before
	var write abi.StateWrite
	r := b.result
	for r.Rewind(); r.NextState(&write); {
		after += len(write.Value) - len(entries[write.Index].Value)
	}
	if after <= maxStateBytes || after <= before {
		return nil
	}
	return fmt.Errorf("the states of this key would have %d bytes together; the limit is %d, and maps and lists do not count", after, maxStateBytes)
}
