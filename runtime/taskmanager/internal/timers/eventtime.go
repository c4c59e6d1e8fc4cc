package timers

import (
	"cmp"
	"slices"
)

// EventIndex orders the event-time timers of one function, because each has its own watermark.
type EventIndex struct {
	Function uint16
	*Index
}

// Events returns the indexes of the functions that have set event-time timers.
func (a *Index) Events() []EventIndex { return a.events }

// IndexOf returns the index for the alarm of d: a itself, or one of its Events.
func (a *Index) IndexOf(d *Delayed) *Index {
	if !d.Event {
		return a
	}
	return a.Event(d.Message.Sender)
}

// Event returns the index of a function's event-time timers, which it creates if necessary.
func (a *Index) Event(function uint16) *Index {
	i, found := slices.BinarySearchFunc(a.events, function, func(e EventIndex, f uint16) int { return cmp.Compare(e.Function, f) })
	if !found {
		index := &Index{from: a.from, tags: a.tags, groups: make([]*groupAlarms, len(a.groups)), limit: PruneThreshold}
		a.events = slices.Insert(slices.Clone(a.events), i, EventIndex{function, index}) // a caller may be iterating
	}
	return a.events[i].Index
}

func (a *Index) loadingIndex(function uint16) *Index {
	a.loading.Lock()
	defer a.loading.Unlock()
	return a.Event(function)
}

func (a *Index) loadedIndexes() []EventIndex {
	a.loading.Lock()
	defer a.loading.Unlock()
	return a.events
}
