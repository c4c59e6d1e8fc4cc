package taskmanager

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

const (
	// clockLook is how long a task trusts its timer, which stands still while a machine sleeps and does not follow a clock that
	// is set: a delayed message is late by no more than that.
	clockLook = time.Minute
	// minAlarms are always kept, whatever has become of their messages: looking at them would save little.
	minAlarms = 1 << 12
	// tagBytes is the length of a name that is a tag. The key of an entry is longer.
	tagBytes = 4
)

// tagger is a backend that finds entries of delayed messages by less than their keys; see memory.Backend. All that adopt from one another give
// a key the same tag.
type tagger interface {
	Tag(key []byte) (tag uint32, ok bool)
	ReadTagged(tags []statestore.Tag, found []statestore.Entry) []statestore.Entry
}

// rung is an alarm that was taken off.
type rung struct {
	group functions.KeyGroup
	due   int64
	name  []byte
}

// alarms is when a task has to look at which of its delayed messages. The messages are entries of its state, and an alarm is a
// hint: whatever replaces or deletes an entry leaves the alarm, which then finds another due time or nothing. So the alarms of
// a key group are made from its blocks, whatever the backend, and the one invariant is that each entry has an alarm at the
// very time at which it is due. The name of an alarm is the key of its entry, or the tag of that, and then it is the alarm of all that have the tag.
//
// It is apart for each key group, because these change their task.
type alarms struct {
	from   functions.KeyGroup
	tags   tagger         // nil: the backend has none
	groups []*groupAlarms // nil: the group never had any
	first  tournament     // of the first alarm of each group
	count  int
	bytes  int
	limit  int    // of count, from which on those whose messages are gone are looked for
	hand   int    // of groups, where that goes on; 0: it is done
	names  []byte // of the last alarms of next
	sink   int    // keeps the loads of warm
}

// tournament knows the earliest of the times that its players have: the last half holds them, and each one before is the
// earlier one of two others, i of 2i and 2i+1. The first is at 1.
type tournament []player

type player struct {
	due int64
	at  int
}

// never is the time of who has none.
const never = math.MaxInt64

func (t tournament) set(at int, due int64) {
	i := len(t)/2 + at
	for t[i] = (player{due, at}); i > 1; i /= 2 {
		if other := t[i^1]; other.due < due {
			due, at = other.due, other.at
		}
		t[i/2] = player{due, at}
	}
}

func newAlarms(from, to int, state statestore.Backend) alarms {
	tags, _ := state.(tagger)
	return alarms{from: functions.KeyGroup(from), tags: tags, groups: make([]*groupAlarms, to-from), limit: minAlarms}
}

func (a *alarms) group(group functions.KeyGroup) *groupAlarms {
	g := &a.groups[group-a.from]
	if *g == nil {
		*g = &groupAlarms{}
	}
	return *g
}

// nameOf is the name of an alarm for the entry of a key.
func (a *alarms) nameOf(key []byte, room *[tagBytes]byte) []byte {
	if a.tags != nil {
		if tag, ok := a.tags.Tag(key); ok {
			return binary.LittleEndian.AppendUint32(room[:0], tag)
		}
	}
	return key
}

// add sets an alarm.
func (a *alarms) add(group functions.KeyGroup, due int64, name []byte) {
	g := a.group(group)
	a.change(int(group-a.from), g, func() { g.add(due, name) })
}

// change does something to the alarms of a group, and keeps the sums and the first in step.
func (a *alarms) change(at int, g *groupAlarms, do func()) {
	if a.first == nil {
		a.first = make(tournament, 2*len(a.groups))
		for i := range a.first {
			a.first[i].due = never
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

// due is the time of the first alarm, or never.
func (a *alarms) due() int64 {
	if a.first == nil {
		return never
	}
	return a.first[1].due
}

// next takes alarms off as far as they are due and there is room. Their names are valid until the next call.
func (a *alarms) next(now int64, room []rung) (taken []rung) {
	taken, a.names = room[:0], a.names[:0]
	for due := a.due(); due <= now && len(taken) < len(room); due = a.due() {
		at, name := a.first[1].at, len(a.names)
		g := a.groups[at]
		a.change(at, g, func() { a.names = g.next(a.names) })
		taken = append(taken, rung{a.from + functions.KeyGroup(at), due, a.names[name:]})
	}
	a.warm(taken)
	return taken
}

// warm loads the next alarms of the groups that some were taken from, where these are still in their runs.
func (a *alarms) warm(taken []rung) {
	var room [dueMessages]alarm
	next := room[:0]
	for i := range taken {
		if g := a.groups[taken[i].group-a.from]; len(g.soon) == 0 && len(g.heap) > 0 {
			next = append(next, g.heap[0])
		}
	}
	a.sink += warmRuns(next)
}

// wait is how long a task with nothing else to do may sleep.
func (a *alarms) wait(now int64) time.Duration {
	due := a.due()
	if due == never {
		return idleWait
	}
	return min(max(time.Duration(due-now)*time.Millisecond, 0), clockLook)
}

// rest gives up the room of groups that have none.
func (a *alarms) rest() {
	a.names = nil
	for at, g := range a.groups {
		if g != nil && g.count == 0 {
			a.change(at, g, func() { *g = groupAlarms{number: g.number} })
		}
	}
}

// load makes the alarms of what a block of a key group holds. Several groups may be loaded at once; begin follows.
func (a *alarms) load(group functions.KeyGroup, block []byte) error {
	for e, err := range statestore.EntriesThat(block, func(e *statestore.Entry) bool { return e.State == functions.DelayedState }) {
		if err == nil && e.Present {
			err = a.loadEntry(group, &e)
		}
		if err != nil {
			return fmt.Errorf("delayed messages of key group %d: %w", group, err)
		}
	}
	return nil
}

func (a *alarms) loadEntry(group functions.KeyGroup, e *statestore.Entry) error {
	var d delayed
	if err := d.parse(e.Key, e.Value); err != nil {
		return err
	}
	if d.due < 0 { // its distance to others would not fit into a run
		return errDelayed
	}
	g := a.group(group)
	g.number = max(g.number, d.number)
	var tag [tagBytes]byte
	g.add(d.due, a.nameOf(e.Key, &tag))
	return nil
}

// adopt takes the alarms of a key group from another task's, which are not used any more.
func (a *alarms) adopt(group functions.KeyGroup, from *alarms) {
	a.groups[group-a.from] = from.groups[group-from.from]
}

// begin puts the groups in order, once all of them are here.
func (a *alarms) begin() {
	for at, g := range a.groups {
		if g != nil {
			here := *g
			*g = groupAlarms{}
			a.change(at, g, func() { *g = here })
		}
	}
}
