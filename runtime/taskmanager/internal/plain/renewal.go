package plain

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/statestore"
)

// renewals are the values in a batch whose TTL restarts if their invocation succeeds.
type renewals struct {
	list   []renewal
	values []byte
}

type renewal struct {
	group int
	entry statestore.Entry
}

// findRenewals copies the values that need renewing, because they cannot be read after the call.
func (b *Invocation) findRenewals(s *scope.Scope) {
	b.renewals.values = b.renewals.values[:0]
	entries := b.States
	for i := range b.NumGroups {
		g := &b.Groups[i]
		function, at := &s.Plan.Functions[g.Target], s.WriteTime(b.First(g))
		used := g.Count > 1 || b.Messages[g.First].Kind != functions.KindMigrate
		for state, l := range function.Lifetimes {
			if !l.AfterUse || !used {
				continue
			}
			e := &entries[state]
			if !e.Present || l.Covers(e.Expires, at, s.Now) {
				continue
			}
			from := len(b.renewals.values)
			b.renewals.values = append(b.renewals.values, e.Value...)
			again := *e
			again.Value, again.Expires = b.renewals.values[from:], l.Expiry(at)
			b.renewals.list = append(b.renewals.list, renewal{group: i, entry: again})
		}
		entries = entries[len(function.Reads):]
	}
}

// renew rewrites the values that a group did not write itself, if any of its messages succeeded.
// The group's writes start at index first.
func (d *Driver) renew(b *Invocation, group, first int) {
	for i := range b.renewals.list {
		r := &b.renewals.list[i]
		if r.group == group && b.Result.Done() > 0 && !wrote(d.effects.Writes[first:], r.entry.State) {
			d.effects.Writes = append(d.effects.Writes, r.entry)
		}
	}
}

// wrote reports whether writes include the given state.
func wrote(writes []statestore.Entry, state uint16) bool {
	return slices.ContainsFunc(writes, func(w statestore.Entry) bool { return w.State == state })
}
