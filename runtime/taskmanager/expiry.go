package taskmanager

import (
	"errors"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// lifetimes are how long values of a function's states stay, in the order of the states; nil when all stay.
type lifetimes []lifetime

type lifetime struct {
	millis int64 // 0: for ever
	idle   bool  // counted from the last use, not from the last write
}

// idleShare is which part of its time a value that expires after use may stay longer. So calls that only look at it write it
// 16 times at most in that time, and not each time.
const idleShare = 16

func lifetimesOf(specs []functions.StateSpec) (l lifetimes) {
	for i, s := range specs {
		if s.Expires == nil {
			continue
		}
		if l == nil {
			l = make(lifetimes, len(specs))
		}
		l[i] = lifetimeOf(s.Expires)
	}
	return l
}

func lifetimeOf(e *functions.Expiry) lifetime {
	if e == nil {
		return lifetime{}
	}
	return lifetime{e.Millis, e.After == functions.AfterUse}
}

// expiry is when a value of a state goes that is written now, by the time of its batch; 0 is never.
func (l lifetimes) expiry(state int, now int64) int64 {
	if l == nil {
		return 0
	}
	return l[state].expiry(now)
}

func (l lifetime) expiry(now int64) int64 {
	if l.millis == 0 {
		return 0
	}
	if l.idle {
		now += l.millis / idleShare
	}
	return now + l.millis
}

// covers tells that a value which is used now need not be written again: it stays for its time, and no longer than one that is.
func (l lifetime) covers(expires, now int64) bool {
	return expires >= now+l.millis && expires <= l.expiry(now)
}

// renewed tells that a state's values stay while they are in use.
func (l lifetimes) renewed() bool {
	for _, state := range l {
		if state.idle {
			return true
		}
	}
	return false
}

// renewals are the values of a batch that are to stay longer when the calls of their keys succeed.
type renewals struct {
	list   []renewal
	values []byte
}

type renewal struct {
	group int
	entry statestore.Entry
}

// findRenewals copies what calls of a batch would have to write again if they do not write it themselves: it can be read no more when
// they are done.
func (t *task) findRenewals(b *batch) {
	t.renewals.values = t.renewals.values[:0]
	entries := b.entries
	for i := range b.groupN {
		g := &b.groups[i]
		function := &t.program.functions[g.target]
		used := g.count > 1 || b.messages[g.first].Kind != functions.KindMigrate
		for state, l := range function.lifetimes {
			if !l.idle || !used {
				continue
			}
			e := &entries[state]
			if !e.Present || l.covers(e.Expires, t.now) {
				continue
			}
			from := len(t.renewals.values)
			t.renewals.values = append(t.renewals.values, e.Value...)
			again := *e
			again.Value, again.Expires = t.renewals.values[from:], l.expiry(t.now)
			t.renewals.list = append(t.renewals.list, renewal{group: i, entry: again})
		}
		entries = entries[len(function.reads):]
	}
}

// renew writes the values of a group again that its calls have not written, if any of them succeeded. Their writes begin at that place.
func (t *task) renew(b *batch, group, first int) {
	for i := range t.renewals.list {
		r := &t.renewals.list[i]
		if r.group == group && b.result.Done() > 0 && !wrote(t.writes[first:], r.entry.State) {
			t.writes = append(t.writes, r.entry)
		}
	}
}

// wrote tells that a state is among the writes of a group.
func wrote(writes []statestore.Entry, state uint16) bool {
	return slices.ContainsFunc(writes, func(w statestore.Entry) bool { return w.State == state })
}

// use has an entry stay longer that get has just found, in a map whose entries expire after use. A read does not say which message it is of, so
// the entry is written again as by the first of its group. The result is that of abi.Maps.
func (m *Maps) use(group, index int, s *mapped, key []byte) int {
	e := &m.reads[group]
	if m.written(s.state|functions.MapEntries, functions.Hash(m.name), m.name) != nil || s.covers(e.Expires, m.task.now) {
		return 0
	}
	m.used |= 1 << group
	return m.write(group, 0, index, key, e.Value, true)
}

// errRenewal has the messages of a group run one by one, of which some have succeeded and one has failed: what only that one has read is not used.
var errRenewal = errors.New("it is not known which message has used an entry")

// lookedThrough is how many entries of a map are read at once to see which are gone: enough for a backend that has to ask others.
const lookedThrough = 1024

// clockGrace is how long the key of an entry that has expired stays in the list of its map, in ms: a clock that is set back, or that of the next host, may find
// the entry there again.
const clockGrace = 60_000

// latestOf is when the last of some entries goes; 0 when none does.
func latestOf(entries []statestore.Entry) (latest int64) {
	for i := range entries {
		latest = max(latest, entries[i].Expires)
	}
	return latest
}

// idleTime is how long the list of a map's keys stays behind an entry that is set, by the time to live of that.
func idleTime(millis int64) int64 { return max(millis/idleShare, clockGrace) }

// renewIndex has the list of a map's keys stay longer than any of its entries, of which those that are set now go at latest, and takes those keys out whose entries were gone at a time. It
// stays for an idleTime more, so that the map is seldom looked through.
func (t *task) renewIndex(index *statestore.Entry, latest, at int64) error {
	index.Expires = latest
	left := make([]byte, 0, len(index.Value))
	var names []byte
	var entries []statestore.Entry
	for rest := index.Value; len(rest) > 0; {
		names, entries = names[:0], entries[:0]
		for len(entries) < lookedThrough && len(rest) > 0 {
			var key []byte
			key, rest, _ = functions.NextPart(rest)
			from := len(names)
			names = functions.AppendMapEntry(names, index.Key, key)
			name := names[from:len(names):len(names)]
			entries = append(entries, statestore.Entry{Group: index.Group, State: index.State | functions.MapEntries, Hash: functions.Hash(name), Key: name})
		}
		if err := t.state.Read(at, entries); err != nil {
			return err
		}
		index.Expires = max(index.Expires, latestOf(entries))
		for i := range entries {
			if entries[i].Present {
				_, key, _ := functions.SplitMapEntry(entries[i].Key)
				left = functions.AppendPart(left, key)
			}
		}
	}
	index.Value = left
	index.Expires += idleTime(latest - t.now)
	return nil
}
