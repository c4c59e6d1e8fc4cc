package integration_test

import (
	"context"
	"io"
	"strconv"
	"strings"
	"sync"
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

// scriptedSaga runs the space-separated actions in its message. In "a>b", action a passes b on.
func scriptedSaga(c *runtimetest.Call) error {
	for action := range strings.FieldsSeq(string(c.Value)) {
		switch verb, rest, _ := strings.Cut(action, ">"); verb {
		case "hold":
			c.Effect(abi.Op{Kind: abi.Hold, Topic: []byte("t")})
		case "complete":
			c.Effect(abi.Op{Kind: abi.Complete, Topic: []byte("t"), Value: []byte("completed")})
		case "count":
			c.SetInt(0, c.Int(0)+1)
			c.Effect(abi.Op{Kind: abi.Respond, Value: strconv.AppendInt(nil, c.Int(0), 10)})
		case "send":
			c.Effect(abi.Op{Kind: abi.Send, Target: []byte(c.Function), Key: []byte(c.Key + "x"), Value: []byte(rest)})
		case "soon":
			c.SendLater(c.Function, c.Key, []byte(rest), 1000, "")
		case "deadline":
			c.SendLater(c.Function, c.Key, []byte(rest), 90_000, "deadline")
		case "call":
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Topic: []byte("done"), Value: []byte(rest)})
		case "decline":
			return runtimetest.FailureCode(102)
		case "fail":
			return io.ErrUnexpectedEOF
		}
	}
	return nil
}

func runScriptedSaga(t *testing.T, test func(*testing.T, *saga)) {
	synctest.Test(t, func(t *testing.T) {
		s := &saga{Cluster: runtimetest.New(t, runtimetest.NewBroker(1, "out", "dead")), t: t, keys: map[string][]string{}}
		s.Processes, s.Piped, s.Log = 2, true, io.Discard
		s.Configure = func(c *taskmanager.Config) { c.CallService = s.serve }
		s.Modules["m"] = runtimetest.Module{{Type: "t/saga", States: []string{"n:int64"}, Run: scriptedSaga}}
		s.Start()
		s.AwaitTaskManagers()
		s.deploy(func(j *functions.Job) {
			j.Modules[0].Retry = functions.Retry{Attempts: 2, Backoff: time.Second, MaxBackoff: time.Second}
		})
		test(t, s)
	})
}

func TestIdempotencyKeyIsScopedToItsHandler(t *testing.T) {
	runScriptedSaga(t, func(_ *testing.T, s *saga) {
		for range 2 {
			for i, handler := range []string{"call", "", "later"} {
				s.send(router.Call{Handler: handler, Idempotency: "i"}, "k", "count", "200 "+strconv.Itoa(i+1))
			}
			s.send(sagaAwait, "held", "hold soon>complete", "200 completed")
			s.send(router.Call{Idempotency: "i"}, "held", "hold send>decline", "402 ")
		}
	})
}

func TestHeldRequestGetsTheFailureOfItsSteps(t *testing.T) {
	runScriptedSaga(t, func(_ *testing.T, s *saga) {
		for script, want := range map[string]string{
			"send>decline hold":                     "402 ",
			"hold send>send>send>decline":           "402 ",
			"hold call>fail":                        "later step t/saga#done failed after 2 attempt(s)",
			"hold send>deadline>decline":            "402 ",
			"hold send>ok send>decline soon>ok":     "402 ",
			"hold send>decline deadline>complete":   "402 ",
			"hold send>fail call>complete":          "200 completed",
			"hold send>decline soon>soon>complete":  "200 completed",
			"hold send>ok send>x deadline>complete": "200 completed",
		} {
			s.send(router.Call{}, script, script, want)
			s.send(sagaAwait, script+"2", script, want)
			s.send(sagaAwait, script+"2", "count", want)
		}
	})
}

func TestHeldRequestFailsAloneAndAfterACrash(t *testing.T) {
	runScriptedSaga(t, func(t *testing.T, s *saga) {
		s.send(sagaStart, "k", "hold send>decline call>ok", "202")
		s.send(router.Call{Idempotency: "watcher", Async: true}, "k", "hold", "202")
		time.Sleep(time.Second)
		view, err := s.Jobs.State(t.Context(), "saga", functions.TypeName{Namespace: "t", Name: "saga"}, "k", jobmanager.StateRead{Pending: true})
		if err != nil || len(view.Pending.Holds) != 1 {
			t.Fatalf("pending: %+v, %v", view.Pending, err)
		}
		if h := view.Pending.Holds[0]; h.Token != "t" || h.Requests != 2 || h.Failure == "" {
			t.Errorf("hold %+v, want token t with 2 requests and a failure", h)
		}
		_ = s.crash()
		time.Sleep(30 * time.Second)
		s.send(sagaAwait, "k", "", "402 ")
		s.send(router.Call{}, "k", "hold soon>complete", "200 completed")
		s.send(router.Call{Idempotency: "watcher"}, "k", "", "200 completed")
		s.send(sagaAwait, "k", "", "402 ")
	})
}

func TestHeldFailureIsReplacedByARedrive(t *testing.T) {
	runScriptedSaga(t, func(_ *testing.T, s *saga) {
		s.send(sagaAwait, "k", "hold soon>fail", "500 ")
		s.send(router.Call{Redrive: true, Idempotency: "letter"}, "k", "complete", "204 ")
		s.send(sagaAwait, "k", "", "200 completed")
	})
}

func TestHeldRepliesIgnoreClosedConnections(t *testing.T) {
	runScriptedSaga(t, func(t *testing.T, s *saga) {
		var clients sync.WaitGroup
		clients.Go(func() { s.send(router.Call{}, "k", "hold", "200 completed") })
		clients.Go(func() { s.send(router.Call{}, "k", "hold call>decline", "402 ") })
		for range 300 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			a, err := s.Tasks.Dispatch(ctx, &router.Call{Namespace: "default", Type: "t/saga", Key: []byte("k"), Body: []byte("hold")})
			if cancel(); err == nil {
				t.Errorf("a held request got %+v", a)
			}
		}
		clients.Go(func() { s.send(router.Call{}, "k", "hold", "200 completed") })
		s.send(sagaAwait, "k", "hold deadline>complete", "200 completed")
		clients.Wait()
	})
}
