package remote

import (
	"bytes"
	"container/heap"
	"crypto/aes"
	"crypto/cipher"
	"crypto/subtle"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/sdk/abi"
)

// commitPollMillis is how often an address checks whether the ID of its message has been stored.
const commitPollMillis = 10

// messageIDs gives a described endpoint an ID for each message, which is the same in every delivery.
// Services store them, so the derivation may not change.
type messageIDs struct {
	// cipher makes IDs unpredictable. It costs much less for each message than signing
	// Scope.Invocation (tools/test-python.sh bench).
	cipher  cipher.Block
	awaited uint64 // the latest address.named
	encoded []byte // scratch
}

// name returns m, or a copy with a random origin if it has none, such as a timer from before the
// endpoint opted in. Its address waits for a checkpoint if the ID could still change: because that
// origin is not stored yet, or because the job's secret is provisional.
func (d *Dispatcher) name(a *address, m *functions.Message) *functions.Message {
	if !a.function.endpoint.spec.Described() || mustRead(m) {
		return m
	}
	if !identity.Known(m) {
		named := *m
		named.Ext = identity.Of(m).Replace(m.Ext)
		m = &named
	} else if !d.Scope.Provisional || d.Calls.LastCommitted() > 0 {
		return m
	}
	a.named, d.ids.awaited = d.Scope.Trigger+1, d.Scope.Trigger+1
	d.Scope.Changed()
	return m
}

// postpone reports whether an address must wait for a commit, and then schedules its next check.
func (d *Dispatcher) postpone(a *address) bool {
	if a.named == 0 || a.named <= d.Calls.LastCommitted() {
		return false
	}
	a.retry.due = d.Scope.Steady + commitPollMillis
	heap.Push(&d.retries, a)
	return true
}

// AwaitsCommit reports whether a message waits for the commit of the open epoch. d may be nil.
func (d *Dispatcher) AwaitsCommit() bool { return d != nil && d.ids.awaited > d.Scope.Trigger }

// encodeIDs returns the IDs of d.messages, which are valid until the next call.
func (d *Dispatcher) encodeIDs() []byte {
	ids := &d.ids
	if ids.cipher == nil {
		ids.cipher, _ = aes.NewCipher(identity.ID{}.With("remote IDs").Sign(d.Scope.Secret)) // the size is valid
	}
	ids.encoded = ids.encoded[:0]
	var handler []byte
	var receiver identity.ID // the targets of one record share its cause
	for i := range d.messages {
		m := &d.messages[i]
		if next := abi.PseudoHeader(m.Ext, abi.HeaderHandler); i == 0 || !bytes.Equal(next, handler) {
			name, _ := functions.SplitRemoteKey(m.Key)
			handler, receiver = next, identity.ID{}.With("receiver", d.Scope.Plan.Functions[m.Target].NameBytes, name, next)
		}
		cause := identity.Cause(m)
		ids.encoded = append(ids.encoded, cause[:statefun.IDBytes]...)
		block := ids.encoded[i*statefun.IDBytes:]
		subtle.XORBytes(block, block, receiver[:])
		ids.cipher.Encrypt(block, block)
	}
	return ids.encoded
}
