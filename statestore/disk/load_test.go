package disk_test

import (
	"fmt"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// Loading a delta that does not fit in memory evicts entries, some of which it then deletes.
func TestWhatADeltaDeletesStaysDeletedThoughItIsOnItsWayToDisk(t *testing.T) {
	const before, added = 600, 800
	space := open(t, t.TempDir(), 0)
	space.Squeeze(48 << 10)
	b := space.New(0, 1)
	defer func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	}()
	entry := func(i int, present bool) statestore.Entry {
		key := fmt.Appendf(nil, "key %d", i)
		e := statestore.Entry{State: 1, Key: key, Hash: functions.Hash(key), Present: present}
		if present {
			e.Value = []byte("a value of some length")
		}
		return e
	}
	base, delta := statestore.NewBlockWriter(0, nil), statestore.NewBlockWriter(0, nil)
	for i := range before {
		e := entry(i, true)
		base.Add(&e)
	}
	for i := range added {
		e := entry(before+i, true)
		delta.Add(&e)
	}
	for i := range before {
		e := entry(i, false)
		delta.Add(&e)
	}
	for _, block := range [][]byte{base.Bytes(), delta.Bytes()} {
		if err := b.Load(0, block); err != nil {
			t.Fatal(err)
		}
	}
	back := 0
	for i := range before {
		e := []statestore.Entry{entry(i, false)}
		if err := b.Read(1, e); err != nil {
			t.Fatal(err)
		}
		if e[0].Present {
			back++
		}
		if err := b.Write(nil); err != nil {
			t.Fatal(err)
		}
	}
	if keys := b.State(1).Keys; back > 0 || keys != added {
		t.Errorf("%d of %d deleted keys are back, and %d keys are counted, want %d", back, before, keys, added)
	}
}
