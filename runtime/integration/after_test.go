package integration_test

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// enrichment is a cluster whose job looks orders up in customers. A customer's record takes two hops
// to its key. While blocked is set, the second hop fails for the name "slow".
type enrichment struct {
	*runtimetest.Cluster
	t       *testing.T
	blocked atomic.Bool
}

const enrichedOrders = 40

func (e *enrichment) module() runtimetest.Module {
	forward := func(c *runtimetest.Call) error { c.Send("t/hop", "r"+c.Key, c.Value); return nil }
	return slices.Concat(rules, runtimetest.Module{
		{Type: "t/import", Run: forward},
		{Type: "t/step", Step: true, Run: forward},
		{Type: "t/hop", Run: func(c *runtimetest.Call) error {
			if string(c.Value) == "never" || string(c.Value) == "slow" && e.blocked.Load() {
				return errors.New("blocked")
			}
			c.Send("t/customer", c.Key[1:], c.Value)
			return nil
		}},
		{Type: "t/customer", States: []string{"name"}, Run: func(c *runtimetest.Call) error {
			if c.Kind == functions.KindSend {
				c.Set(0, c.Value)
			} else {
				c.Put("out", c.Key, fmt.Append(nil, c.States[0] != nil))
			}
			return nil
		}},
	})
}

func withEnrichment(t *testing.T, test func(*testing.T, *enrichment)) {
	synctest.Test(t, func(t *testing.T) {
		e := &enrichment{t: t, Cluster: runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead", "customers", "more"))}
		e.Modules["v1"], e.Configure, e.Processes, e.Piped = e.module(), withSchedules, 2, true
		e.ConfigureJobs = func(c *jobmanager.Config) {
			c.Webhook = func(*functions.Job, *functions.Webhook, *router.Call) (*router.Call, *router.Problem) {
				return &router.Call{Namespace: "default", Type: "t/reader", Key: []byte("k")}, nil
			}
		}
		e.blocked.Store(true)
		e.Start()
		e.AwaitTaskManagers()
		for n := range enrichedOrders {
			name := "name"
			if n == enrichedOrders-1 {
				name = "slow"
			}
			e.Broker.Produce("customers", fmt.Sprint(n), []byte(name))
			e.Broker.Produce("in", fmt.Sprint(n), []byte("order"))
		}
		test(t, e)
	})
}

// addReference makes the ingress "in" wait for a new one, which reads the topic with its ID.
func addReference(t *testing.T, job *functions.Job, id, target string) *functions.Job {
	in := job.Ingresses[0]
	in.ID, in.Topics = id, []functions.IngressTopic{{Topic: id, Targets: typeNames(t, target)}}
	job.Ingresses = append(job.Ingresses, in)
	job.InputsAfter = map[string][]string{"in": append(job.InputsAfter["in"], id)}
	job.Modules[0].Retry = functions.Retry{Attempts: 200, Backoff: 2 * time.Second, MaxBackoff: 2 * time.Second}
	return job
}

func (e *enrichment) job(parallelism int) *functions.Job {
	return addReference(e.t, e.Job("job", "v1", parallelism, "t/customer"), "customers", "t/import")
}

// expect checks the number of orders, all of which must have found their customer, and the loads.
func (e *enrichment) expect(orders int, loading ...string) jobmanager.JobView {
	e.t.Helper()
	view := settlesOn(e.t, e.Cluster, slices.Repeat([]string{"true"}, orders)...)
	if !slices.EqualFunc(view.Loading, loading, func(l jobmanager.LoadingView, want string) bool { return l.Ingress+" "+l.Stage == want }) {
		e.t.Fatalf("loading %+v, want %q", view.Loading, loading)
	}
	return view
}

func TestAfterHoldsOnceThroughAllKindsOfRestart(t *testing.T) {
	withEnrichment(t, func(t *testing.T, e *enrichment) {
		orders := 0
		interruptions := []func(){
			func() { e.Deploy(e.job(3)) },
			func() { e.Crash(); e.Start(); running(t, e.Cluster, "job") },
			func() { scale(t, e.Cluster, 6) },
			func() { moved(t, e.Cluster, e.job(2), fmt.Sprint("s", orders)) },
			func() { e.EndJobManager(); e.Lead() },
		}
		for _, interrupt := range interruptions {
			interrupt()
			e.expect(0, "customers processing")
		}
		e.Broker.Produce("customers", "later", []byte("never")) // it is not initial data
		e.blocked.Store(false)
		orders = enrichedOrders
		e.expect(orders)
		for _, interrupt := range interruptions {
			interrupt()
			e.Broker.Produce("in", "0", []byte("order"))
			orders++
			e.expect(orders)
		}
	})
}

func TestAfterWaitsForTheMessagesThatRecordsCause(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*enrichment, *functions.Job)
		ends   jobmanager.JobState
	}{
		"bounded": {func(_ *enrichment, j *functions.Job) {
			j.Ingresses[0].Bounded, j.Ingresses[1].Bounded = &functions.Bound{Type: "latest"}, &functions.Bound{Type: "latest"}
		}, jobmanager.Finished},
		"sleeping": {func(_ *enrichment, j *functions.Job) { sleepy(j) }, jobmanager.Sleeping},
		"step":     {func(e *enrichment, j *functions.Job) { j.Ingresses[1].Topics[0].Steps = typeNames(e.t, "t/step") }, jobmanager.Running},
		"read by an earlier version": {func(e *enrichment, _ *functions.Job) {
			earlier := e.job(2)
			earlier.Ingresses, earlier.InputsAfter = earlier.Ingresses[1:], nil
			e.Deploy(earlier)
			e.expect(0)
		}, jobmanager.Running},
	} {
		t.Run(name, func(t *testing.T) {
			withEnrichment(t, func(t *testing.T, e *enrichment) {
				job := e.job(2)
				c.change(e, job)
				e.Deploy(job)
				e.expect(0, "customers processing")
				e.blocked.Store(false)
				e.expect(enrichedOrders)
				stateAfter(t, e.Cluster, 10*time.Second, "job", c.ends)
			})
		})
	}
}

func TestAfterHoldsAgainForNewReferenceData(t *testing.T) {
	for _, id := range []string{"more", "customers"} {
		withEnrichment(t, func(t *testing.T, e *enrichment) {
			e.blocked.Store(false)
			e.Deploy(e.job(2))
			e.expect(enrichedOrders)
			e.blocked.Store(true)
			e.Broker.Produce("more", "new", []byte("slow"))
			next := e.job(2)
			if id == "more" {
				addReference(t, next, id, "t/import")
			} else {
				next.Ingresses[1].Topics[0].Topic = "more"
			}
			e.Deploy(next)
			e.Broker.Produce("in", "new", []byte("order"))
			e.expect(enrichedOrders, id+" processing")
			e.blocked.Store(false)
			e.expect(enrichedOrders + 1)
		})
	}
}

func TestAfterHoldsChainsSchedulesAndRequests(t *testing.T) {
	withEnrichment(t, func(t *testing.T, e *enrichment) {
		job := addReference(t, e.job(2), "more", "t/import") // it is empty
		job.Schedules = []functions.Schedule{schedule("39", "1 0 * * *", "t/customer")}
		job.Webhooks = []functions.Webhook{{ID: "held", Target: reader}, {ID: "free", Target: reader}}
		job.InputsAfter = map[string][]string{"more": {"customers"}, "in": {"more"}, "39": {"more"}, "held": {"more"}}
		job.HTTP.After = []string{"more"}
		refusals := func(want ...bool) {
			t.Helper()
			for i, target := range []string{"t/reader", router.WebhookPrefix + "job/held", router.WebhookPrefix + "job/free"} {
				a, err := e.Jobs.Dispatch(e.Tasks.Dispatch)(t.Context(), &router.Call{Namespace: "default", Type: target, Key: []byte("k")})
				if err != nil || (a.Problem != nil) != want[i] || want[i] && a.Problem.Type != "job-loading" {
					t.Errorf("%s: %+v, %v", target, a, err)
				}
			}
		}
		e.Deploy(job)
		stateAfter(t, e.Cluster, time.Minute, "job", jobmanager.Running)
		e.expect(0, "customers processing", "more waiting")
		refusals(true, true, false)
		e.blocked.Store(false)
		e.expect(enrichedOrders + 1)
		refusals(false, false, false)
	})
}

func TestAfterMakesNoRecordLateAndIgnoresMaxDrift(t *testing.T) {
	withEnrichment(t, func(t *testing.T, e *enrichment) {
		e.Modules["timed"] = slices.Concat(e.module(), rollup)
		job := e.Job("job", "timed", 2, "t/entry")
		job.Ingresses[0].Watermark = functions.Watermark{IdleTimeout: time.Second, MaxDrift: time.Millisecond}
		addReference(t, addReference(t, job, "customers", "t/import"), "more", "t/rule")
		recent := runtimetest.Record{Key: []byte("k"), Value: []byte(" "), Time: time.UnixMilli(500)}
		e.Broker.ProduceRecord("more", slices.Repeat([]runtimetest.Record{recent}, 52_000)...)
		e.Deploy(job)
		e.expect(0, "customers processing")
		produceAt(e.Cluster, allPartitions, 20)
		e.blocked.Store(false)
		settlesOn(t, e.Cluster, fmt.Sprint(enrichedOrders*len("order")+len(allPartitions), "@99"))
	})
}

// One record causes far more work than a checkpoint takes, and the order must see all of it.
func TestAfterWaitsForSpilledMessagesAndBroadcastChanges(t *testing.T) {
	const width = 20_000
	c, files := spilling(t, runtimetest.Module{
		{Type: "t/burst", Run: func(c *runtimetest.Call) error {
			for range width {
				c.Send("t/sum", "all", nil)
			}
			return nil
		}},
		{Type: "t/sum", States: []string{"n:int64", "rules:broadcast[string]string"}, Run: func(c *runtimetest.Call) error {
			if c.Kind == functions.KindIngress {
				c.Put("out", c.Key, c.Entry(0, "n"))
				return nil
			}
			c.SetInt(0, c.Int(0)+1)
			c.SetEntry(0, "n", fmt.Append(nil, c.Int(0)))
			return nil
		}},
	}, 16<<10)
	c.Broker.Produce("dead", "k", []byte("x")) // the only other topic
	for _, key := range keysOfAllGroups() {
		c.Broker.Produce("in", key, []byte("order"))
	}
	job := addReference(t, c.Job("job", "v1", 3, "t/sum"), "dead", "t/burst")
	job.Checkpoints.Interval = time.Millisecond
	c.Deploy(job)
	for _, r := range wait(t, c, "out", len(keysOfAllGroups())) {
		if string(r.Value) != fmt.Sprint(width) || files.Load() == 0 {
			t.Fatalf("key %s saw %q of %d changes, with %d spilled segments", r.Key, r.Value, width, files.Load())
		}
	}
}
