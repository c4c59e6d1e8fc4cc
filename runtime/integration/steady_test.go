package integration_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/delayedfetch"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// streamStep is the time between the records of a steady stream.
const streamStep = 10 * time.Millisecond

// steadyJob has a function that writes one record for each message, and obeys a few commands.
type steadyJob struct {
	*runtimetest.Cluster
	t        *testing.T
	job      *functions.Job
	calls    atomic.Int64
	fired    atomic.Int64
	delays   atomic.Int64  // polls that were delayed
	due      atomic.Int64  // of the last timeout, in Unix milliseconds
	expiry   atomic.Int64  // how late the last timeout was, in milliseconds
	delaying bool          // the ingress can delay fetches
	ahead    time.Duration // of the timestamps of partition "a"
}

func (s *steadyJob) run(c *runtimetest.Call) error {
	switch string(c.Value) {
	case "call":
		c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte("/"), Topic: []byte("paid")})
	case "alarm":
		c.SendAt("t/echo", c.Key, []byte("ring"), c.Time+235, "")
	case "paid":
		c.SetInt(0, 1)
	case "due":
		s.expiry.Store(time.Now().UnixMilli() - s.due.Load())
		s.fired.Add(c.Int(0)) // counts only if the payment came first
	case "ring":
		s.fired.Add(1)
	}
	if wait, ok := strings.CutPrefix(string(c.Value), "timeout "); ok {
		millis, _ := strconv.ParseInt(wait, 10, 64)
		s.due.Store(time.Now().UnixMilli() + millis)
		c.SendLater("t/echo", c.Key, []byte("due"), millis, "")
	}
	c.Put("out", c.Key, c.Value)
	return nil
}

// steadyTest deploys a job with 3 tasks. eventTime and configure may be nil.
func steadyTest(t *testing.T, eventTime *functions.EventTimeSpec, configure func(*steadyJob), test func(*steadyJob)) {
	synctest.Test(t, func(t *testing.T) {
		s := &steadyJob{t: t, Cluster: runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead", "customers"))}
		s.Modules["v1"] = runtimetest.Module{{
			Type: "t/echo", States: []string{"n"}, Run: s.run, EventTime: eventTime,
			Handlers: []functions.HandlerSpec{{Name: "", Access: "write"}, {Name: "paid", Access: "internal"}},
		}, {Type: "t/fail", Run: func(*runtimetest.Call) error { return context.Canceled }}}
		s.Configure = func(c *taskmanager.Config) {
			c.CallService = func(context.Context, *router.ServiceRequest) (router.ServiceResponse, error) {
				s.calls.Add(1)
				return router.ServiceResponse{Status: 200}, nil
			}
			c.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
				in, err := s.Broker.Ingress(r)
				if err == nil && s.delaying {
					in = delayedfetch.Wrap(in, func() { s.delays.Add(1) })
				}
				return in, err
			}
		}
		s.Start()
		s.Ready()
		s.job = s.Job("job", "v1", 3, "t/echo")
		s.job.Compatibility = functions.Release070
		s.job.Services = []functions.Service{{ID: "pay", URL: "http://pay.invalid", Concurrency: 3, Retry: functions.Retry{Attempts: 1}}}
		if configure != nil {
			configure(s)
		}
		s.Deploy(s.job)
		time.Sleep(2 * time.Second)
		test(s)
	})
}

func (s *steadyJob) produce(key, value string) {
	at := time.Now().Add(-time.Hour)
	if key == "a" {
		at = at.Add(s.ahead)
	}
	s.Broker.ProduceRecord("in", runtimetest.Record{Key: []byte(key), Value: []byte(value), Time: at})
	synctest.Wait()
}

func (s *steadyJob) lastCheckpoint() (last uint64) {
	all, err := s.Jobs.Checkpoints(s.t.Context(), "job")
	if err != nil {
		s.t.Fatal(err)
	}
	for _, c := range all {
		last = max(last, c.Number)
	}
	return last
}

// stream writes to every partition at each step for a time, and returns the number of commits.
func (s *steadyJob) stream(d time.Duration) int {
	before := s.lastCheckpoint()
	for range d / streamStep {
		time.Sleep(streamStep)
		for _, p := range allPartitions {
			s.produce(string(p), "tick")
		}
	}
	return int(s.lastCheckpoint() - before)
}

// exhaust streams until the budget for output is used up.
func (s *steadyJob) exhaust() {
	s.t.Helper()
	s.stream(200 * time.Millisecond)
	if commits := s.stream(500 * time.Millisecond); commits < 4 || commits > 6 {
		s.t.Fatalf("a steady stream had %d commits in 500 ms, want about 5", commits)
	}
}

// commitsEachStep checks that the budget does not apply.
func (s *steadyJob) commitsEachStep() {
	s.t.Helper()
	s.stream(200 * time.Millisecond)
	if commits := s.stream(20 * streamStep); commits < 20 {
		s.t.Fatalf("%d commits in 20 steps, want at least one for each", commits)
	}
}

func TestASteadyStreamIsCommittedTenTimesASecond(t *testing.T) {
	steadyTest(t, nil, nil, func(s *steadyJob) {
		s.exhaust()
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		if in, out := s.Broker.Count("in"), s.Broker.Count("out"); in != out {
			t.Fatalf("%d of %d records are written 100 ms after the stream", out, in)
		}
		for n := range 20 {
			time.Sleep(150 * time.Millisecond)
			s.produce("a", "lone")
			if s.Broker.Count("out") != s.Broker.Count("in") {
				t.Fatalf("occasional record %d was not committed at once", n)
			}
		}
	})
}

func TestOtherJobsCommitASteadyStreamAtOnce(t *testing.T) {
	steadyTest(t, nil, func(s *steadyJob) { s.job.Checkpoints.LowLatency = true }, (*steadyJob).commitsEachStep)
	steadyTest(t, nil, func(s *steadyJob) { s.job.Compatibility = functions.Release060 }, (*steadyJob).commitsEachStep)
}

func TestResponsesAndServiceCallsIgnoreTheBudgetForOutput(t *testing.T) {
	steadyTest(t, nil, nil, func(s *steadyJob) {
		s.exhaust()
		for n := range int64(12) {
			s.stream(streamStep)
			began := time.Now()
			if answer := s.Call("t/echo", "k", "hello"); answer.Status >= 300 || time.Since(began) > 0 {
				t.Fatalf("response %d has status %d after %v", n, answer.Status, time.Since(began))
			}
			s.stream(streamStep)
			if s.produce("a", "call"); s.calls.Load() != n+1 {
				t.Fatalf("service call %d was not sent at once", n)
			}
		}
	})
}

func TestSubscriptionsIgnoreTheBudgetForOutput(t *testing.T) {
	liveTest(t, 0, func(c *liveCluster) {
		job := c.job("v1", 3)
		job.Compatibility = functions.Release070
		c.Deploy(job)
		f := c.follow(c.local(), "a/get")
		f.expect("", promptly)
		time.Sleep(2 * time.Second)
		for n := range 40 {
			time.Sleep(50 * time.Millisecond)
			c.Broker.Produce("in", "a", fmt.Append(nil, "text ", n))
			f.expect(fmt.Sprint(n), 5*time.Millisecond)
		}
	})
}

func TestADueEventTimeTimerIgnoresTheBudgetForOutput(t *testing.T) {
	steadyTest(t, &functions.EventTimeSpec{}, nil, func(s *steadyJob) {
		for n := range int64(8) { // the keys are in different tasks
			s.exhaust()
			s.produce(fmt.Sprint("k", n), "alarm")
			if commits := s.stream(230 * time.Millisecond); commits > 4 || s.fired.Load() != n {
				t.Fatalf("before timer %d is due: %d commits, and %d timers have fired", n, commits, s.fired.Load())
			}
			if s.stream(streamStep); s.fired.Load() != n+1 {
				t.Fatalf("timer %d did not fire when the last partition passed it", n)
			}
		}
	})
}

func TestOrderedMessagesIgnoreTheBudgetForOutput(t *testing.T) {
	steadyTest(t, &functions.EventTimeSpec{Ordered: &functions.OrderSpec{}}, nil, func(s *steadyJob) {
		for range 40 {
			if s.stream(streamStep); s.Broker.Count("in")-s.Broker.Count("out") > 2*len(allPartitions) {
				t.Fatalf("%d of %d records are written", s.Broker.Count("out"), s.Broker.Count("in"))
			}
		}
	})
}

func TestAPausedPartitionIgnoresTheBudgetForOutput(t *testing.T) {
	steadyTest(t, &functions.EventTimeSpec{}, func(s *steadyJob) { s.job.Ingresses[0].Watermark.MaxDrift = time.Second }, func(s *steadyJob) {
		s.exhaust()
		s.ahead = 30 * time.Second
		far := make([]runtimetest.Record, 51_000) // more than a partition may read beyond its drift
		for i := range far {
			far[i] = runtimetest.Record{Key: []byte("a"), Value: []byte("far"), Time: time.Now().Add(s.ahead - time.Hour)}
		}
		s.Broker.ProduceRecord("in", far...)
		s.commitsEachStep()
	})
}

func TestALoadIgnoresTheBudgetForOutput(t *testing.T) {
	steadyTest(t, nil, func(s *steadyJob) {
		s.Broker.Produce("customers", "ann", []byte("fails"))
		addReference(t, s.job, "customers", "t/fail")
		s.job.InputsAfter, s.job.HTTP.After = nil, []string{"customers"}
	}, (*steadyJob).commitsEachStep)
}
