package buffers_test

import (
	"runtime/debug"
	"testing"

	"github.com/weir-run/weir/internal/base/buffers"
)

func TestWhatIsTakenIsEmptyAndHasRoomWhateverWasPutBack(t *testing.T) {
	for size, want := range map[int]int{
		0: buffers.MinBytes, buffers.MinBytes: buffers.MinBytes, buffers.MinBytes + 1: 2 * buffers.MinBytes,
		64<<10 + 1: 128 << 10, buffers.MaxBytes: buffers.MaxBytes, buffers.MaxBytes + 1: buffers.MaxBytes + 1,
	} {
		for _, room := range []int{0, 1, want - 1, want, want + 1, 2 * want} {
			buffers.Put(make([]byte, room))
			if b := buffers.Take(size); len(b) != 0 || cap(b) != want {
				t.Errorf("behind a buffer of %d bytes, one for %d has %d in room for %d, want none in %d", room, size, len(b), cap(b), want)
			}
		}
	}
}

func TestAFreeListDropsBuffersBeyondItsLimit(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would empty the list
	const limit = buffers.MaxFreeBytes / buffers.MaxBytes
	returned := map[*byte]bool{}
	for range 2 * limit {
		b := make([]byte, buffers.MaxBytes)
		returned[&b[0]] = true
		buffers.Put(b)
	}
	reused := 0
	for range 2 * limit {
		if returned[&buffers.Take(buffers.MaxBytes)[:1][0]] {
			reused++
		}
	}
	if reused == 0 || reused > limit {
		t.Errorf("%d buffers were reused, want 1 to %d", reused, limit)
	}
}
