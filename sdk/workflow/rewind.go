package workflow

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// recordCut ends the last journal entry of a run that was reset. The code may continue that turn
// with any commands. No other entry has a command of this kind.
const recordCut = abi.RecordYield

// rewind is a run as it was just after it made the step before to, and the later events that still
// apply to it. Computing it changes nothing.
type rewind struct {
	run     *Run
	to      uint32
	journal []Entry
	inbox   []laterEvent

	kept      []Entry
	past      Machine // after the kept entries
	events    []laterEvent
	parts     []abi.Record    // the results of discarded reads, each with the Step of its kept request
	settled   map[uint32]bool // the kept steps that have a result in events, or need none
	putBack   int
	cancelled bool // the cancellation still applies
}

type laterEvent struct {
	abi.Record
	signal  []byte
	arrival int64
	seen    bool // the run had received it when it made the first discarded step
}

func newRewind(r *Run, get func(ID) []byte, to uint32) (w *rewind, err error) {
	w = &rewind{run: r, to: to, settled: map[uint32]bool{}}
	if w.journal, err = ReadJournal(r, get); err != nil {
		return nil, err
	}
	for _, q := range r.Inbox {
		value := q.unsaved
		if value == nil {
			value = get(ID{Inbox, q.Number})
		}
		e, err := ParseEntry(value)
		if err != nil {
			return nil, fmt.Errorf("inbox entry %d: %w", q.Number, err)
		}
		w.inbox = append(w.inbox, laterEvent{Record: e.Event, signal: q.Signal, arrival: q.arrival})
	}
	w.replayKept()
	w.collect()
	w.collectParts()
	return w, nil
}

// history returns the journal, followed by the results that the run has not handled.
func (w *rewind) history() []Entry {
	history := slices.Clip(w.journal)
	for _, e := range w.inbox {
		if e.signal == nil {
			history = append(history, Entry{Event: e.Record})
		}
	}
	return history
}

// replayKept rebuilds the head by committing the kept turns again, without effects.
func (w *rewind) replayKept() {
	m, r := &w.past, &w.past.Run
	m.Host, r.Status = muteHost{}, Running
	for _, e := range w.journal {
		if r.Steps == w.to-1 {
			return
		}
		m.offerCancel()
		r.Ordered, r.Edition, r.Updated, r.Entries = w.run.Ordered, w.run.Edition, e.Event.Time, r.Entries+1
		m.event, r.Cancelled = e.Event, r.Cancelled || e.Event.Kind == abi.RecordCancel
		m.consume(slices.ContainsFunc(e.Commands, func(c Command) bool { return isStep(c.Kind) }))
		n := 0
		for ; n < len(e.Commands) && r.Steps < w.to-1; n++ {
			m.apply(&e.Commands[n].Record, &e.Commands[n])
		}
		w.kept = append(w.kept, Entry{e.Event, e.Commands[:n:n], e.Draws})
	}
}

// collect selects the events that the run receives again.
func (w *rewind) collect() {
	w.cancelled = w.past.Run.Cancelled
	waits := map[uint32][]byte{}
	copies := map[string]int{} // a signal that discarded code has put back occurs twice
	add := func(e laterEvent) bool {
		if copies[string(e.signal)] > 0 {
			copies[string(e.signal)]--
		} else if w.applies(&e) {
			w.events = append(w.events, e)
			return true
		}
		return false
	}
	var steps uint32
	for i, entry := range w.journal {
		e := laterEvent{Record: entry.Event, arrival: entry.Event.Arrival(), seen: steps < w.to}
		if e.Flags&abi.FlagFailed == 0 {
			e.signal = waits[e.Step]
		}
		if i >= len(w.kept) && add(e) && e.signal != nil {
			w.putBack++
		}
		for _, c := range entry.Commands {
			switch {
			case c.Kind == abi.RecordWait && streamOf(c.Kind, c.Name) == 0:
				steps, waits[c.Step] = c.Step, c.Name
			case isStep(c.Kind):
				steps = c.Step
			case c.Kind != abi.RecordDrop || steps < w.to-1:
			case len(c.Name) > 0:
				copies[string(c.Name)]++
			case steps < w.to:
				w.settled[c.Step] = true
			}
		}
	}
	for _, e := range w.inbox {
		add(e)
	}
}

func (w *rewind) collectParts() {
	requests := map[uint32]uint32{} // by read
	for _, e := range w.history() {
		if request := requests[e.Event.Step]; request != 0 && outcome(&e.Event) != Cancelled {
			e.Event.Step = request
			w.parts = append(w.parts, e.Event)
		}
		for _, c := range e.Commands {
			if request := streamOf(c.Kind, c.Name); request != 0 && request < w.to && c.Step >= w.to {
				requests[c.Step] = request
			}
		}
	}
}

// applies reports whether an event after the kept entries is delivered again. Call it in order.
func (w *rewind) applies(e *laterEvent) bool {
	_, open := w.past.Run.find(e.Step)
	switch {
	case e.signal != nil || e.Kind == abi.RecordStart:
		return true
	case e.Kind == abi.RecordCancel:
		w.cancelled = w.cancelled || e.seen || !w.run.Status.Finished()
		return w.cancelled
	case !open:
		return false
	case outcome(&e.Record) == Cancelled && !e.seen && !w.cancelled && !w.past.Run.stopped:
		return false // its cause is discarded
	}
	w.settled[e.Step] = true
	return true
}

// lostResult returns the first kept call whose result can no longer arrive, or 0.
func (w *rewind) lostResult() uint32 {
	for _, p := range w.past.Run.Open {
		i, open := w.run.find(p.Step)
		if p.Kind < abi.RecordSleep && !w.settled[p.Step] && (!open || w.run.Open[i].resolved) {
			return p.Step
		}
	}
	return 0
}

type muteHost struct{}

func (muteHost) Get(ID) []byte                   { return nil }
func (muteHost) Put(ID, []byte, int64)           {}
func (muteHost) Check(*abi.Record) (bool, error) { return false, nil }
func (muteHost) Apply(uint64, *abi.Record)       {}
func (muteHost) SetTimer(uint64, uint32, int64)  {}
func (muteHost) CancelTimer(uint32)              {}
func (muteHost) CancelChild(uint64, *Pending)    {}
func (muteHost) Notify([]byte, *abi.Record)      {}
func (muteHost) Random([]byte)                   {}
