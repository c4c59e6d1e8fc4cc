package integration_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// shadowed counts and echoes records, and stores the time. It passes the value "odd" to odd instead.
func shadowed(odd func(*runtimetest.Call) error) runtimetest.Module {
	return runtimetest.Module{{Type: "t/echo", States: []string{"n:int64", "at:int64"}, Run: func(c *runtimetest.Call) error {
		c.SetInt(0, c.Int(0)+1)
		c.SetInt(1, c.Now)
		if string(c.Value) == "odd" && odd != nil {
			return odd(c)
		}
		c.Put("out", c.Key, c.Value)
		return nil
	}}}
}

func countsTwice(c *runtimetest.Call) error {
	c.SetInt(0, c.Int(0)+1)
	c.Put("out", c.Key, c.Value)
	return nil
}

// shadowCluster returns a cluster that is not started. Its modules v1 and v2 differ by odd.
func shadowCluster(t *testing.T, odd func(*runtimetest.Call) error) *runtimetest.Cluster {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Modules["v2"], c.Log, c.Piped = shadowed(nil), shadowed(odd), io.Discard, true
	return c
}

// startEcho starts the cluster, deploys v1 and returns the job for v2.
func startEcho(c *runtimetest.Cluster) *functions.Job {
	c.Start()
	c.AwaitTaskManagers()
	job := c.Job("job", "v1", 2, "t/echo")
	job.Restart.Delay = time.Second
	c.Deploy(job)
	return c.Job("job", "v2", 2, "t/echo")
}

func startShadow(t *testing.T, c *runtimetest.Cluster, job *functions.Job) {
	t.Helper()
	if _, err := c.Jobs.StartShadow(t.Context(), job); err != nil {
		t.Fatal(err)
	}
}

// shadowAfterRound advances the synctest clock until the job has committed its input and a requested
// round has ended.
func shadowAfterRound(t *testing.T, c *runtimetest.Cluster) jobmanager.ShadowView {
	t.Helper()
	time.Sleep(5 * time.Second)
	view, err := c.Jobs.CompareShadow(t.Context(), "job")
	for i := 0; i < 100 && err == nil && view.State == jobmanager.ShadowRunning; i++ {
		time.Sleep(time.Second)
		view, err = c.Jobs.Shadow(t.Context(), "job")
	}
	if err != nil {
		t.Fatal(err)
	}
	return view
}

// differsIn compares the shadow. want has a prefix of "key kind live|shadow" for each difference.
func differsIn(t *testing.T, c *runtimetest.Cluster, offsets int64, want ...string) *jobmanager.ShadowComparison {
	t.Helper()
	view := shadowAfterRound(t, c)
	if view.State != jobmanager.ShadowCompared {
		t.Fatalf("the shadow is %s: %s", view.State, view.Detail)
	}
	var got []string
	for _, d := range view.Comparison.Differences {
		got = append(got, fmt.Sprintf("%s %s %s|%s", d.Key, d.Kind, d.Live, d.Shadow))
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) || view.Comparison.Offsets != offsets {
		t.Fatalf("%d offsets with differences %q; want %d with %q", view.Comparison.Offsets, got[:min(len(got), 10)], offsets, want)
	}
	return view.Comparison
}

func noShadowRemains(t *testing.T, c *runtimetest.Cluster) {
	t.Helper()
	for _, name := range []string{"job~shadow", "job~baseline"} {
		if _, err := c.Jobs.Job(t.Context(), name); err == nil {
			t.Errorf("%s remains", name)
		}
	}
	if savepoints, err := c.Jobs.Savepoints(t.Context()); err != nil || len(savepoints) > 0 {
		t.Errorf("savepoints: %+v, %v", savepoints, err)
	}
}

func TestShadowFindsOneDifferenceIn100000Records(t *testing.T) {
	for want, odd := range map[string]func(*runtimetest.Call) error{
		"803 state 101|102": countsTwice,
		"803 output 100,":   func(c *runtimetest.Call) error { c.Put("out", c.Key, []byte("ode")); return nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			c := shadowCluster(t, odd)
			c.Processes = 2
			c.Broker.Produce("in", "803", []byte("odd")) // before the fork
			next := startEcho(c)
			time.Sleep(time.Second)
			startShadow(t, c, next)
			records := make([]runtimetest.Record, 100_000)
			for i := range records {
				records[i] = runtimetest.Record{Key: []byte(strconv.Itoa(i % 1000)), Value: []byte(strconv.Itoa(i))}
			}
			records[61_803].Value = []byte("odd")
			c.Broker.ProduceRecord("in", records[:50_000]...)
			differsIn(t, c, 50_000)
			c.Broker.ProduceRecord("in", records[50_000:]...)
			if got := differsIn(t, c, 100_000, want); got.DifferingKeys != 1 || c.Broker.Count("out") != 100_001 {
				t.Errorf("%d keys differ, %d records were published", got.DifferingKeys, c.Broker.Count("out"))
			}
		})
	}
}

func TestShadowHasNoOutsideEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shadowCluster(t, func(c *runtimetest.Call) error {
			if time.Sleep(time.Second); c.Key == "fails" {
				return errors.New("broken")
			}
			c.Put("out", c.Key, c.Value)
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte("/x"), Topic: []byte("done")})
			return nil
		})
		var opened atomic.Int64
		c.Configure = func(config *taskmanager.Config) {
			config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) { opened.Add(1); return c.Broker.Egress(r) }
			config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
				if r.Spec.ID != "in" || r.Spec.Group != "" || r.Spec.Topics[0].Create != 0 {
					t.Errorf("%s opened %+v", r.Job, r.Spec)
				}
				return c.Broker.Ingress(r)
			}
			config.CallService = func(context.Context, *router.ServiceRequest) (router.ServiceResponse, error) {
				t.Error("a service was called")
				return router.ServiceResponse{}, nil
			}
		}
		next := startEcho(c)
		next.Egresses[0].Delivery, next.Ingresses[0].Group, next.Ingresses[0].Topics[0].Create = functions.AtLeastOnce, "job", 1
		next.Ingresses = append(next.Ingresses, functions.Ingress{ID: "stream", Redis: &functions.RedisSource{}, Topics: next.Ingresses[0].Topics})
		next.Schedules = []functions.Schedule{schedule("s", "* * * * *", "t/echo")}
		next.Services = []functions.Service{{ID: "pay", URL: "http://pay.invalid", Concurrency: 1}}
		next.Modules[0].Description.Functions[0].Handlers = []functions.HandlerSpec{{Name: "done", Access: "internal"}}
		if _, err := c.Jobs.SetQuota(t.Context(), "default", functions.Quota{Slots: 2, Functions: 1}); err != nil {
			t.Fatal(err)
		}
		startShadow(t, c, next)
		c.Broker.Produce("in", "calls", []byte("odd"))
		c.Broker.Produce("in", "fails", []byte("odd"))
		c.Broker.ProduceRecord("in", runtimetest.Record{Value: []byte("no key")})
		const requests = 150 // they overlap the automatic rounds
		for range requests {
			if a := c.Call("t/echo", "http", "x"); a.Problem != nil {
				t.Fatal(a.Problem)
			}
			time.Sleep(500 * time.Millisecond)
		}
		if view, err := c.Jobs.Shadow(t.Context(), "job"); err != nil || view.Comparison == nil || view.Comparison.DifferingKeys != 2 {
			t.Errorf("without a request: %+v, %v", view, err)
		}
		differsIn(t, c, 3, "calls calls |1, last: pay POST /x", "fails state 1|", "fails state", "fails output 1, last: out fails=odd|", "fails dead-letters |1, last: broken")
		jobs, err := c.Jobs.Jobs(t.Context())
		if err != nil || len(jobs) != 1 || jobs[0].Attempt != 1 || opened.Load() != 1 || c.Broker.Count("out") != 2+requests || c.Broker.Count("dead") != 1 {
			t.Errorf("%d egresses, %d records, %d dead letters, jobs %+v, %v", opened.Load(), c.Broker.Count("out"), c.Broker.Count("dead"), jobs, err)
		}
	})
}

func TestShadowFiresTimersThatAreDueAtTheComparison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shadowCluster(t, func(c *runtimetest.Call) error {
			c.Put("out", c.Key, c.Value)
			c.SendLater(c.Function, c.Key, []byte("timer"), 600_000, "")
			return nil
		})
		startShadow(t, c, startEcho(c))
		c.Broker.Produce("in", "ann", []byte("odd"))
		differsIn(t, c, 1)
		time.Sleep(10 * time.Minute)
		differsIn(t, c, 1, "ann state 1|2", "ann state", "ann output 1, last: out ann=odd|2, last: out ann=timer")
	})
}

func TestShadowFollowsTheLiveWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shadowCluster(t, nil)
		c.Modules["v1"], c.Modules["v2"] = rollup, slices.Clone(rollup)
		c.Modules["v2"][3] = periodCounter("t/hundreds", 100, func(*runtimetest.Call, int) {})
		c.Start()
		c.Ready()
		c.Deploy(c.Job("job", "v1", 2, "t/entry"))
		startShadow(t, c, c.Job("job", "v2", 2, "t/entry"))
		produceAt(c, allPartitions, 20, 50)
		differsIn(t, c, 8)
		produceAt(c, allPartitions, 60, 120)
		differsIn(t, c, 16, "all output 1, last: out all=12@99|")
	})
}

// The storage fails from some operation on, and the server then crashes.
func TestShadowResumesOrIsRemovedAfterACrash(t *testing.T) {
	resumed, removed := 0, 0
	for at, reached := int64(1), true; reached && !t.Failed(); at += 9 {
		synctest.Test(t, func(t *testing.T) {
			c := shadowCluster(t, countsTwice)
			next := startEcho(c)
			var steps atomic.Int64
			c.Fault(func(string, string) error {
				if steps.Add(1) >= at {
					return errors.New("injected")
				}
				return nil
			})
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			_, err := c.Jobs.StartShadow(ctx, next)
			mustResume := err == nil
			c.Broker.Produce("in", "ann", []byte("odd"))
			if time.Sleep(10 * time.Second); steps.Load() < at {
				mustResume, _ = false, c.Jobs.DiscardShadow(ctx, "job")
			}
			reached = steps.Load() >= at
			c.Crash()
			c.Fault(nil)
			c.Start()
			c.Ready()
			time.Sleep(20 * time.Second)
			if _, err := c.Jobs.Shadow(t.Context(), "job"); err == nil || mustResume {
				resumed++
				differsIn(t, c, 1, "ann state 1|2")
			} else {
				removed++
				noShadowRemains(t, c)
			}
		})
	}
	if resumed == 0 || removed == 0 {
		t.Errorf("%d shadows resumed and %d were removed", resumed, removed)
	}
}

func TestShadowLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shadowCluster(t, countsTwice)
		next := startEcho(c)
		startShadow(t, c, next)
		refusedWith := func(err error, want string) {
			t.Helper()
			if p, ok := errors.AsType[*router.Problem](err); !ok || p.Type != want {
				t.Fatalf("got %v, want %s", err, want)
			}
		}
		_, err := c.Jobs.StartShadow(t.Context(), c.Job("job", "v2", 2))
		refusedWith(err, "shadow-unsupported")
		scale(t, c, 3)
		c.Stop()
		c.Start()
		c.Ready()
		for i := range 1200 {
			c.Broker.Produce("in", strconv.Itoa(i), []byte("odd"))
		}
		if got := shadowAfterRound(t, c).Comparison; got.DifferingKeys != 1200 || !got.Truncated || len(got.Differences) != 1000 {
			t.Errorf("%d keys, %d differences", got.DifferingKeys, len(got.Differences))
		}
		changed := c.Job("job", "v1", 2, "t/echo")
		changed.Checkpoints.Retain++
		c.Deploy(changed)
		_, err = c.Jobs.PromoteShadow(t.Context(), "job")
		refusedWith(err, "shadow-outdated")

		failing := c.Job("job", "v2", 2, "t/echo")
		failing.Ingresses[0].Invalid.NoKey = functions.InvalidFail
		startShadow(t, c, failing)
		c.Broker.ProduceRecord("in", runtimetest.Record{Value: []byte("no key")})
		if view := shadowAfterRound(t, c); view.State != jobmanager.ShadowFailed || !strings.Contains(view.Detail, "policy") {
			t.Errorf("%+v", view)
		}

		startShadow(t, c, next)
		if view, err := c.Jobs.PromoteShadow(t.Context(), "job"); err != nil || view.Version != 4 || !c.Deploy(next).Unchanged {
			t.Errorf("%+v, %v", view, err)
		}
		noShadowRemains(t, c)
		refusedWith(c.Jobs.DiscardShadow(t.Context(), "job"), "no-shadow")
		refusedWith(c.Jobs.DiscardShadow(t.Context(), "typo"), "unknown-job")

		startShadow(t, c, next)
		if _, err := c.Jobs.Stop(t.Context(), "job"); err != nil || c.Jobs.Delete(t.Context(), "job") != nil {
			t.Fatal("cannot delete the job:", err)
		}
		time.Sleep(time.Second)
		noShadowRemains(t, c)
	})
}

func TestShadowGivesItsSlotsToTheLiveJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shadowCluster(t, func(*runtimetest.Call) error { return errors.New("retry") })
		c.Configure = func(config *taskmanager.Config) { config.Slots = 2 }
		next := startEcho(c)
		next.Modules[0].Retry = functions.Retry{Attempts: 2, Backoff: time.Hour, MaxBackoff: time.Hour}
		c.Deploy(sleepy(c.Job("job", "v1", 2, "t/echo")))
		startShadow(t, c, next)
		c.Broker.Produce("in", "ann", []byte("odd"))
		stateAfter(t, c, 2*time.Minute, "job~shadow", jobmanager.Running)
		c.Broker.Produce("in", "ann", []byte("x"))
		if time.Sleep(10 * time.Second); c.Broker.Count("out") != 2 {
			t.Error("the live job did not wake")
		}
	})
}

func TestShadowComparesWindowsAndSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, windowSums(nil))
		c.Modules["v2"] = windowSums(func(handler string) bool { return handler == abi.HandlerLate })
		windows := abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10}
		j := deployWindows(t, c, windows)
		j.send("ann", "1 1")
		j.expect()
		next := j.spec(windows)
		next.Modules[0].Digest = "v2"
		startShadow(t, c, next)
		j.send("ann", "2 2", "15 4", "not a time")
		j.watermark(12)
		differsIn(t, c, 7)
		j.send("ann", "3 8")
		differsIn(t, c, 8, "ann output 2, last: out ann=ann late 8|1, last: out ann=ann 0-10", "ann dead-letters |1")
	})
}

func TestShadowFiresDueTimersBeforeRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var overtaken atomic.Int64
		c := start(t, runtimetest.Module{{Type: "t/echo", States: []string{"last"}, Run: func(c *runtimetest.Call) error {
			if string(c.Value) == "first" {
				c.SendLater(c.Function, c.Key, []byte("timer"), 1000, "")
			} else if string(c.Value) == "second" && string(c.States[0]) != "timer" {
				overtaken.Add(1)
			}
			c.Set(0, slices.Clone(c.Value))
			return nil
		}}})
		job := c.Job("job", "v1", 2, "t/echo")
		c.Deploy(job)
		startShadow(t, c, job)
		const keys = 3000
		for round, value := range []string{"first", "second"} {
			for i := range keys {
				c.Broker.Produce("in", strconv.Itoa(i), []byte(value))
			}
			differsIn(t, c, int64(round+1)*keys)
		}
		if n := overtaken.Load(); n > 0 {
			t.Errorf("%d records overtook a due timer", n)
		}
	})
}

func TestShadowSurvivesAFailoverDuringARound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var healed atomic.Bool
		c := shadowCluster(t, func(c *runtimetest.Call) error {
			if !healed.Load() {
				return errors.New("retry")
			}
			return countsTwice(c)
		})
		c.Processes = 2
		next := startEcho(c)
		next.Modules[0].Retry = functions.Retry{Attempts: 50, Backoff: 5 * time.Second, MaxBackoff: 5 * time.Second}
		startShadow(t, c, next)
		c.Broker.Produce("in", "ann", []byte("odd"))
		stateAfter(t, c, 70*time.Second, "job~shadow", jobmanager.Running)
		c.EndJobManager()
		c.Lead()
		stateAfter(t, c, 10*time.Second, "job~shadow", jobmanager.Running)
		if a := c.Call("t/echo", "http", "x"); a.Problem != nil {
			t.Fatal(a.Problem)
		}
		healed.Store(true)
		differsIn(t, c, 1, "ann state 1|2")
	})
}
