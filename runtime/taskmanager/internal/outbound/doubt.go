package outbound

import (
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// doubt is what a stored call knows about the effect of its attempts.
//
// After one attempt with an unknown outcome, a call stays in doubt. A 409 may then only mean that the
// service is still working on that attempt, and a failure does not mean that nothing has happened. An
// earlier release drops these fields, which leaves a call with any attempt in doubt.
type doubt struct {
	Refused bool `json:"refused,omitempty"` // no counted attempt has had an effect
	// UnsentUntil is the attempt of the job that follows an orderly stop; see SaveUnsent.
	UnsentUntil wire.Attempt `json:"unsentUntil,omitzero"`

	Callee    string `json:"callee,omitempty"`    // the UID of the only job that may run the call
	Delivered bool   `json:"delivered,omitempty"` // an attempt that waited, and so is not counted, may have run
}

func (c *call) inDoubt() bool { return c.repeats || c.Delivered || c.Attempts > 0 && !c.Refused }

// mayHaveActed reports whether the service may have carried out a call that ends without a result.
func (c *call) mayHaveActed(t *ticket) bool { return t.unrecorded || c.inDoubt() || c.Redirects > 0 }

// leavesDoubt reports whether the service may have acted, or still act, without reporting it.
func (a *attempt) leavesDoubt(edition abi.Edition) bool {
	switch status := a.response.Status; {
	case a.resumed, a.response.Resent:
		return true
	case a.err != nil:
		return !a.response.Unsent
	case status == http.StatusInternalServerError:
		return edition.StrictOutcomes()
	default:
		return status == http.StatusBadGateway || status == http.StatusGatewayTimeout
	}
}

// undoneLifetime is how long a service may work on a request that was sent before a restore.
const undoneLifetime = time.Hour

// mayRepeatUndone reports whether a call that now has a status can have had another outcome before
// a restore. That call had the same key, and may have taken effect or still be in progress.
func (d *Dispatcher) mayRepeatUndone(t *ticket, c *call, status int) bool {
	if d.RestoredAt == 0 || t.first.Known && int(t.first.Status) == status {
		return false
	}
	caller := &d.Scope.Plan.Functions[t.function]
	derived := d.Scope.Secret != nil || caller.Workflow != nil && c.edition(caller).StrictOutcomes()
	return derived && (t.replayed || d.Scope.Now < d.RestoredAt+undoneLifetime.Milliseconds())
}

// SaveUnsent marks the calls that have no attempt in flight. Call it before the final seal.
//
// Attempts are not stored when they start, so a restored call that is due may have been sent. The mark
// tells the job's next attempt that it was not. It means nothing to a later one, so it needs no removal.
func (d *Dispatcher) SaveUnsent() error {
	for tickets := range slices.Chunk(slices.SortedFunc(maps.Values(d.tickets), byKey), restoreBatch) {
		var entries, marked []statestore.Entry
		for _, t := range tickets {
			if !t.unrecorded {
				entries = append(entries, t.entry())
			}
		}
		if err := d.State.Read(d.Scope.Now, entries); err != nil {
			return err
		}
		for i := range entries {
			c, err := decodeCall(&entries[i])
			if err != nil {
				return err
			}
			if c != nil && !c.inDoubt() {
				c.UnsentUntil = wire.Attempt{Job: d.Attempt.Job, Attempt: d.Attempt.Attempt + 1}
				marked = append(marked, d.tickets[string(entries[i].Key)].entryOf(c))
			}
		}
		if err := d.State.Write(marked); err != nil {
			return err
		}
	}
	return nil
}
