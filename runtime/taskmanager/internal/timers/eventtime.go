package timers

import (
	"cmp"
	"math"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// EventIndex orders the event-time timers of one function, because each has its own watermark.
type EventIndex struct {
	Function uint16
	*Index
}

// Due returns the time of the earliest alarm, including those of SetTaken, or Never.
func (e EventIndex) Due() int64 { return min(e.Index.Due(), e.taken) }

// SetTaken describes the alarms that Next has returned, and that the caller still holds: a time that
// none precedes, and whether it can deliver any of them now.
func (e EventIndex) SetTaken(earliest int64, deliverable bool) {
	e.taken, e.deliverable = earliest, deliverable
}

// Fires reports whether there is work at a watermark that does not wait for a retry.
func (e EventIndex) Fires(watermark int64) bool { return e.deliverable || e.Index.Due() <= watermark }

// MayHaveWaiting reports whether an alarm may be that of a waiting message, or is among those of SetTaken.
func (e EventIndex) MayHaveWaiting() bool {
	return e.taken != Never || e.anyWaiting > 0 && e.anyWaiting >= e.Due()
}

// LastWaiting returns a time that no waiting message of a key group exceeds.
func (e EventIndex) LastWaiting(group functions.KeyGroup) int64 { return e.group(group).lastWaiting }

// WaitingBytes estimates the part of the delayed messages' size that belongs to functions with waiting
// messages. Those of a function include its event-time timers.
func (a *Index) WaitingBytes(state statestore.Backend, watermark func(function uint16) int64) int64 {
	waiting, all := 0, a.count
	for _, e := range a.events {
		all += e.count
		if slices.ContainsFunc(e.groups, func(g *groupAlarms) bool {
			return g != nil && g.count > 0 && g.lastWaiting > max(watermark(e.Function), 0)
		}) {
			waiting += e.count
		}
	}
	if waiting == 0 {
		return 0
	}
	return int64(math.Ceil(float64(state.State(functions.DelayedState).Bytes) * float64(waiting) / float64(all)))
}

// Events returns the indexes of the functions that have set event-time timers.
func (a *Index) Events() []EventIndex { return a.events }

// IndexOf returns the index for the alarm of d: a itself, or one of its Events.
func (a *Index) IndexOf(d *Delayed) *Index {
	if !d.Event {
		return a
	}
	return a.Event(d.Message.Sender).Index
}

// Event returns the index of a function's event-time timers, which it creates if necessary.
func (a *Index) Event(function uint16) EventIndex {
	i, found := slices.BinarySearchFunc(a.events, function, func(e EventIndex, f uint16) int { return cmp.Compare(e.Function, f) })
	if !found {
		index := &Index{from: a.from, tags: a.tags, groups: make([]*groupAlarms, len(a.groups)), limit: PruneThreshold, taken: Never}
		a.events = slices.Insert(slices.Clone(a.events), i, EventIndex{function, index}) // a caller may be iterating
	}
	return a.events[i]
}

func (a *Index) loadingIndex(function uint16) *Index {
	a.loading.Lock()
	defer a.loading.Unlock()
	return a.Event(function).Index
}

func (a *Index) loadedIndexes() []EventIndex {
	a.loading.Lock()
	defer a.loading.Unlock()
	return a.events
}
