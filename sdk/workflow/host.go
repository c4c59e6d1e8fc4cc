package workflow

import "github.com/weir-run/weir/sdk/abi"

// Store holds the values of one run. nil stands for an absent value.
type Store interface {
	// Get returns the last value that was put. It must stay valid until [Machine.Save] returns.
	Get(ID) []byte
	// Put takes ownership of value. expires is in Unix milliseconds, or 0 for never.
	Put(id ID, value []byte, expires int64)
}

// Host carries out a run's effects. Its methods must not call the Machine, and must copy any
// arguments that they keep.
type Host interface {
	Store
	// Check validates a call, request, send, emit, return or answer, and reports whether it awaits
	// a workflow.
	Check(c *abi.Record) (child bool, err error)
	// Apply carries out a call, request, send or emit. All commands of its turn have passed Check.
	Apply(run uint64, c *abi.Record)
	// SetTimer arranges for [Machine.Resolve] of a step. Step 0 is the run's own timer.
	SetTimer(run uint64, step uint32, due int64)
	CancelTimer(step uint32)
	// CancelChild arranges for the child's [Machine.CancelFrom].
	CancelChild(run uint64, p *Pending)
	// Notify sends the run's result to a return address.
	Notify(caller []byte, result *abi.Record)
	Random(b []byte)
}

// Aborter is a [Host] that can end service calls.
type Aborter interface {
	// AbortRequest ends the request of a step, or with step 0, all requests of the key.
	AbortRequest(run uint64, step uint32)
}

// Retrier is a [Host] that retries service calls.
type Retrier interface {
	// StopRetries lets the first or current attempt of a step's request finish, and allows no other. If the
	// request is waiting for a retry, its result is a cancellation.
	StopRetries(run uint64, step uint32)
}

// Answerer is a [Host] that supports [Machine.Update].
type Answerer interface {
	// Answer is called once for each update.
	Answer(update int64, result *abi.Record)
}

// Tracker is a [Host] that follows the events in the inbox.
type Tracker interface {
	// Mark returns the extensions of an event that enters the inbox. It must not modify the event's own.
	// The guest ignores tags that it does not know.
	Mark(event abi.Record, arrival int64) []byte
	// Waiting is called after an event was stored for a later batch, and with false before it is deleted.
	Waiting(event ID, waits bool)
	// Took is called before a turn has any effect. received is the time at which its event entered the inbox.
	// place is its arrival, or for a sleep, that of the last event that has overtaken it.
	Took(event *abi.Record, received, place int64)
}

// Warner is a [Host] that reports the warnings of docs/reference/warnings.md.
type Warner interface {
	Warn(code, text string)
}

func (m *Machine) abortRequest(step uint32) {
	if host, ok := m.Host.(Aborter); ok {
		host.AbortRequest(m.Run.IDOf(step), step)
	}
}

func (m *Machine) stopRetries(p *Pending) {
	if host, ok := m.Host.(Retrier); ok && p.Kind == abi.RecordRequest {
		host.StopRetries(m.Run.IDOf(p.Step), p.Step)
	}
}

func (m *Machine) noteWaiting(q *Queued, waits bool) {
	if host, ok := m.Host.(Tracker); ok {
		host.Waiting(ID{Inbox, q.Number}, waits)
	}
}

func (m *Machine) warn(code, text string) {
	if host, ok := m.Host.(Warner); ok {
		host.Warn(code, text)
	}
}
