//go:build planted || lint

package sim_test

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/base/planted"
	"github.com/weir-run/weir/runtime/internal/sim"
)

// plantedSeeds is within how many seeds, of those that CI runs, each planted bug is found; plantedFinds is how many finds
// are looked at, since several checks may find one bug, and which is first depends on the seed.
const (
	plantedSeeds = 2000
	plantedFinds = 5
)

// firstSeeds start the search for rare bugs at a seed that found them before. The search wraps
// around, so an outdated entry only costs time.
var firstSeeds = map[planted.Bug]uint64{
	planted.MarkerReadBeforeFencing:  235,
	planted.UnacknowledgedForgotten:  115,
	planted.CancelAwaitsOneLane:      256,
	planted.UnacknowledgedCalledSent: 796,
	planted.TriggerUsedTwice:         44,
	planted.OldLeaderObeyed:          705,
	planted.SavepointBeforeItsOutput: 87,
	planted.FailureHoldsOthers:       53,
	planted.ReadBeforeCommit:         118,
	planted.TornManifestTaken:        104,
	planted.LaneChangedWhileOwing:    597,
}

// TestEveryPlantedBugIsFoundByAGeneralCheck also compares what found it with the table of docs/internals/testing.md.
func TestEveryPlantedBugIsFoundByAGeneralCheck(t *testing.T) {
	told := toldChecks(t)
	kept := map[string]bool{}
	for _, f := range foundSeeds(t) {
		kept[f.Bug] = true
	}
	for bug := planted.None + 1; int(bug) < len(planted.Names); bug++ {
		if kept[bug.String()] {
			continue // its own seed finds it
		}
		t.Run(bug.String(), func(t *testing.T) {
			planted.Plant(bug)
			defer planted.Plant(planted.None)
			var finds []string
			for n := uint64(0); n < plantedSeeds && len(finds) < plantedFinds && !slices.Contains(finds, told[bug.String()]); n++ {
				seed := (max(firstSeeds[bug], 1)-1+n)%plantedSeeds + 1
				if check, violation := hunt(t, bug, seed); check != "" {
					finds = append(finds, check)
					t.Logf("seed %d, check %q: %s", seed, check, violation)
				}
			}
			if !slices.Contains(finds, told[bug.String()]) {
				t.Errorf("found by the checks %q; the table in docs/internals/testing.md says %q", finds, told[bug.String()])
			}
		})
	}
	if len(told)+len(kept) != len(planted.Names)-1 {
		t.Errorf("the table in docs/internals/testing.md has %d bugs, testdata/found.json %d, and %d can be planted", len(told), len(kept), len(planted.Names)-1)
	}
}

// hunt makes the run of a seed that can meet a bug: those of the ResourceManager take one that places jobs, as far as CI makes these.
func hunt(t *testing.T, bug planted.Bug, seed uint64) (check, violation string) {
	t.Helper()
	if bug != planted.SlotGivenTwice && bug != planted.SlotGroupIgnored {
		var options sim.Options
		if bug == planted.WatermarkIgnoresChannels || bug == planted.WatermarkIgnoresTimers {
			options.Generation = sim.EventTimeGeneration
		}
		if bug == planted.AtMostOnceBeforeCommit || bug == planted.AlignmentOutlastsBarrier {
			options.Generation = sim.ModesGeneration
		}
		if bug == planted.StandbyMissesADelta || bug == planted.StaleStandbyPromoted {
			options.Generation = sim.StandbyGeneration
		}
		if bug >= planted.CallBeforeCommit {
			options.Generation = sim.ParcelGeneration
		}
		if bug == planted.RegroupLeavesTimers {
			options.Generation = sim.RegroupGeneration
		}
		if bug == planted.ErasureForgotten || bug == planted.PatchNotLoaded {
			options.Generation = sim.RestoreGeneration
		}
		r := simulate(t, seed, options)
		return r.Check, r.Violation
	}
	if seed > plantedSeeds/placingShare {
		return "", ""
	}
	r := place(t, seed)
	return r.Check, r.Violation
}

// TestEverySeedThatFoundABugFindsItAgain puts each bug back for its seed. A change of what the platform does, and in which
// steps, makes another run of a seed: one that does not find its bug any more proves nothing, and another has to be found.
func TestEverySeedThatFoundABugFindsItAgain(t *testing.T) {
	for _, f := range foundSeeds(t) {
		t.Run(f.Bug, func(t *testing.T) {
			planted.Plant(planted.Bug(slices.Index(planted.Names, f.Bug)))
			defer planted.Plant(planted.None)
			r := simulate(t, f.Seed, sim.Options{Generation: f.Generation})
			switch {
			case *searchFlag && r.Check == f.Check:
				t.Logf("seed %d of generation %d still finds it", f.Seed, f.Generation)
			case *searchFlag:
				search(t, f)
			case r.Check != f.Check:
				t.Errorf("seed %d of generation %d: check %q %s; %q found it. For another: make sim SEARCH=1", f.Seed, f.Generation, r.Check, r.Violation, f.Check)
			}
		})
	}
}

// TestARunOverKafkaThatFailsIsReducedToASeedThatReplays plants a bug that every call meets, so that it does not matter how kfake's goroutines go.
func TestARunOverKafkaThatFailsIsReducedToASeedThatReplays(t *testing.T) {
	planted.Plant(planted.ReplyBeforeCommit)
	defer planted.Plant(planted.None)
	const seed = 1
	failed := simulateOverKafka(t, seed, sim.Options{Generation: 7})
	if failed.Check != "commit" {
		t.Fatalf("check %q: %s", failed.Check, failed.Violation)
	}
	least, words := reduce(t, failed, 2)
	t.Log(words)
	if least == nil || least.Options.Broker != nil || !slices.Contains(least.Options.Without, "inputs") || slices.Contains(least.Options.Without, "calls") {
		t.Fatalf("reduced to %+v; want a seed with calls, and without inputs", least)
	}
	if again := simulate(t, seed, least.Options); again.Trace != least.Trace || again.Check != failed.Check {
		t.Errorf("trace %x, check %q; again: trace %x, check %q", least.Trace, least.Check, again.Trace, again.Check)
	}
}

var searchFlag = flag.Bool("search", false, "look for a seed, among those that are asked for, for each bug of testdata/found.json that its own does not find any more")

// search tells the first seed, of those that this process has a part in, that finds a bug by the check that is known to.
func search(t *testing.T, f found) {
	t.Helper()
	for seed := range seeds {
		if r := simulate(t, seed, sim.Options{Generation: f.Generation}); r.Check == f.Check {
			t.Logf("seed %d of generation %d finds it: check %q: %.200s", seed, f.Generation, r.Check, r.Violation)
			return
		}
	}
	t.Logf("none of the seeds %d to %d of this process finds it: raise SEEDS, or go on with FROM", *fromFlag, *fromFlag+*seedsFlag-1)
}

// toldChecks reads the table of planted bugs: rows of bug, check, and what the check says.
func toldChecks(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile("../../../docs/internals/testing.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, found := strings.Cut(string(text), "| planted bug | found by |")
	if !found {
		t.Fatal("docs/internals/testing.md has no table of planted bugs")
	}
	checks := map[string]string{}
	for line := range strings.Lines(table) {
		cells := strings.Split(strings.TrimSpace(line), "|")
		if len(cells) < 4 {
			if len(checks) > 0 {
				break
			}
			continue
		}
		if bug := strings.TrimSpace(cells[1]); slices.Contains(planted.Names, bug) {
			checks[bug] = strings.Trim(cells[2], " `")
		}
	}
	return checks
}
