// Package timers stores delayed messages and finds the ones that are due.
//
// A delayed message is an entry of keyed state in its sender's key group, so it is checkpointed and
// rescaled like any other state. The Index is derived from those entries and is never stored.
package timers

import (
	"encoding/binary"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/statestore"
)

const (
	// MaxWait bounds a sleep while alarms are pending. Go timers stop while a machine is suspended
	// and ignore clock changes, so this also bounds how late a message can be in those cases.
	MaxWait = time.Minute
	// PruneThreshold is the number of alarms up to which stale ones are not worth removing.
	PruneThreshold = 1 << 12
	// tagBytes is the length of a tag. Entry keys are always longer.
	tagBytes = 4
)

// Burst is the number of alarms that callers should take at once: half a batch, which leaves room
// for other messages.
const Burst = 32

// tagger is a backend that can find delayed messages by a short tag instead of the full key; see
// memory.Backend. Backends that adopt key groups from each other assign the same tags.
type tagger interface {
	Tag(key []byte) (tag uint32, ok bool)
	ReadTagged(tags []statestore.Tag, found []statestore.Entry) []statestore.Entry
}

// Delayed is a delayed message.
type Delayed = delayed.Entry

// Alarm is an alarm that has been removed from the Index.
type Alarm struct {
	Group functions.KeyGroup
	Due   int64
	Name  []byte
}

// Index orders one task's delayed messages by due time.
//
// An alarm is only a hint. Replacing or cancelling a message leaves its alarm behind, which later
// finds a different due time or no entry. The invariant is that every entry has an alarm at exactly
// its due time. An alarm's name is the entry's key, or its tag, in which case the alarm stands for
// all entries with that tag.
//
// Alarms are kept per key group because key groups move between tasks.
type Index struct {
	Recent *Recent // nil unless the job is catching up

	from   functions.KeyGroup
	tags   tagger         // nil if the backend has no tags
	groups []*groupAlarms // nil for a group that never had an alarm
	first  tournament     // the earliest alarm of each group
	count  int
	bytes  int
	limit  int    // count above which pruning starts
	hand   int    // groups left to prune; 0 if no pass is in progress
	names  []byte // backs the names returned by Next

	encoded []byte // backs the entries returned by Schedule and Cancel
	lookup  lookup
	held    *Index // see Hold
	paused  Pauses

	taken       int64 // see SetTaken
	deliverable bool
	anyWaiting  int64 // the highest lastWaiting of its groups

	events  []EventIndex // sorted by function
	loading sync.Mutex   // guards events while key groups load concurrently
}

// tournament is a tournament tree of due times. The second half holds the leaves, node i is the
// earlier of nodes 2i and 2i+1, and node 1 is the earliest overall.
type tournament []player

type player struct {
	due int64
	at  int
}

// Never is the due time of an empty Index.
const Never = math.MaxInt64

func (t tournament) set(at int, due int64) {
	i := len(t)/2 + at
	for t[i] = (player{due, at}); i > 1; i /= 2 {
		if other := t[i^1]; other.due < due {
			due, at = other.due, other.at
		}
		t[i/2] = player{due, at}
	}
}

// New returns an empty index for the key groups in [from, to) of state.
func New(from, to int, state statestore.Backend) *Index {
	tags, _ := state.(tagger)
	return &Index{from: functions.KeyGroup(from), tags: tags, groups: make([]*groupAlarms, to-from), limit: PruneThreshold}
}

// Len returns the number of alarms, including stale ones.
func (a *Index) Len() int { return a.count }

// Bytes returns the memory that the alarms occupy.
func (a *Index) Bytes() int {
	bytes := a.bytes
	if a.held != nil {
		bytes += a.held.bytes
	}
	for _, e := range a.events {
		bytes += e.bytes
	}
	return bytes
}

// Used reports whether the index has ever held an alarm.
func (a *Index) Used() bool { return a.first != nil || len(a.events) > 0 }

func (a *Index) group(group functions.KeyGroup) *groupAlarms {
	g := &a.groups[group-a.from]
	if *g == nil {
		*g = &groupAlarms{}
	}
	return *g
}

// nameOf returns the alarm name for an entry's key.
func (a *Index) nameOf(key []byte, room *[tagBytes]byte) []byte {
	if a.tags != nil {
		if tag, ok := a.tags.Tag(key); ok {
			return binary.LittleEndian.AppendUint32(room[:0], tag)
		}
	}
	return key
}

// add sets an alarm.
func (a *Index) add(group functions.KeyGroup, due int64, name []byte) {
	g := a.group(group)
	a.change(int(group-a.from), g, func() { g.add(due, name) })
}

// Requeue puts back alarms that Next returned but the caller could not handle.
func (a *Index) Requeue(alarms []Alarm) {
	for _, alarm := range alarms {
		a.add(alarm.Group, alarm.Due, alarm.Name)
	}
}

// change modifies one group's alarms and updates the totals and the tournament.
func (a *Index) change(at int, g *groupAlarms, do func()) {
	if a.first == nil {
		a.first = make(tournament, 2*len(a.groups))
		for i := range a.first {
			a.first[i].due = Never
		}
	}
	count, bytes, first := g.count, g.size(), g.first()
	do()
	a.count += g.count - count
	a.bytes += g.size() - bytes
	if now := g.first(); now != first {
		a.first.set(at, now)
	}
}

// Due returns the time of the earliest alarm, or Never.
func (a *Index) Due() int64 {
	if a.first == nil {
		return Never
	}
	return a.first[1].due
}

// Next removes up to len(room) due alarms, earliest first. Their names are valid until the next
// call.
func (a *Index) Next(now int64, room []Alarm) (taken []Alarm) {
	taken, a.names = room[:0], a.names[:0]
	for due := a.Due(); due <= now && len(taken) < len(room); due = a.Due() {
		at, name := a.first[1].at, len(a.names)
		g := a.groups[at]
		a.change(at, g, func() { a.names = g.next(a.names) })
		taken = append(taken, Alarm{a.from + functions.KeyGroup(at), due, a.names[name:]})
	}
	return taken
}

// Wait shortens an idle task's sleep so that it wakes for the earliest alarm.
func (a *Index) Wait(now int64, otherwise time.Duration) time.Duration {
	due := a.Due()
	if due == Never {
		return otherwise
	}
	return min(max(time.Duration(due-now)*time.Millisecond, 0), MaxWait, otherwise)
}

// Shrink releases scratch buffers and the memory of empty groups.
func (a *Index) Shrink() {
	for _, e := range a.events {
		e.Shrink()
	}
	a.names, a.encoded, a.lookup = nil, nil, lookup{}
	for at, g := range a.groups {
		if g != nil && g.count == 0 {
			a.change(at, g, func() { *g = groupAlarms{number: g.number} })
		}
	}
}

// Load adds alarms for the delayed messages in a state block. Different groups may be loaded
// concurrently. Call Start after the last one.
func (a *Index) Load(group functions.KeyGroup, block []byte) error {
	for e, err := range statestore.EntriesThat(block, func(e *statestore.Entry) bool { return e.State == functions.DelayedState }) {
		if err == nil && e.Present {
			err = a.LoadEntry(group, &e)
		}
		if err != nil {
			return fmt.Errorf("delayed messages of key group %d: %w", group, err)
		}
	}
	return nil
}

// LoadEntry is Load for a single entry.
func (a *Index) LoadEntry(group functions.KeyGroup, e *statestore.Entry) error {
	var d Delayed
	if err := d.Parse(e.Key, e.Value); err != nil {
		return err
	}
	if d.Due < 0 { // the distance to other alarms would overflow a run's encoding
		return delayed.ErrCorrupt
	}
	g := a.group(group)
	g.number = max(g.number, d.Number)
	if d.Event {
		g = a.loadingIndex(d.Message.Sender).group(group)
		g.noteWaiting(&d)
	} else if functions.Ext(d.Message.Ext, functions.TagCall) != nil {
		a.NoteCall(group, string(e.Key))
	}
	var tag [tagBytes]byte
	g.add(d.Due, a.nameOf(e.Key, &tag))
	return nil
}

// CanAdopt reports whether this index's backend can resolve the alarm names in from.
func (a *Index) CanAdopt(from *Index) bool { return from.tags == nil || a.tags != nil }

// Adopt takes over a key group's alarms from an index that is no longer in use.
func (a *Index) Adopt(group functions.KeyGroup, from *Index) {
	a.groups[group-a.from] = from.groups[group-from.from]
	for _, e := range from.loadedIndexes() {
		a.loadingIndex(e.Function).Adopt(group, e.Index)
	}
}

// Start makes the loaded and adopted alarms visible to Due and Next.
func (a *Index) Start() {
	for _, e := range a.events {
		e.Start()
	}
	for at, g := range a.groups {
		if g != nil {
			a.anyWaiting = max(a.anyWaiting, g.lastWaiting)
			here := *g
			*g = groupAlarms{}
			a.change(at, g, func() { *g = here })
		}
	}
}
