package windows

import (
	"errors"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// Run runs a module's batch in rounds. In each round, an address of a window function
// either adds messages to one pane or handles one other message. Timers and late messages become
// messages for the fire and late handlers, which are retried and dead-lettered like any other.
func (w *Driver) Run(module int) error {
	b := w.task.Executor.Batch(module)
	w.pending = *b
	for left := uint64(1)<<b.Len - 1; left != 0; {
		b.Reset()
		b.Isolated, *w.task.Writes = w.pending.Isolated, (*w.task.Writes)[:0]
		w.task.Timers.Recycle()
		for i := 0; i < w.pending.NumGroups && !b.Full(); i++ {
			left &^= w.takeRound(b, &w.pending.Groups[i], left)
		}
		w.task.Scope.Changed()
		err := w.task.State.Write(*w.task.Writes)
		if err == nil && w.store.err == nil && b.Len > 0 {
			err = w.task.Executor.RunBatch(module)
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
func (w *Driver) takeRound(b *batch.Batch, g *batch.Group, left uint64) (taken uint64) {
	pending := &w.pending
	o := w.open(pending, g)
	var slot window.Slot
	for at := g.First; at >= 0; at = pending.Next[at] {
		switch m := &pending.Messages[at]; {
		case left&(1<<at) == 0 || w.task.Queue.ParkIfBlocked(m):
		case o == nil:
			b.Add(m, g.Hash)
		case m.Kind == functions.KindSend && len(m.Ext) > 0 && w.chains.intercept(m):
		case !AddsToPane(m) || o.Late(o.Time(m.Time)):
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
func (w *Driver) rewrite(o *window.Operator, m *functions.Message) (bool, error) {
	if AddsToPane(m) {
		w.divertLate(m)
		return true, nil
	}
	if id := KeptID(m); id != 0 {
		if found, err := w.expand(o, m, id); !found {
			return false, err
		}
		return w.admit(m)
	}
	if functions.Ext(m.Ext, functions.TagWindowTimer) == nil {
		return true, nil
	}
	if from := originOf(m); from.forwarding == window.Provisional {
		return false, w.chains.settle(o, m, from)
	}
	s := &w.store
	timer, ok := window.ParseTimer(m.Value)
	if !ok {
		return false, fmt.Errorf("key group %d: corrupt window timer", s.group)
	}
	if timer.Action == window.Cleanup {
		w.chains.retire(o, timer.At)
	}
	f := o.Expire(timer)
	if len(f.Parts) == 0 {
		return false, nil
	}
	at := len(s.memory)
	s.memory = f.AppendJSON(s.memory)
	m.Time, m.Value = f.Time(), s.memory[at:]
	m.Ext = w.chains.firingExt(o, m, &f)
	return w.admit(m)
}

// maxMerges limits the merges that one message causes. Only a session that began without a merge
// handler needs more than two, and later messages continue the work.
const maxMerges = 64

var mergeExt = abi.AppendHeader(nil, abi.HeaderHandler, abi.HandlerMerge)

// merge is a call of the merge handler.
type merge struct {
	earlier, later window.Pane
	done           bool
}

// noteBridge arranges to merge the accumulators of the session to which m was added.
func (w *Driver) noteBridge(m *functions.Message) {
	if w.task.Scope.Plan.Functions[m.Target].Access(abi.HandlerMerge) == abi.AccessInternal {
		w.bridges = append(w.bridges, functions.Message{
			Target: m.Target, Sender: m.Target, Kind: functions.KindSend, Time: m.Time, Key: m.Key, SenderKey: m.Key, Ext: mergeExt,
		})
	}
}

// mergeSessions combines the accumulators of the sessions that a round has joined. These calls are
// never queued or retried, because a session with several accumulators has the same result.
func (w *Driver) mergeSessions(module int) error {
	defer func() { w.bridges, w.merging = w.bridges[:0], nil }()
	b := w.task.Executor.Batch(module)
	for i := range w.bridges {
		m := &w.bridges[i]
		for range maxMerges {
			o := w.openAddress(m, functions.Hash(m.Key))
			earlier, later, ok := o.Unmerged(o.Time(m.Time))
			if !ok || len(earlier.Data)+len(later.Data) > maxPaneBytes {
				break
			}
			w.merging, m.Value = &merge{earlier: earlier, later: later}, window.AppendMerge(m.Value[:0], &earlier, &later)
			b.Reset()
			b.Add(m, functions.Hash(m.Key))
			if err := w.task.Executor.RunMerge(module); err != nil {
				return err
			}
			if !w.merging.done {
				break
			}
		}
	}
	return nil
}

// ErrDroppedLate is the result of staging a redriven message that a window has dropped.
var ErrDroppedLate = errors.New("the window has expired")

// divertLate counts a message whose windows have expired, and addresses it to the late handler.
func (w *Driver) divertLate(m *functions.Message) {
	s, at := w.task.Scope, len(w.store.memory)
	if !keyed.Redriven(m) { // a redrive reports its own outcome, and may be repeated
		s.Totals.AddLate(string(s.Plan.Functions[m.Target].NameBytes), 1)
		if w.keepsLate(m) && !w.task.Executor.KeepLate(m, "late for its window: "+lateness(s, m)) {
			s.Totals.AddLateNotKept(string(s.Plan.Functions[m.Target].NameBytes), 1)
			w.warnings.droppedLate(m, "it is not kept, because the late records are at their limit; redrive or delete them with weir dlq")
		}
	}
	w.store.memory = window.AppendLateExt(w.store.memory, m.Ext)
	m.Ext = w.store.memory[at:]
}

// keepsLate reports whether the target of m keeps its late messages for a redrive.
func (w *Driver) keepsLate(m *functions.Message) bool {
	f := &w.task.Scope.Plan.Functions[m.Target]
	return f.Edition.KeepsLateRecords() && !f.Windows.HandlesLate
}

// dropped reports whether m is a message that the late handler has ignored. Every
// window function has that handler, and older modules do not declare whether it is the user's. The
// invocation's writes start at index first.
func (w *Driver) dropped(spec *abi.Windows, m *functions.Message, first int) bool {
	return hasHandler(m, abi.HandlerLate) && !spec.HandlesLate &&
		len(*w.task.Writes) == first && !w.task.Executor.HasEffects()
}

// DropsAsLate reports whether a function drops a message with this event time because its windows
// have expired. It reads no state, so it cannot see an open session that reaches back to that time.
func DropsAsLate(s *scope.Scope, target uint16, eventTime int64) bool {
	o := window.Operator{Spec: s.Plan.Functions[target].Windows, Watermark: s.Watermark(target)}
	return o.Spec != nil && (!o.Spec.HandlesLate && o.Expired(o.Time(eventTime)) || o.PartlyExpired(o.Time(eventTime)))
}

// notePartlyLate records a redrive that joins an open window, but also belongs to an expired one.
func (w *Driver) notePartlyLate(o *window.Operator, m *functions.Message, t int64) {
	if keyed.Redriven(m) && o.PartlyExpired(t) {
		w.task.Executor.NoteLate(m)
	}
}
