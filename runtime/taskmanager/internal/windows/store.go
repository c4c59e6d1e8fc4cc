package windows

import (
	"cmp"
	"errors"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
)

var (
	fireExt = abi.AppendHeader(nil, abi.HeaderHandler, abi.HandlerFire)
	// A timer names the fire handler, so that a version without windows dead-letters it.
	windowTimerExt = append(functions.AppendExt(nil, functions.TagWindowTimer, nil), fireExt...)
)

// paneStore implements window.Store for the address of one message. Panes are stored like the
// entries of a map, without an index. Writes are staged.
type paneStore struct {
	effects *effects.Applier
	message *functions.Message
	added   *functions.Message // the last message of the update in progress, or nil
	group   functions.KeyGroup
	state   uint16
	err     error // a backend failure, which ends the attempt

	memory  scratch.Arena // backs keys, values and rewritten messages for one round
	entries []statestore.Entry
}

// locate points e at an entry of the address.
func (s *paneStore) locate(e *statestore.Entry, id window.ID) {
	s.name(e, id)
	e.Hash = functions.Hash(e.Key)
}

// name is locate without the hash. It writes field by field, as Batch.Add does.
func (s *paneStore) name(e *statestore.Entry, id window.ID) {
	at := len(s.memory)
	s.memory = id.Append(functions.AppendMapEntry(s.memory, s.message.Key, nil))
	*e = statestore.Entry{}
	e.Group, e.State, e.Key = s.group, s.state|functions.MapEntries, s.memory[at:]
}

// Read implements window.Store.
func (s *paneStore) Read(values [][]byte, from window.ID, n int) [][]byte {
	for end := len(values) + n; len(values) < end; {
		left := end - len(values)
		values = s.readSome(values, from.Plus(n-left), left)
	}
	return values
}

// readSome is Read for as many of the n entries as may be fetched together, and at least one.
func (s *paneStore) readSome(values [][]byte, from window.ID, n int) [][]byte {
	used := len(s.memory)
	s.entries = s.entries[:0]
	for i := range min(n, keyed.ScanEntries) {
		s.name(scratch.Extend(&s.entries), from.Plus(i))
	}
	for i := range s.entries { // hashing a key right after writing it stalls store forwarding
		s.entries[i].Hash = functions.Hash(s.entries[i].Key)
	}
	s.entries = s.effects.State.Fitting(s.entries)
	s.err = errors.Join(s.err, s.effects.State.Read(s.effects.Scope.Now, s.entries))
	s.memory = s.memory[:used]
	for i := range s.entries {
		if !s.entries[i].Present {
			s.entries[i].Value = nil
		}
		values = append(values, s.entries[i].Value)
	}
	return values
}

// Write implements window.Store.
func (s *paneStore) Write(id window.ID, value []byte) {
	e := scratch.Extend(&s.effects.Writes)
	s.locate(e, id)
	e.Value, e.Present = s.memory.Keep(value), value != nil
}

// SetTimer implements window.Store.
func (s *paneStore) SetTimer(t window.Timer, clock window.Clock, due int64) {
	m, token := s.message, s.token(t)
	d := timers.Delayed{Due: due, Token: token, Event: clock == window.EventTime, Message: functions.Message{
		Target: m.Target, Sender: m.Target, Kind: functions.KindSend, Time: m.Time,
		Key: m.Key, SenderKey: m.Key, Value: token, Ext: windowTimerExt,
	}}
	if s.effects.Scope.Secret != nil {
		d.Message.Ext = identity.InheritEra(slices.Clip(windowTimerExt), cmp.Or(s.added, m).Ext)
	}
	if clock == window.Immediate {
		if s.effects.Scope.Secret != nil && s.added != nil { // it completes one count window
			d.Message.Ext = s.effects.Scope.Invocation(s.added).With("firing").Replace(d.Message.Ext)
		}
		s.effects.Deliver(&d.Message)
		return
	}
	if d.Event {
		d.Due = min(due, functions.EndOfTime)
		f := &s.effects.Scope.Plan.Functions[m.Target]
		d.Message.Time = d.Due - f.Windows.Delay() // the time of the firing
		if t.Action == window.Cleanup && (f.Windows.Final || f.Edition.CountsFiringsOnce()) {
			d.Message.Time = min(t.At-1, functions.EndOfTime)
		}
	}
	s.effects.Writes = append(s.effects.Writes, s.effects.Timers.Schedule(s.group, &d))
}

// CancelTimer implements window.Store.
func (s *paneStore) CancelTimer(t window.Timer) {
	s.effects.Writes = append(s.effects.Writes, s.effects.Timers.Cancel(s.group, s.message.Target, s.message.Key, s.token(t)))
}

func (s *paneStore) token(t window.Timer) []byte {
	at := len(s.memory)
	s.memory = t.Append(s.memory)
	return s.memory[at:]
}
