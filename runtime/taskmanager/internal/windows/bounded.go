package windows

import (
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/sdk/window"
)

// smallFiringBytes may be read and assembled without asking the memory budget, whose margins cover it.
const smallFiringBytes = 1 << 20

// purpose says what a boundedStore does with changes after it has dropped contents.
type purpose uint8

const (
	measuring    purpose = iota // it discards them, because the operation will be repeated
	skipping                    // it makes them
	transferring                // it only leaves the removal of panes to a transfer
)

// boundedStore is a window.Store that holds at most smallFiringBytes of a window's contents. Beyond
// that, it measures them in pieces, and returns empty chunks and panes without Data. The operator
// needs no contents to decide what a timer does.
type boundedStore struct {
	*paneStore
	operator *window.Operator
	purpose  purpose

	read       int            // bytes of contents; a pane may be read several times
	chunkBytes int            // it stops reading chunks after maxFiringBytes
	dropped    map[int64]int  // the size of the Data that a pane lacks
	removed    map[int64]bool // the panes to remove after a transfer
}

// bound makes o use a new boundedStore.
func (w *Driver) bound(o *window.Operator, p purpose) *boundedStore {
	w.bounded = boundedStore{paneStore: &w.store, operator: o, purpose: p}
	o.Store = &w.bounded
	return &w.bounded
}

// exceeded reports whether contents were dropped.
func (s *boundedStore) exceeded() bool { return s.read > smallFiringBytes }

func (s *boundedStore) discards() bool { return s.purpose == measuring && s.exceeded() }

// Read implements window.Store.
func (s *boundedStore) Read(values [][]byte, from window.ID, n int) [][]byte {
	for start := len(values); len(values) < start+n; {
		done := len(values) - start
		if from.Chunk > 0 && (s.purpose == transferring || s.chunkBytes > maxFiringBytes) {
			return append(values, make([][]byte, n-done)...)
		}
		values = s.readSome(values, from.Plus(done), n-done)
		for i := start + done; i < len(values); i++ {
			if values[i] != nil {
				values[i] = s.count(from.Plus(i-start), values[i])
			}
		}
	}
	return values
}

// count measures an entry, and returns the part of its value to hold.
func (s *boundedStore) count(id window.ID, value []byte) []byte {
	s.read += len(value)
	if id.Chunk > 0 {
		s.chunkBytes += len(value)
	}
	switch {
	case !s.exceeded() || id.Internal(s.operator.Spec):
		return value
	case id.Chunk > 0:
		return nil
	}
	var p window.Pane
	p.Parse(id.Pane, value)
	if s.dropped == nil {
		s.dropped = map[int64]int{}
	}
	s.dropped[id.Pane] = len(p.Data)
	return p.AppendHeader(nil)
}

// dataBytes returns the stored size of the Data of a pane that s has read.
func (s *boundedStore) dataBytes(p *window.Pane) int { return max(len(p.Data), s.dropped[p.Number]) }

// Write implements window.Store.
func (s *boundedStore) Write(id window.ID, value []byte) {
	switch {
	case s.discards():
	case s.purpose == transferring && value == nil && !id.Kept() && !id.Internal(s.operator.Spec):
		s.removed[id.Pane] = true
	default:
		s.paneStore.Write(id, value)
	}
}

// SetTimer implements window.Store.
func (s *boundedStore) SetTimer(t window.Timer, clock window.Clock, due int64) {
	if !s.discards() {
		s.paneStore.SetTimer(t, clock, due)
	}
}

// CancelTimer implements window.Store.
func (s *boundedStore) CancelTimer(t window.Timer) {
	if !s.discards() {
		s.paneStore.CancelTimer(t)
	}
}

// fire is Operator.Expire with a check of the window's size. If the error is a shortage, the timer has
// had no effect. With any other, the firing lacks its contents, and needs beginTransfers.
func (w *Driver) fire(o *window.Operator, timer window.Timer) (f window.Firing, unfit error) {
	defer func() { o.Store = &w.store }()
	first, s := len(w.effects.Writes), w.bound(o, measuring)
	if f = o.Expire(timer); !s.exceeded() {
		return f, nil
	}
	w.effects.Writes = w.effects.Writes[:first]
	w.cache, o.Cache = window.Cache{}, nil // it may have taken panes without their Data
	if len(f.Parts) == 0 {                 // nothing needs the contents
		w.bound(o, skipping)
		return o.Expire(timer), nil
	}
	size := s.chunkBytes
	for i := range f.Panes {
		size += s.dataBytes(&f.Panes[i])
	}
	switch unfit = w.reserve(size); {
	case unfit == nil:
		o.Store = &w.store
	case guest.IsShortage(unfit):
		return window.Firing{}, unfit
	case w.Scope.NoTransfers.Load(): // assemble it whole, as older releases do; admit checks its size
		o.Store, unfit = &w.store, nil
	default:
		w.bound(o, transferring).removed = map[int64]bool{}
	}
	return o.Expire(timer), unfit
}

// reserve gets the memory to assemble a firing, or returns why it cannot run.
func (w *Driver) reserve(size int) error {
	if size > maxFiringBytes {
		return errOversized
	}
	return w.guest.AdmitInput(size)
}
