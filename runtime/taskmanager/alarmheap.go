package taskmanager

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
)

const (
	// alarmBytes is what a place in a heap of alarms takes, beside the bytes of its name and run.
	alarmBytes = 80
	// mergeRuns of a level become one. With fewer an alarm would be merged more often, and each time costs as much as its entry in the state.
	mergeRuns = 64
	// minRuns have room in a heap that ever had as many.
	minRuns = 4
	// longRun is the bytes from which on a run takes no more alarms: it is copied when it grows, and when half of it is gone.
	longRun = 16 << 10
	// soonAlarms are taken out of their runs at once.
	soonAlarms = 32
	// taggedBytes is what each of these takes.
	taggedBytes = 16
)

// levelBytes is how long runs of a level are at most. Longer ones are never merged, so merging holds the task up for a millisecond or two.
var levelBytes = [...]int{256, 4 << 10}

// groupAlarms are those of one key group, in runs: each is in order, and a heap has their first alarms. An alarm goes behind the one that was added
// before it, as all do whose delays are the same, or else begins a run. Short runs are merged as in a log-structured tree, so that the heap stays in the processor's
// cache. With a place in a heap for each of ten million, an alarm took 43 bytes, and thrice as long to come (BenchmarkDelayed).
type groupAlarms struct {
	heap   alarmHeap
	open   *alarmRun // that ends with the last alarm that was added; nil when that is gone, or merged
	last   lastAlarm
	levels [len(levelBytes) + 1]int // how many runs there are of each
	count  int                      // of alarms
	bytes  int                      // of names and runs
	number uint64                   // that the last message without a token got
	// soon has alarms whose names are tags, and that were the first of the runs; the last one is the earliest. Groups take turns, so each would
	// find its runs gone from the processor's caches for every alarm that it takes out alone (BenchmarkDelayed).
	soon []taggedAlarm
	sink int // keeps the loads of warmRuns
}

type taggedAlarm struct {
	due int64
	tag [tagBytes]byte
}

// alarmHeap is binary: its first alarm is the earliest. Places are only ever swapped, so those behind its end have runs to be used again.
type alarmHeap []alarm

// alarm is the due time in unix ms of the first alarm of a run.
type alarm struct {
	due int64
	*alarmRun
}

// alarmRun has the name of its first alarm. The others are told by how they differ from the one before, as names begin and end alike:
//
//	uvarint ms later, doubled   uvarint bytes alike at the beginning   uvarint at the end   uvarint bytes between   these
//	uvarint ms later, doubled, and 1   a tag, which is like no other
type alarmRun struct {
	name   []byte
	others []byte
	read   int32 // of others
	level  int32
	short  [8]byte // room for a name that is a tag, in the same cache line
}

// lastAlarm is the end of a run that is being written.
type lastAlarm struct {
	due  int64
	name []byte
}

// first is the time of the first alarm, or never.
func (g *groupAlarms) first() int64 {
	due := int64(never)
	if len(g.heap) > 0 {
		due = g.heap[0].due
	}
	if n := len(g.soon); n > 0 {
		due = min(due, g.soon[n-1].due)
	}
	return due
}

func (g *groupAlarms) size() int { return cap(g.heap)*alarmBytes + cap(g.soon)*taggedBytes + g.bytes }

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

// next takes the first alarm off, and appends its name.
func (g *groupAlarms) next(names []byte) []byte {
	if len(g.soon) == 0 {
		g.takeSoon()
	}
	g.count--
	if last := len(g.soon) - 1; last >= 0 && g.soon[last].due == g.first() { // of alarms at one time those with tokens come first
		names = append(names, g.soon[last].tag[:]...)
		g.soon = g.soon[:last]
	} else {
		names = append(names, g.heap[0].name...)
		g.drop(&g.heap)
	}
	if cap(g.heap) > max(4*len(g.heap), minRuns) { // what a burst has left would count as state
		g.heap = append(alarmHeap(nil), g.heap...)
	}
	return names
}

// takeSoon fills soon, which is empty, up to the first alarm whose name is no tag. A group with few alarms has no room for it.
func (g *groupAlarms) takeSoon() {
	if g.count <= soonAlarms {
		g.soon = nil
		return
	}
	if len(g.heap[0].name) != tagBytes {
		return
	}
	g.sink += warmRuns(g.heap[:min(len(g.heap), soonAlarms/2)])
	g.soon = slices.Grow(g.soon, soonAlarms)
	for len(g.soon) < soonAlarms && len(g.heap[0].name) == tagBytes {
		g.soon = append(g.soon, taggedAlarm{g.heap[0].due, [tagBytes]byte(g.heap[0].name)})
		g.drop(&g.heap)
	}
	slices.Reverse(g.soon)
}

// warmRuns loads the first alarms of runs and those behind them, all at once: one by one, each waits for memory, which was a fifth
// of the time that a timer takes to come (BenchmarkDelayed).
func warmRuns(runs []alarm) (sum int) {
	const likelyBytes = 16 // of the few that are taken from a run, which may end in the next cache line
	for _, r := range runs {
		sum += int(r.read)
	}
	for _, r := range runs {
		if rest := r.others[r.read:]; len(rest) > 0 {
			sum += int(r.name[0]) + int(rest[0]) + int(rest[min(len(rest)-1, likelyBytes)])
		}
	}
	return sum
}

// push begins a run.
func (g *groupAlarms) push(due int64, name []byte) *alarmRun {
	a := extend((*[]alarm)(&g.heap))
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

// lengthen gives a run more alarms behind its first one.
func (g *groupAlarms) lengthen(r *alarmRun, others []byte) {
	g.bytes += len(others) - len(r.others)
	r.others = others
	for ; int(r.level) < len(levelBytes) && len(others) > levelBytes[r.level]; r.level++ {
		g.levels[r.level]--
		g.levels[r.level+1]++
	}
}

// drop takes the first alarm off a heap of the group's runs.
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

// merge makes one run of all of a level.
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

// appendDifference appends how a name differs from another one. It compares words, and so may take up to seven bytes for different that are not.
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

// advance makes an alarm the next one of its run.
func (a *alarm) advance() {
	r := parts{b: a.others[a.read:]}
	later := r.uvarint()
	if a.due += int64(later >> 1); later&1 != 0 {
		a.name = append(a.name[:0], r.take(tagBytes)...)
	} else {
		begin, end := int(r.uvarint()), int(r.uvarint())
		a.name = slices.Replace(a.name, begin, len(a.name)-end, r.take(r.uvarint())...)
	}
	switch a.read = int32(len(a.others) - len(r.b)); {
	case int(a.read) <= len(r.b):
	case cap(a.others) <= levelBytes[0]: // stays for the next run in this place
		a.others, a.read = append(a.others[:0], r.b...), 0
	default: // a few that are due much later would keep all of it
		a.others, a.read = append([]byte(nil), r.b...), 0
	}
}

func (a alarm) before(b alarm) bool {
	return a.due < b.due || a.due == b.due && sentBefore(a.name, b.name)
}

// sentBefore tells which of two messages that are due at once is to come first.
func sentBefore(name, other []byte) bool { return numberIn(name) < numberIn(other) }

// order makes a heap of alarms in any order.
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
