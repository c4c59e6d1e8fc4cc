package sim_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/runtime/internal/sim"
)

// placingShare is for how many seeds one is also placed: that is about the ResourceManager alone, and takes a run's time.
const placingShare = 10

// place is simulate for a run that places jobs.
func place(t *testing.T, seed uint64) (r *sim.Placing) {
	t.Helper()
	t.Run(fmt.Sprint(seed), func(t *testing.T) { synctest.Test(t, func(*testing.T) { r = sim.Place(seed) }) })
	return r
}

func TestNothingIsPlacedWhereItIsNotToBeAndNobodyWaitsForSlotsThatAreFree(t *testing.T) {
	if *seedFlag != 0 {
		return
	}
	var grants, moves, started int
	for seed := range seeds {
		if seed >= *fromFlag+max(1, *seedsFlag/placingShare) {
			break
		}
		r := place(t, seed)
		if r.Check != "" {
			t.Errorf("seed %d, check %q: %s\n\t%s\nreplay with: go test ./runtime/internal/sim -run '^TestNothingIsPlaced' -args -from %d -seeds 1",
				seed, r.Check, r.Violation, strings.Join(r.Told, "\n\t"), seed)
		}
		grants, moves, started = grants+r.Grants, moves+r.Moves, started+r.Started
	}
	t.Logf("%d grants, %d moves, %d TaskManagers started", grants, moves, started)
}
