package integration_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// scriptedRun makes the steps in its input, such as "call t/f#add k; wait a", and returns their
// statuses and results. In the value of a call, $ stands for the earlier results.
func scriptedRun(r *guests.Run) abi.Record {
	var results []string
	for line := range strings.SplitSeq(string(r.Start.Value), "; ") {
		w := append(strings.SplitN(line, " ", 4), "", "", "")
		c := guests.Call(w[1], w[2], w[3])
		switch w[0] {
		case "call":
			c.Value = []byte(strings.ReplaceAll(w[3], "$", strings.Join(results, "")))
		case "wait":
			c.Kind = abi.RecordWait
		case "request":
			c = guests.Command(abi.RecordRequest, "pay", w[1], w[2])
		case "shielded":
			c = guests.Command(abi.RecordRequest, "pay", w[1], "")
			c.Flags = abi.FlagShielded
		case "start":
			r.Step(guests.Command(abi.RecordRequest, "pay", w[1], ""))
			continue
		case "edition":
			r.Write(guests.Command(abi.RecordSetting, abi.EditionSetting, "", w[1]))
			continue
		case "drop":
			r.Write(abi.Record{Kind: abi.RecordDrop, Step: r.Step(guests.Command(abi.RecordRequest, "pay", w[1], ""))})
			continue
		case "continue":
			return guests.Command(abi.RecordContinue, "", "", w[1]+" "+w[2])
		case "sleep":
			c = guests.Sleep(60_000)
		case "nap":
			c = guests.Sleep(1000)
		case "send":
			r.Step(guests.Command(abi.RecordSend, w[1], w[2], w[3]))
			continue
		case "fail":
			return abi.Record{Kind: abi.RecordFail, Status: 402, Aux: []byte("declined")}
		default:
			r.Step(guests.Command(abi.RecordEmit, "out", r.Key, fmt.Sprintf("%x", r.Start.Key)))
			continue
		}
		result := r.Do(c)
		results = append(results, fmt.Sprintf("%d=%s%s", result.Status, result.Value, result.Aux))
	}
	return guests.Return(fmt.Sprint(results))
}

func scriptedCallee(c *runtimetest.Call) error {
	switch string(c.Value) {
	case "add":
		c.SetInt(0, c.Int(0)+1)
	case "hold", "doomed":
		if c.Effect(abi.Op{Kind: abi.Hold, Topic: []byte("t")}); string(c.Value) == "doomed" {
			c.Send("t/f", "other", []byte("reject"))
		}
	case "delegate":
		c.Effect(abi.Op{Kind: abi.Hold, Topic: []byte("t")})
		c.Send("t/flow", "delegated", []byte("sleep; fail"))
	case "complete":
		c.Effect(abi.Op{Kind: abi.Complete, Topic: []byte("t"), Value: []byte("released")})
	case "reject":
		return runtimetest.FailureCode(abi.CodeTerminal + 9)
	case "break":
		return errors.New("broken")
	default:
		c.Reply(fmt.Append(nil, c.Int(0)))
	}
	return nil
}

func scriptedModule(evictEvery int) runtimetest.Module {
	return runtimetest.Module{
		{Type: "t/f", States: []string{"n:int64"}, Run: scriptedCallee},
		runtimetest.Workflow("t/flow", (&guests.Guest{Body: scriptedRun, EvictEvery: evictEvery}).Activate),
	}
}

type flows struct {
	*runtimetest.Cluster
	t *testing.T
}

func withFlows(t *testing.T, configure func(*taskmanager.Config), test func(*testing.T, flows)) {
	synctest.Test(t, func(t *testing.T) {
		c := flows{runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead")), t}
		c.Modules["v1"], c.Modules["v2"], c.Modules["none"] = scriptedModule(0), scriptedModule(1), scriptedModule(0)[:1]
		c.Configure, c.Log = configure, io.Discard
		c.Start()
		c.Ready()
		test(t, c)
	})
}

func (c flows) job(digest string, targets ...string) *functions.Job {
	job := c.Job("job", digest, 2, targets...)
	job.Modules[0].Time, job.Modules[0].Retry = time.Second, functions.Retry{Attempts: 2, Backoff: time.Second, MaxBackoff: time.Second}
	job.Modules[0].Description.Functions[0].Handlers = []functions.HandlerSpec{{Name: "get", Access: "read"}}
	return job
}

// post sends a request to "KEY[/HANDLER[/IDEMPOTENCY-KEY]]". It does not wait if want is 202.
func (c flows) post(path, body, want string) {
	c.t.Helper()
	p := append(strings.Split(path, "/"), "", "")
	ctx, cancel := context.WithTimeout(c.t.Context(), 100*time.Second)
	defer cancel()
	a, err := c.Tasks.Dispatch(ctx, &router.Call{
		Namespace: "default", Type: "t/flow", Key: []byte(p[0]), Handler: p[1], Idempotency: p[2], Body: []byte(body), Async: want == "202", ReadOnly: p[1] == "result",
	})
	got := fmt.Sprintf("%d %s", a.Status, a.Body)
	if a.Problem != nil {
		got += a.Problem.Type + " " + a.Problem.Detail
	}
	if err != nil || !strings.Contains(got, want) {
		c.t.Errorf("%s %.80q: got %.300s (%v), want %.300s", path, body, got, err, want)
	}
}

func TestAWorkflowCallGetsExactlyOneResult(t *testing.T) {
	withFlows(t, nil, func(t *testing.T, c flows) {
		c.Deploy(c.job("v1"))
		for i, test := range [][2]string{
			{"call t/f a add; call t/f a", "[204= 200=1]"},
			{"send t/f b break; send t/f b add; call t/f#get b", "[200=1]"},
			{"call t/f#get c add; call t/f c", "hold a reply or call a service 200=0]"},
			{"call t/f d reject", "[409=failure code 109]"},
			{"call t/f d break", "[500=t/f failed after 2 attempt(s)"},
			{"call t/f d doomed", "[409=failure code 109]"},
			{"call t/f d delegate", "[402=declined]"},
			{"call t/flow child sleep; call t/flow#result child", "[200=[0=] 200=[0=]]"},
			{"call t/flow failing fail; call t/flow#signal.a failing", "[402=declined 409="},
			{"call t/flow#result absent", "[404="},
			{"fail", "402 workflow-failed declined"},
		} {
			c.post(strconv.Itoa(i), test[0], test[1])
		}
		for key, test := range map[string][2]string{
			"self": {"call t/flow self", "its own result"}, "type": {"call t/g k", "no module"}, "handler": {"call t/f#put k", `no handler "put"`},
		} {
			c.post(key, test[0], "202")
			c.post(key+"/resume", "", test[1])
		}
		if n := c.Broker.Count("dead"); n != 2 {
			t.Errorf("%d dead letters; want those of the 2 failed sends, and none for calls", n)
		}
		c.post("removed", "send t/f e break; call t/f#get e", "202")
		job := c.job("v2")
		job.Modules[0].Description.Functions[0].Handlers = nil
		c.Deploy(job)
		c.post("removed/result", "", `has no handler "get"`)
	})
}

func TestWorkflowRunsSurviveRegroupingAndThenExpire(t *testing.T) {
	onEveryBackend(t, scriptedModule(2), func(t *testing.T, b *backed) {
		c := flows{b.Cluster, t}
		job := c.job("v1")
		job.Workflows.Retention = time.Minute
		c.Deploy(job)
		c.post("k/signal.a/same", "1", "202")
		c.post("k/result", "", "404 workflow-not-found")
		c.post("k/signal.a/same", "1", "202")
		c.post("k//start", "call t/f lock hold; wait a; wait a; sleep", "202")
		time.Sleep(3 * time.Minute) // longer than a connection is held
		regrouped := *job
		moved(t, c.Cluster, withKeyGroups(&regrouped, 64), "moved")
		c.Call("t/f", "lock", "complete")
		c.post("k/signal.a", "2", "202")
		c.post("k//start", "another input", "200 [200=released 200=1 200=2 0=]")
		c.post("k/signal.a", "3", "409 workflow-finished")
		time.Sleep(61 * time.Second)
		c.post("k/status", "", "404")
		c.post("k", "call t/f k", "200 [200=0]")
	})
}

func TestCancellingAWorkflowCancelsItsChild(t *testing.T) {
	withFlows(t, nil, func(_ *testing.T, c flows) {
		c.Deploy(c.job("v1"))
		c.post("k", "call t/flow child wait a", "202")
		c.post("k/cancel", "", "202")
		c.post("k/result", "", "[200=[499=the run was cancelled]]")
		c.post("held", "call t/f k hold", "202")
		c.post("held/cancel", "", "202")
		c.post("held/status", "", `"cancelRequested":true`)
		c.post("held/kill", "stuck", "202")
		c.post("held", "", "409 workflow-cancelled the run was killed: stuck")
	})
}

func TestARunOutlivesTheRemovalOfItsWorkflow(t *testing.T) {
	withFlows(t, nil, func(_ *testing.T, c flows) {
		c.Deploy(c.job("v1"))
		c.post("k", "sleep; call t/f k", "202")
		c.Deploy(c.job("none"))
		time.Sleep(2 * time.Minute)
		c.Deploy(c.job("v2"))
		c.post("k/status", "", `"status":"paused"`)
		c.post("k/resume", "", "202")
		c.post("k/result", "", "[0= 200=0]")
	})
}

// weakModule traps in calls with more than a few events, as a guest that runs out of fuel does.
type weakModule struct{ taskmanager.Module }
type weakInvoker struct{ taskmanager.Invoker }

func (m weakModule) NewInvoker(log func(int, []byte)) (taskmanager.Invoker, error) {
	i, err := m.Module.NewInvoker(log)
	return weakInvoker{i}, err
}

func (i weakInvoker) Call(in []byte, now int64, seed uint64) ([]byte, error) {
	out, err := i.Invoker.Call(in, now, seed)
	if len(out) > 600 || strings.Contains(string(in), "trap") {
		return nil, errors.New("fuel spent")
	}
	return out, err
}

func TestATrapPausesOnlyTheRunThatCausesIt(t *testing.T) {
	withFlows(t, func(config *taskmanager.Config) {
		load := config.Modules
		config.Modules = func(ctx context.Context, m *functions.Module) (taskmanager.Module, error) {
			module, err := load(ctx, m)
			return weakModule{module}, err
		}
	}, func(t *testing.T, c flows) {
		c.Broker.Produce("in", "bad", []byte("trap"))
		for i := range 10 {
			c.Broker.Produce("in", strconv.Itoa(i), []byte(strings.Repeat("call t/f k; ", 20)+"emit"))
		}
		job := c.job("v2", "t/flow")
		job.Modules[0].Retry.Attempts = 1
		c.Deploy(job)
		time.Sleep(time.Minute)
		c.post("bad/resume", "", "409 workflow-paused failed 1 time(s) after step 0: the code between two waits exceeded the time limit")
		if n := c.Broker.Count("out"); n != 10 {
			t.Errorf("%d of the other 10 runs finished", n)
		}
	})
}

func TestAScheduleStartsARunPerFiring(t *testing.T) {
	withFlows(t, withSchedules, func(_ *testing.T, c flows) {
		job := c.job("v1")
		job.Schedules = []functions.Schedule{schedule("report", "* * * * *", "t/flow")}
		c.Deploy(job)
		time.Sleep(150 * time.Second)
		c.post("report-2000-01-01T00:01:00Z/result", "", "200 []")
		c.post("report-2000-01-01T00:02:00Z/result", "", "200 []")
	})
}

func TestABoundedJobWaitsForItsRuns(t *testing.T) {
	withFlows(t, nil, func(t *testing.T, c flows) {
		c.Broker.Produce("in", "k", []byte("wait a; emit"))
		job := c.job("v1", "t/flow")
		job.Ingresses[0].Bounded = &functions.Bound{Type: "latest"}
		c.Deploy(job)
		time.Sleep(time.Minute)
		c.post("k/signal.a", "", "202")
		time.Sleep(time.Minute)
		if view, err := c.Jobs.Job(t.Context(), "job"); err != nil || view.State != jobmanager.Finished || c.Broker.Count("out") != 1 {
			t.Errorf("the job is %s with %d records (%v)", view.State, c.Broker.Count("out"), err)
		}
	})
}

func TestTheForksOfAShadowAgreeOnRandomSeeds(t *testing.T) {
	withFlows(t, nil, func(t *testing.T, c flows) {
		c.Deploy(c.job("v1", "t/flow"))
		startShadow(t, c.Cluster, c.job("v2", "t/flow"))
		c.Broker.Produce("in", "k", []byte("call t/f k; emit; wait a"))
		differsIn(t, c.Cluster, 1)
	})
}

func TestABacklogStartsNoMoreRunsThanAGuestCanCache(t *testing.T) {
	withFlows(t, nil, func(t *testing.T, c flows) {
		const runs = 2000
		active, peak := map[string]bool{}, 0
		c.Modules["v1"][1] = runtimetest.Workflow("t/flow", (&guests.Guest{Body: func(r *guests.Run) abi.Record {
			active[r.Key], peak = true, max(peak, len(active))
			end := scriptedRun(r)
			delete(active, r.Key)
			return end
		}}).Activate)
		for i := range runs {
			c.Broker.Produce("in", strconv.Itoa(i), []byte(strings.Repeat("call t/f k; ", 5)+"emit"))
		}
		job := c.job("v1", "t/flow")
		job.Parallelism = 1
		c.Deploy(job)
		time.Sleep(time.Minute)
		if n := c.Broker.Count("out"); n != runs || peak > 1000 {
			t.Errorf("%d of %d runs finished, with up to %d at once", n, runs, peak)
		}
	})
}

func TestActiveRunsBeyondTheCacheDoNotReplayAtEveryStep(t *testing.T) {
	for _, test := range []struct {
		runs, capacity int
		last           string
	}{{1200, 1000, ""}, {400, 100, ""}, {400, 100, "; call t/f lock hold"}} {
		withFlows(t, nil, func(t *testing.T, c flows) {
			const steps = 30
			guest := &guests.Guest{Capacity: test.capacity, Body: func(r *guests.Run) abi.Record {
				if r.Key != "parent" {
					return scriptedRun(r)
				}
				for i := range test.runs {
					r.Step(guests.Command(abi.RecordSend, "t/flow", strconv.Itoa(i), strings.Repeat("call t/f k; ", steps)+"emit"+test.last))
				}
				return guests.Return("")
			}}
			c.Modules["v1"][1] = runtimetest.Workflow("t/flow", guest.Activate)
			job := c.job("v1")
			job.Parallelism = 1
			c.Deploy(job)
			c.post("parent", "", "200")
			time.Sleep(10 * time.Second)
			if n, events := c.Broker.Count("out"), guest.Events()/test.runs; n != test.runs || events > 2*steps {
				t.Errorf("%+v: %d runs made their %d calls, with %d events each", test, n, steps, events)
			}
		})
	}
}

var flowType = functions.TypeName{Namespace: "t", Name: "flow"}

func TestARunOfARemovedWorkflowCanBeKilled(t *testing.T) {
	for _, next := range []string{"none", "function"} {
		withFlows(t, nil, func(t *testing.T, c flows) {
			c.Modules["function"] = append(scriptedModule(0)[:1], runtimetest.Function{Type: "t/flow", Run: scriptedCallee})
			c.Deploy(c.job("v1"))
			c.post("k", "sleep", "202")
			c.Deploy(c.job(next))
			id := jobmanager.RunID{Job: "job", Workflow: flowType, Key: "k"}
			_, err := c.Jobs.Workflows().Cancel(t.Context(), id, jobmanager.Cancellation{})
			refused(t, err, "unknown-workflow", "cancel --force")
			if run, err := c.Jobs.Workflows().Cancel(t.Context(), id, jobmanager.Cancellation{Force: true}); err != nil || run.Status != "cancelled" {
				t.Errorf("%s: the run is %q (%v)", next, run.Status, err)
			}
		})
	}
}

func TestKillingAPendingWorkflowRunDeletesItsSignals(t *testing.T) {
	withFlows(t, nil, func(t *testing.T, c flows) {
		c.Deploy(c.job("v1"))
		c.post("k/signal.a", "stale", "202")
		id := jobmanager.RunID{Job: "job", Workflow: flowType, Key: "k"}
		if run, err := c.Jobs.Workflows().Cancel(t.Context(), id, jobmanager.Cancellation{Force: true}); err != nil || run.Status != "cancelled" {
			t.Errorf("the run is %q (%v)", run.Status, err)
		}
		c.post("k/signal.a", "fresh", "202")
		c.post("k", "wait a", "[200=fresh]")
	})
}

func TestRaisingAWorkflowLimitLetsAPausedRunFinish(t *testing.T) {
	for setting, limits := range map[string]functions.Workflows{"maxSteps": {MaxSteps: 3}, "maxJournal": {MaxJournal: 1 << 10}} {
		withFlows(t, nil, func(_ *testing.T, c flows) {
			job := c.job("v1")
			job.Workflows = limits
			c.Deploy(job)
			c.post("k", strings.Repeat("call t/f k; ", 40)+"emit", "202")
			time.Sleep(time.Minute)
			c.post("k/resume", "", "raise workflows."+setting)
			c.Deploy(c.job("v1"))
			c.post("k/resume", "", "202")
			c.post("k/result", "", "200 [200=0")
		})
	}
}

func TestTheTimelineShowsTheTurnsOfARun(t *testing.T) {
	withFlows(t, nil, func(t *testing.T, c flows) {
		c.Deploy(c.job("v2"))
		read := func() (turns []string) {
			page, err := c.Jobs.Timeline(t.Context(), "job", flowType, "k", "", false)
			if err != nil {
				t.Fatal(err)
			}
			for _, i := range page.Invocations {
				if !i.Downstream {
					turns = append(turns, fmt.Sprintf("%s(%.4s) %d %.10s", i.Handler, i.Input.Text, len(i.Effects), i.Error))
				}
			}
			return turns
		}
		read()
		c.post("k", "call t/f k; emit; emit; wait a; call t/absent k", "202")
		time.Sleep(5 * time.Second)
		c.post("k/signal.a", "yes", "202")
		time.Sleep(5 * time.Second)
		if got, want := strings.Join(read(), "|"), "(call) 1 |(0) 2 |signal.a(yes) 0 run paused"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
