package disk_test

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/disk"
)

// taken returns a backend's memory without its delta.
func taken(b *disk.Backend) int64 { return b.Stats().Bytes - b.Stats().DeltaBytes }

func TestATaskHasTheMemoryOfItsSlotWhateverOthersDo(t *testing.T) {
	const keys, shared, reserved, part = 10_000, 1 << 20, 5_000_000, 2_000_000
	space := open(t, t.TempDir(), shared)
	all := []*disk.Backend{space.NewInSlot(0, groups, "job", reserved), space.NewInSlot(0, groups, "job", reserved), space.NewInSlot(0, groups, "other", 0)}
	for _, b := range all {
		fill(t, b, 0, keys, 0)
	}
	for i, want := range []int64{part, part, shared} {
		if err := check(t, all[i], 0, keys, 0); err != nil {
			t.Fatal(err)
		}
		if got := taken(all[i]); got > want || got < want*9/10 || all[i].Crowds() {
			t.Errorf("task %d has %d bytes, want nearly %d; it crowds others: %v", i, got, want, all[i].Crowds())
		}
	}
	closed(t, all[0])
	closed(t, all[1])
	if all[0].Mapped() > 0 || space.Jobs() > 0 {
		t.Errorf("%d bytes, and %d jobs, stay behind the last task of the job", all[0].Mapped(), space.Jobs())
	}
	closed(t, all[2])
}

func TestWhatIsAdoptedComesToFitIntoTheNextSlot(t *testing.T) {
	const keys, reserved, part = 10_000, 2_500_000, 1_000_000
	space := open(t, t.TempDir(), 0)
	before, next, sharing := space.NewInSlot(0, groups, "job", 1<<30), space.NewInSlot(0, groups, "job", reserved), space.New(0, groups)
	fill(t, before, 0, keys, 0)
	before.Seal().Release()
	if sharing.Adopt(0, before) {
		t.Error("memory that goes with the job's last slot is adopted by a task without one")
	}
	closed(t, sharing)
	for group := range functions.KeyGroup(groups) {
		if !next.Adopt(group, before) {
			t.Fatalf("key group %d is not adopted", group)
		}
	}
	closed(t, before)
	if !next.Crowds() {
		t.Errorf("%d bytes fit into %d", taken(next), part)
	}
	if err := check(t, next, 0, keys, 0); err != nil {
		t.Fatal(err)
	}
	if got := taken(next); got > part {
		t.Errorf("%d bytes are in memory, want %d at most", got, part)
	}
	closed(t, next)
}
