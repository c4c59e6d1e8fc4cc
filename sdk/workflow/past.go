package workflow

import (
	"cmp"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// Past tells a run that a restore has rewound how it first ran. The run then takes its events in their
// first order and at their first times, even if they now arrive in another order, or days later.
//
// Its methods return 0 for what they do not know, and may call [Machine.Position].
type Past interface {
	// Arrival returns the first arrival of the signal or result that the host is adding. If it has none, the
	// input follows those that the run has, and arrives no sooner than earliest.
	Arrival() (first, earliest int64)
	// Place returns the place that [Tracker.Took] got for the result of a step. If waits is true, later events
	// wait for that result, so it must be one that will come. Otherwise the step is a sleep, and ends before them.
	Place(step *Pending) (place int64, waits bool)
	// Restored returns the time of the restore.
	Restored() int64
	// Time returns the time of an event's turn. The event has the time at which it entered the inbox.
	Time(event *abi.Record) int64
}

// enqueuePast adds an input at its first arrival. If it has none, it gets the given one, except that
// a result arrives no later than Machine.Now.
func (m *Machine) enqueuePast(arrival int64, signal []byte, event abi.Record) int64 {
	r := &m.Run
	first, earliest := m.Past.Arrival()
	if slices.Contains(r.updates, first) || slices.ContainsFunc(r.Inbox, func(q Queued) bool { return q.arrival == first }) {
		first = 0 // an arrival identifies an update
	}
	if i, open := r.find(event.Step); first == 0 && open && r.Open[i].Kind < abi.RecordSleep {
		first = min(arrival, max(m.Now, r.Open[i].Since)*1000+999)
	}
	if first == 0 {
		arrival = max(arrival, earliest)
		m.insert(len(r.Inbox), signal, event, arrival)
		return arrival
	}
	m.enqueueAt(first, signal, event)
	return first
}

// deliverableInOrder is Run.deliverable for a run with a Past. It ends the sleeps that precede the event,
// and reports whether the event must wait for a call. An update without a handler waits likewise.
func (m *Machine) deliverableInOrder() (i int, step uint32, waits bool) {
	for r := &m.Run; ; {
		i, step = r.deliverable()
		next := i
		if next < 0 {
			next = slices.IndexFunc(r.Inbox, isUpdate)
		}
		if m.Past == nil || !r.Ordered || next < 0 || r.lineage.cut {
			return i, step, false
		}
		p, waits := m.firstBefore(r.Inbox[next].arrival, step)
		if p == nil || waits {
			return i, step, waits
		}
		m.stopTimer(p)
		p.resolved = true
		m.enqueueAt(min(m.arrivalOf(p), r.Inbox[next].arrival-1), nil, abi.Record{Kind: abi.RecordResult, Step: p.Step})
	}
}

// arrivalOf returns the arrival of a sleep's result. That precedes its due time if it first ended during a catch-up.
func (m *Machine) arrivalOf(sleep *Pending) int64 {
	due := sleep.Due * 1000
	if m.Past == nil {
		return due
	}
	place, _ := m.Past.Place(sleep)
	return min(due, cmp.Or(place, due))
}

// firstBefore returns the step without a result that first precedes the event of another step, or nil.
// A sleep without a place precedes a later signal from before the restore, as in endDueSleeps, unless it
// may race with a call that has no place either. For new signals, its timer decides.
func (m *Machine) firstBefore(place int64, step uint32) (first *Pending, waits bool) {
	r, byDue := &m.Run, place/1000 <= m.Past.Restored()
	afterTies := false // place is that of a sleep, which shares it with an event that has overtaken it
	switch i, open := r.find(step); {
	case !open || r.Open[i].Kind == abi.RecordWait:
	case r.Open[i].Kind != abi.RecordSleep:
		byDue = false
	case r.Open[i].hasDeadline():
		own, _ := m.Past.Place(&r.Open[i])
		place, afterTies = cmp.Or(own, place), own != 0
	default: // a marker follows its turn at once
		return nil, false
	}
	var due *Pending
	for i := range r.Open {
		p := &r.Open[i]
		if p.resolved || p.Kind >= abi.RecordSleep && !p.hasDeadline() {
			continue
		}
		switch at, awaited := m.Past.Place(p); {
		case at != 0 && (at < place || at == place && afterTies && p.Kind != abi.RecordSleep):
			first, place, waits, afterTies = p, at, awaited, p.Kind == abi.RecordSleep
		case at != 0:
		case p.Kind != abi.RecordSleep:
			byDue = false
		case due == nil || p.Due < due.Due:
			due = p
		}
	}
	if byDue && due != nil && due.Due*1000 < place {
		return due, false
	}
	return first, waits
}

// backdate sets the clock to the time of the turn that is being committed, and returns what undoes that.
func (m *Machine) backdate() (undo func()) {
	r, now := &m.Run, m.Now
	m.Now, r.Updated = m.event.Time, m.event.Time
	if m.event.Kind == abi.RecordStart && r.Generation == 0 && r.Resets == 0 {
		r.Started = m.Now
	}
	return func() { m.Now = now }
}

// noteTurn reports the turn that is being committed.
func (m *Machine) noteTurn() {
	r, place := &m.Run, m.event.Arrival()
	if i, open := r.find(m.event.Step); open && r.Open[i].hasDeadline() && m.Past == nil {
		place = max(place, m.handled) // a result may have overtaken its timer
	}
	if host, ok := m.Host.(Tracker); ok {
		host.Took(&m.event, m.received, place)
	}
}
