package integration_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// deadlineDiary appends r for each result, and any other word. The words are:
//
//	pay    calls, and does t after 3 seconds; "renew" does so after an hour, and t then calls too
//	run    starts a run, whose grandchild calls twice; it sends "won", or "lost" after 3 seconds
//	@KEY   sends x to KEY
func deadlineDiary() runtimetest.Module {
	diary := func(c *runtimetest.Call) error {
		word := string(c.Value)
		call := abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte("/"), Topic: []byte("done")}
		switch {
		case abi.PseudoHeader(c.Ext, abi.HeaderStatus) != nil:
			word = "r"
		case word == "pay":
			c.Effect(call)
			c.SendLater("t/diary", c.Key, []byte("t"), 3000, "deadline")
			return nil
		case word == "renew":
			c.Effect(call)
			c.SendLater("t/diary", c.Key, []byte("T"), 3_600_000, "")
			return nil
		case word == "T":
			c.Effect(call)
		case word == "run":
			c.Send("t/flow", c.Key, nil)
			return nil
		case word[0] == '@':
			c.Send("t/diary", word[1:], []byte("x"))
			return nil
		}
		c.Set(0, append(slices.Clone(c.States[0]), word...))
		return nil
	}
	flow := func(r *guests.Run) abi.Record {
		switch strings.Count(r.Key, ">") {
		case 0:
			deadline, outcome := r.Step(guests.Sleep(3000)), "won"
			if r.Await(r.Step(guests.Call("t/flow", r.Key+">1", "")), deadline).Step == deadline {
				outcome = "lost"
			}
			r.Step(guests.Command(abi.RecordSend, "t/diary", r.Key, outcome))
		case 1:
			r.Do(guests.Call("t/flow", r.Key+">2", ""))
		default:
			r.Do(guests.Command(abi.RecordRequest, "pay", "/first", ""))
			r.Do(guests.Command(abi.RecordRequest, "pay", "/second", ""))
		}
		return guests.Return("")
	}
	return runtimetest.Module{
		{Type: "t/diary", States: []string{"text"}, Handlers: []functions.HandlerSpec{{Name: "done", Access: "internal"}}, Run: diary},
		runtimetest.Workflow("t/flow", (&guests.Guest{Body: flow}).Activate),
	}
}

// deadlineTest has 3 tasks, and a service that remembers no keys, so an undo holds every call.
func deadlineTest(t *testing.T, test func(*replayer)) {
	replayTest(t, func(r *replayer) {
		r.Modules["deadlines"] = deadlineDiary()
		r.adjust = func(job *functions.Job) {
			job.Services[0].Timeout = time.Minute
			job.Modules[0].Description.Features = []string{abi.FeatureOrderedWorkflows}
		}
		r.deploy("deadlines", 3)
		r.point = r.keep()
		test(r)
	})
}

func (r *replayer) crash() {
	r.Crash()
	time.Sleep(time.Minute)
	r.Start()
	r.Ready()
}

func TestADeadlineWaitsForItsHeldCall(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.write("bob", "pay")
		r.write("cat", "pay")
		r.has("cat", "rt")
		r.latency.Store(int64(5 * time.Second))
		r.write("dan", "pay")
		r.has("dan", "tr")
		r.undo()
		time.Sleep(time.Minute)
		r.crash()
		r.has("dan", "t")
		r.decide("bob", replayplan.Complete)
		r.crash()
		r.latency.Store(int64(20 * time.Second))
		r.decide("cat", replayplan.Send)
		r.decide("dan", replayplan.Complete)
		time.Sleep(30 * time.Second)
		r.has("bob", "rt")
		r.has("cat", "rt")
		r.has("dan", "tr")
	})
}

func TestATimerThatFollowedAHeldResultHasItsCallChecked(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.write("bob", "renew")
		time.Sleep(2 * time.Hour)
		r.has("bob", "rTr")
		r.undo()
		r.holds("bob:forgotten bob")
		r.decide("bob", replayplan.Complete)
		if _, err := r.Jobs.AcknowledgeRestoreReport(r.t.Context(), "job"); err == nil || !strings.Contains(err.Error(), "1 held call") {
			r.t.Errorf("the acknowledgement returned %v, want a refusal because of the timer's call", err)
		}
		r.has("bob", "rT")
		r.counts("requests", r.requests.Load(), 2)
	})
}

func TestTheDeadlinesOfParentsWaitForAHeldCall(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		keys := []string{"bob", "cat", "dan"}
		for _, key := range keys {
			r.write(key, "run")
			r.has(key, "won")
		}
		r.latency.Store(int64(5 * time.Second))
		r.write("eve", "run")
		time.Sleep(10 * time.Second)
		r.has("eve", "lost")
		r.undo()
		r.has("eve", "lost")
		for _, action := range []string{replayplan.Complete, replayplan.Send} {
			time.Sleep(time.Minute)
			r.crash()
			time.Sleep(time.Minute)
			for _, key := range keys {
				r.decide(key+">1>2", action)
			}
		}
		time.Sleep(10 * time.Second)
		for _, key := range keys {
			r.has(key, "won")
		}
	})
}

func TestTheReportListsInputThatOvertookAHeldResult(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.write("bob", "pay b")
		r.write("cat", "pay")
		r.write("eve", "@cat")
		r.write("dan", "pay")
		r.latency.Store(int64(2 * time.Second))
		r.write("fay", "pay +f") // before the result, as at first
		r.has("fay", "frt")
		r.undo()
		r.has("bob", "b")
		report, err := r.Jobs.RestoreReport(r.t.Context(), "job", 10)
		r.ok(report, err)
		var keys []string
		for _, input := range report.Overtook.Requests {
			keys = append(keys, input.Key)
		}
		r.counts("keys", strings.Join(slices.Sorted(slices.Values(keys)), " "), "bob cat")
	})
}

func TestAReplayKeepsARequestAfterOneThatWasAnswered(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		const clients = 30
		for i := range clients {
			wallet := fmt.Sprint("wallet", i)
			r.send(router.Call{Namespace: "default", Type: "t/diary", Key: []byte(wallet), Body: []byte("d")})
			r.send(router.Call{Namespace: "default", Type: "t/diary", Key: fmt.Append(nil, "order", i), Body: []byte("@" + wallet)})
		}
		plan := r.undo().Replay
		if plan.Rounds < 2*clients || plan.RoundsByTime >= plan.Rounds {
			r.t.Errorf("the plan has %d rounds, and %d by time; want one for each request, and fewer", plan.Rounds, plan.RoundsByTime)
		}
		for i := range clients {
			r.has(fmt.Sprint("wallet", i), "dx")
		}
	})
}
