package effects

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/stored/history"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/capture"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
)

// This file adds invocations to the history of their keys. An entry is written after its invocation
// has been admitted and applied, so it cannot change the result, and in the same epoch, so both commit
// together.

// HistoryFor returns how m is to be recorded, or nil if it is not or its record has begun.
func (a *Applier) HistoryFor(m *functions.Message) *plan.History {
	if !a.Scope.Plan.HasHistory {
		return nil
	}
	f := &a.Scope.Plan.Functions[m.Target]
	h := f.HistoryOf(m.Key)
	if h == nil || a.Capture.Current != nil || a.Output.DryRun != nil || len(m.Key) > keyed.MaxKeyBytes ||
		f.Access(string(abi.PseudoHeader(m.Ext, abi.HeaderHandler))) == abi.AccessRead ||
		a.Chains().Inherited(m).Stage == window.Pass { // it only repeats a window's result for the next window
		return nil
	}
	return h
}

// Record calls run, which handles n messages that end with m. It adds what run does to the timeline if
// watched is set, and to the key's history unless h is nil. n is 0 for a guest, which gets only m.
func (a *Applier) Record(m *functions.Message, n int, watched bool, h *plan.History, run func() error) error {
	if !watched && h == nil {
		return run()
	}
	record := capture.Begin(a.Scope, a.State, m, n)
	if h != nil {
		record.KeepForHistory(watched)
	}
	if err := a.Capture.Fill(record, run); err != nil {
		return err
	}
	if watched {
		a.Capture.Add(m, record)
	}
	if h == nil {
		return nil
	}
	return a.remember(m, max(n, 1), h, record)
}

// remember adds the record of n messages that end with m to their key's history.
func (a *Applier) remember(m *functions.Message, n int, h *plan.History, record *capture.Record) error {
	e := record.Entry()
	if e == nil || m.Kind == functions.KindMigrate && isIdle(e) && e.Outcome == history.Succeeded {
		return nil
	}
	ring := history.Ring{Group: a.Scope.GroupOf(m.Key), Function: m.Target, Owner: m.Key}
	stored, err := a.readEntry(ring.HeadKey())
	if err == nil && stored != nil {
		ring.Head, err = history.ParseHead(stored)
	}
	if err != nil {
		return err
	}
	if stored == nil && e.Outcome == history.Refused && isIdle(e) { // clients can make up keys
		return nil
	}
	first := len(a.Writes)
	if n > 1 || !a.Gauge.RecordsHistory() { // a batch has started before its function had history
		a.Writes = ring.Skip(a.Writes, n)
	} else if err := a.addEntry(&ring, m, e, h, record); err != nil {
		return err
	}
	if len(a.Writes) == first {
		return nil
	}
	if a.Gauge.Near() && a.Gauge.RecordsHistory() { // so that one batch cannot record far beyond the limit
		a.Gauge.Spend(SizeOf(a.Writes[first:]))
	}
	return a.Flush(first)
}

// addEntry appends the writes for e, which replaces an earlier failure of the same message.
func (a *Applier) addEntry(ring *history.Ring, m *functions.Message, e *history.Entry, h *plan.History, record *capture.Record) error {
	head, limit := &ring.Head, h.HistoryLimit
	if at := record.Expires(); at != 0 {
		limit.KeepFor = time.Duration(min(limit.KeepFor.Milliseconds(), at-a.Scope.Now)) * time.Millisecond
	}
	e.Replayed = a.Scope.HeldAt != 0 && (m.Kind != functions.KindRequest || functions.Ext(m.Ext, tags.Replayed) != nil)
	e.Interrupted = head.Period != 0 && head.Period != h.Period
	repeats := e.Outcome == history.Failed && head.Failing == fingerprint(m) && !e.Interrupted
	head.Period, head.Failing = h.Period, 0
	if record.Ending() == capture.Retried {
		head.Failing = fingerprint(m)
	}
	var stored []byte
	var err error
	if repeats {
		stored, err = a.readEntry(ring.Key(head.Newest))
	}
	if stored == nil {
		a.Writes = ring.Add(a.Writes, e, limit)
		return err
	}
	last, err := history.Parse(stored)
	if err != nil {
		return err
	}
	e.Failures, e.FirstFailure, e.Skipped, e.Interrupted = last.Failures+1, last.FirstFailure, last.Skipped, last.Interrupted
	a.Writes = ring.Replace(a.Writes, e, limit)
	return nil
}

// readEntry returns the value of an entry, or nil.
func (a *Applier) readEntry(key statestore.Entry) ([]byte, error) {
	entries := []statestore.Entry{key}
	if err := a.State.Read(a.Scope.Now, entries); err != nil || !entries[0].Present {
		return nil, err
	}
	return entries[0].Value, nil
}

// isIdle reports whether an invocation has done no more than reply.
func isIdle(e *history.Entry) bool {
	return len(e.States) == 0 && !slices.ContainsFunc(e.Effects, func(effect wire.Effect) bool { return effect.Kind != "reply" })
}

// fingerprint is never 0. A message that is retried runs next for its key, unless an operator drops it
// or a quota postpones it, so this only has to tell it from the one that runs instead.
func fingerprint(m *functions.Message) uint64 {
	b := binary.LittleEndian.AppendUint64([]byte{byte(m.Kind)}, uint64(m.Time))
	b = binary.LittleEndian.AppendUint64(b, functions.Hash(m.Value))
	return functions.Hash(append(append(b, m.SenderKey...), abi.Coordinates(m.Ext)...)) | 1
}
