package sim_test

import (
	"testing"

	"github.com/weir-run/weir/runtime/internal/sim"
)

func TestRequestBudgetAndStorageOutagesLoseNothing(t *testing.T) {
	if *seedFlag != 0 {
		return
	}
	for seed := range seeds {
		if seed%13 != 0 {
			continue
		}
		if r := simulate(t, seed, sim.Options{Generation: generationOf(seed), RemoteStorage: true}); !r.Good() {
			t.Errorf("check %q: %s\n%s\nreplay with -run %s -args -from %d -seeds 1", r.Check, r.Violation, r.Plan, t.Name(), seed)
		}
	}
}
