package keyed

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/mapindex"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
)

// A clock may be set back, or the next host's be behind: then an entry is there that was gone, and the list of its map has to name it.
func TestAKeyStaysInTheListOfItsMapForAWhileAfterItsEntry(t *testing.T) {
	const now = 1_000_000
	to := New(&scope.Scope{Now: now}, memory.New(memory.Config{From: 0, To: 1}))
	var keys []byte
	for key, expires := range map[string]int64{"alive": now + 1, "just gone": now - mapindex.ClockGrace/2, "long gone": now - 2*mapindex.ClockGrace} {
		keys = functions.AppendPart(keys, []byte(key))
		name := functions.AppendMapEntry(nil, []byte("ann"), []byte(key))
		entry := statestore.Entry{State: functions.MapEntries, Hash: functions.Hash(name), Key: name, Value: []byte("x"), Present: true, Expires: expires}
		if err := to.Write([]statestore.Entry{entry}); err != nil {
			t.Fatal(err)
		}
	}
	index := statestore.Entry{Key: []byte("ann"), Value: keys}
	if err := to.renewIndex(&index, now+16*mapindex.ClockGrace, now-mapindex.ClockGrace); err != nil {
		t.Fatal(err)
	}
	left := map[string]bool{}
	for key, rest, more := functions.NextPart(index.Value); more; key, rest, more = functions.NextPart(rest) {
		left[string(key)] = true
	}
	if len(left) != 2 || !left["alive"] || !left["just gone"] || index.Expires != now+17*mapindex.ClockGrace {
		t.Errorf("left are %v, until %d", left, index.Expires)
	}
}

func TestStoredResponsesExpireUnlessRedriven(t *testing.T) {
	s := &scope.Scope{Groups: 1, Now: 1}
	st, key := New(s, memory.New(memory.Config{To: 1})), []byte("id")
	request := &functions.Message{Key: []byte("ann")}
	letter := &functions.Message{Key: []byte("bob"), Ext: functions.AppendExt(nil, functions.TagRedrive, nil)}
	for _, m := range []*functions.Message{request, letter, letter} {
		if err := st.SaveAnswer(m, key, &router.Answer{Status: 200}); err != nil {
			t.Fatal(err)
		}
	}
	for _, status := range []int{200, 0} {
		if got, err := st.Answer(request, key); err != nil || got.Status != status {
			t.Errorf("request at %d: status %d, error %v, want %d", s.Now, got.Status, err, status)
		}
		if got, err := st.Answer(letter, key); err != nil || got.Redriven != 2 {
			t.Errorf("letter at %d: %d redrives, error %v, want 2", s.Now, got.Redriven, err)
		}
		s.Now += idempotencyTTL.Milliseconds() + 1
	}
}
