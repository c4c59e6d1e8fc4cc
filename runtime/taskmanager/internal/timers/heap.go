package timers

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/weir-run/weir/runtime/internal/delayed"
)

const (
	// alarmBytes is the size of a heap slot, excluding its name and run.
	alarmBytes = 80
	// mergeRuns is the number of runs of one level that are merged into one. A lower value would
	// merge each alarm more often, and a merge costs as much as writing the state entry.
	mergeRuns = 64
	// minRuns is the capacity below which a heap does not shrink.
	minRuns = 4
	// longRun is the size in bytes at which a run is closed, because runs are copied as they grow
	// and shrink.
	longRun = 16 << 10
)

// levelBytes is the maximum size of a run at each level. Longer runs are never merged, which limits
// a merge to 1 or 2 ms.
var levelBytes = [...]int{256, 4 << 10}

// groupAlarms holds one key group's alarms as sorted runs, with a heap of each run's first alarm.
//
// A new alarm extends the open run if it is not earlier than the previous alarm, which is always
// true for equal delays. Otherwise it starts a run. Short runs are merged as in an LSM tree, so the
// heap stays in the CPU cache. A plain heap of 10 million alarms needs 43 bytes per alarm and fires
// them 3 times slower (BenchmarkDelayed).
type groupAlarms struct {
	heap   alarmHeap
	open   *alarmRun // the run that ends with last; nil once consumed or merged
	last   lastAlarm
	levels [len(levelBytes) + 1]int // number of runs per level
	count  int                      // number of alarms
	bytes  int                      // size of names and runs
	number uint64                   // last number given to a message without a token
	calls  []string                 // see Index.NoteCall

	lastWaiting int64 // see EventIndex.LastWaiting
}

// alarmHeap is a binary min-heap. Slots are only swapped, so those past its length hold reusable
// runs.
type alarmHeap []alarm

// alarm is a run with the due time of its first alarm, in Unix milliseconds.
type alarm struct {
	due int64
	*alarmRun
}

// alarmRun stores its first alarm's name in full. Each later alarm is encoded relative to its
// predecessor, in one of two forms:
//
//	key: uvarint 2*delay, uvarint common prefix, uvarint common suffix, uvarint n, n bytes
//	tag: uvarint 2*delay+1, tag
type alarmRun struct {
	name   []byte
	others []byte
	read   int32 // offset in others
	level  int32
	short  [8]byte // inline storage for a tag, in the same cache line
}

// lastAlarm is the end of a run that is being written.
type lastAlarm struct {
	due  int64
	name []byte
}

// first returns the earliest due time, or Never.
func (g *groupAlarms) first() int64 {
	if len(g.heap) == 0 {
		return Never
	}
	return g.heap[0].due
}

func (g *groupAlarms) noteWaiting(d *Delayed) {
	if d.IsWaiting() {
		g.lastWaiting = max(g.lastWaiting, d.Due)
	}
}

func (g *groupAlarms) size() int { return cap(g.heap)*alarmBytes + g.bytes }

func (g *groupAlarms) add(due int64, name []byte) {
	g.count++
	if r := g.open; r != nil && len(r.others) < longRun && (due > g.last.due || due == g.last.due && !sentBefore(name, g.last.name)) {
		g.lengthen(r, g.last.append(r.others, due, name))
	} else {
		g.open = g.push(due, name)
		g.last.set(due, name)
	}
	for level := range levelBytes {
		if g.levels[level] >= mergeRuns {
			g.merge(level)
		}
	}
}

// next removes the earliest alarm and appends its name to names.
func (g *groupAlarms) next(names []byte) []byte {
	g.count--
	names = append(names, g.heap[0].name...)
	g.drop(&g.heap)
	if cap(g.heap) > max(4*len(g.heap), minRuns) { // unused capacity would count as state
		g.heap = append(alarmHeap(nil), g.heap...)
	}
	return names
}

// push begins a run.
func (g *groupAlarms) push(due int64, name []byte) *alarmRun {
	g.heap = slices.Grow(g.heap, 1)[:len(g.heap)+1]
	a := &g.heap[len(g.heap)-1]
	if a.alarmRun == nil {
		a.alarmRun = &alarmRun{}
		a.name = a.short[:0]
	}
	r := a.alarmRun
	a.due, r.name, r.others, r.read, r.level = due, append(r.name[:0], name...), r.others[:0], 0, 0
	g.levels[0]++
	g.bytes += len(name)
	g.heap.rise(len(g.heap) - 1)
	return r
}

// lengthen replaces a run's encoded alarms with a longer sequence and updates its level.
func (g *groupAlarms) lengthen(r *alarmRun, others []byte) {
	g.bytes += len(others) - len(r.others)
	r.others = others
	for ; int(r.level) < len(levelBytes) && len(others) > levelBytes[r.level]; r.level++ {
		g.levels[r.level]--
		g.levels[r.level+1]++
	}
}

// drop removes the earliest alarm from a heap of this group's runs.
func (g *groupAlarms) drop(heap *alarmHeap) {
	h := *heap
	g.bytes -= len(h[0].name) + len(h[0].others)
	if len(h[0].others) > 0 {
		h[0].advance()
		g.bytes += len(h[0].name) + len(h[0].others)
	} else {
		if g.levels[h[0].level]--; g.open == h[0].alarmRun {
			g.open = nil
		}
		h[0], h[len(h)-1] = h[len(h)-1], h[0]
		*heap = h[:len(h)-1]
	}
	heap.sink(0)
}

// merge combines all runs of a level into one.
func (g *groupAlarms) merge(level int) {
	stay := 0
	for i, a := range g.heap {
		if int(a.level) != level {
			g.heap[i], g.heap[stay] = g.heap[stay], a
			stay++
		}
	}
	from := g.heap[stay:]
	g.heap = g.heap[:stay]
	g.heap.order()
	from.order()
	due, name := from[0].due, bytes.Clone(from[0].name)
	last, others := lastAlarm{due, bytes.Clone(name)}, make([]byte, 0, 4*levelBytes[level])
	for g.drop(&from); len(from) > 0; g.drop(&from) {
		others = last.append(others, from[0].due, from[0].name)
	}
	g.lengthen(g.push(due, name), bytes.Clone(others))
}

func (l *lastAlarm) set(due int64, name []byte) { l.due, l.name = due, append(l.name[:0], name...) }

// append appends the next alarm of a run.
func (l *lastAlarm) append(others []byte, due int64, name []byte) []byte {
	if later := uint64(due-l.due) << 1; len(name) == tagBytes {
		others = append(binary.AppendUvarint(others, later|1), name...)
	} else {
		others = appendDifference(binary.AppendUvarint(others, later), l.name, name)
	}
	l.set(due, name)
	return others
}

// appendDifference encodes to relative to from. It compares whole words, so it may miss up to 7
// common bytes.
func appendDifference(b, from, to []byte) []byte {
	begin, end, most := 0, 0, min(len(from), len(to))
	for alike := 8; alike == 8 && begin+8 <= most; begin += alike {
		alike = bits.TrailingZeros64(binary.LittleEndian.Uint64(from[begin:])^binary.LittleEndian.Uint64(to[begin:])) / 8
	}
	for alike := 8; alike == 8 && end+8 <= most; end += alike {
		alike = bits.LeadingZeros64(binary.LittleEndian.Uint64(from[len(from)-end-8:])^binary.LittleEndian.Uint64(to[len(to)-end-8:])) / 8
	}
	end = min(end, most-begin)
	between := to[begin : len(to)-end]
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(begin)), uint64(end))
	return append(binary.AppendUvarint(b, uint64(len(between))), between...)
}

// advance moves to the next alarm of the run.
func (a *alarm) advance() {
	r := delayed.Decoder{Rest: a.others[a.read:]}
	later := r.Uvarint()
	if a.due += int64(later >> 1); later&1 != 0 {
		a.name = append(a.name[:0], r.Take(tagBytes)...)
	} else {
		begin, end := int(r.Uvarint()), int(r.Uvarint())
		a.name = slices.Replace(a.name, begin, len(a.name)-end, r.Take(r.Uvarint())...)
	}
	switch a.read = int32(len(a.others) - len(r.Rest)); {
	case int(a.read) <= len(r.Rest):
	case cap(a.others) <= levelBytes[0]: // small enough to keep for reuse
		a.others, a.read = append(a.others[:0], r.Rest...), 0
	default: // a few late alarms must not pin the whole buffer
		a.others, a.read = append([]byte(nil), r.Rest...), 0
	}
}

func (a alarm) before(b alarm) bool {
	return a.due < b.due || a.due == b.due && sentBefore(a.name, b.name)
}

// sentBefore orders two messages that are due at the same time.
func sentBefore(name, other []byte) bool {
	return len(other) != tagBytes && delayed.NumberIn(name) < delayed.NumberIn(other) // a tag has no number
}

// order establishes the heap invariant.
func (h alarmHeap) order() {
	for i := len(h)/2 - 1; i >= 0; i-- {
		h.sink(i)
	}
}

func (h alarmHeap) rise(i int) {
	for ; i > 0 && h[i].before(h[(i-1)/2]); i = (i - 1) / 2 {
		h[i], h[(i-1)/2] = h[(i-1)/2], h[i]
	}
}

func (h alarmHeap) sink(i int) {
	for child := 2*i + 1; child < len(h); i, child = child, 2*child+1 {
		if child+1 < len(h) && h[child+1].before(h[child]) {
			child++
		}
		if !h[child].before(h[i]) {
			return
		}
		h[i], h[child] = h[child], h[i]
	}
}
