package resourcemanager

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

// stays counts the key groups that remain on their TaskManager.
func stays(before, after []string, groups int) (n int) {
	for g := range groups {
		group := functions.KeyGroup(g)
		if before[functions.Owner(group, groups, len(before))] == after[functions.Owner(group, groups, len(after))] {
			n++
		}
	}
	return n
}

// eachOrder calls do with every permutation of places.
func eachOrder(places []string, do func([]string)) {
	var rec func(at int)
	rec = func(at int) {
		if at == len(places) {
			do(places)
			return
		}
		seen := map[string]bool{}
		for i := at; i < len(places); i++ {
			if !seen[places[i]] {
				seen[places[i]] = true
				places[at], places[i] = places[i], places[at]
				rec(at + 1)
				places[at], places[i] = places[i], places[at]
			}
		}
	}
	rec(0)
}

// TestTasksComeToTheirState rescales a job to each parallelism and back, and checks that no other
// order of tasks would have kept more state local.
func TestTasksComeToTheirState(t *testing.T) {
	const groups, most = 3 * 4 * 5, 6 // divides evenly among the tasks
	for hosts := 1; hosts <= 4; hosts++ {
		all := table{}
		for i := range hosts {
			all[fmt.Sprint("t", i)] = &taskManager{slots: most, tasks: map[string]int{}}
		}
		for p := 1; p <= most; p++ {
			for q := 1; q <= most; q++ {
				before := all.choose(p, &functions.Placement{}, nil)
				for _, tasks := range []int{q, p} {
					after := all.choose(tasks, &functions.Placement{}, before)
					got, best := stays(before, after, groups), 0
					eachOrder(slices.Clone(after), func(places []string) { best = max(best, stays(before, places, groups)) })
					if got < best {
						t.Errorf("%d of %d key groups stay when %v becomes %v, and %d could", got, groups, before, after, best)
					}
					before = after
				}
			}
		}
	}
}

func TestAJobStaysWhereItsStateIs(t *testing.T) {
	for name, c := range map[string]struct {
		strategy string
		before   string
		tasks    int
		after    string
	}{
		"a new version, though another TaskManager has more room": {"", "t1 t2", 2, "t1 t2"},
		"more tasks":              {"", "t1 t2", 4, "t1 t1 t2 t3"},
		"fewer tasks":             {"", "t1 t1 t2 t2", 2, "t1 t2"},
		"one TaskManager is gone": {"", "t1  t2", 3, "t1 t3 t2"},
		"packed":                  {functions.PackTasks, "t2 t2", 2, "t2 t2"},
	} {
		t.Run(name, func(t *testing.T) {
			all := table{}
			for i, slots := range []int{4, 4, 8} {
				all[fmt.Sprint("t", i+1)] = &taskManager{slots: slots, tasks: map[string]int{}}
			}
			got := all.choose(c.tasks, &functions.Placement{Strategy: c.strategy}, strings.Split(c.before, " "))
			if strings.Join(got, " ") != c.after {
				t.Errorf("%s becomes %v, want %s", c.before, got, c.after)
			}
		})
	}
}
