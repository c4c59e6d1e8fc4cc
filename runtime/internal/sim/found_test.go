package sim_test

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/base/planted"
	"github.com/weir-run/weir/runtime/internal/sim"
)

// found is a seed that has found a bug, as testdata/found.json keeps it.
type found struct {
	Seed       uint64
	Generation int
	Bug        string // among planted.Names: the bug can be put back
	Check      string // that finds it
	Was        string // what was wrong
	Since      string // where it was mended, or how the seed was found
}

func foundSeeds(t *testing.T) []found {
	t.Helper()
	text, err := os.ReadFile("testdata/found.json")
	if err != nil {
		t.Fatal(err)
	}
	var kept []found
	if err := json.Unmarshal(text, &kept); err != nil {
		t.Fatal(err)
	}
	return kept
}

// TestEverySeedThatFoundABugIsRun runs them whatever seeds are asked for.
func TestEverySeedThatFoundABugIsRun(t *testing.T) {
	if *seedFlag != 0 {
		return
	}
	for _, kept := range foundSeeds(t) {
		if kept.Seed == 0 || kept.Generation == 0 || !slices.Contains(planted.Names, kept.Bug) {
			t.Errorf("an entry has no seed, no generation or no bug that can be planted: %+v", kept)
		}
		if r := simulate(t, kept.Seed, sim.Options{Generation: kept.Generation}); !r.Good() {
			report(t, r)
		}
	}
}

// A bug that needs steps which no seed makes any more, or a run over kfake, keeps a script in place of a seed.
func TestEveryBugThatWasFoundKeepsASeedOrATest(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	var mended []struct {
		Was   string   // how its row in the docs begins
		Tests []string // file:name
	}
	if err := json.Unmarshal([]byte(read("testdata/mended.json")), &mended); err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(read("../../../docs/internals/testing.md"), "| bug | fix |\n|---|---|\n")
	table, _, _ = strings.Cut(strings.TrimSpace(table), "\n\n")
	if rows, seeds := strings.Count(table, "\n")+1, len(foundSeeds(t)); rows != seeds+len(mended) {
		t.Errorf("the docs tell of %d bugs; %d keep a seed, and %d a test", rows, seeds, len(mended))
	}
	for _, bug := range mended {
		if !strings.Contains(table, "| "+bug.Was) || len(bug.Tests) == 0 {
			t.Errorf("%q has no row in the docs, or no test", bug.Was)
		}
		for _, test := range bug.Tests {
			if file, name, _ := strings.Cut(test, ":"); !strings.Contains(read("../../../"+file), "\nfunc "+name+"(") {
				t.Errorf("%s is gone", test)
			}
		}
	}
}
