package memory

import (
	"strconv"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

func TestAnIdleBackendFreesTheMemoryOfDeletedEntries(t *testing.T) {
	b := New(Config{})
	defer func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	}()
	write := func(present func(int) bool) {
		for i := range 30_000 {
			key := []byte(strconv.Itoa(i))
			hash := functions.Hash(key)
			e := statestore.Entry{Group: functions.GroupOf(hash, functions.DefaultKeyGroups), Hash: hash, Key: key}
			if e.Present = present(i); e.Present {
				e.Value = make([]byte, 1000)
			}
			if err := b.Write([]statestore.Entry{e}); err != nil {
				t.Fatal(err)
			}
		}
		sealed := b.Seal()
		sealed.Release()
	}
	write(func(int) bool { return true })
	write(func(i int) bool { return i%100 == 0 })
	before := b.Stats().Bytes
	if err := b.Read(settleMillis, nil); err != nil {
		t.Fatal(err)
	}
	if err := b.Write(nil); err != nil {
		t.Fatal(err)
	}
	if after := b.Stats(); after.Keys != 300 || after.Bytes > before/5 {
		t.Errorf("%d bytes became %+v", before, after)
	}
}
