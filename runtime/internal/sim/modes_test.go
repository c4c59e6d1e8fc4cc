package sim_test

import (
	"testing"

	"github.com/weir-run/weir/runtime/internal/sim"
)

func TestNothingRepeatsOrHangsWithAlignmentAndAtMostOnce(t *testing.T) {
	if *seedFlag != 0 || *generationFlag != 0 {
		return
	}
	for seed := range seeds {
		if seed%11 != 3 {
			continue
		}
		if r := simulate(t, seed, sim.Options{Generation: sim.ModesGeneration}); !r.Good() {
			report(t, r)
		}
	}
}
