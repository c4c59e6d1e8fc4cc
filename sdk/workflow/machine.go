package workflow

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/weir-run/weir/sdk/abi"
)

// Defaults of a [Config].
const (
	DefaultMaxSteps  = 10_000
	DefaultMaxBytes  = 8 << 20
	DefaultRetention = 24 * 3600 * 1000
	defaultAttempts  = 3
	defaultBackoff   = 100

	// Each part of a streamed response is a step, so editions with streams allow more.
	streamingMaxSteps, streamingMaxBytes = 50_000, 32 << 20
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
	ErrNotFound   = errors.New("the run has not started, or has expired")
	ErrFinished   = errors.New("the run has finished")
	ErrUnfinished = errors.New("this key has an unfinished run; give the child another key or none, or call TYPE#result to wait for that run")
	ErrReplaced   = errors.New("the child that this step started before the repair was purged or replaced; to run it again, repair the parent with --new-keys")
	ErrNoHandler  = errors.New("the run has no such handler")
	ErrFull       = errors.New("the run is full")
	ErrTooLarge   = errors.New("the value and its headers exceed the limit of 8 MiB")
)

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
	// Ordered is set if the module has [abi.FeatureOrderedWorkflows].
	Ordered bool
	// Code identifies the module if it keeps code, and is 0 otherwise; see [abi.Edition.KeepsCode].
	Code uint64
	// Keeps is set if a run that gets Code stays on it after a deployment, until an operator moves it.
	Keeps bool
	// DerivedKeys is set if the host sends each request with [Run.RequestKey].
	DerivedKeys bool

	Secrets  map[string]string // the settings that a run must not store, with their references
	Services Services          // may be nil
}

// limits returns the limits of the run's steps and journal.
func (m *Machine) limits() (steps int, size int64) {
	steps, size = DefaultMaxSteps, DefaultMaxBytes
	if m.Run.Edition.ExtendsCalls() {
		steps, size = streamingMaxSteps, streamingMaxBytes
	}
	return cmp.Or(m.Config.MaxSteps, steps), cmp.Or(m.Config.MaxBytes, size)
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
	HeldAt int64 // if not 0, inputs are being replayed, and precede the deadlines after this time
	// CatchingUp says that inputs are late because of an outage or a held call. They precede every
	// deadline, even one that is in the past when the run sets it.
	CatchingUp bool
	// TimersDecide says that a sleep which is due waits for its timer, instead of ending before the next signal.
	TimersDecide bool
	// Past is set while the run repeats its first execution. Now then counts only for the inputs that are added.
	Past Past

	Config Config
	Run    Run
	Key    []byte // starts the generated keys of children
	Seed   []byte // see SeedOf; if it is nil, the run that Start begins has a random ID and seed

	Positional bool     // sets Run.Positional in the run that Start begins
	Tallies    *Tallies // optional

	cursor  cursor
	misses  int
	event   abi.Record // of the next turn
	queued  uint32     // its number in the inbox
	arrival [8]byte    // its Key
	trial   trial
	live    bool // the activation in progress includes it
	sparing bool // the turn being committed makes spared steps
	changed bool

	received int64 // the time of event in the inbox
	handled  int64 // the run had handled the results up to this arrival before Load

	random [SeedBytes]byte // scratch; a local variable would escape to the heap
}

// Load reads the head, and discards anything that was not saved.
func (m *Machine) Load() (err error) {
	m.Run, m.trial, m.changed, m.misses = Run{}, trial{}, false, 0
	if b := m.Host.Get(ID{}); b != nil {
		m.Run, err = ParseRun(b)
	}
	if !m.Run.HasCode() && !m.Run.Status.Finished() {
		m.Run.Ordered = m.Config.Ordered
	}
	if m.handled = m.Run.clock; m.Run.asleep || m.Run.Status != Running {
		m.handled = 0
	}
	token, edits := m.Run.token, m.Run.edits
	if m.Forget(); token != 0 {
		m.Run.token, m.cursor.token, m.cursor.position = token, token, m.Run.Entries
		m.Run.edits, m.cursor.edits = edits, edits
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
			m.noteWaiting(q, true)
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
		if input != r.input && !r.Erased() {
			r.Conflicts++
		}
	case len(value)+len(ext) > MaxPayload:
		return false, ErrTooLarge
	default:
		r.Status, r.Started, r.EventTime, r.hasParent, r.input = Running, m.Now, eventTime, caller != nil, input
		r.Positional = m.Positional
		m.begin(value, ext)
	}
	return started, m.Attach(caller)
}

// StartNew starts a new run, and replaces the key's finished run if there is one. It returns
// [ErrUnfinished] if the key has an unfinished run.
func (m *Machine) StartNew(value, ext, caller []byte, eventTime int64) (started bool, err error) {
	switch r := &m.Run; {
	case len(value)+len(ext) > MaxPayload:
		return false, ErrTooLarge
	case r.Status.Finished():
		m.Purge()
	case r.Status != NotStarted:
		return false, ErrUnfinished
	}
	return m.Start(value, ext, caller, eventTime)
}

// begin queues the start event of a new generation.
func (m *Machine) begin(value, ext []byte) {
	m.Host.Random(m.random[:])
	copy(m.random[:], m.Seed)
	if len(m.Seed) > SeedBytes {
		m.Run.inherited = parseDoubts(m.Seed[SeedBytes:])
	}
	m.Seed = nil
	m.Run.ID, m.Run.Ordered = binary.LittleEndian.Uint64(m.random[:]), m.Config.Ordered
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

// Callers returns the return addresses that wait for the result. The caller must not modify them.
func (r *Run) Callers() [][]byte { return r.callers }

// Await sets Run.Awaited, by which a host remembers that it holds requests for the result.
func (m *Machine) Await() { m.Run.Awaited, m.changed = true, true }

// Resolve accepts the result of a step, or a part of it. It ignores results for other runs and for
// closed steps, and aborts a response whose later parts it would ignore.
func (m *Machine) Resolve(run uint64, result abi.Record) {
	for _, key := range parseDoubts(abi.PseudoHeader(result.Ext, HeaderDoubts)) { // even of an abandoned child
		m.Run.doubts.add(key)
		m.changed = true
	}
	m.resolve(run, result)
	if !hasMore(&result) {
		return
	}
	s := m.Run.stream(result.Step)
	if host, ok := m.Host.(Aborter); ok && (s == nil || s.ended || run != m.Run.IDOf(result.Step)) {
		host.AbortRequest(run, result.Step)
	}
}

func (m *Machine) resolve(run uint64, result abi.Record) {
	r := &m.Run
	switch i, open := r.find(result.Step); {
	case run != r.IDOf(result.Step):
	case result.Step == 0 && r.asleep:
		r.asleep, m.changed = false, true
	case result.Step == graceStep && r.inGrace:
		m.endGrace()
	case r.stream(result.Step) != nil:
		m.receivePart(r.stream(result.Step), &result)
	case !open || r.Open[i].resolved:
	case r.Ordered && r.Open[i].hasDeadline():
		m.endSleep(&r.Open[i])
	default:
		result = m.startStream(&r.Open[i], m.judge(&r.Open[i], result))
		r.Open[i].aborted = r.Open[i].forwarded && result.Flags&abi.FlagFailed != 0
		r.Open[i].resolved, result.Kind = true, abi.RecordResult
		if place := r.Open[i].place; place != 0 {
			m.enqueueAt(place, nil, result)
		} else {
			m.enqueue(nil, result)
		}
	}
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
	r.Accepted = r.Accepted || r.withdrawn()
	r.Status, r.Attempts, r.Cause, r.asleep, m.changed = Running, 0, "", false, true
	return nil
}

// touch records a change. Updated is also the run's clock, so it never decreases.
func (m *Machine) touch() { m.Run.Updated, m.changed = max(m.Run.Updated, m.Now), true }
