package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestARepairPrintsANoteOfEveryRunOnce(t *testing.T) {
	done := jobmanager.RepairedRuns{Repaired: 2}
	done.Runs = slices.Grow(done.Runs, 2)[:2]
	done.Runs[0].Key, done.Runs[0].Status, done.Runs[0].Notes = "a", "waiting", []string{"Only a.", "Both."}
	done.Runs[1].Key, done.Runs[1].Status, done.Runs[1].Notes = "b", "waiting", []string{"Both."}
	var out strings.Builder
	err := (&shell{out: &out, output: "table"}).show(done, func(t *table) { repairRows(t, &done, "moved", "move") })
	const want = `run   a (waiting)
note  Only a.

run  b (waiting)

each listed run  Both.
moved            2 runs
`
	if err != nil || out.String() != want {
		t.Errorf("got %v and\n%s\nwant\n%s", err, &out, want)
	}
}
