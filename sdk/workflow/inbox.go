package workflow

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// Signal keeps a signal until a step waits for it, even if the run has not started.
func (m *Machine) Signal(name string, value, ext []byte) error {
	return m.SignalWithin(name, value, ext, MaxSignals, MaxSignalBytes)
}

// SignalWithin is Signal with other limits for the signals that the run has not consumed.
func (m *Machine) SignalWithin(name string, value, ext []byte, maxCount, maxBytes int) error {
	if !abi.ValidSignal(name) {
		return badSignal(name)
	}
	_, err := m.keep(name, value, ext, maxCount, maxBytes)
	return err
}

// keep adds a signal or an update to the inbox, and returns its arrival.
func (m *Machine) keep(name string, value, ext []byte, maxCount, maxBytes int) (int64, error) {
	count, size := 0, len(value)+len(ext)
	switch {
	case m.Run.Status.Finished():
		return 0, ErrFinished
	case size > MaxPayload:
		return 0, ErrTooLarge
	}
	for i := range m.Run.Inbox {
		if q := &m.Run.Inbox[i]; q.Signal != nil {
			count, size = count+1, size+q.size
		}
	}
	if count >= maxCount || size > maxBytes {
		return 0, fmt.Errorf("%w: it has %d unconsumed signals, and the limit is %d or %d MiB", ErrFull, count, maxCount, maxBytes>>20)
	}
	m.endDueSleeps()
	return m.enqueue([]byte(name), abi.Record{Kind: abi.RecordResult, Status: 200, Value: value, Ext: ext}), nil
}

func badSignal(name string) error {
	return fmt.Errorf("signal name %.255q must have 1 to 200 letters, digits, '.', '_' or '-'", name)
}

// enqueue adds an event that arrives now, and returns its arrival.
func (m *Machine) enqueue(signal []byte, event abi.Record) int64 {
	now := max(m.Run.Updated, m.Now)
	switch {
	case m.CatchingUp:
		now = 0
	case m.Past != nil:
		now = m.Now
	case m.HeldAt != 0:
		now = min(now, m.HeldAt)
	}
	arrival := max(m.Run.clock, now*1000) + 1
	if m.Past != nil && m.Run.Ordered {
		arrival = m.enqueuePast(arrival, signal, event)
	} else {
		m.insert(len(m.Run.Inbox), signal, event, arrival)
	}
	m.Run.clock = max(m.Run.clock, arrival)
	return arrival
}

// enqueueAt adds an event that arrived earlier, before those that have arrived since.
func (m *Machine) enqueueAt(arrival int64, signal []byte, event abi.Record) *Queued {
	at := len(m.Run.Inbox)
	for at > 0 && m.Run.Inbox[at-1].arrival > arrival {
		at--
	}
	return m.insert(at, signal, event, arrival)
}

func (m *Machine) insert(at int, signal []byte, event abi.Record, arrival int64) *Queued {
	m.touch()
	event.Time = m.Now
	if host, ok := m.Host.(Tracker); ok {
		event.Ext = host.Mark(event, arrival)
	}
	r, value := &m.Run, (&Entry{Event: event}).Encode()
	r.Inbox = slices.Insert(r.Inbox, at, Queued{Number: r.reserveNumber(), Signal: signal, step: event.Step, arrival: arrival, size: len(value), unsaved: value})
	return &r.Inbox[at]
}

// endSleep queues the result of a sleep. It counts from its due time, however late the timer is.
func (m *Machine) endSleep(p *Pending) {
	p.resolved = true
	if m.CatchingUp || m.HeldAt != 0 && p.Due > m.HeldAt { // a replay fires it among the inputs, where it fired at first
		m.enqueue(nil, abi.Record{Kind: abi.RecordResult, Step: p.Step})
		return
	}
	arrival := m.arrivalOf(p)
	m.Run.clock = max(m.Run.clock, arrival)
	m.enqueueAt(arrival, nil, abi.Record{Kind: abi.RecordResult, Step: p.Step})
}

// endDueSleeps keeps an input from overtaking a deadline whose timer has not fired, as after an outage.
func (m *Machine) endDueSleeps() {
	r := &m.Run
	if m.CatchingUp || m.TimersDecide {
		return
	}
	for i := range r.Open {
		if p := &r.Open[i]; r.Ordered && p.hasDeadline() && !p.resolved && p.Due <= m.Now && (m.HeldAt == 0 || p.Due <= m.HeldAt) {
			m.stopTimer(p)
			m.endSleep(p)
		}
	}
}

// EndSleepBefore ends a sleep just before the first signal that a step waits for, among those whose
// [Queued.Number] is at least from. It does nothing if there is none, or if the sleep may race with a call.
func (m *Machine) EndSleepBefore(step, from uint32) {
	r := &m.Run
	i, open := r.find(step)
	at := slices.IndexFunc(r.Inbox, func(q Queued) bool { return q.Number >= from && q.Signal != nil && r.waitFor(&q) != nil })
	calls := slices.ContainsFunc(r.Open, func(p Pending) bool { return p.Kind == abi.RecordCall || p.Kind == abi.RecordRequest })
	if !open || r.Open[i].resolved || at < 0 || calls {
		return
	}
	m.stopTimer(&r.Open[i])
	r.Open[i].resolved = true
	m.insert(at, nil, abi.Record{Kind: abi.RecordResult, Step: step}, r.Inbox[at].arrival-1)
}

// deliverable returns the position and the step of the oldest event that the run can handle, or -1.
func (r *Run) deliverable() (int, uint32) {
	unwanted, awaited, retracing := map[string]bool{}, r.awaitedPlace(), false
	for i := range r.Inbox {
		q := &r.Inbox[i]
		held := q.arrival > awaited && (q.arrival <= r.lineage.retrace.until || retracing && q.Signal != nil)
		retracing = retracing || held
		if held || r.withholds(q.step) {
			continue
		}
		if q.Signal == nil {
			return i, q.step
		}
		if unwanted[string(q.Signal)] {
			continue
		}
		if wait := r.waitFor(q); wait != nil {
			return i, wait.Step
		}
		unwanted[string(q.Signal)] = true
	}
	return -1, 0
}

// waitFor returns the wait that takes a signal, or nil. Later turns go first, because an earlier wait
// may have lost a race.
func (r *Run) waitFor(q *Queued) (wait *Pending) {
	for i := range r.Open {
		p := &r.Open[i]
		matches := p.Kind == abi.RecordWait && !p.resolved && bytes.Equal(p.Name, q.Signal) && (p.Step > q.after || p.endless)
		if matches && !r.cancels(p) && (wait == nil || p.entry > wait.entry) {
			wait = p
		}
	}
	return wait
}

// putBack returns the signals that the code has dropped unread to the inbox.
func (m *Machine) putBack(commands []abi.Record) {
	var unread []abi.Record
	for i := range commands {
		if c := &commands[i]; c.Kind == abi.RecordDrop && len(c.Name) > 0 {
			unread = append(unread, *c)
		}
	}
	m.findSignals(unread, func(_ uint32, name []byte, e Entry) { m.requeue(name, e.Event) })
}

// findSignals visits the journal entries with the results of the given waits, the latest first.
func (m *Machine) findSignals(waits []abi.Record, visit func(n uint32, name []byte, e Entry)) {
	if len(waits) == 0 {
		return
	}
	names := map[uint32][]byte{}
	for i := range waits {
		names[waits[i].Step] = waits[i].Name
	}
	for n := max(m.Run.Entries, 1) - 1; n > 0 && len(names) > 0; n-- {
		if e, err := ParseEntry(m.Host.Get(ID{Journal, n})); err == nil && names[e.Event.Step] != nil {
			visit(n, names[e.Event.Step], e)
			delete(names, e.Event.Step)
		}
	}
}

// requeue returns a signal from the journal to its place in the inbox.
func (m *Machine) requeue(name []byte, event abi.Record) *Queued {
	arrival := event.Arrival()
	event.Step, event.Key = 0, nil
	if !m.Run.Ordered {
		return m.insert(0, name, event, 0)
	}
	return m.enqueueAt(arrival, name, event)
}

func (m *Machine) read(q *Queued) []byte {
	if q.unsaved != nil {
		return q.unsaved
	}
	return m.Host.Get(ID{Inbox, q.Number})
}

// discard removes events from the inbox.
func (m *Machine) discard(match func(Queued) bool) {
	m.changed = true
	m.Run.Inbox = slices.DeleteFunc(m.Run.Inbox, func(q Queued) bool {
		if !match(q) {
			return false
		}
		if q.unsaved == nil {
			m.noteWaiting(&q, false)
			m.Host.Put(ID{Inbox, q.Number}, nil, 0)
		}
		return true
	})
}
