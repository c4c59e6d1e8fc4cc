package collections

import (
	"fmt"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
)

func TestIterationReadsAheadFromARemoteBackend(t *testing.T) {
	for _, kind := range []string{"map[string]bytes", "list[bytes]"} {
		t.Run(kind, func(t *testing.T) {
			x := newFixture(t, newBackend(t, "memory"), functions.StateSpec{Name: "a", Type: kind})
			x.begin(1, "ann")
			for i := range 100 {
				key := fmt.Appendf(nil, "%08d", i)
				if kind == "list[bytes]" {
					key = nil
				}
				x.MapSet(0, 0, 0, key, fmt.Appendf(nil, "%08d", i))
			}
			x.commit(1)
			iterateRemotely(t, x)
		})
	}
}

// iterateRemotely iterates over the 100 entries of the batch's address.
func iterateRemotely(t *testing.T, x *fixture) {
	walk := func() string {
		page := make([]byte, 4<<10)
		x.begin(1, "ann")
		n, _ := x.MapNext(0, 0, nil, false, page)
		return string(page[:n])
	}
	want := walk()
	state := tasktest.NewRemote(x.state.Backend)
	x.state.Backend = state
	if got := walk(); len(got) != 100*24 || got != want || state.Trips != 3 {
		t.Errorf("%d bytes, and %d from memory, in %d round trips: want one for the keys and two for a hundred entries", len(got), len(want), state.Trips)
	}
	clear(state.Cache)
	state.Trips, state.MeanBytes = 0, aheadBytes/9
	if got := walk(); got != want || state.Trips != 1+10 {
		t.Errorf("%d round trips for large entries, want ten in each", state.Trips)
	}
	clear(state.Cache)
	state.Trips, state.MeanBytes, state.LargestBytes = 0, 0, keyed.MaxPrefetchBytes/11
	if got := walk(); got != want || state.Trips != 1+10 {
		t.Errorf("%d round trips for entries of which some may be very large, want ten in each", state.Trips)
	}
	state.Reads, state.LargestBytes, state.Forgets = 0, 0, true
	if got := walk(); got != want || state.Reads > 1+batch.MaxMessages+100 {
		t.Errorf("%d entries were read from a backend that keeps none, want one look ahead", state.Reads)
	}
}
