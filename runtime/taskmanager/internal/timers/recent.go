package timers

import (
	"bytes"
	"cmp"
	"container/heap"

	"github.com/weir-run/weir/statestore"
)

const (
	// maxRecent limits the memory of Recent. Further timers wait until the catch-up ends.
	maxRecent = 1 << 17
	// A catch-up waits for the timers that its input sets with a delay of up to NapMillis, because they
	// are a part of its processing. They keep the mark of their cause. So that a periodic timer cannot
	// prolong it, they must also be due within napsMillis after the backlog was read.
	NapMillis, napsMillis = 1000, 5000
)

// Recent lets the timers that are set during a catch-up fire before it ends; see loading.CatchUp.
//
// Such a timer has lost no time in the outage. It must not overtake the rest of the backlog, but it must
// fire if a service is too slow. So its delay counts from when the job has read its backlog.
//
// Its times are milliseconds since then. A nil Recent has no timers.
type Recent struct {
	lost int64 // the job's downtime; no longer delay can have ended during it

	readAt  int64 // Unix ms, or 0 while the job reads
	waiting recentHeap
	naps    int                    // the awaited ones of waiting
	known   map[string]recentState // by entry key
}

type recentState struct {
	due     int64
	allowed bool
}

type recentTimer struct {
	Alarm
	at  int64
	nap bool
}

type recentHeap []recentTimer

func (h recentHeap) Len() int           { return len(h) }
func (h recentHeap) Less(i, j int) bool { return h[i].at < h[j].at }
func (h recentHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *recentHeap) Push(x any)        { *h = append(*h, x.(recentTimer)) }

func (h *recentHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// NewRecent returns the Recent of a job that was down for lost milliseconds.
func NewRecent(lost int64) *Recent { return &Recent{lost: lost, known: map[string]recentState{}} }

// Add notes the entry of a timer that is set at now. A timer without a delay may stand for a deadline
// during the outage, so it is not recent.
func (r *Recent) Add(e *statestore.Entry, now, due int64, marked bool) {
	if r == nil || due <= now {
		return
	}
	at := due - cmp.Or(r.readAt, now)
	r.push(e, due, at, marked && at <= min(r.lost, napsMillis))
}

func (r *Recent) push(e *statestore.Entry, due, at int64, nap bool) {
	if max(len(r.waiting), len(r.known)) >= maxRecent {
		return
	}
	if nap {
		r.naps++
	}
	r.known[string(e.Key)] = recentState{due: due}
	heap.Push(&r.waiting, recentTimer{Alarm{e.Group, due, bytes.Clone(e.Key)}, at, nap})
}

// Start starts the delays, unless they have started.
func (r *Recent) Start(now int64) {
	if r != nil && r.readAt == 0 {
		r.readAt = now
	}
}

// Due returns when the next delay ends, in Unix milliseconds, or Never.
func (r *Recent) Due() int64 {
	if r == nil || r.readAt == 0 || len(r.waiting) == 0 {
		return Never
	}
	return r.readAt + r.waiting[0].at
}

// Naps returns the number of timers that the catch-up waits for.
func (r *Recent) Naps() int {
	if r == nil {
		return 0
	}
	return r.naps
}

// Advance gives index another alarm for each timer whose delay has ended, because it may hold the first.
// It returns the latest due time of those that the catch-up waits for, or 0.
func (r *Recent) Advance(now int64, index *Index) (awaited int64) {
	for r.Due() <= now {
		t := heap.Pop(&r.waiting).(recentTimer)
		var tag [tagBytes]byte
		index.add(t.Group, t.Due, index.nameOf(t.Name, &tag))
		if r.known[string(t.Name)].due == t.Due {
			r.known[string(t.Name)] = recentState{t.Due, true}
		}
		if t.nap {
			r.naps, awaited = r.naps-1, max(awaited, t.Due)
		}
	}
	return awaited
}

// Allows reports whether a due timer may fire. If it is marked and unknown, an interrupted catch-up has
// set it, and its delay starts again.
func (r *Recent) Allows(e *statestore.Entry, due int64, marked bool) bool {
	if r == nil {
		return false
	}
	state := r.known[string(e.Key)]
	if state.due != due && marked {
		r.push(e, due, NapMillis, true)
	}
	return state == recentState{due, true}
}
