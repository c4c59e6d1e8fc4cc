package outbound

import (
	"math"
	"slices"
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
		for i := range entries {
			c, err := decodeCall(&entries[i])
			if err != nil {
				return err
			}
			if c != nil && d.tickets[string(entries[i].Key)] == nil {
				d.track(&entries[i], c).backoff = true
			}
		}
	}
	return nil
}

// Earliest returns the lowest event time of a pending call that is at least from, or math.MaxInt64
// if there is none.
func (d *Dispatcher) Earliest(from int64) int64 {
	earliest := int64(math.MaxInt64)
	for _, t := range d.tickets {
		if t.eventTime >= from {
			earliest = min(earliest, t.eventTime)
		}
	}
	return earliest
}
