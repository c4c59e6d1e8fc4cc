package integration_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// shelfKeys returns a format applied to every step-th number in [from, to), separated by spaces.
func shelfKeys(format string, from, to, step int) string {
	var words []string
	for n := from; n < to; n += step {
		words = append(words, fmt.Sprintf(format, n))
	}
	return strings.Join(words, " ")
}

func expectShelf(t *testing.T, c *runtimetest.Cluster, to, step int) {
	t.Helper()
	if got, want := string(c.Call("t/shelf", "ann", "0").Body), "{"+shelfKeys("%05d=x", 0, to, step)+"}"; got != want {
		t.Fatalf("got %d bytes, %.60s; want %d bytes, %.60s", len(got), got, len(want), want)
	}
	for _, committed := range []bool{false, true} {
		if n := strings.Count(shown(t, c, shelf, "ann", jobmanager.StateRead{State: "first", Committed: committed}), `"x"`); n != to/step {
			t.Errorf("committed %v: the query shows %d entries, want %d", committed, n, to/step)
		}
	}
}

func TestAPagedMapSurvivesOperations(t *testing.T) {
	onEveryBackend(t, shelves, func(t *testing.T, c *backed) {
		c.Deploy(c.Job("job", "v1", 1))
		for i := range 6 {
			c.Call("t/shelf", "ann", shelfKeys("0+%05d=x 1+%05[1]d=x", i, 1500, 6))
		}
		c.Call("t/shelf", "ann", shelfKeys("0-%05d", 0, 1500, 1)+" fail")
		c.Crash()
		c.Start()
		running(t, c.Cluster, "job")
		expectShelf(t, c.Cluster, 1500, 1)
		c.Call("t/shelf", "ann", shelfKeys("0-%05d", 1, 1500, 2))
		moved(t, c.Cluster, c.Job("job", "v1", 3), "saved")
		expectShelf(t, c.Cluster, 1500, 2)
		if page, err := c.Jobs.Keys(t.Context(), "job", shelf, jobmanager.KeyRange{Limit: 10}); err != nil || text(t, page.Keys) != `[{"key":"ann"}]` {
			t.Errorf("keys %+v, error %v", page.Keys, err)
		}

		c.Modules["v2"] = runtimetest.Module{{Type: "t/shelf", States: shelves[0].States[:2], Run: shelves[0].Run}}
		c.Deploy(c.Job("job", "v2", 2))
		if dropped, err := c.Jobs.DropState(t.Context(), "job", shelf, "second", "test"); err != nil || dropped.Values != 1501 {
			t.Errorf("dropped %+v, error %v", dropped, err)
		}
		expectShelf(t, c.Cluster, 1500, 2)
		for _, state := range []string{"first", "calls"} {
			if _, err := c.Jobs.EditState(t.Context(), "job", shelf, "ann", jobmanager.StateEdit{State: state, Delete: true}); err != nil {
				t.Fatal(err)
			}
		}
		counts, err := c.Jobs.CountState(t.Context(), "job", "")
		if err != nil || slices.ContainsFunc(counts.Functions, func(f jobmanager.FunctionCount) bool { return f.Bytes > 0 }) {
			t.Errorf("after deleting everything: %+v, error %v", counts, err)
		}
	})
}

// Both savepoints have the even keys below 1,400.
func TestMapsOfStoredSavepointsAreRestored(t *testing.T) {
	forKeyGroups(t, func(t *testing.T, groups int) {
		for name, format := range map[string]int{"v1-flat-map": 1, "v2-paged-map": 2} {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, shelves)
				expectFormat := func(savepoint string, want int) {
					if _, err := c.Jobs.CreateSavepoint(t.Context(), "job", savepoint); err != nil {
						t.Fatal(err)
					}
					time.Sleep(quiet)
					if s, err := checkpoint.ReadSavepoint(t.Context(), c.Storage, savepoint); err != nil || s.Format != want {
						t.Errorf("%s: savepoint %s does not have format %d; error %v", name, savepoint, want, err)
					}
				}
				bringSavepoint(t, c, "testdata/savepoint-"+name)
				from(t, c, withKeyGroups(c.Job("job", "v1", 2), groups), "moved")
				expectShelf(t, c, 1400, 2)
				expectFormat("read", format)
				c.Call("t/shelf", "ann", shelfKeys("0+%05d=x", 1, 1400, 2))
				expectShelf(t, c, 1400, 1)
				expectFormat("written", 2)
				c.Stop()
			})
		}
	})
}
