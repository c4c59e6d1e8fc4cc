package memory_test

import (
	"fmt"
	"testing"

	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
)

// changedKeys simulates a busy epoch, with an undo of 6 MB.
const changedKeys = 200_000

// changed returns an epoch that changed every key from its number, with undo turned on by a read.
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

// BenchmarkBefore measures how long a committed read of changed state blocks a task.
func BenchmarkBefore(b *testing.B) {
	sealed := changed(b)
	for i := 0; b.Loop(); i += 7919 {
		if e := entry(fmt.Sprint("key ", i%changedKeys), ""); !sealed.Before(&e) {
			b.Fatal("not found")
		}
	}
}
