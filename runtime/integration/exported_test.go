package integration_test

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
)

// visitAll calls a key of each key group, and returns what each has counted then.
func visitAll(c *runtimetest.Cluster, before map[string]any) map[string]any {
	counts := map[string]any{}
	for _, key := range keysOfAllGroups() {
		c.Call("t/visitor", key, "")
		n, _ := before[key].(int64)
		counts[key] = n + 1
	}
	return counts
}

// exports wants an export to have each key once, with these counts. amid is done behind each key.
func exports(t *testing.T, c *runtimetest.Cluster, want map[string]any, amid func()) {
	t.Helper()
	got := map[string]any{}
	err := c.Jobs.EachKey(t.Context(), "job", visitor, jobmanager.KeyRange{Values: true}, func(v jobmanager.KeyView) bool {
		if got[v.Key] != nil {
			t.Errorf("%s is exported twice", v.Key)
		}
		got[v.Key] = v.States["seen"]
		amid()
		return true
	})
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("exported %v, error %v; want %v", got, err, want)
	}
}

// The checkpoint of the export is long gone from those that the job keeps when its last key group is read. Its files stay until then: in a bucket
// it is not enough to have opened them.
func TestAnExportShowsOneCheckpointWhileTheJobGetsOtherTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startInFiles(t, bank)
		c.Deploy(c.Job("job", "v1", 2))
		counts, scales := visitAll(c, nil), []int{5, 1, 3}
		files := opened(c, func() { exports(t, c, counts, func() {}) })
		left := func() (n int) {
			names, err := c.Storage.List(t.Context(), "jobs/")
			if err != nil {
				t.Fatal(err)
			}
			return len(slices.DeleteFunc(names, func(name string) bool { return !files[name] }))
		}
		cleanUp := func() { // a fold and a sweep each come with 64 epochs
			for range 4 {
				counts = visitAll(c, counts)
			}
			time.Sleep(time.Minute)
		}
		exports(t, c, counts, func() {
			if len(scales) > 0 {
				scale(t, c, scales[0])
				scales = scales[1:]
				cleanUp()
			}
			if got := left(); got != len(files) {
				t.Fatalf("%d of its %d files are left while the export reads them", got, len(files))
			}
		})
		cleanUp()
		if got := left(); got > 0 || len(files) == 0 {
			t.Errorf("%d of its %d files are left behind the export", got, len(files))
		}
		exports(t, c, counts, func() {})
		c.Stop()
	})
}

func TestAnExportIsWholeThroughAScaleOnEveryBackend(t *testing.T) {
	onEveryBackend(t, bank, func(t *testing.T, c *backed) {
		c.Deploy(c.Job("job", "v1", 2))
		counts := visitAll(c.Cluster, nil)
		exports(t, c.Cluster, counts, sync.OnceFunc(func() {
			scale(t, c.Cluster, 5)
			counts = visitAll(c.Cluster, counts)
		}))
		exports(t, c.Cluster, counts, func() {})
	})
}

func TestAnExportNeedsNeitherTheTasksThatWereNorThoseThatCome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var scaling atomic.Bool
		held := make(chan struct{})
		c := wired(t, bank, func(config *taskmanager.Config) {
			open := config.State
			config.State = func(ctx context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
				if scaling.Load() {
					<-held
				}
				return open(ctx, r)
			}
		})
		release := closer(t, held)
		c.Deploy(c.Job("job", "v1", 2))
		counts := visitAll(c, nil)
		scaling.Store(true)
		scaled := make(chan error, 1)
		go func() {
			_, err := c.Jobs.Scale(t.Context(), "job", 5, jobmanager.DeployOptions{})
			scaled <- err
		}()
		inState(t, c, "job", jobmanager.Restarting)
		exports(t, c, counts, func() {})
		exports(t, c, counts, release)
		if err := <-scaled; err != nil {
			t.Error(err)
		}
	})
}
