package sim_test

import (
	"testing"

	"github.com/weir-run/weir/runtime/internal/sim"
)

func TestSubscriberSeesOnlyCommittedCountsInOrder(t *testing.T) {
	if *seedFlag != 0 || *generationFlag != 0 {
		return
	}
	simulated, results := 0, 0
	for seed := range seeds {
		if seed%13 != 5 {
			continue
		}
		r := simulate(t, seed, sim.Options{Generation: sim.SubscriptionGeneration})
		if simulated, results = simulated+1, results+r.Reads; !r.Good() {
			report(t, r)
		}
	}
	if t.Logf("%d results in %d simulations", results, simulated); simulated > 5 && results <= simulated {
		t.Error("the subscribers saw too few updates")
	}
}
