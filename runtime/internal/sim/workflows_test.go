package sim_test

import (
	"testing"

	"github.com/weir-run/weir/runtime/internal/sim"
)

func TestEveryWorkflowStepTakesEffectOnce(t *testing.T) {
	if *seedFlag != 0 || *generationFlag != 0 {
		return
	}
	simulated, runs := 0, 0
	for seed := range seeds {
		if seed%23 != 4 {
			continue
		}
		r := simulate(t, seed, sim.Options{Generation: sim.WorkflowGeneration})
		if simulated, runs = simulated+1, runs+r.Coverage["workflows"]; !r.Good() {
			report(t, r)
		}
	}
	if simulated > 2 && runs == 0 {
		t.Errorf("no workflow ran in %d simulations", simulated)
	}
}
