package keyed

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// How long a response is kept for repetitions of its request.
const (
	idempotencyTTL = 24 * time.Hour
	// webhookTTL covers the 76 hours of retries that Standard Webhooks suggests.
	webhookTTL = 96 * time.Hour
	// stripeTTL covers the 30 days in which a user can have Stripe resend an event.
	stripeTTL = 31 * 24 * time.Hour
	// pinnedTTL applies to another job's call until that job releases it.
	pinnedTTL = abi.MaxDelay * time.Millisecond
	// maxReplayTTL limits how much longer a caller can have a response kept. It must not look pinned.
	maxReplayTTL = 60 * 24 * time.Hour
)

// SharedID returns the ID that a new request shares with its retries, or nil. With it, a retry repeats
// the keys of its calls even if a restored backup lacks the stored response.
//
// Requests share an ID only if a stored response would have made them one. A client may use its key for
// a new request after idempotencyTTL, and a backup cannot know when a lost request arrived, so the ID
// covers a period of that length: the day in UTC. It also covers the last restore to a point, after which
// an operator may reverse the calls that were no longer made.
func (st *Store) SharedID(m *functions.Message) []byte {
	s := st.scope
	if s.Secret == nil || !rules.DerivedCallKeys.In(s.Plan.Job) {
		return nil
	}
	key := functions.Ext(m.Ext, functions.TagIdempotency) // includes the method and the end user
	if key == nil {
		return nil
	}
	id := identity.ID{}.With("request", s.Plan.Functions[m.Target].NameBytes, m.Key, []byte(handlerOf(m)), key).
		At(s.Now/idempotencyTTL.Milliseconds(), int64(s.LastRestore))
	return id[:]
}

// responseTTL returns the lifetime of a new response to an idempotency key.
func (st *Store) responseTTL(function uint16, key []byte) time.Duration {
	if bytes.HasPrefix(key, []byte(router.JobPrefix)) {
		return pinnedTTL
	}
	if !bytes.HasPrefix(key, []byte(router.WebhookPrefix)) {
		return idempotencyTTL
	}
	plan := st.scope.Plan
	for i := range plan.Job.Webhooks {
		w := &plan.Job.Webhooks[i]
		if target, _ := plan.Job.StoredAddress(w.Target.String(), nil); w.Signature == functions.SignatureStripe && plan.IDs[target] == function {
			return stripeTTL
		}
	}
	return webhookTTL
}

// pinned reports whether an expiry time is that of a call that has not been released.
func (st *Store) pinned(expires int64) bool {
	return expires > st.scope.Now+2*stripeTTL.Milliseconds()
}

// finalExpiry returns the expiry time of the response that ends the wait of w.
func (st *Store) finalExpiry(function uint16, w *held.Waiter) int64 {
	ttl := st.responseTTL(function, []byte(w.Idempotency))
	if ttl == pinnedTTL && !st.pinned(w.Expires) {
		ttl = idempotencyTTL
	}
	return st.scope.Now + ttl.Milliseconds()
}

// Pin sets whether the job that sent m still needs its stored response. A released response lives as
// long as a client's, because a copy of the call may be in transit, or a restore may repeat it.
func (st *Store) Pin(m *functions.Message, needed bool) error {
	key := functions.Ext(m.Ext, functions.TagIdempotency)
	entries := []statestore.Entry{st.answerEntry(m, key)}
	if err := st.Read(st.scope.Now, entries); err != nil {
		return err
	}
	entry := &entries[0]
	if !entry.Present || st.pinned(entry.Expires) == needed {
		return st.Trim()
	}
	response, err := decodeAnswer(entry.Value)
	if err != nil {
		return err
	}
	ttl := idempotencyTTL
	if needed {
		ttl = pinnedTTL
	} else if response.Held != nil {
		ttl = holdTTL
	}
	if keepFor := functions.Ext(m.Ext, router.TagRelease); len(keepFor) == 8 {
		millis := min(binary.LittleEndian.Uint64(keepFor), uint64(maxReplayTTL.Milliseconds()))
		ttl = max(ttl, idempotencyTTL+time.Duration(millis)*time.Millisecond)
	}
	entry.Value, entry.Expires = bytes.Clone(entry.Value), st.scope.Now+ttl.Milliseconds()
	st.scope.Changed()
	if response.Held == nil {
		return st.Write(entries)
	}
	list, err := st.readWaiters(m, response.Held)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(list.waiters, func(w held.Waiter) bool { return w.Idempotency == string(key) }); i >= 0 {
		list.waiters[i].Expires = entry.Expires
	}
	return st.writeWaiters(list, entries)
}
