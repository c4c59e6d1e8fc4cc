package taskmanager

import (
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
)

// alarms is when a task has to look at which of its delayed messages. The messages are entries of its state, and an alarm is a
// hint: whatever replaces or deletes an entry leaves the alarm, which then finds another due time or nothing. So the alarms of
// a key group are made from its blocks, whatever the backend, and the one invariant is that each entry has an alarm at the
// very time at which it is due.
//
// It is apart for each key group, because these change their task.
type alarms struct {
	from   functions.KeyGroup
	groups []*groupAlarms // nil: the group never had any
	first  tournament     // of the first alarm of each group
	count  int
	bytes  int
	limit  int    // of count, from which on those whose messages are gone are looked for
	hand   int    // of groups, where that goes on; 0: it is done
	names  []byte // of the last entries of next
}

// tournament knows the earliest of the times that its players have: the last half holds them, and each time before is the
// earlier one of two others, i of 2i and 2i+1. The first is at 1.
type tournament []int64

// never is the time of who has none.
const never = math.MaxInt64

func (t tournament) set(player int, due int64) {
	i := len(t)/2 + player
	for t[i] = due; i > 1; i /= 2 {
		t[i/2] = min(t[i], t[i^1])
	}
}

func (t tournament) winner() (player int) {
	i := 1
	for i < len(t)/2 {
		if i *= 2; t[i] != t[i/2] {
			i++
		}
	}
	return i - len(t)/2
}

func newAlarms(from, to int) alarms {
	return alarms{from: functions.KeyGroup(from), groups: make([]*groupAlarms, to-from), limit: minAlarms}
}

func (a *alarms) group(group functions.KeyGroup) *groupAlarms {
	g := &a.groups[group-a.from]
	if *g == nil {
		*g = &groupAlarms{}
	}
	return *g
}

// add sets an alarm for the entry of that name.
func (a *alarms) add(group functions.KeyGroup, due int64, name []byte) {
	g := a.group(group)
	a.change(int(group-a.from), g, func() { g.add(due, name) })
}

// change does something to the alarms of a group, and keeps the sums and the first in step.
func (a *alarms) change(at int, g *groupAlarms, do func()) {
	if a.first == nil {
		a.first = make(tournament, 2*len(a.groups))
		for i := range a.first {
			a.first[i] = never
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
	return a.first[1]
}

// next takes alarms off as far as they are due and there is room, as the entries to look at, whose Expires is the time of the alarm. Their keys are
// valid until the next call.
func (a *alarms) next(now int64, room []statestore.Entry) (entries []statestore.Entry) {
	entries, a.names = room[:0], a.names[:0]
	for due := a.due(); due <= now && len(entries) < len(room); due = a.due() {
		at, name := a.first.winner(), len(a.names)
		g := a.groups[at]
		a.change(at, g, func() { a.names = g.next(a.names) })
		entries = append(entries, delayedAt(a.from+functions.KeyGroup(at), a.names[name:]))
		entries[len(entries)-1].Expires = due
	}
	return entries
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
	g := a.group(group)
	g.number = max(g.number, d.number)
	g.add(d.due, e.Key)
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
