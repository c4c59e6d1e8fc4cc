package integration_test

import (
	"context"
	"errors"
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
)

// onceEgress takes 100 ms for each SendOnce, and drops the pending ones when its attempt ends.
type onceEgress struct {
	router.Egress
	down  *atomic.Bool
	sends chan func(context.Context)
}

func (e *onceEgress) SendOnce(batch []byte, done func(int, error)) {
	e.sends <- func(ctx context.Context) {
		for ctx.Err() == nil {
			if time.Sleep(100 * time.Millisecond); !e.down.Load() && ctx.Err() == nil {
				e.Send(batch, func(err error) { done(0, err) })
				return
			}
		}
		dropped := 0
		for range router.EgressRecords(batch) {
			dropped++
		}
		done(dropped, ctx.Err())
	}
}

func (e *onceEgress) Run(ctx context.Context) error {
	for ctx.Err() == nil || len(e.sends) > 0 {
		select {
		case send := <-e.sends:
			send(ctx)
		case <-ctx.Done():
		}
	}
	return nil
}

// startAtMostOnce returns a cluster, a job to deploy, and a switch that takes the broker down.
func startAtMostOnce(t *testing.T, module runtimetest.Module) (*runtimetest.Cluster, *functions.Job, *atomic.Bool) {
	c, down := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead")), &atomic.Bool{}
	c.Modules["v1"], c.Modules["v2"], c.Inline, c.Sample = module, module, -1, true
	c.Configure = func(config *taskmanager.Config) {
		config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
			e, err := c.Broker.Egress(r)
			return &onceEgress{e, down, make(chan func(context.Context), 4096)}, err
		}
	}
	c.Start()
	c.Ready()
	job := c.Job("job", "v1", 1, "t/counter")
	job.Egresses[0].Delivery = functions.AtMostOnce
	return c, job, down
}

func wantSent(t *testing.T, c *runtimetest.Cluster, want string) {
	t.Helper()
	time.Sleep(5 * time.Second)
	var got []string
	for _, r := range c.Broker.Records("out") {
		got = append(got, string(r.Value))
	}
	if strings.Join(got, " ") != want {
		t.Errorf("sent %q, want %s", got, want)
	}
}

func TestAtMostOnceLosesNothingWithoutAFault(t *testing.T) {
	for _, how := range []string{"stop", "cancel", "rescale", "redeploy", "shutdown", "sleep", "bounded"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, job, _ := startAtMostOnce(t, counter)
				c.Broker.Produce("in", "ann", []byte("1"))
				c.Broker.Produce("in", "ann", []byte("1"))
				next, want := c.Job("job", "v2", 1, "t/counter"), jobmanager.Running
				next.Egresses = job.Egresses
				switch how {
				case "sleep":
					job.Autoscale, want = &functions.Autoscale{Max: 1, IdleAfter: time.Second}, "sleeping"
				case "bounded":
					job.Ingresses[0].Bounded, want = &functions.Bound{Type: "latest"}, jobmanager.Finished
				case "rescale":
					next.Parallelism = 3
				}
				c.Deploy(job)
				time.Sleep(50 * time.Millisecond) // committed, and not yet acknowledged
				var err error
				switch how {
				case "stop":
					_, err = c.Jobs.Stop(t.Context(), "job")
					want = jobmanager.Finished
				case "cancel":
					_, err = c.Jobs.Cancel(t.Context(), "job")
					want = jobmanager.Canceled
				case "rescale", "redeploy":
					c.Deploy(next)
				case "shutdown":
					c.Stop()
					c.Start()
				}
				time.Sleep(time.Minute)
				wantSent(t, c, "1 2")
				if view, _ := c.Jobs.Job(t.Context(), "job"); err != nil || view.State != want || view.Dropped != 0 {
					t.Errorf("got %+v, %v; want a %s job without losses", view, err, want)
				}
			})
		})
	}
}

func TestAtMostOnceWaitsForTheCommitAndIsNotRecovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, job, down := startAtMostOnce(t, counter)
		c.Deploy(job)
		c.Fault(func(_, name string) error {
			if strings.Contains(name, "taskmanager") {
				return errors.New("disk full")
			}
			return nil
		})
		c.Broker.Produce("in", "ann", []byte("1"))
		if time.Sleep(time.Second); c.Broker.Count("out") != 0 {
			t.Fatal("a record of an aborted checkpoint was sent")
		}
		c.Fault(nil)
		wantSent(t, c, "1")
		down.Store(true)
		c.Call("t/counter", "ann", "1")
		c.Crash()
		down.Store(false)
		c.Start()
		running(t, c, "job")
		c.Call("t/counter", "ann", "1")
		wantSent(t, c, "1 3")
	})
}

func TestAtMostOnceOutageAppliesBackpressureAndCountsLosses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, records = 8 << 10, 12000
		c, job, down := startAtMostOnce(t, runtimetest.Module{{Type: "t/counter", Run: func(c *runtimetest.Call) error {
			c.Put("out", c.Key, make([]byte, size))
			return nil
		}}})
		down.Store(true)
		for i := range records {
			c.Broker.Produce("in", strconv.Itoa(i), []byte("1"))
		}
		c.Deploy(job)
		time.Sleep(20 * time.Second)
		stalled, err := c.Jobs.Job(t.Context(), "job")
		if err != nil || stalled.Out*size > 48<<20 || !strings.Contains(stalled.Stalled, "at-most-once output") {
			t.Fatalf("got %+v, %v", stalled, err)
		}
		down.Store(false)
		time.Sleep(20 * time.Second)
		down.Store(true)
		time.Sleep(5 * time.Second)
		resumed, _ := c.Jobs.Job(t.Context(), "job")
		if resumed.Out <= stalled.Out {
			t.Error("the input did not resume after the outage")
		}
		pending := resumed.Out - uint64(c.Broker.Count("out"))
		if _, err := c.Jobs.Cancel(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if view, _ := c.Jobs.Job(t.Context(), "job"); view.Dropped != pending {
			t.Errorf("%d records were counted as dropped, want %d", view.Dropped, pending)
		}
	})
}

func TestAtMostOnceUsesTheLaneOfOtherConnectors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		var published atomic.Bool
		c.Broker.Publish = func(string, uint64) error { published.Store(true); return nil }
		job := c.Job("job", "v1", 1)
		job.Egresses[0].Delivery = functions.AtMostOnce
		c.Deploy(job)
		c.Call("t/counter", "ann", "7")
		if wantSent(t, c, "7"); !published.Load() {
			t.Error("the record bypassed the lane")
		}
	})
}

func TestAShadowSendsNoAtMostOnceOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, job, _ := startAtMostOnce(t, counter)
		c.Deploy(job)
		c.Broker.Produce("in", "ann", []byte("1"))
		wantSent(t, c, "1")
		next := c.Job("job", "v2", 1, "t/counter")
		next.Egresses = job.Egresses
		startShadow(t, c, next)
		c.Broker.Produce("in", "ann", []byte("1"))
		time.Sleep(2 * time.Minute)
		if view, err := c.Jobs.Shadow(t.Context(), "job"); err != nil || view.Comparison == nil || view.Comparison.Offsets != 1 {
			t.Errorf("the shadow did not process the record: %+v, %v", view, err)
		}
		wantSent(t, c, "1 2")
	})
}
