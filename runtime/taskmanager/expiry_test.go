package taskmanager

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
)

// A clock may be set back, or the next host's be behind: then an entry is there that was gone, and the list of its map has to name it.
func TestAKeyStaysInTheListOfItsMapForAWhileAfterItsEntry(t *testing.T) {
	const now = 1_000_000
	to := &task{state: memory.New(memory.Config{From: 0, To: 1}), scope: &scope.Scope{Now: now}}
	var keys []byte
	for key, expires := range map[string]int64{"alive": now + 1, "just gone": now - clockGrace/2, "long gone": now - 2*clockGrace} {
		keys = functions.AppendPart(keys, []byte(key))
		name := functions.AppendMapEntry(nil, []byte("ann"), []byte(key))
		entry := statestore.Entry{State: functions.MapEntries, Hash: functions.Hash(name), Key: name, Value: []byte("x"), Present: true, Expires: expires}
		if err := to.state.Write([]statestore.Entry{entry}); err != nil {
			t.Fatal(err)
		}
	}
	index := statestore.Entry{Key: []byte("ann"), Value: keys}
	if err := to.renewIndex(&index, now+16*clockGrace, now-clockGrace); err != nil {
		t.Fatal(err)
	}
	left := map[string]bool{}
	for key, rest, more := functions.NextPart(index.Value); more; key, rest, more = functions.NextPart(rest) {
		left[string(key)] = true
	}
	if len(left) != 2 || !left["alive"] || !left["just gone"] || index.Expires != now+17*clockGrace {
		t.Errorf("left are %v, until %d", left, index.Expires)
	}
}
