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
