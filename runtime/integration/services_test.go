package integration_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// sagaFunction holds a request until a service responds, and emits each result. Its state counts
// the calls. The default handler fails with the code in its message.
func sagaFunction(c *runtimetest.Call) error {
	switch string(abi.PseudoHeader(c.Ext, abi.HeaderHandler)) {
	case "call":
		path, header, _ := strings.Cut(string(c.Value), " ")
		op := abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte(path), Topic: []byte("done"), Value: []byte(c.Key)}
		if name, value, ok := strings.Cut(header, "="); ok {
			op.Ext = abi.AppendHeader(nil, name, value)
		}
		c.SetInt(0, c.Int(0)+1)
		c.Effect(op)
		c.Effect(abi.Op{Kind: abi.Hold, Topic: []byte("t")})
	case "done":
		result := fmt.Appendf(nil, "%s %s%s", abi.PseudoHeader(c.Ext, abi.HeaderStatus), c.Value, abi.PseudoHeader(c.Ext, abi.HeaderError))
		c.Put("out", c.Key, result)
		c.Effect(abi.Op{Kind: abi.Complete, Topic: []byte("t"), Value: result, Ext: abi.AppendHeader(nil, "X-Saga", "done")})
	case "get":
		name, value, _ := strings.Cut(string(c.Value), "=")
		op := abi.Op{Kind: abi.Respond, Value: fmt.Append(nil, c.Int(0))}
		if name != "" {
			op.Ext = abi.AppendHeader(nil, name, value)
		}
		c.Effect(op)
	case "later":
		c.SendLater(c.Function, c.Key, c.Value, 1000, "wake")
	default:
		code, _ := strconv.Atoi(string(c.Value))
		return runtimetest.FailureCode(code)
	}
	return nil
}

// saga runs sagaFunction against a service that takes a minute per request.
type saga struct {
	*runtimetest.Cluster
	t       *testing.T
	metrics sdkmetric.Reader

	mu             sync.Mutex
	keys           map[string][]string // Idempotency-Keys received, by function key
	times          []time.Time
	inFlight, peak int
}

func runSaga(t *testing.T, processes int, test func(*testing.T, *saga)) {
	synctest.Test(t, func(t *testing.T) {
		s := &saga{Cluster: runtimetest.New(t, runtimetest.NewBroker(1, "out", "dead")), t: t, keys: map[string][]string{}}
		s.Processes, s.Piped, s.Sample, s.Log = processes, true, true, io.Discard
		s.metrics = sdkmetric.NewManualReader()
		meter := sdkmetric.NewMeterProvider(sdkmetric.WithReader(s.metrics)).Meter("test")
		s.Configure = func(c *taskmanager.Config) { c.CallService, c.Meter = s.serve, meter }
		s.Modules["m"] = runtimetest.Module{{Type: "t/saga", States: []string{"n:int64"}, Run: sagaFunction}}
		s.Start()
		s.AwaitTaskManagers()
		s.deploy(func(*functions.Job) {})
		test(t, s)
	})
}

func (s *saga) deploy(change func(*functions.Job)) {
	job := s.Job("saga", "m", 2)
	job.Restart.Delay = time.Second
	job.Modules[0].Retry = functions.Retry{Attempts: 3, Backoff: time.Hour, MaxBackoff: time.Hour}
	job.Modules[0].Description.Functions[0].Handlers = []functions.HandlerSpec{
		{Name: "call", Access: "write"}, {Name: "later", Access: "write"}, {Name: "get", Access: "read"}, {Name: "done", Access: "internal"},
	}
	job.Services = []functions.Service{{
		ID: "pay", URL: "http://pay.invalid/v1", Concurrency: 7, RetryOn: []int{429},
		Retry: functions.Retry{Attempts: 3, Backoff: time.Second, MaxBackoff: time.Second},
	}}
	change(job)
	s.Deploy(job)
}

func (s *saga) serve(ctx context.Context, r *router.ServiceRequest) (router.ServiceResponse, error) {
	s.mu.Lock()
	s.keys[string(r.Body)], s.times = append(s.keys[string(r.Body)], r.IdempotencyKey), append(s.times, time.Now())
	s.inFlight++
	s.peak = max(s.peak, s.inFlight)
	s.mu.Unlock()
	select {
	case <-time.After(time.Minute):
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight--
	if r.Path == "/taken" || r.Path == "/slow" && len(s.times) == 2 { // for /slow, the first request is still in progress
		return router.ServiceResponse{Status: 409}, ctx.Err()
	}
	if r.Path == "/busy" {
		return router.ServiceResponse{Status: 429, Header: [][2]string{{"retry-after", "120"}}}, ctx.Err()
	}
	return router.ServiceResponse{Status: 200, Body: r.Body}, ctx.Err()
}

func (s *saga) requests() []time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.times)
}

// send checks that a response, as "status body headers problem", contains want.
func (s *saga) send(call router.Call, key, body, want string) router.Answer {
	s.t.Helper()
	call.Namespace, call.Type, call.Key, call.Body = "default", "t/saga", []byte(key), []byte(body)
	ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Minute)
	defer cancel()
	a, err := s.Tasks.Dispatch(ctx, &call)
	if got := fmt.Sprintf("%d %s %v %v", a.Status, a.Body, a.Header, a.Problem); err != nil || !strings.Contains(got, want) {
		s.t.Errorf("%s %s %q: got %s (%v), want %s", call.Handler, key, body, got, err, want)
	}
	return a
}

func (s *saga) crash() error {
	s.Crash()
	s.Start()
	return nil
}

var (
	sagaStart = router.Call{Handler: "call", Idempotency: "i", Async: true}
	sagaAwait = router.Call{Handler: "call", Idempotency: "i"}
	sagaRead  = router.Call{Handler: "get", ReadOnly: true}
)

func TestServiceCallsHaveOneResult(t *testing.T) {
	restart := func(s *saga) error { _, err := s.Jobs.Restart(s.t.Context(), "saga"); return err }
	rescale := func(s *saga) error {
		_, err := s.Jobs.Scale(s.t.Context(), "saga", 3, jobmanager.DeployOptions{})
		return err
	}
	for name, interrupt := range map[string]func(*saga) error{"crash": (*saga).crash, "restart": restart, "rescale": rescale} {
		for processes := 1; processes <= 2; processes++ {
			t.Run(fmt.Sprint(name, processes), func(t *testing.T) {
				runSaga(t, processes, func(t *testing.T, s *saga) {
					const calls = 20
					for i := range calls {
						s.send(sagaStart, strconv.Itoa(i), "/", "202")
					}
					time.Sleep(90 * time.Second) // some calls are done, some in flight, and some queued
					if err := interrupt(s); err != nil {
						t.Fatal(err)
					}
					time.Sleep(5 * time.Minute)
					for i := range calls {
						s.send(sagaAwait, strconv.Itoa(i), "/", fmt.Sprintf("200 200 %d [[x-saga done]]", i))
						s.send(sagaRead, strconv.Itoa(i), "", "200 1 ")
					}
					s.mu.Lock()
					defer s.mu.Unlock()
					distinct := map[string]bool{}
					for _, keys := range s.keys {
						for _, key := range keys {
							distinct[key] = true
						}
					}
					if results := len(s.Broker.Records("out")); results != calls || len(distinct) != calls || len(s.times) <= calls || s.peak != 7 {
						t.Errorf("%d results and %d keys from %d requests, %d at once", results, len(distinct), len(s.times), s.peak)
					}
				})
			})
		}
	}
}

func TestAConflictWithTheRequestBeforeACrashIsRetried(t *testing.T) {
	runSaga(t, 1, func(t *testing.T, s *saga) {
		s.send(sagaStart, "k", "/slow", "202")
		time.Sleep(30 * time.Second)
		s.Crash()
		s.Start()
		time.Sleep(5 * time.Minute)
		s.send(sagaAwait, "k", "/slow", "200 200 k")
	})
}

func TestOnlyACallThatMayHaveBeenSentDoubtsItsConflict(t *testing.T) {
	restart := func(s *saga) { succeeds[jobmanager.JobView](s.t)(s.Jobs.Restart(s.t.Context(), "saga")) }
	rescale := func(s *saga) {
		if _, err := s.Jobs.Scale(s.t.Context(), "saga", 2, jobmanager.DeployOptions{}); err != nil {
			s.t.Fatal(err)
		}
	}
	crash := func(s *saga) { _ = s.crash() }
	for name, test := range map[string]struct {
		interruptions []func(*saga)
		conflicts     int // of 4 calls, of which 1 is in flight at first
	}{
		"restart":        {[]func(*saga){restart}, 3},
		"rescale":        {[]func(*saga){rescale}, 3},
		"crash":          {[]func(*saga){crash}, 0},
		"restart, crash": {[]func(*saga){restart, crash}, 0},
		"crash, restart": {[]func(*saga){crash, restart}, 0},
	} {
		runSaga(t, 1, func(t *testing.T, s *saga) {
			s.deploy(func(job *functions.Job) { job.Parallelism, job.Services[0].Concurrency = 1, 1 })
			for i := range 4 {
				s.send(sagaStart, strconv.Itoa(i), "/taken", "202")
			}
			for _, interrupt := range test.interruptions {
				time.Sleep(20 * time.Second)
				interrupt(s)
			}
			time.Sleep(20 * time.Minute)
			var conflicts, unknown int
			for _, r := range s.Broker.Records("out") {
				if result := string(r.Value); result == "409 " {
					conflicts++
				} else if strings.HasPrefix(result, "0 ") && strings.HasSuffix(result, "its outcome is unknown") {
					unknown++
				}
			}
			if conflicts != test.conflicts || unknown != 4-conflicts {
				t.Errorf("%s: %d conflicts and %d unknown outcomes, want %d conflicts", name, conflicts, unknown, test.conflicts)
			}
		})
	}
}

func TestServiceCallsAndReadsWaitForTheCommit(t *testing.T) {
	runSaga(t, 1, func(t *testing.T, s *saga) {
		time.Sleep(time.Minute) // for the checkpoint that follows a deployment
		idle := s.send(sagaRead, "k", "", "200 0 ").Epoch
		time.Sleep(time.Minute)
		if epoch := s.send(sagaRead, "k", "", "200 0 ").Epoch; epoch != idle {
			t.Errorf("a read moved the checkpoint from %d to %d", idle, epoch)
		}
		s.Fault(func(_, _ string) error { return errors.New("disk full") })
		answered := make(chan router.Answer, 2)
		for _, call := range []router.Call{sagaStart, sagaRead} {
			go func() { answered <- s.send(call, "k", "", "") }()
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(time.Second)
		s.Crash()
		for range 2 {
			if a := <-answered; a.Status == 202 || string(a.Body) == "1" || len(s.requests()) > 0 {
				t.Errorf("without a commit, there were %d requests and the response %+v", len(s.requests()), a)
			}
		}
	})
}

func TestServiceCallRetriesSurviveACrash(t *testing.T) {
	runSaga(t, 1, func(t *testing.T, s *saga) {
		s.send(sagaStart, "k", "/busy", "202")
		time.Sleep(90 * time.Second)
		_ = s.crash()
		time.Sleep(5 * time.Minute)
		s.send(sagaAwait, "k", "/busy", "429 service pay failed after 3 attempt(s): status 429") // joins the held request
		if at := s.requests(); len(at) != 3 || at[2].Sub(at[0]).Round(time.Second) != 6*time.Minute {
			t.Errorf("requests at %v, want 3 that honour Retry-After", at)
		}
	})
}

func TestServiceCallsCanBeTurnedOff(t *testing.T) {
	runSaga(t, 1, func(t *testing.T, s *saga) {
		s.deploy(func(j *functions.Job) { j.HTTP.CallsDisabled = true })
		if s.send(sagaAwait, "k", "/", "service calls are turned off"); len(s.requests()) > 0 {
			t.Error("a request was sent")
		}
	})
}

func TestServiceCallsAndResponsesAreValidated(t *testing.T) {
	runSaga(t, 1, func(t *testing.T, s *saga) {
		s.deploy(func(j *functions.Job) { j.Modules[0].Retry.Attempts = 1 })
		for body, want := range map[string]string{
			"/../admin": "could leave", "/ Host=x": "managed by Weir", "/ X_Original_URL=/": "cannot set", "/ Idempotency-Key=1": "cannot set", "/ A=b\r\nC": "control character",
		} {
			s.send(router.Call{Handler: "call"}, "k", body, want)
		}
		for body, want := range map[string]string{
			":status=101": "not between", ":status=204": "cannot have a body", "Content-Length=1": "managed", "Weir-Epoch=1": "managed", "A=\n": "control character", "a b=c": "not a valid",
		} {
			s.send(sagaRead, "k", body, want)
		}
		if s.send(sagaRead, "k", "", "200 0 "); len(s.requests()) > 0 {
			t.Error("a request was sent")
		}
	})
}

// The job's backoff is an hour, so a retry would make a request time out.
func TestTerminalFailuresAreNotRetried(t *testing.T) {
	runSaga(t, 1, func(t *testing.T, s *saga) {
		s.send(router.Call{Idempotency: "i"}, "k", "3", "400 ")
		s.send(router.Call{Idempotency: "i"}, "k", "109", "409 ") // the 400 was not stored
		s.send(router.Call{Idempotency: "i"}, "k", "104", "409 ")
		s.send(router.Call{Handler: "later"}, "k", "104", "204 ")
		time.Sleep(time.Minute)
		if letters := s.Broker.Records("dead"); len(letters) != 1 {
			t.Errorf("%d dead letters, want only the timer's", len(letters))
		}
	})
}

func TestServiceCallsAndTimersAreListedWithTheState(t *testing.T) {
	runSaga(t, 1, func(t *testing.T, s *saga) {
		s.send(sagaStart, "k", "/busy", "202")
		time.Sleep(90 * time.Second)
		for key, want := range map[string]string{
			"k":         "t/saga <nil>; t/saga#done &{pay POST /busy done 1 status 429}; ",
			"stateless": "t/saga <nil>; ",
		} {
			s.send(router.Call{Handler: "later"}, key, "3", "204")
			view, err := s.Jobs.State(t.Context(), "saga", functions.TypeName{Namespace: "t", Name: "saga"}, key, jobmanager.StateRead{Pending: true})
			if err != nil || view.Pending == nil {
				t.Fatalf("%s: got %+v, %v", key, view, err)
			}
			got := ""
			for _, item := range view.Pending.Items {
				got += fmt.Sprintf("%s %v; ", item.Function, item.Call)
			}
			if got != want {
				t.Errorf("%s: got %s, want %s", key, got, want)
			}
		}
	})
}

func TestServiceCallsAreMeasuredAndLogged(t *testing.T) {
	runSaga(t, 1, func(t *testing.T, s *saga) {
		s.send(router.Call{Handler: "call", Async: true}, "ann", "/busy", "202")
		time.Sleep(10 * time.Minute)
		s.send(router.Call{Handler: "call"}, "bob", "/", "200 bob")
		s.send(router.Call{Handler: "call", Async: true}, "cy", "/", "202")
		points := collect(t, s.metrics)
		got := []float64{
			total(points, "weir.service.request.duration", "status", "429"), total(points, "weir.service.request.duration", "status", "200"),
			total(points, "weir.service.calls.failed", "service", "pay"), total(points, "weir.service.calls.pending", "service", "pay"),
		}
		if want := []float64{3, 1, 1, 1}; !slices.Equal(got, want) {
			t.Errorf("busy, successful, failed and pending: got %v, want %v", got, want)
		}
		var lines []string
		err := s.Jobs.Logs(t.Context(), "saga", false, func(l jobmanager.LogLine) bool {
			lines = append(lines, l.Function+" "+l.Key+" "+l.Text)
			return true
		})
		if err != nil || len(lines) != 3 || lines[2] != "t/saga ann call to pay failed, giving up: status 429" {
			t.Errorf("log: %q, %v", lines, err)
		}
	})
}
