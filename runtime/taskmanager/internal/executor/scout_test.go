package executor

import (
	"fmt"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
)

func TestAScoutThatCostsMoreThanItSparesIsLeftOutForAWhile(t *testing.T) {
	var s scout
	const cheap, dear, batch = 1000, 100 * tripFuel, 1000
	for i, step := range []struct {
		entries       int
		scouted       int64
		paused, pause int
	}{{64, cheap, 0, 0}, {64, dear, scoutPause, scoutPause}, {64, dear, 2 * scoutPause, 2 * scoutPause}, {0, cheap, 0, 2 * scoutPause}, {64, cheap, 0, scoutPause}} {
		s.paused = 0
		if s.record(step.entries, step.scouted, batch); s.paused != step.paused || s.pause != step.pause {
			t.Errorf("step %d: left out for %d batches, and for %d the last time", i, s.paused, s.pause)
		}
	}
}

func TestIterationReadsAheadFromARemoteBackend(t *testing.T) {
	for _, kind := range []string{"map[string]bytes", "list[bytes]"} {
		t.Run(kind, func(t *testing.T) {
			x := newExecutor(t, functions.StateSpec{Name: "a", Type: kind})
			addRequest(x.Batch(0), "ann", "")
			x.maps.serve(x.Batch(0), nil)
			for i := range 100 {
				key := fmt.Appendf(nil, "%08d", i)
				if kind == "list[bytes]" {
					key = nil
				}
				x.maps.MapSet(0, 0, 0, key, fmt.Appendf(nil, "%08d", i))
			}
			x.maps.resolve()
			if err := x.maps.stage(0, 1); err != nil {
				t.Fatal(err)
			}
			if err := x.state.Write(x.applier.writes); err != nil {
				t.Fatal(err)
			}
			iterateRemotely(t, x)
		})
	}
}

// iterateRemotely iterates over the 100 entries of the batch's address.
func iterateRemotely(t *testing.T, x *Executor) {
	walk := func() string {
		page := make([]byte, 4<<10)
		x.maps.serve(x.Batch(0), nil)
		n, _ := x.maps.MapNext(0, 0, nil, false, page)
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
