package integration_test

import (
	"errors"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// objectStore makes a TaskManager treat its storage as remote.
type objectStore struct{ checkpoint.Storage }

func (objectStore) DeleteConcurrency() int { return 1 }

// countingCluster runs a counter on one TaskManager per task, and returns a function that commits
// epochs and checks the counts.
func countingCluster(t *testing.T, tasks, keys int) (*runtimetest.Cluster, func(epochs int)) {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Processes, c.Piped, c.Inline, c.Log = counter, tasks, true, -1, io.Discard
	c.Configure = func(config *taskmanager.Config) { config.Slots, config.Storage = 1, objectStore{config.Storage} }
	c.Start()
	c.Ready()
	c.AwaitTaskManagers()
	c.Deploy(c.Job("job", "v1", tasks))
	calls := 0
	return c, func(epochs int) {
		t.Helper()
		for range epochs {
			if got := c.Call("t/counter", strconv.Itoa(calls%keys), "1"); string(got.Body) != strconv.Itoa(calls/keys+1) {
				t.Fatalf("call %d: %d %s", calls, got.Status, got.Body)
			}
			calls++
			time.Sleep(time.Millisecond) // lets background work finish
		}
	}
}

func TestAClusterCompactsWithoutReadsAndKeepsFewFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, run := countingCluster(t, 8, 64)
		read := opened(c, func() {
			for range 40 {
				run(10)
				if names, err := c.Storage.List(t.Context(), "jobs/"); err != nil || len(names) > 400 {
					t.Fatalf("%d files: %v", len(names), err)
				}
			}
		})
		if len(read) > 0 {
			t.Errorf("compaction read %d files", len(read))
		}
		scale(t, c, 5)
		run(200)
		scale(t, c, 7)
		run(64)
	})
}

func TestAccumulatingFilesSlowCheckpoints(t *testing.T) {
	for name, test := range map[string]struct {
		epochs int
		reason string
	}{"compaction": {130, "await compaction: "}, "deletion": {520, "deletion of old files"}} {
		synctest.Test(t, func(t *testing.T) {
			c, run := countingCluster(t, 8, 1)
			repaired := make(chan struct{})
			c.Fault(func(step, file string) error {
				if name == "compaction" && strings.Contains(file, "/base/") {
					return errors.New("access denied")
				}
				if name == "deletion" && step == "delete" && strings.Contains(file, "/data/") {
					<-repaired
				}
				return nil
			})
			run(test.epochs)
			started := time.Now()
			run(1)
			took := time.Since(started)
			view, err := c.Jobs.Job(t.Context(), "job")
			if p := view.Problem; err != nil || p == nil || p.Code != "compaction" || !strings.Contains(p.Reason, test.reason) || took < 200*time.Millisecond {
				t.Errorf("%s: an epoch took %v; problem %+v, error %v", name, took, p, err)
			}
			c.Fault(nil)
			close(repaired)
			run(10)
			if view, err := c.Jobs.Job(t.Context(), "job"); err != nil || view.Problem != nil {
				t.Errorf("%s: problem %+v after the repair, error %v", name, view.Problem, err)
			}
		})
	}
}
