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
	"github.com/weir-run/weir/sdk/abi"
)

// outageShop has orders that expire after 8 seconds. A record reaches its order through two other
// keys. The event "charge" pays an order with the result of a service call.
type outageShop struct {
	timedShop
	job *functions.Job
}

// gatedSource delivers nothing while it is closed, but knows its backlog.
type gatedSource struct {
	router.Ingress
	closed *atomic.Bool
}

func (s gatedSource) Unwrap() router.Ingress { return s.Ingress }

func (s gatedSource) Poll(limit int) *router.Fetch {
	if s.closed.Load() {
		return nil
	}
	return s.Ingress.Poll(limit)
}

func chargedOrder(c *runtimetest.Call) error {
	switch string(c.Value) {
	case "charge":
		c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte("/"), Topic: []byte("charged")})
	case "nap":
		c.SendLater("t/order", c.Key, []byte("paid"), 100, "")
	case "hurry": // the call is too slow
		c.SendLater("t/order", c.Key, []byte("refused"), 1500, "")
		c.Send("t/order", c.Key, []byte("charge"))
	case "flood":
		for range 500 {
			c.Send("t/order", c.Key, []byte("slow"))
		}
		c.Send("t/order", c.Key, []byte("charge"))
	case "slow":
		time.Sleep(10 * time.Millisecond)
	default:
		return timedOrder(c)
	}
	return nil
}

// outageTest opens the orders of ann and bob.
func outageTest(t *testing.T, compatibility string, test func(*outageShop)) {
	synctest.Test(t, func(t *testing.T) {
		s := &outageShop{}
		s.undoer = undoer{start(t, runtimetest.Module{{Type: "t/relay", Run: s.relay}, {
			Type: "t/order", States: []string{"status", "n"}, Run: chargedOrder,
			Expires:  map[string]*functions.Expiry{"n": {After: functions.AfterWrite, Millis: 6000}},
			Handlers: []functions.HandlerSpec{{Name: "", Access: "write"}, {Name: "charged", Access: "internal"}},
		}}), t}
		s.Configure = func(c *taskmanager.Config) {
			c.CallService = func(ctx context.Context, _ *router.ServiceRequest) (router.ServiceResponse, error) {
				select {
				case <-time.After(2 * time.Second):
					return router.ServiceResponse{Status: 200, Body: []byte("paid")}, nil
				case <-ctx.Done():
					return router.ServiceResponse{}, errors.New("cancelled")
				}
			}
			c.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
				in, err := s.Broker.Ingress(r)
				return gatedSource{in, &s.sourceDown}, err
			}
		}
		s.restart()
		s.job = s.Job("job", "v1", 3, "t/relay")
		s.job.Compatibility = compatibility
		s.job.Modules[0].Retry = functions.Retry{Attempts: 2000, Backoff: time.Second, MaxBackoff: time.Second}
		s.job.Services = []functions.Service{{ID: "pay", URL: "http://pay.invalid", Concurrency: 3, Retry: s.job.Modules[0].Retry}}
		s.Deploy(s.job)
		s.Call("t/order", "ann", "open")
		s.Call("t/order", "bob", "open")
		test(s)
	})
}

// crashFor keeps the job down, while ann's events arrive.
func (s *outageShop) crashFor(down time.Duration, events ...string) {
	s.Crash()
	s.miss(down, events...)
	s.Start()
	s.Ready()
}

func (s *outageShop) miss(down time.Duration, events ...string) {
	for _, event := range events {
		s.Broker.ProduceRecord("in", runtimetest.Record{Key: []byte("ann"), Value: []byte(event), Time: time.Now()})
	}
	time.Sleep(down)
}

// shows checks what timers wait for, and the warning.
func (s *outageShop) shows(awaited string, warned bool) {
	s.t.Helper()
	view, err := s.Jobs.Job(s.t.Context(), "job")
	s.ok(view, err)
	var got []string
	for _, l := range view.Loading {
		if l.HoldsTimers && !l.HoldsClock && !l.HoldsHTTP {
			got = append(got, strings.TrimSpace(fmt.Sprint(l.Ingress, " ", l.Stage, " ", l.Remaining)))
		}
	}
	if strings.Join(got, ",") != awaited || strings.Contains(fmt.Sprint(view.Attention), "overdue timers fired") != warned {
		s.t.Fatalf("loading: %+v; attention: %+v; want %q, and a warning: %v", view.Loading, view.Attention, awaited, warned)
	}
}

func TestAnOutageDoesNotCauseTimeouts(t *testing.T) {
	outages := map[string]func(s *outageShop, event string){
		"crash": func(s *outageShop, event string) { s.crashFor(9*time.Second, event) },
		"pause": func(s *outageShop, event string) {
			s.ok(s.Jobs.Pause(s.t.Context(), "job"))
			s.miss(time.Hour, event)
			s.ok(s.Jobs.Resume(s.t.Context(), "job"))
		},
		"savepoint": func(s *outageShop, event string) {
			s.ok(s.Jobs.StopWithSavepoint(s.t.Context(), "job", "saved"))
			s.ok(nil, s.Jobs.Delete(s.t.Context(), "job"))
			s.miss(time.Minute, event)
			s.job.Parallelism = 2
			s.ok(s.Jobs.Deploy(s.t.Context(), s.job, jobmanager.DeployOptions{Savepoint: "saved"}))
		},
		"in progress at the crash": func(s *outageShop, event string) {
			s.failing.Store(event != "charge")
			s.miss(1500*time.Millisecond, event)
			s.Crash()
			s.failing.Store(false)
			s.crashFor(12 * time.Second)
		},
	}
	for name, outage := range outages {
		for _, event := range []string{"paid", "charge", "nap"} {
			t.Run(name+"/"+event, func(t *testing.T) {
				outageTest(t, functions.Release070, func(s *outageShop) {
					outage(s, event)
					s.expect("paid 0", "expired 0")
					s.shows("", false)
				})
			})
		}
	}
}

func TestEarlierRulesWarnIfTimersOvertakeABacklog(t *testing.T) {
	for down, want := range map[time.Duration]string{12 * time.Second: "expired 0", 2 * time.Second: "paid 0"} {
		outageTest(t, functions.Release060, func(s *outageShop) {
			s.crashFor(down, "paid")
			time.Sleep(9 * time.Second)
			s.expect(want, "expired 0")
			s.shows("", want == "expired 0")
		})
	}
	outageTest(t, functions.Release060, func(s *outageShop) {
		s.crashFor(12 * time.Second)
		s.miss(time.Second, "paid")
		s.expect("expired 0", "expired 0")
		s.shows("", false)
	})
}

func TestTimersFireAtOnceWithoutABacklog(t *testing.T) {
	outageTest(t, functions.Release070, func(s *outageShop) {
		s.crashFor(time.Hour)
		time.Sleep(200 * time.Millisecond)
		s.responds("t/order", "", "expired 0")
		s.shows("", false)
	})
}

func TestACatchUpServesRequestsAndLetsValuesExpire(t *testing.T) {
	outageTest(t, functions.Release070, func(s *outageShop) {
		s.sourceDown.Store(true)
		s.crashFor(time.Minute, "paid")
		s.expect("open 0", "open 0")
		s.shows("in reading 1", false)
		s.ok(s.Jobs.StopWithSavepoint(s.t.Context(), "job", "saved"))
		s.shows("", false)
	})
}

func TestTimersWaitAsLongAsTheJobWasDown(t *testing.T) {
	outageTest(t, functions.Release070, func(s *outageShop) {
		s.failing.Store(true)
		s.crashFor(time.Minute, "paid")
		time.Sleep(30 * time.Second)
		s.shows("processing 1", false)
		s.crashFor(20 * time.Second) // 40 seconds were left
		time.Sleep(52 * time.Second)
		s.expect("open 0", "open 0")
		time.Sleep(7 * time.Second)
		s.expect("expired 0", "expired 0")
		s.shows("", true)
	})
}

func TestTimersStopWaitingWithoutProgress(t *testing.T) {
	for _, sourceDown := range []bool{true, false} {
		outageTest(t, functions.Release070, func(s *outageShop) {
			s.sourceDown.Store(sourceDown)
			s.failing.Store(!sourceDown)
			s.crashFor(time.Hour, "paid")
			for range 290 { // requests are no progress
				s.Call("t/order", "cy", "add")
				time.Sleep(time.Second)
			}
			s.responds("t/order", "", "open 0")
			time.Sleep(15 * time.Second)
			s.expect("expired 0", "expired 0")
			s.shows("", true)
		})
	}
}

func TestAJobWithoutOverdueTimersHasNoWarningAtTheLimit(t *testing.T) {
	outageTest(t, functions.Release070, func(s *outageShop) {
		time.Sleep(10 * time.Second)
		s.sourceDown.Store(true)
		s.crashFor(time.Second, "paid")
		time.Sleep(time.Minute)
		s.shows("", false)
	})
}

func TestACatchUpDoesNotShortenTheWaitOfARestore(t *testing.T) {
	outageTest(t, functions.Release070, func(s *outageShop) {
		point := s.keep()
		s.miss(10*time.Second, "paid")
		s.sourceDown.Store(true)
		request := jobmanager.RestoreRequest{At: point}
		request.AcceptRepeats = true
		s.ok(s.Jobs.Restore(s.t.Context(), "job", request))
		s.crashFor(time.Second)
		time.Sleep(3 * time.Minute)
		if got := s.Call("t/order", "ann", ""); got.Status != 503 {
			s.t.Fatalf("a request got %d %s while expiry was held", got.Status, got.Body)
		}
		s.sourceDown.Store(false)
		s.crashFor(time.Second)
		s.expect("paid 0", "expired 0")
		s.shows("", false)
	})
}

func TestTimersWaitForOrderedMessages(t *testing.T) {
	for _, readBefore := range []time.Duration{0, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s := &outageShop{}
			s.undoer = undoer{start(t, runtimetest.Module{
				{Type: "t/relay", Run: s.relay, EventTime: &functions.EventTimeSpec{Ordered: &functions.OrderSpec{AcceptLate: true}}},
				{Type: "t/order", States: []string{"status", "n"}, Run: timedOrder},
			}), t}
			job := s.Job("job", "v1", 3, "t/relay")
			job.Compatibility = functions.Release070
			job.Ingresses[0].Watermark = functions.Watermark{IdleTimeout: 4 * time.Second, FollowClock: true}
			s.Deploy(job)
			s.Call("t/order", "ann", "open")
			s.Call("t/order", "bob", "open")
			if readBefore > 0 {
				s.miss(readBefore, "paid")
				s.crashFor(time.Minute)
			} else {
				s.crashFor(time.Minute, "paid")
			}
			time.Sleep(30 * time.Second)
			s.expect("paid 100", "expired 100")
			s.shows("", false)
		})
	}
}

func TestTimersWaitForSpilledMessages(t *testing.T) {
	outageTest(t, functions.Release070, func(s *outageShop) {
		configure := s.Configure
		s.Configure = func(c *taskmanager.Config) {
			configure(c)
			c.Spill.Memory = 4096
		}
		s.restart()
		s.Call("t/order", "ann", "flood")
		s.crashFor(time.Minute)
		time.Sleep(20 * time.Second)
		s.expect("paid 0", "expired 0")
		s.shows("", false)
	})
}

func TestATimeoutFromTheBacklogStillBeatsASlowCall(t *testing.T) {
	outageTest(t, functions.Release070, func(s *outageShop) {
		s.crashFor(time.Minute, "hurry")
		s.expect("refused 0", "expired 0")
		s.shows("", false)
	})
}

func TestASleepIsNotAnOutage(t *testing.T) {
	outageTest(t, functions.Release070, func(s *outageShop) {
		arrived := make(chan struct{})
		s.Sample, s.ConfigureJobs = true, func(c *jobmanager.Config) {
			c.AwaitInput = func(ctx context.Context, _ *functions.Job, _ *functions.Ingress, _ []router.Position) error {
				select {
				case <-arrived:
				case <-ctx.Done():
				}
				return nil
			}
		}
		s.restart()
		s.job.Autoscale = &functions.Autoscale{Max: 3, IdleAfter: time.Second}
		s.Deploy(s.job)
		s.Call("t/order", "ann", "open")
		stateAfter(s.t, s.Cluster, 5500*time.Millisecond, "job", jobmanager.Sleeping)
		s.miss(0, "flood") // its call ends after the deadline
		close(arrived)
		time.Sleep(10 * time.Second)
		s.responds("t/order", "", "expired 0")
	})
}
