package integration_test

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/jobcall"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// jobCaller calls its service with the message "PATH|BODY[|PREFER]", and emits the result.
func jobCaller(c *runtimetest.Call) error {
	switch words := strings.Split(string(c.Value), "|"); {
	case abi.PseudoHeader(c.Ext, abi.HeaderStatus) != nil:
		c.Put("out", c.Key, fmt.Appendf(nil, "%s %s%s", abi.PseudoHeader(c.Ext, abi.HeaderStatus), c.Value, abi.PseudoHeader(c.Ext, abi.HeaderError)))
	default:
		c.Effect(abi.Op{
			Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte(words[0]), Topic: []byte("done"), Value: []byte(words[1]),
			Ext: abi.AppendHeader(nil, "Prefer", strings.Join(words[2:], "")),
		})
	}
	return nil
}

// jobPair is a cluster in which the job shop calls the job billing.
type jobPair struct {
	flows
	dispatch atomic.Pointer[router.Dispatch]
	lossy    atomic.Bool // responses do not reach the caller
	last     atomic.Pointer[router.Call]
}

func withJobPair(t *testing.T, processes int, test func(*testing.T, *jobPair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &jobPair{flows: flows{runtimetest.New(t, runtimetest.NewBroker(1, "out", "dead")), t}}
		client := jobcall.New(nil)
		client.Dispatch = p.deliver
		go func() { _ = client.Run(t.Context()) }()
		p.Processes, p.Piped, p.Log = processes, true, io.Discard
		p.Configure = func(c *taskmanager.Config) { c.CallService = client.Call }
		who := func(c *runtimetest.Call) error {
			c.Reply(abi.PseudoHeader(c.Ext, abi.HeaderClaims))
			return nil
		}
		p.Modules["billing"] = append(scriptedModule(0), runtimetest.Function{Type: "t/who", Run: who}, runtimetest.Function{Type: "t/private", Run: who})
		p.Modules["shop"] = runtimetest.Module{{Type: "s/f", Run: jobCaller}, runtimetest.Workflow("s/flow", (&guests.Guest{Body: scriptedRun}).Activate)}
		p.start()
		test(t, p)
	})
}

func (p *jobPair) start() {
	p.Start()
	p.AwaitTaskManagers()
	p.Ready()
	dispatch := router.Dispatch(p.Tasks.Dispatch)
	if p.Processes == 1 {
		dispatch = p.Jobs.Dispatch(dispatch)
	}
	p.dispatch.Store(&dispatch)
}

func (p *jobPair) deliver(ctx context.Context, call *router.Call) (router.Answer, error) {
	dispatch := p.dispatch.Load()
	if dispatch == nil {
		return router.Answer{}, context.DeadlineExceeded
	}
	if functions.Ext(call.Ext, router.TagRelease) == nil {
		p.last.Store(call)
	}
	answer, err := (*dispatch)(ctx, call)
	if p.lossy.Load() {
		err = context.DeadlineExceeded
	}
	return answer, err
}

func (p *jobPair) crashFor(outage time.Duration) {
	p.dispatch.Store(nil)
	p.Crash()
	time.Sleep(outage)
	p.start()
	time.Sleep(time.Minute)
}

func (p *jobPair) deployShop(callee string, features ...string) jobmanager.DeployedView {
	return p.Deploy(p.shop(callee, features...))
}

func (p *jobPair) shop(callee string, features ...string) *functions.Job {
	job := p.Job("shop", "shop", 1)
	job.Modules[0].Description.Features = append(job.Modules[0].Description.Features, features...)
	job.Modules[0].Time = time.Second
	job.Modules[0].Description.Functions[0].Handlers = []functions.HandlerSpec{{Name: "done", Access: "internal"}}
	job.Services = []functions.Service{{ID: "pay", Job: callee, Timeout: 10 * time.Second, Concurrency: 1, Retry: functions.Retry{Attempts: 1}}}
	return job
}

func (p *jobPair) billing() *functions.Job {
	job := p.Job("billing", "billing", 2)
	job.Modules[0].Time = time.Second
	job.Modules[0].Description.Functions[0].Handlers = []functions.HandlerSpec{{Name: "hidden", Access: "internal"}}
	return job
}

// want checks that a key gets one result that contains text within a period, or none if text is empty.
func (p *jobPair) want(key, text string, within time.Duration) {
	p.t.Helper()
	time.Sleep(within)
	var results []string
	for _, r := range p.Broker.Records("out") {
		if string(r.Key) == key {
			results = append(results, string(r.Value))
		}
	}
	if len(results) != min(len(text), 1) || text != "" && !strings.Contains(results[0], text) {
		p.t.Errorf("%s: got %q, want %q", key, results, text)
	}
}

func (p *jobPair) wantCount(key, want string) {
	p.t.Helper()
	if a := p.Call("t/f", key, ""); string(a.Body) != want {
		p.t.Errorf("%s has the count %q (%v), want %s", key, a.Body, a.Problem, want)
	}
}

func (p *jobPair) must(_ jobmanager.JobView, err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func TestJobCallsReachEveryKeyButOnlyTheirCallee(t *testing.T) {
	withJobPair(t, 1, func(_ *testing.T, p *jobPair) {
		p.Deploy(p.billing())
		p.deployShop("billing")
		for i, key := range []string{"a%2Fb", "a/../b", "..", `..\`, "%u", "\x00\n\xff", "?#", "../../../n/other/in/t/f/k", strings.Repeat("/", 4096)} {
			p.Call("s/f", fmt.Sprint(i), "/t/f/"+url.PathEscape(key)+"|add")
			p.want(fmt.Sprint(i), "20", time.Second)
			p.wantCount(key, "1")
		}
		for path, want := range map[string]string{
			"/../n/default/in/t/f/k": "no such path", "/t/f/../../s/f/k": "no such path", "t/f/k": "no such path",
			"/../hooks/billing/h": "function", "/s/f/k": "job billing has no function s/f",
		} {
			p.Call("s/f", path, path+"|add")
			p.want(path, want, time.Second)
		}
	})
}

func TestJobCallsGetPromptResultsAndRefusals(t *testing.T) {
	for _, processes := range []int{1, 2} {
		withJobPair(t, processes, func(t *testing.T, p *jobPair) {
			job := p.billing()
			job.Namespace, job.HTTP.Private, job.HTTP.Callers = "finance", []string{"t/private"}, []string{"default/other", "other/*"}
			p.Deploy(job)
			if view := p.deployShop("finance/billing"); !strings.Contains(fmt.Sprint(view.Warnings), "http.callers") {
				t.Errorf("warnings: %q", view.Warnings)
			}
			for _, request := range []string{"/t/who/denied|", "/t/absent/denied|"} {
				p.Call("s/f", request, request)
				p.want(request, "must list default/shop", time.Second)
			}
			granted := *job
			granted.HTTP.Callers = []string{"default/shop"}
			p.Deploy(&granted)
			for request, want := range map[string]string{
				"/t/who/k|":                       `200 {"iss":"weir","sub":"job:default/shop","namespace":"default","job":"shop"}`,
				"/t/private/k|":                   "is private",
				"/t/f/k/hidden|":                  `no handler "hidden"`,
				"/t/absent/k|":                    "job billing has no function t/absent",
				"/t|":                             "write it like",
				"/t/f/k|break":                    `500 {"type":"invocation-failed"`,
				"/t/f/k|reject":                   `409 {"type":"request-rejected"`,
				"/t/f/k|doomed":                   `409 {"type":"request-rejected"`,
				"/t/flow/a|fail":                  `402 {"type":"workflow-failed"`,
				"/t/flow/b|wait ok|respond-async": "202",
			} {
				p.Call("s/f", request, request)
				p.want(request, want, time.Second)
			}
			if n := p.Broker.Count("dead"); n != 1 {
				t.Errorf("%d dead letters; want only that of the message that doomed sent", n)
			}
		})
	}
}

func TestJobCallsWaitForTheCallee(t *testing.T) {
	for _, processes := range []int{1, 2} {
		withJobPair(t, processes, func(t *testing.T, p *jobPair) {
			p.deployShop("billing")
			p.Call("s/f", "early", "/t/f/k|add")
			p.want("early", "", time.Minute)
			job := p.billing()
			job.Autoscale = &functions.Autoscale{Max: 2, IdleAfter: 30 * time.Second}
			p.Deploy(job)
			p.want("early", "204", 15*time.Second)

			p.must(p.Jobs.Pause(t.Context(), "billing"))
			p.Call("s/f", "paused", "/t/f/k|add")
			p.want("paused", "", time.Minute)
			p.must(p.Jobs.Resume(t.Context(), "billing"))
			p.want("paused", "204", 2*time.Minute)

			if view, err := p.Jobs.Job(t.Context(), "billing"); !strings.EqualFold(fmt.Sprint(view.State), "sleeping") {
				t.Fatalf("the callee is %v (%v)", view.State, err)
			}
			if a := p.Call("s/flow", "asleep", "request /t/f/k add; request /t/f/k; request /t/flow/k sleep"); string(a.Body) != "[204= 200=3 200=[0=]]" {
				t.Errorf("the workflow returned %q (%v)", a.Body, a.Problem)
			}
		})
	}
}

func TestJobCallsTakeEffectOnceAfterLongOutages(t *testing.T) {
	withJobPair(t, 1, func(t *testing.T, p *jobPair) {
		const outage = 100 * 24 * time.Hour
		p.Deploy(p.billing())
		p.deployShop("billing")
		p.Call("s/f", "run", "/t/flow/run|call t/f run add; wait ok")
		p.Call("s/f", "held", "/t/f/held|hold")
		p.Call("s/f", "behind", "/t/f/behind|add")
		p.want("behind", "204", time.Second) // although the concurrency is 1
		p.crashFor(outage)

		p.lossy.Store(true)
		p.Call("s/f", "plain", "/t/f/plain|add")
		p.Call("s/f", "async", "/t/flow/async|call t/f async add|respond-async")
		p.Call("t/f", "held", "complete")
		p.post("run/signal.ok", "yes", "202")
		p.want("run", "", time.Minute)
		p.crashFor(outage)
		p.post("run/status", "", "404")

		p.lossy.Store(false)
		p.want("run", "yes]", time.Minute)
		p.want("held", "200 released", 0)
		p.want("plain", "204", 0)
		p.want("async", "202", 0)
		for _, key := range []string{"run", "plain", "async"} {
			p.wantCount(key, "1")
		}
	})
}

func (p *jobPair) deleteBilling() {
	p.t.Helper()
	p.must(p.Jobs.StopWithSavepoint(p.t.Context(), "billing", "saved"))
	time.Sleep(time.Minute)
	if err := p.Jobs.Delete(p.t.Context(), "billing"); err != nil {
		p.t.Fatal(err)
	}
}

const calleeDeleted = "may have run the call (not retried); its outcome is unknown"

func TestANewJobRunsOnlyTheCallsThatTheDeletedOneNeverGot(t *testing.T) {
	for _, processes := range []int{1, 2} {
		withJobPair(t, processes, func(_ *testing.T, p *jobPair) {
			p.Deploy(p.billing())
			p.deployShop("billing")
			p.Call("s/f", "accepted", "/t/flow/accepted|call t/f accepted add; wait ok")
			time.Sleep(time.Second)
			p.deleteBilling()
			p.Call("s/f", "late", "/t/f/late|add")
			p.want("accepted", "", time.Minute) // edition 1 waits, in case the job returns from a savepoint
			p.Deploy(p.billing())
			p.want("accepted", calleeDeleted, time.Minute)
			p.want("late", "204", 0)
			p.wantCount("accepted", "0")
			p.wantCount("late", "1")
		})
	}
}

func TestACallerThatCrashedStillKnowsItsCallee(t *testing.T) {
	withJobPair(t, 1, func(_ *testing.T, p *jobPair) {
		p.Deploy(p.billing())
		p.deployShop("billing", abi.Edition3.Feature())
		p.Call("s/f", "first", "/t/f/first|add")
		p.want("first", "204", time.Second)
		p.lossy.Store(true)
		p.Call("s/f", "lost", "/t/f/lost|add")
		time.Sleep(time.Second)
		p.wantCount("lost", "1")
		p.crashFor(time.Second)
		p.deleteBilling()
		p.lossy.Store(false)
		p.want("lost", calleeDeleted, time.Minute) // edition 3 does not wait for a new job
	})
}

func TestACallFollowsItsCalleeThroughASavepoint(t *testing.T) {
	withJobPair(t, 1, func(t *testing.T, p *jobPair) {
		p.Deploy(p.billing())
		p.deployShop("billing")
		p.Call("s/f", "run", "/t/flow/run|call t/f run add; wait ok")
		time.Sleep(time.Second)
		p.deleteBilling()
		succeeds[jobmanager.DeployedView](t)(p.Jobs.Deploy(t.Context(), p.billing(), jobmanager.DeployOptions{Savepoint: "saved"}))
		p.want("run", "", time.Minute)
		p.post("run/signal.ok", "yes", "202")
		p.want("run", "yes]", time.Minute)
		p.wantCount("run", "1")
	})
}

func TestJobCallsAreForgottenAfterTheirRelease(t *testing.T) {
	withJobPair(t, 1, func(t *testing.T, p *jobPair) {
		p.Deploy(p.billing())
		p.deployShop("billing")
		p.Call("s/f", "done", "/t/f/done|add")
		p.want("done", "204", time.Minute)
		done := p.last.Load()

		p.lossy.Store(true)
		for _, handler := range []string{"", functions.WorkflowKill} {
			call := router.Call{Namespace: "default", Type: "s/flow", Key: []byte("k"), Handler: handler, Body: []byte("request /t/f/killed add"), Async: true}
			if a, err := p.Tasks.Dispatch(t.Context(), &call); err != nil || a.Problem != nil {
				t.Fatal(err, a.Problem)
			}
			time.Sleep(time.Minute)
		}
		killed := p.last.Load()
		p.crashFor(25 * time.Hour)
		for _, call := range []*router.Call{done, killed} {
			if _, err := p.Tasks.Dispatch(t.Context(), call); err != nil {
				t.Fatal(err)
			}
			p.wantCount(string(call.Key), "2")
		}
	})
}

func TestAWebhookEventIsRememberedWhileItsSenderCanResendIt(t *testing.T) {
	for signature, want := range map[string]string{functions.SignatureStripe: "1", functions.SignatureGitHub: "2"} {
		withJobPair(t, 1, func(t *testing.T, p *jobPair) {
			job := p.billing()
			job.Webhooks = []functions.Webhook{{ID: "hook", Signature: signature, Target: job.Modules[0].Description.Functions[0].Type}}
			p.Deploy(job)
			for range 2 {
				event := router.Call{Namespace: "default", Type: "t/f", Key: []byte("k"), Body: []byte("add"), Idempotency: router.WebhookPrefix + "1"}
				if _, err := p.Tasks.Dispatch(t.Context(), &event); err != nil {
					t.Fatal(err)
				}
				p.crashFor(30 * 24 * time.Hour)
			}
			p.wantCount("k", want)
		})
	}
}

func TestARepairDoesNotSendACallToANewJob(t *testing.T) {
	withJobPair(t, 1, func(t *testing.T, p *jobPair) {
		p.Deploy(p.billing())
		p.deployShop("billing", abi.Edition3.Feature(), abi.FeatureOrderedWorkflows)
		call := func(key, body string) string {
			a, err := p.Tasks.Dispatch(t.Context(), &router.Call{Namespace: "default", Type: "s/flow", Key: []byte(key), Body: []byte(body)})
			return fmt.Sprint(string(a.Body), err)
		}
		restart := func(key, newKeys, want, count string) {
			t.Helper()
			how := jobmanager.Repair{RunID: jobmanager.RunID{Job: "shop", Workflow: functions.TypeName{Namespace: "s", Name: "flow"}, Key: key}, ToStep: 1, NewKeys: newKeys}
			if done, err := p.Jobs.Workflows().Repair(t.Context(), how); err != nil || done.Repaired != 1 {
				t.Fatalf("got %+v, %v", done, err)
			}
			if got := call(key, ""); !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", key, got, want)
			}
			p.wantCount(key, count)
		}
		keys := []string{"first", "second"} // only the first call has to learn its callee
		for _, key := range keys {
			call(key, "edition 3; request /t/f/"+key+" add")
		}
		restart("second", "none", "204", "1")
		p.deleteBilling()
		p.Deploy(p.billing())
		for _, key := range keys {
			restart(key, "none", "its outcome is unknown", "0")
			restart(key, "none", "its outcome is unknown", "0")
			restart(key, "all", "204", "1")
			restart(key, "none", "204", "1")
		}
	})
}
