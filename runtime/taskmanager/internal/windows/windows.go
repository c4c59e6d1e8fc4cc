// Package windows connects the window operator of sdk/window to a task; see Driver.
package windows

import (
	"fmt"
	"math"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plain"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
)

// maxPaneBytes limits an accumulator, or one message of a full window.
const maxPaneBytes = 4 << 20

// Driver runs the window functions of one task, on the task's goroutine.
//
// The guest sees the accumulator of one pane as an ordinary value state. Run therefore divides a
// batch into rounds in which each address uses one pane, and runs each round with a plain.Driver.
// As its plain.Adapter, it redirects that state to the pane, and keeps a failed firing in the state
// until it is redriven. A key's panes are stored like the entries of a map:
//
//	window state | key | pane number | chunk  →  times, and the accumulator or messages
type Driver struct {
	effects.Task
	effects  *effects.Applier
	guest    *guest.Runner
	handlers *plain.Driver
	store    paneStore
	bounded  boundedStore
	operator window.Operator
	cache    window.Cache
	pending  batch.Batch         // the messages that Run divides into rounds
	passes   batch.Batch         // those of the current round that belong to final passes
	bridges  []functions.Message // for the sessions that the current round has joined
	merging  *merge              // nil unless the current call is one
	warnings warnings
	chains   firings.Chains
	expired  expiry // the last that noteExpiry has recorded
	began    bool   // Run has called Chains.Begin

	// These fields describe the current call.
	adding uint64                         // a bit for each group that adds to a pane
	panes  [batch.MaxMessages]window.Pane // of those groups, before the call
	slots  [batch.MaxMessages]int         // where their accumulators are in the entries of Read
}

// New returns a Driver. It caches panes, so a new plan needs a new Driver.
func New(a *effects.Applier, r *guest.Runner) *Driver {
	w := &Driver{Task: a.Task, effects: a, guest: r, chains: a.Chains(), store: paneStore{effects: a}}
	w.warnings = warnings{task: &w.Task, last: map[warningKey]warningTimes{}}
	w.handlers = plain.New(a, r, w)
	return w
}

// open returns the operator for a group's address, or nil if its function has no windows.
func (w *Driver) open(b *batch.Batch, g *batch.Group) *window.Operator {
	return w.openAddress(b.First(g), g.Hash)
}

// openAddress is open for the address of a message, whose key has the given hash.
func (w *Driver) openAddress(m *functions.Message, hash uint64) *window.Operator {
	s, o := w.Scope, &w.operator
	f := &s.Plan.Functions[m.Target]
	if f.Windows == nil {
		return nil
	}
	w.store.message, w.store.group, w.store.state = m, functions.GroupOf(hash, s.Groups), f.States[f.WindowState]
	o.Spec, o.Store, o.Now, o.Watermark = f.Windows, &w.store, s.Now, s.Watermark(m.Target)
	o.NarrowPanes, o.Finals = s.FlatMaps.Load(), f.Windows.Final || f.Edition.CountsFiringsOnce()
	if f.Windows.Kind == abi.WindowSession && !f.Windows.Full && !o.NarrowPanes {
		s.PagedMaps = true
	}
	o.Cache, w.cache.State, w.cache.Key = &w.cache, w.store.state, w.store.message.Key
	return o
}

// Read reads a batch's states, with the accumulators of its panes.
func (w *Driver) Read(b *batch.Batch, entries []statestore.Entry) error {
	at := 0
	w.adding, b.Blank = 0, 0
	for i := range b.NumGroups {
		g := &b.Groups[i]
		f := &w.Scope.Plan.Functions[g.Target]
		if o := w.open(b, g); o != nil && firings.AddsToPane(b.First(g)) {
			w.adding |= 1 << i
			w.panes[i].Number, w.slots[i] = o.Locate(o.Time(b.First(g).Time)), at+f.WindowState
			w.store.locate(&entries[w.slots[i]], window.ID{Pane: w.panes[i].Number})
		}
		if firings.MayBeMarked(b.First(g)) && w.chains.Blank(b.First(g)) {
			b.Blank |= 1 << i
		}
		at += len(f.Reads)
	}
	if err := w.guest.ReadStates(b, entries); err != nil {
		return err
	}
	if b.Blank != 0 {
		w.hideStates(b, entries)
	}
	for i := range b.NumGroups {
		if w.adding&(1<<i) == 0 {
			continue
		}
		e, p := &entries[w.slots[i]], &w.panes[i]
		p.Parse(p.Number, e.Value)
		if e.Value = p.Data; w.Scope.Plan.Functions[b.Groups[i].Target].Windows.Full {
			p.Data, e.Value, e.Present = w.store.memory.Keep(p.Data), nil, false // stage may follow a write
		}
	}
	return w.store.err
}

// Stage implements plain.Adapter.
func (w *Driver) Stage(b *batch.Batch, group, done, first int) (discarded bool, err error) {
	if discarded, err = w.screenGroup(b, group, done, first); err != nil {
		return false, err
	}
	return discarded, w.stagePane(b, group, done, first)
}

// stagePane replaces a group's write to the window state by an update of its pane.
func (w *Driver) stagePane(b *batch.Batch, group, done, first int) error {
	g := &b.Groups[group]
	o := w.open(b, g)
	if o == nil {
		return nil
	}
	u := window.Update{Count: int64(done), First: math.MaxInt64}
	if i := slices.IndexFunc(w.effects.Writes[first:], func(e statestore.Entry) bool { return e.State == w.store.state }); i >= 0 {
		u.Data = w.effects.Writes[first+i].Value
		w.effects.Writes = slices.Delete(w.effects.Writes, first+i, first+i+1)
	}
	if u.Count == 0 {
		return nil
	}
	if w.adding&(1<<group) == 0 {
		return w.stageHandler(o, b.First(g), u.Data, first)
	}
	from, at := len(w.store.memory), g.First
	var m *functions.Message
	for range u.Count {
		m = &b.Messages[at]
		u.First, u.Last, at = min(u.First, o.Time(m.Time)), max(u.Last, o.Time(m.Time)), b.Next[at]
		if o.Spec.Full {
			w.store.memory = window.AppendMessage(append(w.store.memory, ','), m.Value)
			u.Data = w.store.memory[from+1:]
		}
	}
	if len(u.Data) == 0 || len(u.Data) > maxPaneBytes {
		return fmt.Errorf("the window's accumulator or message has %d bytes; it must have 1 to %d", len(u.Data), maxPaneBytes)
	}
	w.store.added = m
	o.Add(&w.panes[group], &u)
	w.store.added = nil
	if o.Bridged() {
		w.noteBridge(b.First(g))
	}
	return nil
}

// stageHandler is stagePane for a message that a named handler has accepted.
func (w *Driver) stageHandler(o *window.Operator, m *functions.Message, accumulator []byte, first int) error {
	switch id := firings.KeptID(m); {
	case id != 0:
		o.Kept().Release(id)
	case w.merging != nil && len(accumulator) > 0 && len(accumulator) <= maxPaneBytes:
		o.Merge(&w.merging.earlier, &w.merging.later, accumulator)
		w.merging.done = true
	case w.dropped(o.Spec, m, first):
		if keyed.Redriven(m) {
			return errDroppedLate
		}
		if !w.keepsLate(m) {
			w.warnings.droppedLate(m, "raise the window's allowed lateness or add a late callback")
		}
	}
	return nil
}
