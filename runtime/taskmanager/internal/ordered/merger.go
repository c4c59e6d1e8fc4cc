package ordered

import (
	"container/heap"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/planted"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

const (
	// lookahead is the number of items among which a Merger looks for enough keys to fill a batch.
	lookahead = 1024
	// maxBlocked is the number of items behind retries at which a Merger takes no later ones.
	maxBlocked = 64 << 10
	// timerRank sorts after the priority of every message.
	timerRank = 0xFFFF
)

// Merger delivers the due messages and event-time timers of one ordered function.
//
// The index orders alarms only by time. So the Merger takes all alarms up to a horizon, and sorts them
// into one line for each key. A batch gets at most one item of a line, because its handler may set or
// cancel a timer that precedes the next one, or fail. Entries stay in the state until their turn, so
// the lines can always go back to the index.
type Merger struct {
	effects.Task
	effects *effects.Applier
	index   timers.EventIndex

	horizon  int64
	earliest int64 // no item is earlier
	items    int
	lines    map[uint64]*line // by hash
	ready    []*line          // in turn
	blocked  []*line          // their keys await a retry
	behind   int              // items in those lines, at least
	releases int              // Queue.Releases when they were last checked

	spareItems pool[item]
	spareLines pool[line]
	turn       []*line            // those of the current batch
	entries    []statestore.Entry // parallel to turn
	bytes      scratch.Arena      // backs the current batch
}

func newMerger(a *effects.Applier, index timers.EventIndex) *Merger {
	return &Merger{Task: a.Task, effects: a, index: index, horizon: functions.NoWatermark, earliest: timers.Never, lines: map[uint64]*line{}}
}

// Fill takes up to limit items whose turn has come, and returns their number. It adds those for the
// function to b, which must be empty and must run before the next call, and sends the others.
func (g *Merger) Fill(b *batch.Batch, limit int) (taken int, err error) {
	defer g.publish()
	g.unblock()
	if err := g.takeAlarms(); err != nil {
		return 0, err
	}
	g.chooseLines(min(limit, batch.MaxMessages))
	if len(g.turn) == 0 {
		return 0, nil
	}
	if err := g.State.Read(g.Scope.Now, g.entries); err != nil {
		return 0, err
	}
	g.bytes.Recycle()
	deleted := g.entries[:0]
	var d timers.Delayed
	for i, l := range g.turn {
		e, head := &g.entries[i], l.items[0]
		if !e.Present {
			continue
		}
		if err := d.Parse(e.Key, e.Value); err != nil {
			return 0, fmt.Errorf("key group %d: %w", e.Group, err)
		}
		if d.Due == head.due && d.Event { // otherwise the timer was replaced
			g.deliver(b, &d, l)
			e.Present, e.Value = false, nil
			deleted = append(deleted, *e)
		}
	}
	g.Scope.Changed()
	err = g.State.Write(deleted)
	g.advanceLines()
	return len(g.turn), err
}

// takeAlarms moves alarms from the index to the lines: all up to the horizon, and later ones until the
// lines can fill a batch.
func (g *Merger) takeAlarms() error {
	var room [batch.MaxMessages]timers.Alarm
	for {
		until := g.horizon
		if len(g.ready) < batch.MaxMessages && g.behind < maxBlocked && (len(g.ready) == 0 || g.items-g.behind < planted.Limit(lookahead, 2)) {
			until = g.Scope.Watermark(g.index.Function)
		}
		alarms := g.index.Next(until, room[:planted.Limit(len(room), 2)])
		if len(alarms) == 0 {
			return nil
		}
		g.horizon = max(g.horizon, alarms[len(alarms)-1].Due)
		g.Scope.Worked = true
		if err := g.addItems(alarms); err != nil {
			g.index.Requeue(alarms)
			return err
		}
	}
}

func (g *Merger) addItems(alarms []timers.Alarm) error {
	found, err := g.Timers.Find(g.State, g.Scope.Now, alarms)
	if err != nil {
		return err
	}
	var d timers.Delayed
	for _, f := range found {
		e := f.Entry
		if err := d.Parse(e.Key, e.Value); err != nil {
			return fmt.Errorf("key group %d: %w", e.Group, err)
		}
		if d.Due != alarms[f.Alarm].Due || !d.Event || d.Message.Sender != g.index.Function {
			continue
		}
		it := g.spareItems.get()
		it.due, it.number, it.size = d.Due, d.Number, len(e.Key)+len(e.Value)
		it.name, it.rank = append(it.name[:0], e.Key...), g.appendRank(it.rank[:0], &d)
		hash := functions.Hash(d.Message.SenderKey)
		l := g.lines[hash]
		if l == nil {
			l = g.spareLines.get()
			l.hash, l.group = hash, e.Group
			g.lines[hash], g.ready = l, append(g.ready, l)
		} else if g.isParked(l) {
			g.behind++
		}
		heap.Push(l, it)
		g.items, g.earliest = g.items+1, min(g.earliest, it.due)
	}
	return g.State.Trim()
}

// appendRank appends what orders d among the items of its key and time.
func (g *Merger) appendRank(b []byte, d *timers.Delayed) []byte {
	if !d.IsWaiting() {
		return append(binary.BigEndian.AppendUint16(b, timerRank), d.Token...)
	}
	var m functions.Message
	d.Unwrap(&m)
	var first []string
	if order := g.Scope.Plan.Functions[m.Target].Order; order != nil {
		first = order.Priority
	}
	handler, priority := abi.PseudoHeader(m.Ext, abi.HeaderHandler), 0
	for priority < len(first) && first[priority] != string(handler) {
		priority++
	}
	return g.AppendSource(binary.BigEndian.AppendUint16(b, uint16(priority)), &m)
}

func (g *Merger) isParked(l *line) bool {
	if g.Queue.ParkedBytes() == 0 {
		return false
	}
	function, key, _, _ := delayed.SplitKey(l.items[0].name)
	return g.Queue.IsParked(function, key)
}

// unblock makes the blocked lines ready if any retry has run since the last call.
func (g *Merger) unblock() {
	if g.releases == g.Queue.Releases() {
		return
	}
	g.releases, g.behind = g.Queue.Releases(), 0
	g.blocked = slices.DeleteFunc(g.blocked, func(l *line) bool {
		if g.isParked(l) {
			g.behind += len(l.items)
			return false
		}
		g.ready = append(g.ready, l)
		return true
	})
}

// chooseLines moves the lines of the next batch from ready to turn, and locates their first entries.
func (g *Merger) chooseLines(limit int) {
	g.turn, g.entries = g.turn[:0], g.entries[:0]
	n, size := 0, 0
	for ; n < len(g.ready) && len(g.turn) < limit && size < batch.MaxBytes; n++ {
		l := g.ready[n]
		if g.isParked(l) {
			g.blocked, g.behind = append(g.blocked, l), g.behind+len(l.items)
			g.Scope.Worked = true
			continue
		}
		head := l.items[0]
		size += head.size
		g.turn = append(g.turn, l)
		g.entries = append(g.entries, statestore.Entry{Group: l.group, State: functions.DelayedState, Hash: functions.Hash(head.name), Key: head.name})
	}
	if len(g.ready) <= 2*lookahead {
		g.ready = append(g.ready[:0], g.ready[n:]...)
	} else { // too long to copy for each batch
		g.ready = g.ready[n:]
	}
}

// advanceLines removes the first item from each line of the batch.
func (g *Merger) advanceLines() {
	for _, l := range g.turn {
		g.spareItems.put(heap.Pop(l).(*item))
		g.items--
		if len(l.items) > 0 {
			g.ready = append(g.ready, l)
			continue
		}
		delete(g.lines, l.hash)
		if cap(l.items) <= batch.MaxMessages {
			g.spareLines.put(l)
		}
	}
}

// deliver adds the message of d to b, or sends it if it is a timer for another address.
func (g *Merger) deliver(b *batch.Batch, d *timers.Delayed, l *line) {
	m := &b.Messages[b.Len]
	d.Unwrap(m)
	if c := &g.Scope.CatchUp; d.Due <= c.Ordered {
		m.Ext = c.Mark(m.Ext)
	}
	if m.Target != g.index.Function || string(m.Key) != string(d.Message.SenderKey) {
		g.effects.Deliver(m)
		return
	}
	// The watermark that the function sees must not depend on how far the job has read ahead.
	watermark := d.Due
	if d.IsWaiting() {
		watermark--
	} else if g.Scope.Watermark(m.Target) == functions.EndOfTime && d.Due >= g.index.LastWaiting(l.group) {
		watermark = functions.EndOfTime
	}
	m.Key, m.SenderKey, m.Value = g.bytes.Keep(m.Key), g.bytes.Keep(m.SenderKey), g.bytes.Keep(m.Value)
	from := len(g.bytes)
	g.bytes = functions.AppendExt(abi.AppendWatermark(append(g.bytes, m.Ext...), watermark), tags.InOrder, nil)
	m.Ext = slices.Clip(g.bytes[from:])
	g.Scope.Expose()
	b.Link(l.hash)
}

// publish tells the index about the alarms that are in the lines.
func (g *Merger) publish() {
	if g.items == 0 {
		g.earliest, g.behind = timers.Never, 0
	}
	g.index.SetTaken(g.earliest, len(g.ready) > 0)
}

func (g *Merger) seal() {
	g.earliest = timers.Never
	for _, l := range g.lines {
		g.earliest = min(g.earliest, l.items[0].due)
	}
	g.publish()
}

func (g *Merger) close() {
	for _, l := range slices.Concat(g.ready, g.blocked) {
		for _, it := range l.items {
			g.index.Requeue([]timers.Alarm{{Group: l.group, Due: it.due, Name: it.name}})
		}
	}
	g.index.SetTaken(timers.Never, false)
}
