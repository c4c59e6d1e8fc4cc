package sim_test

import (
	"testing"

	"github.com/weir-run/weir/runtime/internal/sim"
)

func TestEveryRestoreAndErasureIsAtomic(t *testing.T) {
	if *seedFlag != 0 || *generationFlag != 0 {
		return
	}
	var simulated, restores, erasures int
	for seed := range seeds {
		if seed%13 != 4 {
			continue
		}
		r := simulate(t, seed, sim.Options{Generation: sim.RestoreGeneration})
		if !r.Good() {
			report(t, r)
		}
		simulated, restores, erasures = simulated+1, restores+r.Restores, erasures+r.Erasures
	}
	t.Logf("%d restores and %d erasures in %d simulations", restores, erasures, simulated)
	if simulated > 10 && min(restores, erasures) == 0 {
		t.Error("the simulations lack restores or erasures")
	}
}

func TestAReplayLeavesNoTraceOfABadVersion(t *testing.T) {
	if *seedFlag != 0 || *generationFlag != 0 {
		return
	}
	var simulated, replays int
	for seed := range seeds {
		if seed%13 != 5 {
			continue
		}
		r := simulate(t, seed, sim.Options{Generation: sim.ReplayGeneration})
		if !r.Good() {
			report(t, r)
		}
		simulated, replays = simulated+1, replays+r.Replays
	}
	t.Logf("%d of %d simulations have repaired damaged state", replays, simulated)
	if simulated > 20 && replays == 0 {
		t.Error("no bad version has damaged the state")
	}
}
