package timers

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// NoteCall remembers the entry key of a pending service call for the attempt that starts with this
// key group. That attempt would otherwise not learn of the call until its retry is due.
func (a *Index) NoteCall(group functions.KeyGroup, key string) {
	g := a.group(group)
	g.calls = append(g.calls, key)
}

// TakeCalls returns an unread entry for each noted call, and forgets them. Like alarms, they may be
// stale or repeated.
func (a *Index) TakeCalls() (entries []statestore.Entry) {
	for at, g := range a.groups {
		if g == nil {
			continue
		}
		for _, key := range g.calls {
			entries = append(entries, entryAt(a.from+functions.KeyGroup(at), []byte(key)))
		}
		g.calls = nil
	}
	return entries
}
