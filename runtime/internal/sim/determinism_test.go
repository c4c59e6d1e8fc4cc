// With the race detector, Go shuffles the goroutines that are ready to run, so a seed does not fix a run.
//go:build !race

package sim_test

import (
	"flag"
	"testing"
)

var replaysFlag = flag.Uint64("replays", 20, "how many seeds are run twice")

func TestARunReplaysExactlyFromItsSeed(t *testing.T) {
	for seed := *fromFlag; seed < *fromFlag+*replaysFlag; seed++ {
		options := selected()
		a, b := simulate(t, seed, options), simulate(t, seed, options)
		if a.Trace != b.Trace || a.Steps != b.Steps {
			t.Errorf("seed %d: %d steps, trace %x; again: %d steps, trace %x", seed, a.Steps, a.Trace, b.Steps, b.Trace)
		}
	}
}
