package timers

import (
	"bytes"
	"container/heap"

	"github.com/weir-run/weir/statestore"
)

const (
	// maxRecent limits the memory of Recent. Further timers wait until the catch-up ends.
	maxRecent = 1 << 17
	// A catch-up waits for the timers that its input sets with a delay of up to napMillis, because they
	// are a part of its processing. So that a periodic timer cannot prolong it, they must also be due
	// within napsMillis after the backlog was read.
	napMillis, napsMillis = 1000, 5000
)

// Recent lets the timers that are set during a catch-up fire before it ends; see loading.CatchUp.
//
// Such a timer has lost no time in the outage. It must not overtake the rest of the backlog, but it must
// fire if a service is too slow. So its delay counts from when the job has read its backlog.
//
// Its times are milliseconds since then. A nil Recent has no timers.
type Recent struct {
	Lost int64 // the job's downtime; no longer delay can have ended during it

	readAt  int64 // Unix ms, or 0 while the job reads
	waiting recentHeap
	naps    int              // the awaited ones of waiting
	allowed map[string]int64 // due times by entry key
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

// Add notes the entry of a timer that is set at now. awaited says that the catch-up waits for its cause.
// A timer without a delay may stand for a deadline during the outage, so it is not recent.
func (r *Recent) Add(e *statestore.Entry, now, due int64, awaited bool) {
	if r == nil || due <= now || len(r.waiting)+len(r.allowed) >= maxRecent {
		return
	}
	t := recentTimer{Alarm: Alarm{e.Group, due, bytes.Clone(e.Key)}, at: due - now}
	if r.readAt != 0 {
		t.at = due - r.readAt
	}
	t.nap = awaited && due-now <= napMillis && t.at <= min(r.Lost, napsMillis)
	if t.nap {
		r.naps++
	}
	heap.Push(&r.waiting, t)
}

// Start starts the delays, unless they have started.
func (r *Recent) Start(now int64) {
	if r != nil && r.readAt == 0 {
		r.readAt, r.allowed = now, map[string]int64{}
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
		r.allowed[string(t.Name)] = t.Due
		if t.nap {
			r.naps, awaited = r.naps-1, max(awaited, t.Due)
		}
	}
	return awaited
}

// Allows reports whether the timer with an entry key and a due time may fire.
func (r *Recent) Allows(key []byte, due int64) bool { return r != nil && r.allowed[string(key)] == due }
