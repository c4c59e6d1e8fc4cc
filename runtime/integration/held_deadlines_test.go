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
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// deadlineDiary appends r for each result, and any other word. The words are:
//
//	pay    calls, and does t after 3 seconds; "renew" does so after an hour, and t then calls too
//	run    starts a run, whose grandchild calls twice; it sends "won", or "lost" after 3 seconds
//	@KEY   sends x to KEY
//	order  asks a gateway with another key, which calls twice and answers g; it does t after 3 seconds
//	await  starts a run that calls the gateway, and "signal" one that it signals; they end like "run"
//	both   makes two calls at once
//	get    makes a call that only reads, and so is not held
//	tell   calls, and then sends x to the key "ledger"
func deadlineDiary() runtimetest.Module {
	diary := func(c *runtimetest.Call) error {
		word := string(c.Value)
		call := abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte("/"), Topic: []byte("done")}
		switch {
		case abi.PseudoHeader(c.Ext, abi.HeaderStatus) != nil:
			word = "r"
			if string(c.States[0]) == "tell" {
				c.Send("t/diary", "ledger", []byte("x"))
			}
		case word == "order":
			c.Send("t/gateway", "for "+c.Key, []byte(word))
			c.SendLater("t/diary", c.Key, []byte("t"), 3000, "deadline")
			return nil
		case word == "await", word == "signal":
			c.Send("t/flow", word+":"+c.Key, nil)
			return nil
		case word == "both":
			c.Effect(call)
			c.Effect(call)
			return nil
		case word == "get":
			c.Effect(abi.Op{Kind: abi.Request, Target: call.Target, Type: []byte("GET"), Key: call.Key, Topic: call.Topic})
		case word == "tell":
			c.Effect(call)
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
		if how, key, asks := strings.Cut(r.Key, ":"); asks {
			return askGateway(r, how, key)
		}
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
		{Type: "t/gateway", States: []string{"how"}, Handlers: []functions.HandlerSpec{{Name: "first", Access: "internal"}, {Name: "second", Access: "internal"}}, Run: payingGateway},
		runtimetest.Workflow("t/flow", (&guests.Guest{Body: flow}).Activate),
	}
}

func askGateway(r *guests.Run, how, key string) abi.Record {
	deadline, outcome, ask := r.Step(guests.Sleep(3000)), "won", guests.Call("t/gateway", "for "+key, how)
	if how == "signal" {
		r.Step(guests.Command(abi.RecordSend, "t/gateway", "for "+key, how))
		ask = guests.Wait("paid")
	}
	if r.Await(r.Step(ask), deadline).Step == deadline {
		outcome = "lost"
	}
	r.Step(guests.Command(abi.RecordSend, "t/diary", key, outcome))
	return guests.Return("")
}

func payingGateway(c *runtimetest.Call) error {
	call := func(handler string) {
		c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte("/" + handler), Topic: []byte(handler)})
	}
	key, how := strings.TrimPrefix(c.Key, "for "), string(c.States[0])
	switch handler := string(abi.PseudoHeader(c.Ext, abi.HeaderHandler)); {
	case handler == "":
		c.Set(0, c.Value)
		call("first")
		if string(c.Value) == "await" {
			c.Effect(abi.Op{Kind: abi.Hold, Topic: []byte("paid")})
		}
	case handler == "first":
		call("second")
	case how == "await":
		c.Effect(abi.Op{Kind: abi.Complete, Topic: []byte("paid")})
	case how == "signal":
		c.Effect(abi.Op{Kind: abi.Send, Target: []byte("t/flow#signal.paid"), Key: []byte("signal:" + key)})
	default:
		c.Send("t/diary", key, []byte("g"))
	}
	return nil
}

// overtook checks the keys that the report lists.
func (r *replayer) overtook(want string) {
	r.t.Helper()
	report, err := r.Jobs.RestoreReport(r.t.Context(), "job", 100)
	r.ok(report, err)
	var keys []string
	if report.Overtook != nil {
		for _, input := range report.Overtook.Requests {
			keys = append(keys, input.Key)
		}
	}
	r.counts("keys under overtook", strings.Join(slices.Compact(slices.Sorted(slices.Values(keys))), " "), want)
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

// The log has no result for a call that only an operator has ended.
func TestADeadlineWaitsForADecidedCallThatIsHeldAgain(t *testing.T) {
	for _, action := range []string{replayplan.Complete, replayplan.Drop} {
		deadlineTest(t, func(r *replayer) {
			r.latency.Store(int64(50 * time.Second))
			r.write("bob", "pay")
			for undos := range 3 {
				for range undos + 1 {
					request := r.request(replayplan.Input{RepeatedOutput: replayplan.Publish})
					request.AcceptRepeats = false
					r.ok(r.Jobs.Restore(r.t.Context(), "job", request))
					time.Sleep(30 * time.Second)
					r.has("bob", "")
				}
				r.decide("bob", action)
				time.Sleep(30 * time.Second)
				r.has("bob", "rt")
				r.overtook("")
			}
		})
	}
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
		r.overtook("bob cat")
		view := expectAttention(r.t, r.Cluster, "restore-report")
		if text := fmt.Sprint(view.Attention.Items()); !strings.Contains(text, "2 input(s) may have overtaken") || strings.Contains(text, "another answer") {
			r.t.Errorf("the warnings are %s", text)
		}
	})
}

func TestARepairDoesNotOvertakeAHeldResult(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.write("bob", "run")
		r.has("bob", "won")
		r.undo()
		time.Sleep(time.Minute)
		flow := jobmanager.RunID{Job: "job", Workflow: functions.TypeName{Namespace: "t", Name: "flow"}, Key: "bob>1>2"}
		for _, dryRun := range []bool{true, false} {
			done, err := r.Jobs.Workflows().Repair(r.t.Context(), jobmanager.Repair{RunID: flow, Move: true, DryRun: dryRun})
			r.ok(done, err)
			if len(done.Runs) == 0 {
				r.t.Fatal("the repair has selected no run")
			}
		}
		time.Sleep(time.Minute)
		r.overtook("")
	})
}

// timerAfterCall is a diary whose call's result sets a timer for a minute.
func timerAfterCall() runtimetest.Module {
	module := diary(false)
	write := module[0].Run
	module[0].Run = func(c *runtimetest.Call) error {
		if abi.PseudoHeader(c.Ext, abi.HeaderStatus) == nil {
			return write(c)
		}
		c.SendLater("t/diary", c.Key, []byte("t"), 60_000, "")
		return nil
	}
	return module
}

// The replay passes the timer's firing while the call whose result sets it is still held.
func TestATimerAfterAHeldCallDoesNotRepeatSkippedOutput(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.Modules["delayed"] = timerAfterCall()
		r.deploy("delayed", 1)
		r.point = r.keep()
		r.write("bob", "call")
		time.Sleep(2 * time.Minute)
		r.has("bob", "t")
		published := r.Broker.Count("out")
		r.undo()
		r.has("bob", "")
		r.crash()
		r.deploy("delayed", 3)
		r.decide("bob", replayplan.Complete)
		time.Sleep(5 * time.Second)
		r.ok(r.Jobs.AcknowledgeRestoreReport(r.t.Context(), "job"))
		time.Sleep(2 * time.Minute)
		r.has("bob", "t")
		r.counts("output", r.Broker.Count("out"), published)
		r.write("bob", "call")
		time.Sleep(2 * time.Minute)
		r.counts("output after new input", r.Broker.Count("out"), published+1)
	})
}

// If a restore goes back more than 7 days, such a timer can be due after the report's usual lifetime.
// Stopping the job makes it that late, and is faster than running the job for as long.
func TestSkippedOutputStaysSkippedForTheAgeOfThePoint(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.Modules["delayed"] = timerAfterCall()
		r.deploy("delayed", 1)
		r.point = r.keep()
		r.write("bob", "call")
		time.Sleep(20 * time.Minute)
		published := r.Broker.Count("out")
		r.undo()
		r.has("bob", "")
		r.decide("bob", replayplan.Complete)
		time.Sleep(5 * time.Second)
		r.ok(r.Jobs.AcknowledgeRestoreReport(r.t.Context(), "job"))
		r.ok(r.Jobs.Cancel(r.t.Context(), "job"))
		time.Sleep(7*24*time.Hour + 10*time.Minute)
		r.ok(r.Jobs.Resume(r.t.Context(), "job"))
		time.Sleep(2 * time.Minute)
		r.has("bob", "t")
		r.counts("output", r.Broker.Count("out"), published)
	})
}

func TestADeadlineWaitsForTheHeldCallOfAKeyThatItAsked(t *testing.T) {
	for how, want := range map[string][2]string{"order": {"gt", "tg"}, "await": {"won", "lost"}, "signal": {"won", "lost"}} {
		t.Run(how, func(t *testing.T) {
			deadlineTest(t, func(r *replayer) {
				keys := []string{"bob", "cat", "dan"}
				for _, key := range keys {
					r.write(key, how)
					r.has(key, want[0])
				}
				r.latency.Store(int64(5 * time.Second))
				r.write("eve", how)
				time.Sleep(10 * time.Second)
				r.has("eve", want[1])
				r.latency.Store(0)
				r.undo()
				r.has("eve", strings.TrimSuffix(want[1], "g")) // its deadline keeps its place
				for _, action := range []string{replayplan.Complete, replayplan.Send} {
					time.Sleep(10 * time.Minute)
					r.crash()
					time.Sleep(10 * time.Minute)
					for _, key := range keys {
						r.decide("for "+key, action)
					}
					r.crash()
				}
				time.Sleep(10 * time.Second)
				for _, key := range keys {
					r.has(key, want[0])
				}
				if how == "order" {
					r.overtook("")
				}
			})
		})
	}
}

func TestADeadlineWaitsForAnotherKeysCallFromBeforeTheRestorePoint(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.latency.Store(int64(1200 * time.Millisecond))
		r.write("bob", "order")
		r.point = r.keep()
		r.has("bob", "gt")
		r.undo()
		for range 2 {
			time.Sleep(time.Minute)
			r.has("bob", "")
			r.decide("for bob", replayplan.Complete)
		}
		r.has("bob", "gt")
	})
}

func TestTheReportListsKeysWhoseResultsTheOperatorHasOrdered(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.write("bob", "both")
		r.write("cat", "tell")
		r.write("dan", "pay")
		r.has("dan", "rt")
		r.undo()
		time.Sleep(time.Minute)
		r.overtook("")
		done, err := r.Jobs.DecideCalls(r.t.Context(), "job", replayplan.CallFilter{}, replayplan.CallDecision{Action: replayplan.Send}, "test")
		r.ok(done, err)
		r.has("dan", "rt")
		r.overtook("bob ledger")
	})
}

func TestALaterCallOfAChainIsNotMadeYet(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.write("bob", "order")
		r.undo()
		r.counts("unsettled", r.holds("for bob:forgotten for bob").Unsettled, true)
		r.decide("for bob", replayplan.Complete)
		r.holds("for bob:forgotten")
		r.decide("for bob", replayplan.Drop)
		r.counts("unsettled", r.holds("for bob").Unsettled, false)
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
