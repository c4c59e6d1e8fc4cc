// Package workflow is the journal of durable workflows, as a state machine without I/O. Tasks, the
// Go test harness and the deployment check share it. Functions do not import it.
package workflow

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// Defaults of a [Config].
const (
	DefaultMaxSteps  = 10_000
	DefaultMaxBytes  = 8 << 20
	DefaultRetention = 24 * 3600 * 1000
	defaultAttempts  = 3
	defaultBackoff   = 100
)

const (
	// MaxPayload limits an input, a signal or a result, with its headers.
	MaxPayload = 8 << 20
	// MaxSignals and MaxSignalBytes limit the signals that a run has not consumed.
	MaxSignals, MaxSignalBytes = 10_000, 32 << 20

	// These keep the head and each entry within a state value.
	maxCallerBytes = 1 << 20
	maxOpenBytes   = 4 << 20
	maxEntryBytes  = 15 << 20
	maxCauseBytes  = 4 << 10
)

// pinStep names the timer of Config.Pin. No run has this many steps.
const pinStep = 1<<32 - 1

// Reasons why a run refuses an input.
var (
	ErrNotFound = errors.New("the run has not started, or has expired")
	ErrFinished = errors.New("the run has finished")
	ErrFull     = errors.New("the run is full")
	ErrTooLarge = errors.New("the value and its headers exceed the limit of 8 MiB")
)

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
	// Check validates a call, request, send, emit or return, and reports whether it awaits a workflow.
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

// Config holds the settings of a workflow. Durations are in milliseconds, and zero selects a default.
type Config struct {
	Versions   []uint32 // those that the module has
	MaxSteps   int
	MaxBytes   int64
	Retention  int64
	Attempts   int   // of a failing turn, before the run pauses
	Backoff    int64 // before the second attempt; it then doubles
	MaxBackoff int64
	// Pin gives each unfinished run a distant timer, which keeps a bounded job from finishing.
	Pin bool

	Secrets map[string]string // the settings that a run must not store, with their references
}

// Machine advances the run of one key. Call Load, then the methods that add inputs, then Drive, and
// finally Save.
//
// Every input first enters the inbox. A turn passes the oldest deliverable event to the guest,
// validates all commands in the reply, and only then moves the event to the journal and applies them.
// So a turn that fails has no effects and loses nothing. A signal is deliverable while a step waits
// for it.
//
// The guest keeps the run suspended under a random token, which the head stores. If the guest does
// not have that token, the Machine replays the journal and compares the commands with it.
type Machine struct {
	Host   Host
	Now    int64 // Unix milliseconds
	Config Config
	Run    Run

	cursor  cursor
	misses  int
	event   abi.Record // of the next turn
	queued  int        // its position in the inbox
	live    bool       // the activation in progress includes it
	sparing bool       // the turn being committed makes spared steps
	changed bool
	random  [24]byte // scratch; a local variable would escape to the heap
}

// Load reads the head, and discards anything that was not saved.
func (m *Machine) Load() (err error) {
	m.Run, m.changed, m.misses = Run{}, false, 0
	if b := m.Host.Get(ID{}); b != nil {
		m.Run, err = ParseRun(b)
	}
	token := m.Run.token
	if m.Forget(); token != 0 {
		m.Run.token, m.cursor.token, m.cursor.position = token, token, m.Run.Entries
	}
	return err
}

// Save writes the head and the inbox, if they have changed.
func (m *Machine) Save() {
	if !m.changed {
		return
	}
	r := &m.Run
	for i := range r.Inbox {
		if q := &r.Inbox[i]; q.unsaved != nil {
			m.Host.Put(ID{Inbox, q.Number}, q.unsaved, r.Expires)
			q.unsaved = nil
		}
	}
	if pin := m.Config.Pin && (r.Status == Running || r.Status == Paused); pin != r.pinned {
		if r.pinned = pin; pin {
			m.Host.SetTimer(r.ID, pinStep, m.Now+abi.MaxDelay)
		} else {
			m.Host.CancelTimer(pinStep)
		}
	}
	if m.changed = false; r.Status == NotStarted && len(r.Inbox) == 0 {
		m.Host.Put(ID{}, nil, 0)
		return
	}
	m.Host.Put(ID{}, r.Encode(), r.Expires)
}

// Start starts the run unless it exists. If caller is not nil, it receives the result either way.
func (m *Machine) Start(value, ext, caller []byte, eventTime int64) (started bool, err error) {
	r := &m.Run
	input := hash(&abi.Record{Value: value})
	switch started = r.Status == NotStarted; {
	case !started:
		r.Duplicates, m.changed = r.Duplicates+1, true
		if input != r.input {
			r.Conflicts++
		}
	case len(value)+len(ext) > MaxPayload:
		return false, ErrTooLarge
	default:
		r.Status, r.Started, r.EventTime, r.hasParent, r.input = Running, m.Now, eventTime, caller != nil, input
		m.begin(value, ext)
	}
	return started, m.Attach(caller)
}

// begin queues the start event of a new generation.
func (m *Machine) begin(value, ext []byte) {
	m.Host.Random(m.random[:])
	m.Run.ID = binary.LittleEndian.Uint64(m.random[:])
	m.enqueue(nil, abi.Record{Kind: abi.RecordStart, Key: m.random[8:], Value: value, Ext: ext})
}

// Attach makes caller, which may be nil, receive the result of an existing run.
func (m *Machine) Attach(caller []byte) error {
	switch r := &m.Run; {
	case r.Status == NotStarted:
		return ErrNotFound
	case caller == nil:
	case r.Status.Finished():
		m.Host.Notify(caller, &r.Result)
	default:
		size := len(caller)
		for _, c := range r.callers {
			size += len(c)
		}
		if size > maxCallerBytes {
			return fmt.Errorf("%w: %d other runs already wait for its result", ErrFull, len(r.callers))
		}
		r.callers, m.changed = append(r.callers, bytes.Clone(caller)), true
	}
	return nil
}

// Await sets Run.Awaited, by which a host remembers that it holds requests for the result.
func (m *Machine) Await() { m.Run.Awaited, m.changed = true, true }

// Signal keeps a signal until a step waits for it, even if the run has not started.
func (m *Machine) Signal(name string, value, ext []byte) error {
	return m.SignalWithin(name, value, ext, MaxSignals, MaxSignalBytes)
}

// SignalWithin is Signal with other limits for the signals that the run has not consumed.
func (m *Machine) SignalWithin(name string, value, ext []byte, maxCount, maxBytes int) error {
	count, size := 0, len(value)+len(ext)
	switch {
	case !abi.ValidSignal(name):
		return badSignal(name)
	case m.Run.Status.Finished():
		return ErrFinished
	case size > MaxPayload:
		return ErrTooLarge
	}
	for i := range m.Run.Inbox {
		if q := &m.Run.Inbox[i]; q.Signal != nil {
			count, size = count+1, size+q.size
		}
	}
	if count >= maxCount || size > maxBytes {
		return fmt.Errorf("%w: it has %d unconsumed signals, and the limit is %d or %d MiB", ErrFull, count, maxCount, maxBytes>>20)
	}
	m.enqueue([]byte(name), abi.Record{Kind: abi.RecordResult, Status: 200, Value: value, Ext: ext})
	return nil
}

func badSignal(name string) error {
	return fmt.Errorf("signal name %.255q must have 1 to 200 letters, digits, '.', '_' or '-'", name)
}

// Resolve accepts the result of a step. It ignores results for other runs and for closed steps.
func (m *Machine) Resolve(run uint64, result abi.Record) {
	r := &m.Run
	switch i, open := r.find(result.Step); {
	case run != r.ID:
	case result.Step == 0 && r.asleep:
		r.asleep, m.changed = false, true
	case open && !r.Open[i].resolved:
		r.Open[i].aborted = r.Open[i].forwarded && result.Flags&abi.FlagFailed != 0
		r.Open[i].resolved, result.Kind = true, abi.RecordResult
		m.enqueue(nil, result)
	}
}

// Cancel requests cancellation, and resumes the run if it is paused. Sleeps, signal waits and
// children are cancelled once, after the calls in flight. Calls are left to finish, unless interrupt
// is set, so that the run knows what to compensate. Only interrupt has an effect if it is repeated.
func (m *Machine) Cancel(reason string, interrupt bool) error {
	if err := m.Resume(); err != nil {
		return err
	}
	if r := &m.Run; !r.Cancelled || interrupt && !r.interrupting {
		r.Cancelled, r.interrupting = true, interrupt
		m.enqueue(nil, abi.Record{Kind: abi.RecordCancel, Aux: []byte(prefix(reason, maxCauseBytes))})
	}
	return nil
}

// CancelFrom handles the cancellation of a caller. The caller that started the run cancels it, and
// any other caller only stops waiting.
func (m *Machine) CancelFrom(caller []byte) {
	r := &m.Run
	i := slices.IndexFunc(r.callers, func(c []byte) bool { return bytes.Equal(c, caller) })
	if i < 0 || i == 0 && r.hasParent && m.Cancel("the parent run was cancelled", false) == nil {
		return
	}
	r.callers, m.changed = slices.Delete(r.callers, i, i+1), true
	m.Host.Notify(caller, new(cancellation(0, cancelledText)))
}

// Kill ends the run without running its code, and cancels its children. If the run has not started,
// Kill deletes its early signals.
func (m *Machine) Kill(reason string) error {
	r := &m.Run
	if r.Status == NotStarted && len(r.Inbox) > 0 {
		m.discard(func(Queued) bool { return true })
		return nil
	}
	if err := m.Resume(); err != nil {
		return err
	}
	for i := range r.Open {
		m.cancelChild(&r.Open[i])
	}
	r.Cancelled = true
	m.finish(cancellation(0, "the run was killed: "+cmp.Or(prefix(reason, maxCauseBytes), "no reason given")))
	return nil
}

// Resume makes a run that is paused, or waits for a retry, try its turn again.
func (m *Machine) Resume() error {
	r := &m.Run
	switch {
	case r.Status == NotStarted:
		return ErrNotFound
	case r.Status.Finished():
		return ErrFinished
	case r.asleep:
		m.Host.CancelTimer(0)
	}
	r.Status, r.Attempts, r.Cause, r.asleep, m.changed = Running, 0, "", false, true
	return nil
}

// touch records a change. Updated is also the run's clock, so it never decreases.
func (m *Machine) touch() { m.Run.Updated, m.changed = max(m.Run.Updated, m.Now), true }

func (m *Machine) enqueue(signal []byte, event abi.Record) {
	m.touch()
	event.Time = m.Now
	r, value := &m.Run, (&Entry{Event: event}).Encode()
	r.arrivals++
	r.Inbox = append(r.Inbox, Queued{Number: r.arrivals, Signal: signal, step: event.Step, size: len(value), unsaved: value})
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
			m.Host.Put(ID{Inbox, q.Number}, nil, 0)
		}
		return true
	})
}
