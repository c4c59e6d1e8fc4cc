package executor

import (
	"errors"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/sdk/window"
)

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
		if err == nil && len(w.bridges) > 0 {
			err = w.mergeSessions(module)
		}
		if err = errors.Join(err, w.store.err); err != nil {
			return err
		}
		w.store.memory.Recycle()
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
			deliver, err := w.rewrite(o, m)
			if w.store.err = errors.Join(w.store.err, err); deliver {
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
			if t <= o.Watermark {
				w.notePartlyLate(o, m, t)
			}
			slot.Room--
			b.Add(m, g.Hash)
		}
		taken |= 1 << at
	}
	return taken
}

// rewrite addresses a late message to the late handler, and turns a timer or a reference into its
// firing. It reports whether there is a message to deliver.
func (w *windower) rewrite(o *window.Operator, m *functions.Message) (bool, error) {
	if addsToPane(m) {
		w.divertLate(m)
		return true, nil
	}
	if id := keptID(m); id != 0 {
		if found, err := w.expand(o, m, id); !found {
			return false, err
		}
		return w.admit(m)
	}
	if functions.Ext(m.Ext, functions.TagWindowTimer) == nil {
		return true, nil
	}
	s := &w.store
	timer, ok := window.ParseTimer(m.Value)
	if !ok {
		return false, fmt.Errorf("key group %d: corrupt window timer", s.group)
	}
	f := o.Expire(timer)
	if len(f.Parts) == 0 {
		return false, nil
	}
	at := len(s.memory)
	s.memory = f.AppendJSON(s.memory)
	m.Time, m.Ext, m.Value = f.Time(), fireExt, s.memory[at:]
	return w.admit(m)
}
