package taskmanager

import (
	"errors"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore"
)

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
func (t *task) findRenewals(b *invocation) {
	b.renewals.values = b.renewals.values[:0]
	entries := b.entries
	for i := range b.NumGroups {
		g := &b.Groups[i]
		function := &t.scope.Plan.Functions[g.Target]
		used := g.Count > 1 || b.Messages[g.First].Kind != functions.KindMigrate
		for state, l := range function.Lifetimes {
			if !l.AfterUse || !used {
				continue
			}
			e := &entries[state]
			if !e.Present || l.Covers(e.Expires, t.scope.Now) {
				continue
			}
			from := len(b.renewals.values)
			b.renewals.values = append(b.renewals.values, e.Value...)
			again := *e
			again.Value, again.Expires = b.renewals.values[from:], l.Expiry(t.scope.Now)
			b.renewals.list = append(b.renewals.list, renewal{group: i, entry: again})
		}
		entries = entries[len(function.Reads):]
	}
}

// renew writes the values of a group again that its calls have not written, if any of them succeeded. Their writes begin at that place.
func (t *task) renew(b *invocation, group, first int) {
	for i := range b.renewals.list {
		r := &b.renewals.list[i]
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
func (m *Maps) use(group, index int, s *plan.Collection, key []byte) int {
	e := &m.reads[group]
	if m.written(s.State|functions.MapEntries, functions.Hash(m.name), m.name) != nil || s.Covers(e.Expires, m.task.scope.Now) {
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
func idleTime(millis int64) int64 { return max(millis/plan.SlackDivisor, clockGrace) }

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
	index.Expires += idleTime(latest - t.scope.Now)
	return nil
}
