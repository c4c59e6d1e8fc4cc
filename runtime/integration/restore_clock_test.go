package integration_test

import (
	"context"
	"errors"
	"fmt"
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

// timedShop has orders with a timeout, and a count of their records with a time to live. Records
// reach an order through two other keys.
type timedShop struct {
	undoer
	point               string
	sourceDown, failing atomic.Bool
	requests            atomic.Int64 // to the service, which is always busy
}

type silentSource struct{ router.Ingress }

func (silentSource) Poll(int) *router.Fetch { return nil }

func (s *timedShop) relay(c *runtimetest.Call) error {
	order, event, relayed := strings.Cut(string(c.Value), ":")
	switch {
	case !relayed:
		c.Send("t/relay", "hub", fmt.Appendf(nil, "%s:%s", c.Key, c.Value))
	case s.failing.Load():
		return errors.New("not now")
	default:
		c.Send("t/order", order, []byte(event))
	}
	return nil
}

func timedOrder(c *runtimetest.Call) error {
	switch event := string(c.Value); {
	case event == "":
		c.Reply(fmt.Appendf(nil, "%s %d", c.States[0], c.Int(1)))
	case event == "open":
		c.Set(0, c.Value)
		c.SetInt(1, 100)
		c.SendLater("t/order", string(c.Key), []byte("expired"), 8000, "timeout")
	case event == "add":
		c.SetInt(1, c.Int(1)+1)
	case string(c.States[0]) == "open":
		c.Set(0, c.Value)
		c.Cancel("timeout")
	}
	return nil
}

// timedShopTest keeps a point with 2 open orders. Then ann pays and renews her count, and bob does not.
func timedShopTest(t *testing.T, test func(*timedShop)) {
	synctest.Test(t, func(t *testing.T) {
		s := &timedShop{}
		s.undoer = undoer{start(t, runtimetest.Module{{Type: "t/relay", Run: s.relay}, {
			Type: "t/order", States: []string{"status", "n"}, Run: timedOrder,
			Expires: map[string]*functions.Expiry{"n": {After: functions.AfterUse, Millis: 6000}},
		}, {
			Type: "t/saga", States: []string{"n:int64"}, Run: sagaFunction,
			Handlers: []functions.HandlerSpec{{Name: "call", Access: "write"}, {Name: "done", Access: "internal"}},
		}}), t}
		s.Configure = func(c *taskmanager.Config) {
			c.CallService = func(context.Context, *router.ServiceRequest) (router.ServiceResponse, error) {
				s.requests.Add(1)
				return router.ServiceResponse{Status: 429}, nil
			}
			c.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
				in, err := s.Broker.Ingress(r)
				if s.sourceDown.Load() {
					in = silentSource{in}
				}
				return in, err
			}
		}
		s.restart()
		job := s.Job("job", "v1", 3, "t/relay")
		job.Modules[0].Retry = functions.Retry{Attempts: 200, Backoff: 2 * time.Second, MaxBackoff: 2 * time.Second}
		job.Services = []functions.Service{{ID: "pay", URL: "http://pay.invalid", Concurrency: 3, RetryOn: []int{429}, Retry: job.Modules[0].Retry}}
		s.Deploy(job)
		s.Call("t/order", "ann", "open")
		s.Call("t/order", "bob", "open")
		s.point = s.keep()
		for event := range strings.FieldsSeq("add add add add paid add add add add") {
			s.Broker.Produce("in", "ann", []byte(event))
			time.Sleep(time.Second)
		}
		s.expect("paid 108", "expired 0")
		test(s)
	})
}

func (s *timedShop) restart() {
	s.Crash()
	s.Start()
	s.Ready()
}

func (s *timedShop) expect(ann, bob string) {
	s.t.Helper()
	time.Sleep(3 * time.Second)
	s.responds("t/order", "", ann)
	if got := string(s.Call("t/order", "bob", "").Body); got != bob {
		s.t.Fatalf("bob has %q, want %q", got, bob)
	}
}

func (s *timedShop) expectStatus(held, warned bool) {
	s.t.Helper()
	view, err := s.Jobs.Job(s.t.Context(), "job")
	s.ok(view, err)
	if (len(view.Loading) == 1 && view.Loading[0].HoldsClock) != held || strings.Contains(fmt.Sprint(view.Attention), "is stuck") != warned {
		s.t.Fatalf("loading: %+v; attention: %+v", view.Loading, view.Attention)
	}
}

func TestRestoredClockWaitsForTheReplay(t *testing.T) {
	timedShopTest(t, func(s *timedShop) {
		plan, err := s.Jobs.Restore(s.t.Context(), "job", jobmanager.RestoreRequest{At: s.point, DryRun: true})
		if err != nil || !plan.HoldsClock || plan.DueTimers != 2 || plan.ExpiredValues != 2 {
			s.t.Fatalf("%+v, %v", plan, err)
		}
		s.restore(s.point)
		s.expect("paid 108", "expired 0")
		s.expectStatus(false, false)
		s.sourceDown.Store(true)
		s.restore(s.keep()) // nothing to replay
		s.expectStatus(false, false)
	})
}

func TestRestoredClockWaitsAcrossRestarts(t *testing.T) {
	timedShopTest(t, func(s *timedShop) {
		s.sourceDown.Store(true)
		s.restore(s.point)
		s.restore(s.point)
		for i := range 300 { // enough checkpoints for a compaction
			s.Call("t/order", fmt.Sprint(i), "add")
		}
		time.Sleep(2 * time.Minute)
		s.expectStatus(true, false)
		s.sourceDown.Store(false)
		s.failing.Store(true)
		s.restart()
		time.Sleep(5 * time.Second)
		s.ok(s.Jobs.Scale(s.t.Context(), "job", 2, jobmanager.DeployOptions{}))
		s.expectStatus(true, false)
		s.failing.Store(false)
		s.expect("paid 108", "expired 0")
	})
}

func TestRestoredClockResumesWithAWarningIfTheReplayIsStuck(t *testing.T) {
	for _, down := range []bool{true, false} {
		timedShopTest(t, func(s *timedShop) {
			s.sourceDown.Store(down)
			s.failing.Store(!down)
			s.restore(s.point)
			time.Sleep(4 * time.Minute)
			s.expectStatus(true, false)
			time.Sleep(time.Minute)
			s.expect("expired 0", "expired 0")
			s.expectStatus(false, true)
		})
	}
}

func TestRestoredClockDoesNotHoldRetriesOfCalls(t *testing.T) {
	timedShopTest(t, func(s *timedShop) {
		s.sourceDown.Store(true)
		s.restore(s.point)
		(&saga{Cluster: s.Cluster, t: s.t}).send(sagaStart, "k", "/", "202")
		time.Sleep(10 * time.Second)
		s.expectStatus(true, false)
		if n := s.requests.Load(); n < 3 {
			s.t.Fatalf("%d requests, want at least 3", n)
		}
	})
}
