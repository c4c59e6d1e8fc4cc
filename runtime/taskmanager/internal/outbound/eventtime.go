package outbound

import (
	"cmp"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/statestore"
)

// restoreBatch is the number of calls that Restore reads at once.
const restoreBatch = 64

// Restore tracks the restored calls, so that they count for backpressure, the job's status and the
// watermark while they wait for a retry. Call it before the first turn. A shadow skips this, because
// its clock stands still.
func (d *Dispatcher) Restore() error {
	noted := d.Timers.TakeCalls()
	if d.Scope.Plan.Shadow != nil {
		return nil
	}
	for entries := range slices.Chunk(noted, restoreBatch) {
		if err := d.State.Read(d.Scope.Now, entries); err != nil {
			return err
		}
		var repeated []statestore.Entry
		for i := range entries {
			c, err := decodeCall(&entries[i])
			if err != nil {
				return err
			}
			if c == nil || d.tickets[string(entries[i].Key)] != nil {
				continue
			}
			if t := d.adopt(&entries[i], c); d.Scope.Repeats && !d.Scope.Unfinished[string(c.timer.Token)] {
				c.link = functions.AppendExt(c.link, tags.Quiet, nil)
				repeated = append(repeated, t.entryOf(c))
			}
		}
		if err := d.State.Write(repeated); err != nil {
			return err
		}
	}
	return nil
}

// adopt tracks a restored call, which waits for its alarm unless its response had begun.
func (d *Dispatcher) adopt(e *statestore.Entry, c *call) *ticket {
	t := d.track(e, c)
	t.restored, t.awaited = true, true
	if d.Holds.needsReview(c) {
		d.Holds.unreviewed = append(d.Holds.unreviewed, t)
	}
	if c.Review.Allowed != 0 {
		d.Holds.pause(t)
	}
	if !t.first.Cancelled || !d.places.early(t) { // otherwise the input log knows whether it was sent
		t.unrecorded = t.unrecorded || t.due <= time.Now().UnixMilli() && c.UnsentUntil != d.Attempt
	}
	t.line.callee = cmp.Or(c.Callee, t.line.callee)
	if c.Parts > 0 {
		d.endings = append(d.endings, ending{t, errInterrupted})
	} else {
		t.backoff = true
	}
	return t
}

// PendingCall describes a call without a result.
type PendingCall struct {
	Service   string
	Function  uint16 // receives the result
	EventTime int64
	Failing   bool // its last attempt has failed, or the service's
}

// All yields the pending calls in no particular order.
func (d *Dispatcher) All(yield func(PendingCall) bool) {
	for _, t := range d.tickets {
		failing := t.failed || !d.health.services[t.line.service].failedAt.IsZero() // only this goroutine writes it
		if !yield(PendingCall{t.line.service, t.function, t.eventTime, failing}) {
			return
		}
	}
}
