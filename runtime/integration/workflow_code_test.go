package integration_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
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
	"github.com/weir-run/weir/statestore/checkpoint"
)

// codeModule returns the module with the digest "STEP.EDITION[.ANYTHING]". Its workflow emits STEP, so
// only modules with the same STEP can replay its runs. It then follows the signals "go", and ends with
// its digest, which is also the answer to any query. The STEP "none" has no workflow. With "parent" in
// the digest, the module also has t/child, which returns the digest. The STEP "child" has only that.
func codeModule(digest string) runtimetest.Module {
	parts := strings.Split(digest, ".")
	guest := &guests.Guest{Body: func(r *guests.Run) abi.Record {
		if len(r.Settings) == 0 {
			r.Write(guests.Command(abi.RecordSetting, abi.EditionSetting, "", parts[1]))
		}
		r.Step(guests.Command(abi.RecordEmit, "out", r.Key, parts[0]))
		for {
			switch order := strings.Fields(string(r.Do(guests.Wait("go")).Value) + " end"); order[0] {
			case "end":
				return guests.Return(digest)
			case "continue":
				return guests.Command(abi.RecordContinue, "", "", order[1])
			case "fail":
				if !strings.Contains(digest, "fixed") {
					panic(errors.New("bug"))
				}
			case "call":
				return guests.End(r.Do(guests.Call(order[1], order[2], "")))
			}
		}
	}}
	switch parts[len(parts)-1] {
	case "rejects":
		guest.Echo = func([]byte) abi.Record {
			return abi.Record{Kind: abi.RecordFail, Status: 400, Aux: []byte("invalid input")}
		}
	case "drops":
		guest.Echo = func([]byte) abi.Record { return guests.Return(`{"amount":0}`) }
	}
	flow := runtimetest.Workflow("t/flow", func(key string, activation []byte) ([]byte, error) {
		var last abi.Record
		records, _ := new(abi.Activation).Parse(activation)
		for len(records) > 0 {
			records, _ = last.Parse(records)
		}
		if last.Kind != abi.RecordQuery {
			return guest.Activate(key, activation)
		}
		reply, err := guest.Activate(key, activation[:len(activation)-len(last.Append(nil))])
		reply = (&abi.Record{Kind: abi.RecordAnswer, Value: []byte(digest)}).Append(reply)
		return (&abi.Record{Kind: abi.RecordYield}).Append(reply), err
	})
	callee := runtimetest.Function{Type: "t/" + parts[0], Run: func(c *runtimetest.Call) error { c.Reply([]byte(digest)); return nil }}
	child := runtimetest.Workflow("t/child", (&guests.Guest{Body: func(*guests.Run) abi.Record { return guests.Return(digest) }}).Activate)
	if slices.Contains(parts, "parent") {
		return runtimetest.Module{flow, callee, child}
	}
	switch parts[0] {
	case "child":
		return runtimetest.Module{child}
	case "none":
		return runtimetest.Module{callee}
	case "a": // the workflow's index differs between modules
		return runtimetest.Module{flow, callee}
	}
	return runtimetest.Module{callee, flow}
}

// codeCluster is a cluster whose module store a test controls.
type codeCluster struct {
	flows
	mu     sync.Mutex
	open   map[string]int           // loads that are not closed
	absent map[string]error         // why a module cannot be loaded
	slow   map[string]chan struct{} // a load waits until it is closed
	most   int                      // the largest len(open)
	rules  string                   // the compatibility of new versions

	retention time.Duration // of finished runs in new versions
}

type closingModule struct {
	runtimetest.Module
	close func()
}

func (m closingModule) Close() { m.close() }

func (c *codeCluster) load(ctx context.Context, m *functions.Module) (taskmanager.Module, error) {
	c.mu.Lock()
	err, gate := c.absent[m.Digest], c.slow[m.Digest]
	c.mu.Unlock()
	if gate != nil {
		select {
		case <-gate:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if err != nil {
		return nil, err
	}
	count := func(n int) {
		c.locked(func() {
			c.open[m.Digest] += n
			maps.DeleteFunc(c.open, func(_ string, loads int) bool { return loads == 0 })
			c.most = max(c.most, len(c.open))
		})
	}
	count(1)
	return closingModule{codeModule(m.Digest), func() { count(-1) }}, nil
}

func (c *codeCluster) locked(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

func withCode(t *testing.T, test func(*testing.T, *codeCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &codeCluster{open: map[string]int{}, absent: map[string]error{}, slow: map[string]chan struct{}{}, retention: time.Hour}
		c.flows = flows{runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead")), t}
		c.Log, c.Configure = io.Discard, func(config *taskmanager.Config) { config.Modules = c.load }
		c.ConfigureJobs = func(config *jobmanager.Config) {
			config.Sandbox = func(ctx context.Context, m *functions.Module, _ map[string]string) (jobmanager.Guest, error) {
				module, err := c.load(ctx, m)
				if err != nil {
					return nil, err
				}
				defer module.Close()
				return module.NewInvoker(nil)
			}
		}
		c.Start()
		c.Ready()
		test(t, c)
		c.Crash()
		if len(c.open) > 0 {
			t.Errorf("modules were never closed: %v", c.open)
		}
	})
}

func (c *codeCluster) version(digest string, targets ...string) *functions.Job {
	c.Modules[digest] = codeModule(digest)
	job := c.Job("job", digest, 2, targets...)
	job.RestorePoints.Disabled, job.Workflows.Retention, job.Modules[0].Time = true, c.retention, time.Second
	job.Compatibility = c.rules
	edition, _ := strconv.Atoi(strings.Split(digest, ".")[1])
	job.Modules[0].Description.Features = []string{abi.FeatureOrderedWorkflows, abi.Edition(edition).Feature()}
	return job
}

// deploy checks the estimate, and then starts runs.
func (c *codeCluster) deploy(digest string, staying int, keys ...string) {
	c.t.Helper()
	if got := c.Deploy(c.version(digest)).DeploymentPlan.StayingRuns; got != staying {
		c.t.Errorf("%s: %d runs are estimated to stay, want %d", digest, got, staying)
	}
	for _, key := range keys {
		c.post(key, "", "202")
	}
}

// endsOn ends a run, and checks which module has done so.
func (c *codeCluster) endsOn(key, digest string) {
	c.t.Helper()
	c.post(key+"/signal.go", "", "202")
	c.post(key+"/result", "", "200 "+digest)
}

func (c *codeCluster) behind(want string) {
	c.t.Helper()
	time.Sleep(2 * time.Second)
	view, err := c.Jobs.Job(c.t.Context(), "job")
	if got := fmt.Sprint(view.EarlierCode); err != nil || got != want {
		c.t.Errorf("earlier code: got %s (%v), want %s", got, err, want)
	}
}

func (c *codeCluster) keeps(digest string, want bool) {
	c.t.Helper()
	if used, err := c.Jobs.ModulesInUse(c.t.Context()); err != nil || used[digest] != want {
		c.t.Errorf("%s is in use: %t (%v), want %t", digest, used[digest], err, want)
	}
}

// forget deploys as many versions as a job's record holds.
func (c *codeCluster) forget(prefix string) {
	for i := range 21 {
		c.Deploy(c.version(fmt.Sprintf("%s.%d", prefix, i)))
	}
}

func (c *codeCluster) ok(_ any, err error) {
	if c.t.Helper(); err != nil {
		c.t.Fatal(err)
	}
}

func TestARunStaysOnItsCodeUnlessNewCodeReplaysIt(t *testing.T) {
	for _, first := range []string{"a.2", "a.3"} { // edition 2 stores no digest
		withCode(t, func(t *testing.T, c *codeCluster) {
			c.deploy(first, 0, "idle", "woken", "later", "continues", "repaired")
			c.deploy("b.3", 5, "b")
			c.post("woken/signal.go", "wait", "202")
			c.deploy("c.3", 6, "c")
			c.deploy("c.3.fixed", 6)
			c.behind("[{t/flow " + first + " 5} {t/flow b.3 1} {t/flow c.3 1}]")
			c.crash()
			run, err := c.Jobs.Workflows().Describe(t.Context(), jobmanager.RunID{Job: "job", Workflow: flowType, Key: "idle"}, "")
			if err != nil || run.Module != first || !run.EarlierCode {
				t.Errorf("got %+v, %v", run.WorkflowRun, err)
			}
			c.post("continues/signal.go", "continue", "202")
			c.repair("repaired", jobmanager.Repair{ToStep: 1, NewKeys: "all"})
			for key, digest := range map[string]string{"idle": first, "woken": first, "b": "b.3", "c": "c.3.fixed", "continues": "c.3.fixed", "repaired": "c.3.fixed"} {
				c.endsOn(key, digest)
			}
			c.behind("[{t/flow " + first + " 1}]")
			c.post("later/signal.go", "wait", "202")
			c.deploy("a.3.again", 0)
			c.endsOn("later", "a.3.again")
			c.behind("[]")
			if n := c.Broker.Count("out"); n != 9 {
				t.Errorf("%d records were emitted; want one for each of 7 starts, a new generation and a restart", n)
			}
		})
	}
}

func TestAModuleIsKeptWhileRunsSavepointsOrRestorePointsNeedIt(t *testing.T) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.2", 0, "ends")
		c.deploy("b.3", 1, "erased")
		c.deploy("c.3", 2)
		c.forget("d.3")
		c.keeps("a.2", true)
		c.keeps("b.3", true)
		c.keeps("c.3", false)
		c.ok(c.Jobs.Erase(t.Context(), "job", jobmanager.Erasure{Keys: []string{"erased"}}))
		c.behind("[{t/flow a.2 1}]")
		c.post("tick", "", "202")
		c.keeps("b.3", false)

		point, err := c.Jobs.CreateRestorePoint(t.Context(), "job", "")
		c.ok(nil, err)
		c.endsOn("ends", "a.2")
		time.Sleep(2 * time.Hour)
		c.post("tock", "", "202")
		c.keeps("a.2", true)
		c.ok(c.Jobs.Restore(t.Context(), "job", jobmanager.RestoreRequest{At: fmt.Sprint(point.Checkpoint)}))
		c.behind("[{t/flow a.2 1}]")
		c.ok(c.Jobs.CreateSavepoint(t.Context(), "job", "saved"))
		c.endsOn("ends", "a.2")
		points, err := c.Jobs.RestorePoints(t.Context(), "job")
		c.ok(nil, err)
		for _, p := range points.Points {
			c.ok(nil, c.Jobs.DeleteRestorePoint(t.Context(), "job", p.Checkpoint))
		}
		time.Sleep(2 * time.Hour)
		c.keeps("a.2", true)
		c.ok(nil, c.Jobs.DeleteSavepoint(t.Context(), "saved"))
		c.keeps("a.2", false)
	})
}

func TestAFinishedRunKeepsItsModuleForQueriesUntilItExpires(t *testing.T) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.3", 0, "k")
		c.endsOn("k", "a.3")
		c.forget("b.3")
		c.keeps("a.3", true)
		c.ask("k", "a.3")
		time.Sleep(2 * time.Hour)
		c.keeps("a.3", false)
	})
}

// ask repeats a query as a listener does.
func (c *codeCluster) ask(key, want string) {
	c.t.Helper()
	for range 100 {
		a, err := c.Tasks.Dispatch(c.t.Context(), &router.Call{Namespace: "default", Type: "t/flow", Key: []byte(key), Handler: "query.q", ReadOnly: true})
		if err == nil && a.Problem != nil && a.Problem.Type == "starting" {
			time.Sleep(10 * time.Millisecond)
			continue
		}
		if string(a.Body) != want {
			c.t.Errorf("query of %s: got %q, %v, %v; want %s", key, a.Body, a.Problem, err, want)
		}
		return
	}
	c.t.Errorf("the query of %s was never answered", key)
}

func TestASlowLoadDelaysOnlyTheRunsThatNeedIt(t *testing.T) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.3", 0, "old", "asked")
		c.deploy("b.3", 2, "moves")
		c.deploy("b.3.fixed", 2, "asks")
		gate := make(chan struct{})
		c.locked(func() { c.slow["a.3"], c.absent["b.3"] = gate, checkpoint.ErrNotExist })
		c.post("old/signal.go", "", "202")
		c.post("asks/signal.go", "call t/flow#query.q asked", "202")
		c.post("asked/query.q", "", "503 starting")
		c.ask("moves", "b.3.fixed")
		for i := range 8 { // on both tasks
			c.post(strconv.Itoa(i), "", "202")
			c.endsOn(strconv.Itoa(i), "b.3.fixed")
		}
		c.crash()
		live := &liveCluster{c.Cluster, t}
		subscriber := live.follow(func(ctx context.Context, call *router.Call) (router.Answer, error) {
			call.Type = "t/flow"
			return live.local()(ctx, call)
		}, "asked/query.q")
		subscriber.expect(noEvent, 3*time.Minute)
		close(gate)
		subscriber.expect("a.3", 2*time.Second)
		c.post("old/result", "", "200 a.3")
		c.post("asks/result", "", "200 a.3")
		c.ask("asked", "a.3")
		c.behind("[{t/flow a.3 1} {t/flow b.3 1}]") // a query decides nothing
	})
}

func TestARunPausesIfItsModuleOrItsCalleeIsMissing(t *testing.T) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.3", 0, "k", "caller", "current", "outage")
		c.deploy("b.3", 4)
		paused := func(key, cause string) {
			t.Helper()
			time.Sleep(3 * time.Second)
			run, err := c.Jobs.Workflows().Describe(t.Context(), jobmanager.RunID{Job: "job", Workflow: flowType, Key: key}, "")
			if err != nil || run.Status != "paused" || !strings.Contains(run.Error, cause) {
				t.Errorf("%s is %s with %q (%v), want %q", key, run.Status, run.Error, err, cause)
			}
		}
		c.locked(func() { c.absent["a.3"] = checkpoint.ErrNotExist })
		c.post("k/signal.go", "", "202")
		paused("k", "cannot load the run's module a.3")
		c.locked(func() { c.absent["a.3"] = io.ErrUnexpectedEOF })
		c.post("outage/signal.go", "", "202")
		time.Sleep(30 * time.Second)
		c.locked(func() { clear(c.absent) })
		c.post("outage/result", "", "200 a.3")
		c.post("k/resume", "", "202")
		c.post("k/result", "", "200 a.3")

		c.post("current/signal.go", "call t/b x", "202")
		c.post("current/result", "", "200 b.3")
		c.post("caller/signal.go", "call t/a x", "202")
		paused("caller", "call to t/a: no module of the job has this function type")
	})
}

func TestATaskLoadsFewModulesAtOnceAndClosesIdleOnes(t *testing.T) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		const modules = 30
		for i := range modules + 1 {
			job := c.version(fmt.Sprintf("m%d.3", i))
			job.Parallelism = 1
			c.Deploy(job)
			c.post(strconv.Itoa(i), "", "202")
		}
		var wakes sync.WaitGroup
		for i := range modules {
			wakes.Go(func() { c.endsOn(strconv.Itoa(i), fmt.Sprintf("m%d.3", i)) })
		}
		wakes.Wait()
		for range 15 { // the task stays busy
			time.Sleep(time.Second)
			c.Call(fmt.Sprintf("t/m%d", modules), "k", "")
		}
		c.locked(func() {
			if open := slices.Collect(maps.Keys(c.open)); c.most != 9 || len(open) != 1 {
				t.Errorf("up to %d modules were loaded, and %v still are; want 9, and the current one", c.most, open)
			}
		})
	})
}

func TestRunsKeepTheirCodeInAJobFromASavepoint(t *testing.T) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.2", 0, "a")
		c.ok(c.Jobs.CreateSavepoint(t.Context(), "job", "unmarked"))
		c.deploy("b.3", 1, "b")
		c.ok(c.Jobs.StopWithSavepoint(t.Context(), "job", "marked"))
		for _, test := range [][3]string{{"unmarked", "c.3", "c.3"}, {"marked", "c.3", "b.3"}, {"marked", "b.3", "b.3"}} {
			c.ok(nil, c.Jobs.Delete(t.Context(), "job"))
			job, options := c.version(test[1]), jobmanager.DeployOptions{Savepoint: test[0], AllowNonRestoredState: true}
			job.KeyGroups = 64
			c.locked(func() { c.absent["a.2"] = checkpoint.ErrNotExist }) // as in another cluster
			if _, err := c.Jobs.Deploy(t.Context(), job, options); err == nil || !strings.Contains(err.Error(), "1 run of t/flow on a.2") {
				t.Fatalf("%v: got %v", test, err)
			}
			c.locked(func() { clear(c.absent) })
			c.ok(c.Jobs.Deploy(t.Context(), job, options))
			c.endsOn("a", "a.2")
			c.post("b", "", "202")
			c.endsOn("b", test[2])
			c.ok(c.Jobs.Stop(t.Context(), "job"))
		}
	})
}

func TestAReturnToEdition2KeepsTheRunsOfEdition3(t *testing.T) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.2", 0, "idle", "woken")
		c.deploy("b.3", 2, "b")
		c.post("woken/signal.go", "wait", "202")
		if _, err := c.Jobs.Deploy(t.Context(), c.version("b.2"), jobmanager.DeployOptions{}); err == nil || !strings.Contains(err.Error(), "cannot continue 1 unfinished run") {
			t.Errorf("edition 2 must be able to continue the run without a digest; got %v", err)
		}
		c.deploy("a.3", 1, "same steps")
		c.ok(c.Jobs.RollbackTo(t.Context(), "job", 1))
		c.post("new", "", "202")
		c.deploy("a.2.fixed", 2)
		for key, digest := range map[string]string{"idle": "a.2.fixed", "woken": "a.2.fixed", "new": "a.2.fixed", "b": "b.3", "same steps": "a.3"} {
			c.endsOn(key, digest)
		}
		listed := func(name string) int {
			c.ok(c.Jobs.CreateSavepoint(t.Context(), "job", name))
			s, err := checkpoint.ReadSavepoint(t.Context(), c.Storage, name)
			c.ok(nil, err)
			return len(s.Manifest().Code)
		}
		before := listed("before")
		time.Sleep(2 * time.Hour)
		if after := listed("after"); before != 2 || after != 0 {
			t.Errorf("savepoints list %d and then %d modules; want 2, and none after the runs have expired", before, after)
		}
	})
}

func TestTheRunsOfARemovedWorkflowKeepTheirCode(t *testing.T) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.3", 0, "k")
		c.deploy("b.3", 1)
		if _, err := c.Jobs.Deploy(t.Context(), c.version("none.3"), jobmanager.DeployOptions{}); err == nil || !strings.Contains(err.Error(), "the workflow is missing") {
			t.Errorf("got %v", err)
		}
		c.ok(c.Jobs.Deploy(t.Context(), c.version("none.3"), jobmanager.DeployOptions{AllowIncompatibleWorkflows: true}))
		c.forget("none.3")
		c.keeps("a.3", true)
		c.deploy("c.3", 1)
		c.endsOn("k", "a.3")
	})
}

func TestRunsKeepTheirCodeInAShadowAndAfterSleep(t *testing.T) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		signalled := func(digest string) *functions.Job {
			job := sleepy(c.version(digest, "t/flow"))
			job.Ingresses[0].Topics[0].Handlers = map[string]string{"t/flow": "signal.go"}
			return job
		}
		c.Deploy(signalled("a.2"))
		c.post("k", "", "202")
		c.post("sleeps", "", "202")
		startShadow(t, c.Cluster, signalled("b.3"))
		c.Broker.Produce("in", "k", []byte("end"))
		differsIn(t, c.Cluster, 1)
		c.ok(c.Jobs.PromoteShadow(t.Context(), "job"))
		stateAfter(t, c.Cluster, time.Minute, "job", jobmanager.Sleeping)
		c.behind("[{t/flow a.2 1}]")
		c.Broker.Produce("in", "sleeps", []byte("end"))
		c.behind("[]")
		c.post("sleeps/result", "", "200 a.2")
	})
}
