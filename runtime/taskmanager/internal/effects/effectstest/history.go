package effectstest

import (
	"github.com/weir-run/weir/runtime/internal/stored/history"
	"github.com/weir-run/weir/statestore"
)

// History returns the head and the unexpired entries of a stored address, oldest first.
func (k *Task) History(function uint16, key string) (head history.Head, entries []*history.Entry) {
	k.t.Helper()
	read := func(e statestore.Entry) []byte {
		found := []statestore.Entry{e}
		k.Must(k.State.Read(k.Scope.Now, found))
		return found[0].Value
	}
	ring := history.Ring{Group: k.Scope.GroupOf([]byte(key)), Function: function, Owner: []byte(key)}
	if value := read(ring.HeadKey()); value != nil {
		var err error
		head, err = history.ParseHead(value)
		k.Must(err)
	}
	for n := range head.Newest {
		if value := read(ring.Key(n + 1)); value != nil {
			e, err := history.Parse(value)
			k.Must(err)
			entries = append(entries, e)
		}
	}
	return head, entries
}
