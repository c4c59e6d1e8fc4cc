package history

import (
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// Marker records that keys were changed outside an invocation.
type Marker struct {
	Outcome Outcome
	Time    time.Time
	Version uint64 // of the job
	Period  uint64 // see Head
	Limit   functions.HistoryLimit
	Fits    bool // otherwise a quota has no room for history, and the change leaves a gap
}

// Writes returns the writes that add the marker to a ring. head is the ring's stored head, or nil.
func (m *Marker) Writes(r *Ring, head []byte) (_ []statestore.Entry, err error) {
	r.Head = Head{}
	if head != nil {
		if r.Head, err = ParseHead(head); err != nil {
			return nil, err
		}
	}
	if !m.Fits {
		return r.Skip(nil, 1), nil
	}
	e := Entry{Outcome: m.Outcome, Version: m.Version, Interrupted: r.Head.Period != 0 && r.Head.Period != m.Period}
	e.Time, r.Head.Period = m.Time, m.Period
	return r.Add(nil, &e, m.Limit), nil
}
