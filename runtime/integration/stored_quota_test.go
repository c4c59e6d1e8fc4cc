package integration_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

const (
	storageQuota = 1 << 20
	growthStep   = 10_000
	growthSteps  = 300
)

// growing has a function for each source of growth. All but t/put end by themselves, with records in "out".
var growing = runtimetest.Module{
	{Type: "t/put", States: []string{"blob"}, Run: func(c *runtimetest.Call) error {
		size, _ := strconv.Atoi(string(c.Value))
		c.Set(0, make([]byte, size))
		return nil
	}},
	{Type: "t/poll", States: []string{"blob"}, Run: func(c *runtimetest.Call) error {
		n, _ := strconv.Atoi(string(c.Value))
		if n < 0 {
			return nil
		}
		c.Set(0, make([]byte, growthStep))
		c.Put("out", strconv.Itoa(n), nil)
		if next := strconv.Itoa(n + 1); n+1 < growthSteps {
			c.SendLater("t/poll", next, []byte(next), 1, "")
		}
		return nil
	}},
	{Type: "t/echo", Run: func(c *runtimetest.Call) error {
		n, _ := strconv.Atoi(strings.TrimSpace(string(c.Value)))
		c.Put("out", strconv.Itoa(n), nil)
		for child := 2*n + 1; child <= 2*n+2 && child < growthSteps; child++ {
			c.Send("t/echo", "0", []byte(strconv.Itoa(child)+strings.Repeat(" ", 5*growthStep)))
		}
		return nil
	}},
}

func limitDefault(t *testing.T, c *runtimetest.Cluster, q functions.Quota) {
	t.Helper()
	if _, err := c.Jobs.SetQuota(t.Context(), "default", q); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
}

func defaultUsage(t *testing.T, c *runtimetest.Cluster) jobmanager.QuotaView {
	t.Helper()
	time.Sleep(5 * time.Second)
	view, err := c.Jobs.Quota(t.Context(), "default")
	if err != nil {
		t.Fatal(err)
	}
	return view
}

func TestGrowthStopsAtAQuotaAndLosesNothing(t *testing.T) {
	for name, test := range map[string]struct {
		function, kind, held string
		quota                functions.Quota
	}{
		"timers":             {"t/poll", "state", "stored bytes", functions.Quota{Storage: storageQuota}},
		"messages":           {"t/echo", "messages", "stored bytes", functions.Quota{Storage: 8 * storageQuota}},
		"timers, by state":   {"t/poll", "state", "state bytes", functions.Quota{State: 2 * storageQuota}},
		"messages, by state": {"t/echo", "messages", "state bytes", functions.Quota{State: storageQuota}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, growing)
				c.Deploy(c.Job("job", "v1", 2))
				limitDefault(t, c, test.quota)
				c.Call(test.function, "0", "0")
				time.Sleep(2 * time.Minute)
				c.Crash()
				c.Start()
				c.Ready()
				view := defaultUsage(t, c)
				if !slices.Contains(view.Held, test.held) || len(view.Stored) == 0 || view.Stored[0].Kind != test.kind || view.Stored[0].Job != "job" {
					t.Fatalf("at the quota: %+v", view)
				}
				if limit := test.quota.Storage; limit > 0 && view.Used.Storage > limit+limit/4 {
					t.Errorf("%d bytes are stored under a quota of %d", view.Used.Storage, limit)
				}
				if job, err := c.Jobs.Job(t.Context(), "job"); err != nil || !strings.Contains(strings.Join(job.Delays, ""), "job job cannot grow") {
					t.Errorf("delays %q, %v", job.Delays, err)
				}
				limitDefault(t, c, functions.Quota{})
				time.Sleep(5 * time.Second)
				if got := wait(t, c, "out", growthSteps); len(got) != growthSteps {
					t.Errorf("%d records, want %d", len(got), growthSteps)
				}
				c.Stop()
			})
		})
	}
}

func TestOverTheStorageQuotaOnlyGrowthIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, growing)
		c.Deploy(c.Job("job", "v1", 2))
		call := func(function, key string, n, want int) {
			t.Helper()
			if got := c.Call(function, key, strconv.Itoa(n)); got.Status != want {
				t.Errorf("%s/%s with %d: %+v, want %d", function, key, n, got, want)
			}
		}
		limitDefault(t, c, functions.Quota{Storage: storageQuota})
		call("t/put", "big", storageQuota-growthStep/2, 204)
		call("t/poll", "0", 0, 204)
		time.Sleep(time.Second)
		call("t/put", "new", 1, 429)
		call("t/put", "big", storageQuota, 429)
		call("t/put", "big", storageQuota-growthStep/2, 204)
		call("t/poll", "1", -1, 204) // this key has a postponed message
		if _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "copy"); err == nil || !strings.Contains(err.Error(), "may store") {
			t.Errorf("a savepoint: %v", err)
		}

		fixed := slices.Clone(growing)
		fixed[1].Run = func(c *runtimetest.Call) error { c.Put("out", "fixed", nil); return nil }
		c.Modules["v2"] = fixed
		next := c.Job("job", "v2", 2)
		next.RestorePoints.Disabled = true
		c.Deploy(next)
		wait(t, c, "out", 2)
		call("t/put", "big", 1, 204)
		call("t/put", "new", 1, 204)
		c.Stop()
	})
}

func TestStoredBytesOutlastTasksAndJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 9 << 20 // enough garbage for a compaction
		c := start(t, growing)
		c.Modules["v2"] = growing
		c.Deploy(c.Job("job", "v1", 1))
		limitDefault(t, c, functions.Quota{Storage: 10 * size})
		put := func(bytes int) {
			for key := range 9 {
				c.Call("t/put", strconv.Itoa(key), strconv.Itoa(bytes/9))
			}
		}
		expect := func(kinds ...string) {
			t.Helper()
			view, large := defaultUsage(t, c), []string{}
			for _, part := range view.Stored {
				if part.Bytes >= size {
					large = append(large, part.Kind)
				}
			}
			if slices.Sort(large); !slices.Equal(large, kinds) || view.Used.Storage>>20 != int64(len(kinds)*size>>20) {
				t.Errorf("want %v, got %+v", kinds, view)
			}
		}
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		put(size)
		c.Deploy(c.Job("job", "v2", 1))
		expect("state") // the restore point shares its files
		put(size)
		expect("restore-points", "state")
		must(c.Jobs.StopWithSavepoint(t.Context(), "job", "copy"))
		c.Stop()
		c.Start()
		c.Ready()
		expect("restore-points", "savepoints", "state")
		must(nil, c.Jobs.Delete(t.Context(), "job"))
		expect("savepoints")
		must(nil, c.Jobs.DeleteSavepoint(t.Context(), "copy"))
		expect()
		c.Stop()
	})
}

func TestKeptInputThatNoPointNeedsIsFreed(t *testing.T) {
	for _, test := range []string{"no point", "running", "sleeping", "paused", "written"} {
		t.Run(test, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, runtimetest.Module{{Type: "t/size", States: []string{"n"}, Run: func(c *runtimetest.Call) error {
					c.Set(0, []byte(strconv.Itoa(len(c.Value))))
					return nil
				}}})
				u, job := undoer{c, t}, c.Job("job", "v1", 1)
				if job.RestorePoints.KeepInput = true; test == "sleeping" {
					job = sleepy(job)
				}
				c.Deploy(job)
				limitDefault(t, c, functions.Quota{Storage: 10 << 20})
				var point uint64
				if test != "no point" {
					point, _ = strconv.ParseUint(u.keep(), 10, 64)
				}
				refusals := 0
				for range 30 {
					if got := c.Call("t/size", "ann", strings.Repeat("payload ", 1<<16)); got.Status == 429 && strings.Contains(got.Problem.Detail, "maxInput") {
						refusals++
					}
				}
				time.Sleep(time.Hour)
				if needed := point != 0; (refusals > 0) != needed || (defaultUsage(t, c).Used.Storage > 9<<20) != needed {
					t.Fatalf("%d refusals with point %d, and %+v", refusals, point, defaultUsage(t, c))
				}
				if point != 0 {
					if test == "paused" {
						u.ok(c.Jobs.Pause(t.Context(), "job"))
					}
					if test == "written" { // so the job is not idle
						c.Call("t/size", "ann", "x")
					}
					u.ok(nil, c.Jobs.DeleteRestorePoint(t.Context(), "job", point))
					if test == "paused" {
						u.ok(c.Jobs.Resume(t.Context(), "job"))
					}
					if test == "written" { // this checkpoint drops the input
						c.Call("t/size", "ann", "xx")
					}
				}
				used, files := defaultUsage(t, c).Used.Storage, erasing{flows{Cluster: c, t: t}}.holding("payload payload")
				var left int64
				for _, name := range files {
					file, err := c.Storage.Open(t.Context(), name)
					u.ok(file, err)
					left += file.Size()
				}
				if used > 1<<20 || left > 2<<20 {
					t.Fatalf("%d bytes are used, and the input is in files of %d bytes: %v", used, left, files)
				}
				if test == "sleeping" {
					stateAfter(t, c, time.Hour, "job", jobmanager.Sleeping)
				} else if got := c.Call("t/size", "bob", "x"); got.Status != 204 {
					t.Fatalf("a write gets %+v", got)
				}
			})
		})
	}
}
