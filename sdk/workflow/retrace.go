package workflow

import (
	"math"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// retrace keeps the order of events after a reset, so that unchanged code makes the same decisions.
//
// The signals that a reset puts back keep their arrivals. A step that the code makes again gets the
// arrival of its earlier result, and later events wait for it. Otherwise all signals would come at once,
// and beat the calls and deadlines that they had lost to.
type retrace struct {
	until  int64   // the last arrival before the reset, or 0
	places []place // of the discarded steps that the code has not made again
	// Deadlines that the code computes from the start of a restarted run are later by shift.
	started, shift int64
	spare          int64 // limits the new calls that go first, or a changed loop would never see its signal
}

type place struct {
	hash     uint64 // see placeHash
	arrival  int64  // of the result, or 0 if it has no place to keep
	deadline bool
}

func placeHash(c *abi.Record, hash uint64) uint64 { return hash ^ uint64(c.Time)<<8 ^ uint64(c.Kind) }

func (t *retrace) fields(c *codec, open []Pending) {
	for _, n := range [...]*int64{&t.until, &t.started, &t.shift, &t.spare} {
		number(c, n)
	}
	for i := range list(c, &t.places) {
		c.fixed(&t.places[i].hash)
		number(c, &t.places[i].arrival)
		c.flags(&t.places[i].deadline)
	}
	for i := range open {
		number(c, &open[i].place)
	}
}

// newRetrace must be called before the reset changes the run. A sleep keeps its place only if a signal
// or a reused effect followed it. Any other starts again, so that a run that timed out gets more time.
func newRetrace(plan *Plan) (t retrace) {
	w := plan.rewind
	if !w.run.Ordered || len(w.journal) == 0 {
		return t
	}
	var followed int64
	for _, e := range w.events {
		if e.signal != nil {
			followed = max(followed, e.arrival)
		}
	}
	arrivals, reused := map[uint32]int64{}, map[uint32]bool{}
	for _, e := range plan.Effects {
		reused[e.Number] = e.Repeat == RepeatSameKey || e.Repeat == RepeatJoin
	}
	for _, e := range w.journal {
		t.until = max(t.until, e.Event.Arrival())
		if outcome(&e.Event) != Cancelled {
			arrivals[e.Event.Step] = e.Event.Arrival()
		}
		if slices.ContainsFunc(e.Commands, func(c Command) bool { return isStep(c.Kind) && reused[c.Step] }) {
			followed = max(followed, t.until)
		}
	}
	t.until, t.started = max(t.until, followed), w.journal[0].Event.Time
	for _, e := range w.journal {
		for _, c := range e.Commands {
			if c.Step < w.to || c.Kind > abi.RecordSleep || isMarker(&c.Record) || isRefused(&c.Record) {
				continue
			}
			p := place{placeHash(&c.Record, c.Hash), arrivals[c.Step], c.Kind == abi.RecordSleep}
			if p.deadline && p.arrival > followed {
				p.arrival = 0
			}
			t.places = append(t.places, p)
		}
	}
	t.spare = int64(len(t.places))
	return t
}

// placeOf returns the arrival that the result of a new step keeps, or 0. hash is its Command.Hash.
func (m *Machine) placeOf(c *abi.Record, hash uint64, child bool) int64 {
	r, t := &m.Run, &m.Run.lineage.retrace
	now := m.event.Arrival()
	if m.event.Kind == abi.RecordStart {
		now, t.shift = 0, m.event.Time-t.started
	}
	if now > t.until || c.Kind > abi.RecordSleep || c.Flags&(abi.FlagMarker|abi.FlagEndless) != 0 {
		return 0
	}
	var arrival int64
	if i := slices.IndexFunc(t.places, func(p place) bool { return p.hash == placeHash(c, hash) }); i >= 0 {
		arrival = t.places[i].arrival
		t.places = slices.Delete(t.places, i, i+1)
	} else if c.Kind != abi.RecordSleep && !child && t.spare > 0 {
		t.spare--
		return max(now, 1) // a call that the fix has added or changed takes no time
	}
	due := (r.Updated + c.Time - t.shift) * 1000
	if c.Kind == abi.RecordSleep && slices.ContainsFunc(t.places, func(p place) bool { return p.deadline && p.arrival == due }) {
		return due
	}
	if c.Kind == abi.RecordSleep && c.Time <= 0 && arrival == 0 && r.lineage.nextPlanned() != nil &&
		slices.ContainsFunc(t.places, func(p place) bool { return p.deadline && p.arrival != 0 }) {
		r.lineage.check.active = true // a sleep until a past date cannot be recognized, so signals overtake it
	}
	return arrival
}

// awaitedPlace returns the earliest place of a step without a result, or math.MaxInt64.
func (r *Run) awaitedPlace() int64 {
	first := int64(math.MaxInt64)
	for i := 0; r.lineage.retrace.until != 0 && !r.Cancelled && i < len(r.Open); i++ {
		if p := &r.Open[i]; p.place != 0 && !p.resolved {
			first = min(first, p.place)
		}
	}
	return first
}
