package sim_test

import (
	"testing"

	"github.com/weir-run/weir/runtime/internal/sim"
)

// eventTimeShare is the number of seeds per event-time run. It is prime, so shards get equal shares.
const eventTimeShare = 11

func TestNothingFiresBeforeItsPeriodIsComplete(t *testing.T) {
	for seed := range seeds {
		if *seedFlag != 0 || seed%eventTimeShare != 0 {
			continue
		}
		if r := simulate(t, seed, sim.Options{Generation: sim.EventTimeGeneration}); !r.Good() {
			report(t, r)
		}
	}
}
