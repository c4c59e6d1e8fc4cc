package main

import (
	"slices"
	"testing"
	"time"
)

func countKinds(rounds []round) map[string]int {
	counts := map[string]int{}
	for _, r := range rounds {
		counts[r[0].kind]++
		counts[r[1].kind]++
	}
	return counts
}

func TestShortPlanHasEveryFault(t *testing.T) {
	for seed := range uint64(20) {
		counts := countKinds(plan(time.Minute, seed))
		for _, kind := range slices.Concat(weirFaults, dependencyFaults) {
			if counts[kind] == 0 {
				t.Errorf("seed %d lacks %q", seed, kind)
			}
		}
	}
}

func TestFullPlanHas300FaultsAndSparesTheLeaderForAnHour(t *testing.T) {
	rounds := plan(90*time.Minute, 1)
	if len(rounds) < 150 {
		t.Fatalf("%d rounds, want at least 150", len(rounds))
	}
	from, to := len(rounds)*20/90, len(rounds)*80/90
	if counts := countKinds(rounds[from:to]); counts[killLeader]+counts[freezeLeader] > 0 {
		t.Errorf("minutes 20 to 80 have the faults %v", counts)
	}
	if countKinds(rounds[to:])[killLeader] == 0 {
		t.Error("the long-lived leader is never killed")
	}
}

func TestSeedDeterminesPlan(t *testing.T) {
	if first := plan(time.Hour, 1); !slices.Equal(first, plan(time.Hour, 1)) || slices.Equal(first, plan(time.Hour, 2)) {
		t.Error("want equal plans for equal seeds only")
	}
}
