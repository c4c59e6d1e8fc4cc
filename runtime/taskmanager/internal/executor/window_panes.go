package executor

import (
	"fmt"
	"math"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
)

// maxPaneBytes limits an accumulator, or one message of a full window.
const maxPaneBytes = 4 << 20

// windower connects the window operator to guest calls. The guest sees the accumulator of a group's
// pane as an ordinary value state, whose reads and writes the windower redirects.
type windower struct {
	executor *Executor
	store    paneStore
	operator window.Operator
	cache    window.Cache
	pending  batch.Batch         // the messages that call divides into rounds
	bridges  []functions.Message // for the sessions that the current round has joined
	merging  *merge              // nil unless the current call is one

	// These fields describe the current call.
	adding uint64                         // a bit for each group that adds to a pane
	panes  [batch.MaxMessages]window.Pane // of those groups, before the call
	slots  [batch.MaxMessages]int         // where their accumulators are in invocation.entries
}

// windowerOf returns the task's windower, which it creates on first use.
func windowerOf(x *Executor) *windower {
	if x.windows == nil {
		x.windows = &windower{executor: x, store: paneStore{applier: &x.applier}}
	}
	return x.windows
}

// open returns the operator for a group's address, or nil if its function has no windows.
func (w *windower) open(b *batch.Batch, g *batch.Group) *window.Operator {
	return w.openAddress(b.First(g), g.Hash)
}

// openAddress is open for the address of a message, whose key has the given hash.
func (w *windower) openAddress(m *functions.Message, hash uint64) *window.Operator {
	s, o := w.store.applier.scope, &w.operator
	f := &s.Plan.Functions[m.Target]
	if f.Windows == nil {
		return nil
	}
	w.store.message, w.store.group, w.store.state = m, functions.GroupOf(hash, s.Groups), f.States[f.WindowState]
	o.Spec, o.Store, o.Now, o.Watermark = f.Windows, &w.store, s.Now, s.Watermark(m.Target)
	o.NarrowPanes = s.NarrowPanes
	o.Cache, w.cache.State, w.cache.Key = &w.cache, w.store.state, w.store.message.Key
	return o
}

// addsToPane reports whether a message for a window function goes to its default handler.
func addsToPane(m *functions.Message) bool {
	return m.Kind != functions.KindMigrate && abi.PseudoHeader(m.Ext, abi.HeaderHandler) == nil
}

// read reads a batch's states, with the accumulators of its panes.
func (w *windower) read(b *invocation) error {
	a, at := w.store.applier, 0
	w.adding = 0
	for i := range b.NumGroups {
		g := &b.Groups[i]
		f := &a.scope.Plan.Functions[g.Target]
		if o := w.open(&b.Batch, g); o != nil && addsToPane(b.First(g)) {
			w.adding |= 1 << i
			w.panes[i].Number, w.slots[i] = o.Locate(o.Time(b.First(g).Time)), at+f.WindowState
			w.store.locate(&b.entries[w.slots[i]], window.ID{Pane: w.panes[i].Number})
		}
		at += len(f.Reads)
	}
	if err := a.state.Read(a.scope.Now, b.entries); err != nil {
		return err
	}
	for i := range b.NumGroups {
		if w.adding&(1<<i) == 0 {
			continue
		}
		e, p := &b.entries[w.slots[i]], &w.panes[i]
		p.Parse(p.Number, e.Value)
		if e.Value = p.Data; a.scope.Plan.Functions[b.Groups[i].Target].Windows.Full {
			p.Data, e.Value, e.Present = w.store.memory.Keep(p.Data), nil, false // stage may follow a write
		}
	}
	b.states = valueBytes(b.entries)
	return w.store.err
}

// stage replaces a group's write to the window state by an update of its pane. The group's writes
// start at index first. An error fails the group.
func (w *windower) stage(b *invocation, group, first int) error {
	a, g := w.store.applier, &b.Groups[group]
	o := w.open(&b.Batch, g)
	if o == nil {
		return nil
	}
	u := window.Update{Count: int64(b.result.Done()), First: math.MaxInt64}
	if i := slices.IndexFunc(a.writes[first:], func(e statestore.Entry) bool { return e.State == w.store.state }); i >= 0 {
		u.Data = a.writes[first+i].Value
		a.writes = slices.Delete(a.writes, first+i, first+i+1)
	}
	if u.Count == 0 {
		return nil
	}
	if w.adding&(1<<group) == 0 {
		return w.stageHandler(o, b.First(g), u.Data, first)
	}
	from, at := len(w.store.memory), g.First
	for range u.Count {
		m := &b.Messages[at]
		u.First, u.Last, at = min(u.First, o.Time(m.Time)), max(u.Last, o.Time(m.Time)), b.Next[at]
		if o.Spec.Full {
			w.store.memory = window.AppendMessage(append(w.store.memory, ','), m.Value)
			u.Data = w.store.memory[from+1:]
		}
	}
	if len(u.Data) == 0 || len(u.Data) > maxPaneBytes {
		return fmt.Errorf("the window's accumulator or message has %d bytes; it must have 1 to %d", len(u.Data), maxPaneBytes)
	}
	o.Add(&w.panes[group], &u)
	if o.Bridged() {
		w.noteBridge(b.First(g))
	}
	return nil
}

// stageHandler is stage for a message that a named handler has accepted.
func (w *windower) stageHandler(o *window.Operator, m *functions.Message, accumulator []byte, first int) error {
	switch id := keptID(m); {
	case id != 0:
		o.Kept().Release(id)
	case w.merging != nil && len(accumulator) > 0 && len(accumulator) <= maxPaneBytes:
		o.Merge(&w.merging.earlier, &w.merging.later, accumulator)
		w.merging.done = true
	case w.droppedRedrive(o.Spec, m, first):
		return errDroppedLate
	}
	return nil
}
