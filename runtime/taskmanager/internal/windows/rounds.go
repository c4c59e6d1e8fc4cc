package windows

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plain"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// Run runs a module's batch in rounds. In each round, an address of a window function
// either adds messages to one pane or handles one other message. Timers and late messages become
// messages for the fire and late handlers, which are retried and dead-lettered like any other.
func (w *Driver) Run(module int, call *plain.Invocation) error {
	if !w.began {
		w.began = true
		w.chains.Begin()
	}
	b := &call.Batch
	w.pending = *b
	for left := uint64(1)<<b.Len - 1; left != 0; {
		b.Reset()
		w.passes.Reset()
		b.Isolated = w.pending.Isolated
		w.effects.Begin()
		for i := 0; i < w.pending.NumGroups && !b.Full() && !w.passes.Full(); i++ {
			left &^= w.takeRound(b, &w.pending.Groups[i], left)
		}
		err := w.effects.Flush(0)
		if err == nil && w.store.err == nil && b.Len > 0 {
			err = w.handlers.Run(module, call)
		}
		if err == nil && len(w.bridges) > 0 {
			err = w.mergeSessions(module, call)
		}
		if err == nil && w.store.err == nil && w.passes.Len > 0 {
			*b = w.passes
			w.guest.Mute(true)
			err = w.handlers.Run(module, call)
			w.guest.Mute(false)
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
		m := &pending.Messages[at]
		if left&(1<<at) == 0 || w.Queue.ParkIfBlocked(m) {
			taken |= 1 << at
			continue
		}
		switch mark := w.chains.MarkOf(m); {
		case o == nil && !mark.Stage.Alone():
			b.Add(m, g.Hash)
		case o == nil || !firings.AddsToPane(m) || !w.accepts(o, m, mark):
			if b.Has(m, g.Hash) {
				return taken
			}
			w.takeAlone(b, o, m, g.Hash)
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

// accepts reports whether a message for the default handler goes to a pane. The result of another
// window must be in time for all of its windows.
func (w *Driver) accepts(o *window.Operator, m *functions.Message, mark window.Mark) bool {
	t := o.Time(m.Time)
	switch {
	case mark.Obstacle != window.NoObstacle || mark.Stage.Previews(), t <= o.Watermark && w.chains.StaysExpired(m.Target, t):
		return false
	case mark.Stage > window.Repeated:
		return !o.Late(t) && !o.PartlyExpired(t)
	case mark.Stage != window.Unmarked:
		w.chains.NoteAdded(mark)
	}
	if mark.Stage == window.Repeated {
		w.warnings.chained(mark.From, m)
	}
	return !o.Late(t)
}

// takeAlone makes m the only message of its address in this round. o is nil for an ordinary function.
func (w *Driver) takeAlone(b *batch.Batch, o *window.Operator, m *functions.Message, hash uint64) {
	if o != nil {
		deliver, err := w.rewrite(o, m)
		if w.store.err = errors.Join(w.store.err, err); !deliver {
			return
		}
	}
	if firings.MayBeMarked(m) && w.chains.Inherited(m).Stage == window.Pass {
		b = &w.passes
	}
	b.Add(m, hash)
}

// rewrite addresses a late message to the late handler, and turns a timer or a reference into its
// firing. It reports whether there is a message to deliver.
func (w *Driver) rewrite(o *window.Operator, m *functions.Message) (bool, error) {
	switch mark := w.chains.MarkOf(m); {
	case !firings.AddsToPane(m):
	case mark.Obstacle != window.NoObstacle:
		return false, w.effects.DeadLetter(m, w.chains.Refuse(mark, m.Target))
	case mark.Stage.Previews() && m.Kind == functions.KindSend: // sent before the function had windows
		return false, nil
	default:
		w.divertLate(m)
		return true, nil
	}
	if isTransfer(m) {
		return false, w.continueTransfer(o, m)
	}
	if id := firings.KeptID(m); id != 0 {
		if found, err := w.expand(o, m, id); !found {
			return false, err
		}
		return w.admit(m)
	}
	if functions.Ext(m.Ext, functions.TagWindowTimer) != nil {
		return w.expire(o, m)
	}
	if w.incomplete(m) {
		return w.admit(m)
	}
	return true, nil
}

// expire is rewrite for a timer.
func (w *Driver) expire(o *window.Operator, m *functions.Message) (bool, error) {
	timer, ok := window.ParseTimer(m.Value)
	if !ok {
		return false, fmt.Errorf("key group %d: corrupt window timer", w.store.group)
	}
	if timer.Action == window.Cleanup {
		o.Finals = o.Finals || w.chains.ClosedInEdition2(m.Target, timer.At)
	}
	f, unfit := w.fire(o, timer)
	if guest.IsShortage(unfit) {
		w.Queue.Park(m, w.Scope.Steady+w.guest.ShortageDelay().Milliseconds())
		return false, nil
	}
	w.noteExpiry(o, m.Target, timer, &f)
	if len(f.Parts) == 0 {
		return false, nil
	}
	if unfit != nil {
		w.beginTransfers(o, m, f, unfit)
		return false, nil
	}
	final := *m
	mark, needed := w.chains.FiringMark(m.Target, &f)
	if needed {
		w.address(m, f, f.Timing%window.Cleanup, mark) // a pass is on time
	}
	if o.Spec.Final && f.Last(o.Spec) {
		w.address(&final, f, window.Cleanup, w.chains.FinalMark(m.Target, &f))
		if err := w.queueFinal(o, &final); err != nil {
			return false, err
		}
	}
	if !needed {
		return false, nil
	}
	return w.admit(m)
}

// noteExpiry records the end of a window that has just expired. All keys share their windows' ends, so
// it skips a repetition.
func (w *Driver) noteExpiry(o *window.Operator, function uint16, timer window.Timer, f *window.Firing) {
	e := expiry{function, f.End}
	if timer.Action == window.Cleanup {
		e.end = timer.At
	}
	if e != w.expired && o.Spec.EventTime() && e.end-1+window.Lag(o.Spec) <= o.Watermark {
		w.expired = e
		w.chains.NoteExpiry(function, e.end)
	}
}

// expiry identifies the windows of a function that end at the same time.
type expiry struct {
	function uint16
	end      int64
}

// firingOverhead covers the bounds and the mark of a firing, so that its buffer grows only once.
const firingOverhead = 512

// address turns a timer into a message for the fire handler.
func (w *Driver) address(m *functions.Message, f window.Firing, timing window.Action, mark window.Mark) {
	s, at := &w.store, len(w.store.memory)
	ext := fireExt
	if w.Scope.Secret != nil {
		ext = identity.InheritEra(w.identify(m, &f).At(int64(timing)).Replace(ext), m.Ext)
	}
	f.Timing = timing
	size := 0
	for _, part := range f.Parts {
		size += len(part) + 1
	}
	s.memory = f.AppendJSON(slices.Grow(s.memory, size+firingOverhead))
	m.Time, m.Value, m.Ext = f.Time(), s.memory[at:], ext
	if mark.Stage != window.Unmarked {
		at = len(s.memory)
		s.memory = firings.AppendMark(append(s.memory, ext...), mark)
		m.Ext = slices.Clip(s.memory[at:])
	}
}

// queueFinal delivers the message for the final callback, which follows the window's last firing.
func (w *Driver) queueFinal(o *window.Operator, m *functions.Message) error {
	if len(m.Value) > firings.LetterBytes {
		if err := w.keep(o, m); err != nil {
			return err
		}
		m.Value = nil
	}
	w.effects.Deliver(m)
	return nil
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
	if w.Scope.Plan.Functions[m.Target].Access(abi.HandlerMerge) == abi.AccessInternal {
		w.bridges = append(w.bridges, functions.Message{
			Target: m.Target, Sender: m.Target, Kind: functions.KindSend, Time: m.Time, Key: m.Key, SenderKey: m.Key, Ext: mergeExt,
		})
	}
}

// mergeSessions combines the accumulators of the sessions that a round has joined. These calls are
// never queued or retried, because a session with several accumulators has the same result.
func (w *Driver) mergeSessions(module int, call *plain.Invocation) error {
	defer func() { w.bridges, w.merging = w.bridges[:0], nil }()
	for i := range w.bridges {
		m := &w.bridges[i]
		for range maxMerges {
			o := w.openAddress(m, functions.Hash(m.Key))
			earlier, later, ok := o.Unmerged(o.Time(m.Time))
			if !ok || len(earlier.Data)+len(later.Data) > maxPaneBytes {
				break
			}
			w.merging, m.Value = &merge{earlier: earlier, later: later}, window.AppendMerge(m.Value[:0], &earlier, &later)
			if err := w.handlers.RunOne(module, call, m); err != nil {
				return err
			}
			if !w.merging.done {
				break
			}
		}
	}
	return nil
}

// errDroppedLate is the result of staging a redriven message that a window has dropped.
var errDroppedLate = errors.New("the window has expired")

// divertLate counts a message whose windows have expired, and addresses it to the late handler.
func (w *Driver) divertLate(m *functions.Message) {
	s, at := w.Scope, len(w.store.memory)
	if !keyed.Redriven(m) { // a redrive reports its own outcome, and may be repeated
		s.Totals.AddLate(string(s.Plan.Functions[m.Target].NameBytes), 1)
		if w.keepsLate(m) && !w.Output.KeepLate(w.effects.LetterOf(m, "late for its window: "+firings.WhyLate(s, m)+w.chains.LateAdvice(m))) {
			s.Totals.AddLateNotKept(string(s.Plan.Functions[m.Target].NameBytes), 1)
			w.warnings.droppedLate(m, "it is not kept, because the late records are at their limit; redrive or delete them with weir dlq")
		}
	}
	if s.Secret != nil { // the late handler gets no coordinates
		m.Ext = w.Scope.Invocation(m).Replace(m.Ext)
	}
	w.store.memory = window.AppendLateExt(w.store.memory, m.Ext)
	m.Ext = w.store.memory[at:]
}

// keepsLate reports whether the target of m keeps its late messages for a redrive.
func (w *Driver) keepsLate(m *functions.Message) bool {
	f := &w.Scope.Plan.Functions[m.Target]
	return f.Edition.KeepsLateRecords() && !f.Windows.HandlesLate
}

// dropped reports whether m is a message that the late handler has ignored. Every
// window function has that handler, and older modules do not declare whether it is the user's. The
// invocation's writes start at index first.
func (w *Driver) dropped(spec *abi.Windows, m *functions.Message, first int) bool {
	return firings.IsLate(m) && !spec.HandlesLate &&
		len(w.effects.Writes) == first && len(w.effects.Staged()) == 0 && !w.effects.Maps.NeedsCommit()
}

// notePartlyLate records a redrive that joins an open window, but also belongs to an expired one.
func (w *Driver) notePartlyLate(o *window.Operator, m *functions.Message, t int64) {
	if keyed.Redriven(m) && o.PartlyExpired(t) {
		w.effects.NoteLate(m)
	}
}
