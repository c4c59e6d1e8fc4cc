package memory_test

import (
	"fmt"
	"testing"

	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
)

// changedKeys are those of a busy epoch: their undo has 6 MB.
const changedKeys = 200_000

// changed is an epoch that has changed each key from its number, while somebody was reading.
func changed(t testing.TB) statestore.Sealed {
	b := memory.New(memory.Config{})
	var sealed statestore.Sealed
	for epoch := range 2 {
		for i := range changedKeys {
			if err := b.Write([]statestore.Entry{entry(fmt.Sprint("key ", i), fmt.Sprintf("%08d", i+epoch))}); err != nil {
				t.Fatal(err)
			}
		}
		sealed = b.Seal()
		t.Cleanup(sealed.Release)
		if _, err := b.ReadSealed(1, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	return sealed
}

func TestWhatALargeEpochHasChangedIsFoundAsItWas(t *testing.T) {
	sealed := changed(t)
	for i := 0; i < changedKeys; i += 199 {
		if e := entry(fmt.Sprint("key ", i), ""); !sealed.Before(&e) || string(e.Value) != fmt.Sprintf("%08d", i) {
			t.Fatalf("key %d was %q", i, e.Value)
		}
	}
}

// BenchmarkBefore is what a task waits for a read of committed state that has changed since.
func BenchmarkBefore(b *testing.B) {
	sealed := changed(b)
	for i := 0; b.Loop(); i += 7919 {
		if e := entry(fmt.Sprint("key ", i%changedKeys), ""); !sealed.Before(&e) {
			b.Fatal("not found")
		}
	}
}
