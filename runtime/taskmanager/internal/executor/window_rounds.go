package executor

import (
	"errors"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/sdk/window"
)

// letterBytes is the size of the pieces in which an oversized window is dead-lettered. It is half
// of Kafka's default record limit.
const letterBytes = 512 << 10

// call runs a module's batch in rounds. In each round, an address of a window function
// either adds messages to one pane or handles one other message. Timers and late messages become
// messages for the fire and late handlers, which are retried and dead-lettered like any other.
func (w *windower) call(module int) error {
	x, b := w.executor, &w.executor.batches[module]
	w.pending = b.Batch
	for left := uint64(1)<<b.Len - 1; left != 0; {
		b.Reset()
		b.Isolated, x.applier.writes = w.pending.Isolated, x.applier.writes[:0]
		x.timers.Recycle()
		for i := 0; i < w.pending.NumGroups && !b.Full(); i++ {
			left &^= w.takeRound(b, &w.pending.Groups[i], left)
		}
		x.scope.Changed()
		err := x.state.Write(x.applier.writes)
		if err == nil && w.store.err == nil && b.Len > 0 {
			err = x.callBatch(module)
		}
		if err = errors.Join(err, w.store.err); err != nil {
			return err
		}
		w.store.memory.recycle()
	}
	return nil
}

// takeRound moves a group's next messages to b. left and taken have a bit for each pending message.
func (w *windower) takeRound(b *invocation, g *batch.Group, left uint64) (taken uint64) {
	pending := &w.pending
	o := w.open(pending, g)
	var slot window.Slot
	for at := g.First; at >= 0; at = pending.Next[at] {
		switch m := &pending.Messages[at]; {
		case left&(1<<at) == 0 || w.executor.queue.ParkIfBlocked(m):
		case o == nil:
			b.Add(m, g.Hash)
		case !addsToPane(m) || o.Late(o.Time(m.Time)):
			if slot.To != 0 {
				return taken
			}
			if w.rewrite(o, m) {
				b.Add(m, g.Hash)
			}
			return taken | 1<<at
		default:
			t := o.Time(m.Time)
			if slot.To == 0 {
				slot = o.Assign(t)
			}
			if t < slot.From || t >= slot.To || slot.Room == 0 {
				continue
			}
			slot.Room--
			b.Add(m, g.Hash)
		}
		taken |= 1 << at
	}
	return taken
}

// rewrite addresses a late message to the late handler, and turns a timer into its firing. It
// reports whether there is a message to deliver.
func (w *windower) rewrite(o *window.Operator, m *functions.Message) bool {
	s := &w.store
	at := len(s.memory)
	if addsToPane(m) {
		s.memory = window.AppendLateExt(s.memory, m.Ext)
		m.Ext = s.memory[at:]
		return true
	}
	if functions.Ext(m.Ext, functions.TagWindowTimer) == nil {
		return true
	}
	timer, ok := window.ParseTimer(m.Value)
	if !ok {
		s.err = errors.Join(s.err, fmt.Errorf("key group %d: corrupt window timer", s.group))
		return false
	}
	f := o.Expire(timer)
	if len(f.Parts) == 0 {
		return false
	}
	m.Time, m.Ext = f.Time(), fireExt
	if partsWithin(f.Parts, maxSentBytes) < len(f.Parts) {
		s.err = errors.Join(s.err, w.failOversized(*m, f))
		return false
	}
	at = len(s.memory)
	s.memory = f.AppendJSON(s.memory)
	m.Value = s.memory[at:]
	return true
}

// failOversized dead-letters the contents of a window that does not fit in a message.
func (w *windower) failOversized(m functions.Message, f window.Firing) error {
	cause := fmt.Sprintf("the window is larger than the limit of %d bytes, and this is one piece of it; use shorter windows or a smaller accumulator", maxSentBytes)
	for rest := f.Parts; len(rest) > 0; rest = rest[len(f.Parts):] {
		f.Parts = rest[:max(partsWithin(rest, letterBytes), 1)]
		m.Value, m.Attempts = f.AppendJSON(nil), 0
		if err := w.executor.failAttempt(&m, cause, true); err != nil {
			return err
		}
	}
	return nil
}

// partsWithin returns how many leading parts fit in the given size.
func partsWithin(parts [][]byte, size int) int {
	for i, part := range parts {
		if size -= len(part) + 1; size < 0 {
			return i
		}
	}
	return len(parts)
}
