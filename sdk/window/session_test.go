package window

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weir-run/weir/sdk/abi"
)

func TestSessionsDoNotDependOnWhenTheWatermarkAdvances(t *testing.T) {
	for seed := range uint64(50) {
		r, spec := rand.New(rand.NewPCG(seed, 0)), abi.Windows{Kind: abi.WindowSession, Size: 3, Full: seed%2 == 0}
		live, replay, at := newAddress(t, spec), newAddress(t, spec), int64(0)
		var want []string
		for message := range 40 {
			at += r.Int64N(5)
			live.op.Watermark = at - 1
			want = append(want, live.drain()...)
			live.add(message, at)
			replay.add(message, at)
		}
		live.op.Watermark, replay.op.Watermark = maxTime, maxTime
		replay.expect(append(want, live.drain()...)...)
	}
}

func TestALongSessionKeepsOneAccumulator(t *testing.T) {
	shuffled := rand.New(rand.NewPCG(1, 0)).Perm(700)
	ascending := slices.Sorted(slices.Values(shuffled))
	descending := slices.Clone(ascending)
	slices.Reverse(descending)
	for name, order := range map[string][]int{"ascending": ascending, "descending": descending, "shuffled": shuffled} {
		a := newAddress(t, abi.Windows{Kind: abi.WindowSession, Size: 10})
		a.merges = name == "shuffled" // the others need no merge handler
		for _, n := range slices.Concat(order, shuffled) {
			a.add(n, int64(1230+10*n))
		}
		if len(a.entries) != 2 || len(a.timers) != 1 {
			t.Errorf("%s: %d entries and %d timers, want a pane, the count of wide panes and a timer", name, len(a.entries), len(a.timers))
		}
		a.op.Watermark = maxTime
		a.expect(result{1230, 8230, OnTime, slices.Concat(order, shuffled)}.String())
		a.expectEmpty()
	}
}

func TestNarrowPanesKeepTheOlderLayout(t *testing.T) {
	a := newAddress(t, abi.Windows{Kind: abi.WindowSession, Size: 10})
	a.op.NarrowPanes, a.merges = true, true
	for n := range 3 {
		a.add(n, int64(10*n))
	}
	if len(a.entries) != 3 || a.entries[wideID] != nil {
		t.Errorf("want 3 panes: %v", a.entries)
	}
}
