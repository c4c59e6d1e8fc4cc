package main

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestShortPlanHasEveryFault(t *testing.T) {
	for seed := range uint64(20) {
		rounds := plan(time.Minute, seed)
		counts := countKinds(rounds)
		for _, deck := range decks {
			for _, kind := range deck {
				if kind != none && counts[kind] == 0 {
					t.Errorf("seed %d lacks %q", seed, kind)
				}
			}
		}
		if counts[killAll] == 0 || counts[pauseJob] == 0 {
			t.Errorf("seed %d lacks an outage: %v", seed, counts)
		}
		for _, d := range damages {
			if !slices.ContainsFunc(slices.Concat(rounds...), func(f fault) bool { return strings.HasPrefix(f.kind, "path") && f.damage == d }) {
				t.Errorf("seed %d does not %s a path", seed, d.name)
			}
		}
	}
}

func TestFullPlanHas300FaultsAndSparesTheLeaderForAnHour(t *testing.T) {
	rounds := plan(90*time.Minute, 1)
	if n := len(slices.Concat(rounds...)); n < 300 {
		t.Fatalf("%d faults, want at least 300", n)
	}
	from, to := len(rounds)*20/90, len(rounds)*80/90
	if counts := countKinds(rounds[from:to]); counts[killLeader]+counts[freezeLeader]+counts[leaderPathToKafka]+counts[purge]+counts[killAll] > 0 {
		t.Errorf("minutes 20 to 80 have the faults %v", counts)
	}
	if countKinds(rounds[to:])[killLeader] == 0 {
		t.Error("the long-lived leader is never killed")
	}
}

func TestSeedDeterminesPlan(t *testing.T) {
	if first := plan(time.Hour, 1); !reflect.DeepEqual(first, plan(time.Hour, 1)) || reflect.DeepEqual(first, plan(time.Hour, 2)) {
		t.Error("want equal plans for equal seeds only")
	}
}
