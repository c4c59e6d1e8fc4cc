//go:build !planted

package sim_test

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"

	"github.com/weir-run/weir/runtime/internal/sim"
)

var (
	largeFlag  = flag.Bool("large", false, "simulate clusters of up to 100 TaskManagers")
	sizingFlag = flag.String("sizing", "", "with large: rewrite the simulated table in this file")
)

const (
	tasksPerTaskManager = 10
	// measuredCheckpoints is long enough to include compactions and sweeps.
	measuredCheckpoints = 40
)

func simulateScale(t *testing.T, s sim.Scale) (r *sim.ScaleResult) {
	t.Helper()
	if *seedFlag != 0 {
		s.Log = t.Output()
	}
	seed := max(*seedFlag, *fromFlag)
	cryptotest.SetGlobalRandom(t, seed)
	synctest.Test(t, func(*testing.T) { r = sim.RunScale(seed, s) })
	if !r.Good() {
		t.Fatalf("check %q: %s\n\t%s\nfor a full log, add -seed %d", r.Check, r.Violation, strings.Join(r.Last, "\n\t"), seed)
	}
	t.Logf("%d steps, trace %x, %d inputs\nsteady, %v: %v\nrecovery, %v: %v", r.Steps, r.Trace, len(r.History.Inputs), r.SteadyTime, r.Steady, r.RecoveryTime, r.Recovery)
	if got, want := r.Steady["frame/barrier"].Count, s.Checkpoints*s.TaskManagers*(s.TaskManagers-1); got != want {
		t.Errorf("%d barriers, want %d: one per checkpoint and pair of TaskManagers", got, want)
	}
	for kind, most := range map[string]int{"control": 12, "storage": 8} {
		if got := total(r.Steady, kind).Count / s.Checkpoints / s.TaskManagers; got > most {
			t.Errorf("%d %s operations per checkpoint and TaskManager, want at most %d", got, kind, most)
		}
	}
	// The constant allows for the files that a job collects before it starts a sweep.
	if kept, most := r.Steady["storage/create"].Count-r.Steady["storage/delete"].Count, 256+24*s.TaskManagers; kept > most {
		t.Errorf("%d more files were written than deleted, want at most %d", kept, most)
	}
	if r.SteadyTime.Seconds() > 1.1*float64(s.Checkpoints) {
		t.Errorf("%d checkpoints at an interval of 1s took %v", s.Checkpoints, r.SteadyTime)
	}
	return r
}

func TestWideJobSurvivesFaultsWithBoundedTraffic(t *testing.T) {
	sizes, checkpoints := []int{4}, 5
	if *largeFlag {
		sizes, checkpoints = []int{4, 10, 30, 100}, measuredCheckpoints
	}
	var results []*sim.ScaleResult
	for _, n := range sizes {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			results = append(results, simulateScale(t, sim.Scale{TaskManagers: n, Tasks: n * tasksPerTaskManager, Checkpoints: checkpoints}))
		})
	}
	if !*largeFlag || *sizingFlag == "" || t.Failed() {
		return
	}
	page, err := os.ReadFile(*sizingFlag)
	table := regexp.MustCompile(`(?m)^\| Simulated TaskManagers .*\n(\|.*\n)+`)
	if err != nil || !table.Match(page) {
		t.Fatalf("no simulated table in %s: %v", *sizingFlag, err)
	}
	if err := os.WriteFile(*sizingFlag, table.ReplaceAllLiteral(page, sizingTable(sizes, results)), 0o644); err != nil {
		t.Fatal(err)
	}
}

func total(traffic sim.Traffic, prefix string) (sum sim.Amount) {
	for kind, a := range traffic {
		if strings.HasPrefix(kind, prefix) {
			sum = sim.Amount{Count: sum.Count + a.Count, Bytes: sum.Bytes + a.Bytes}
		}
	}
	return sum
}

func sizingTable(sizes []int, results []*sim.ScaleResult) (table []byte) {
	row := func(name string, cell func(i int) any) {
		table = fmt.Appendf(table, "| %s |", name)
		for i := range sizes {
			table = fmt.Appendf(table, " %v |", cell(i))
		}
		table = append(table, '\n')
	}
	format := func(a sim.Amount, per float64) string {
		if a.Bytes == 0 {
			return fmt.Sprintf("%.0f", float64(a.Count)/per)
		}
		return fmt.Sprintf("%.0f (%.1f kB)", float64(a.Count)/per, float64(a.Bytes)/per/1000)
	}
	row("Simulated TaskManagers", func(i int) any { return sizes[i] })
	row("---", func(int) any { return "--:" })
	row("Tasks", func(i int) any { return sizes[i] * tasksPerTaskManager })
	row("**Per checkpoint**", func(int) any { return "" })
	for _, r := range [][2]string{
		{"Barriers", "frame/barrier"}, {"Data frames", "frame/data"}, {"Control messages", "control"},
		{"Files written", "storage/create"}, {"Files opened", "storage/open"}, {"Files deleted", "storage/delete"}, {"Listings", "storage/list"},
	} {
		row(r[0], func(i int) any { return format(total(results[i].Steady, r[1]), measuredCheckpoints) })
	}
	row("Most files in one checkpoint", func(i int) any { return results[i].Files })
	row("**Per lost TaskManager**", func(int) any { return "" })
	row("Control messages", func(i int) any { return format(total(results[i].Recovery, "control"), 1) })
	row("Files opened", func(i int) any { return results[i].Recovery["storage/open"].Count })
	return table
}
