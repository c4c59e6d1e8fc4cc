package collections

import (
	"bytes"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
)

func TestDrainingAMapFromItsStartTakesLinearWork(t *testing.T) {
	const entries = 3000
	x := newFixture(t, newBackend(t, "memory"), functions.StateSpec{Name: "queue", Type: "map[int64]bytes"})
	x.begin(1, "a")
	for n := range entries {
		x.MapSet(0, 0, 0, numberKey(n), nil)
	}
	x.commit(1)
	x.begin(1, "a")
	var total int64
	pop := func(want int) {
		out := make([]byte, 32)
		size, work := x.MapNext(0, 0, nil, false, out)
		key, _, _, _ := abi.NextEntry(out[:size])
		if total += work; !bytes.Equal(key, numberKey(want)) {
			t.Fatalf("the first key is %x, want %d", key, want)
		}
		x.MapDelete(0, 0, 0, key)
	}
	for n := range entries {
		if pop(n); n == entries/2 {
			x.MapSet(0, 0, 0, numberKey(7), nil)
			pop(7)
		}
	}
	if limit := int64(20 * entries * listedWrite); total > limit {
		t.Errorf("used %d units of fuel, want at most %d", total, limit)
	}
}
