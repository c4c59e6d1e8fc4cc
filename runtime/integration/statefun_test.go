package integration_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	sdk "github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

var (
	remoteCount   = sdk.ValueSpec{Name: "count", ValueType: sdk.Int64Type}
	remoteWritten = sdk.ValueSpec{Name: "written", ValueType: sdk.BoolType, Expiration: sdk.ExpireAfterWrite(time.Hour)}
	remoteInvoked = sdk.ValueSpec{Name: "invoked", ValueType: sdk.BoolType, Expiration: sdk.ExpireAfterCall(time.Hour)}
	remoteA       = functions.TypeName{Namespace: "t", Name: "a"}
)

// remoteFunction runs on StateFun's Go SDK. It counts its messages, which are commands.
func remoteFunction(ctx sdk.Context, m sdk.Message) error {
	var n int64
	ctx.Storage().Get(remoteCount, &n)
	ctx.Storage().Set(remoteCount, n+1)
	text := string(m.RawValue())
	if m.IsString() {
		text = m.AsString()
	}
	verb, rest, _ := strings.Cut(text, " ")
	token, _ := sdk.NewCancellationToken(rest)
	switch verb {
	case "put":
		if c := ctx.Caller(); c != nil {
			rest += " from " + c.FunctionType.String() + "/" + c.Id
		}
		value := fmt.Sprintf("%s/%s %d %s", ctx.Self().FunctionType.GetType(), ctx.Self().Id, n+1, rest)
		ctx.SendEgress(sdk.KafkaEgressBuilder{Target: sdk.TypeNameFrom("t/out"), Topic: "out", Key: ctx.Self().Id, Value: []byte(value)})
	case "send":
		ctx.Send(sdk.MessageBuilder{Target: sdk.Address{FunctionType: sdk.TypeNameFrom(rest), Id: ctx.Self().Id}, Value: "put sent"})
	case "later":
		ctx.SendAfterWithCancellationToken(time.Minute, token, sdk.MessageBuilder{Target: ctx.Self(), Value: "put " + rest})
	case "cancel":
		ctx.CancelDelayedMessage(token)
	case "mark":
		ctx.Storage().Set(remoteWritten, true)
		ctx.Storage().Set(remoteInvoked, true)
	case "slow":
		select {
		case <-time.After(time.Minute):
		case <-ctx.Done():
		}
	case "fail":
		return errors.New("poison")
	default:
		replyingCommand(ctx, verb, rest, n+1)
	}
	return nil
}

// remoteWorld is a job with the endpoint t/* and the local function t/local.
type remoteWorld struct {
	*runtimetest.Cluster
	logged  bytes.Buffer // read it only after Crash
	t       *testing.T
	job     *functions.Job
	handler sdk.RequestReplyHandler
	calls   atomic.Int64
	// override replaces the endpoint's response.
	override atomic.Pointer[func() ([]byte, error)]
}

type remoteClient struct {
	post  func([]byte) ([]byte, error)
	close func()
}

func (c remoteClient) Post(_ string, body []byte) ([]byte, error) { return c.post(body) }
func (c remoteClient) Close()                                     { c.close() }

func (w *remoteWorld) open(string, *functions.Endpoint) (taskmanager.EndpointClient, error) {
	ctx, cancel := context.WithCancel(context.Background())
	return remoteClient{close: cancel, post: func(body []byte) ([]byte, error) {
		w.calls.Add(1)
		if override := w.override.Load(); override != nil {
			return (*override)()
		}
		return w.handler.Invoke(ctx, body)
	}}, nil
}

func withRemote(t *testing.T, processes int, settings string, test func(*testing.T, *remoteWorld)) {
	log.SetOutput(io.Discard) // the SDK logs every state registration
	builder := sdk.StatefulFunctionsBuilder()
	for _, name := range []string{"t/a", "t/b"} {
		if err := builder.WithSpec(sdk.StatefulFunctionSpec{
			FunctionType: sdk.TypeNameFrom(name), Function: sdk.StatefulFunctionPointer(remoteFunction),
			States: []sdk.ValueSpec{remoteCount, remoteWritten, remoteInvoked},
		}); err != nil {
			t.Fatal(err)
		}
	}
	source := "kind: io.statefun.endpoints.v2/http\nspec:\n  functions: t/*\n  urlPathTemplate: http://fn.invalid/{function.name}\n  " + settings
	parsed, err := functions.ParseJob([]byte(source), "module.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		w := &remoteWorld{Cluster: runtimetest.New(t, runtimetest.NewBroker(2, "in", "out", "dead")), t: t, handler: builder.AsHandler()}
		w.Modules["m"] = runtimetest.Module{{Type: "t/local", Run: func(c *runtimetest.Call) error {
			c.Send("t/b", c.Key, []byte("put relayed"))
			return nil
		}}}
		w.Configure = func(c *taskmanager.Config) { c.Endpoint = w.open }
		w.Log, w.Processes, w.Piped = &w.logged, processes, true
		w.Start()
		w.AwaitTaskManagers()
		job := w.Job("job", "m", 2, "t/a")
		job.Egresses[0].ID, parsed.Modules[0].DeadLetter = "t/out", "dead"
		job.Modules = append(job.Modules, parsed.Modules...)
		w.Deploy(job)
		w.job = job
		test(t, w)
	})
}

// produce writes commands for a key of t/a, and lets a second pass.
func (w *remoteWorld) produce(key string, commands ...string) {
	for _, command := range commands {
		w.Broker.Produce("in", key, []byte(command))
	}
	time.Sleep(time.Second)
}

func (w *remoteWorld) wantOutput(want ...string) {
	w.t.Helper()
	var got []string
	for _, r := range w.Broker.Records("out") {
		got = append(got, string(r.Value))
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		w.t.Fatalf("output %.40q, want %.40q", got[:min(len(got), 20)], want[:min(len(want), 20)])
	}
}

func (w *remoteWorld) wantState(key, want string) {
	w.t.Helper()
	view, err := w.Jobs.State(w.t.Context(), "job", remoteA, key, jobmanager.StateRead{})
	var got []string
	for _, v := range view.States {
		got = append(got, fmt.Sprintf("%s=%v", v.Name, v.Value))
	}
	if strings.Join(got, " ") != want {
		w.t.Fatalf("state of %s is %q (%v), want %q", key, got, err, want)
	}
}

func TestRemoteAndLocalFunctionsMessageEachOther(t *testing.T) {
	withRemote(t, 1, "", func(t *testing.T, w *remoteWorld) {
		w.produce("x/y", "put first", "send t/b")
		w.produce("x/y", "send t/local")
		w.wantOutput("a/x/y 1 first", "b/x/y 1 sent from t/a/x/y", "b/x/y 2 relayed from t/local/x/y")
		page, err := w.Jobs.Keys(t.Context(), "job", remoteA, jobmanager.KeyRange{Limit: 10, Values: true})
		if err != nil || len(page.Keys) != 1 || page.Keys[0].Key != "x/y" || page.Keys[0].States["count"] != int64(3) {
			t.Errorf("keys %+v, %v", page, err)
		}
	})
}

func TestRemoteTimersAndExpiry(t *testing.T) {
	withRemote(t, 1, "", func(_ *testing.T, w *remoteWorld) {
		w.produce("k", "later kept", "later dropped", "mark")
		w.produce("k", "cancel dropped")
		w.wantOutput()
		time.Sleep(59 * time.Minute)
		w.wantOutput("a/k 5 kept from t/a/k")
		w.wantState("k", "count=5 invoked=true written=true")
		time.Sleep(90 * time.Second) // the timer's call has renewed one of the two
		w.wantState("k", "count=5 invoked=true")
		time.Sleep(time.Minute)
		w.produce("k", "count")
		w.wantState("k", "count=6")
	})
}

func TestSlowRemoteCallSurvivesCrashAndRescale(t *testing.T) {
	withRemote(t, 1, "", func(t *testing.T, w *remoteWorld) {
		w.produce("slow", "slow")
		w.produce("slow", "put second", "put third")
		w.produce("fast", "put first")
		w.wantOutput("a/fast 1 first") // so a checkpoint has passed the call
		w.Crash()
		w.Start()
		time.Sleep(5 * time.Second)
		if _, err := w.Jobs.Scale(t.Context(), "job", 3, jobmanager.DeployOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		w.wantOutput("a/fast 1 first", "a/slow 2 second", "a/slow 3 third")
	})
}

func TestRemoteOutageCausesBackpressure(t *testing.T) {
	withRemote(t, 1, "retry: {attempts: 1}", func(t *testing.T, w *remoteWorld) {
		w.override.Store(new(func() ([]byte, error) { return nil, statefun.ErrUnavailable }))
		const keys, each = 100, 1000
		for i := range keys * each {
			w.Broker.Produce("in", strconv.Itoa(i%keys), []byte("count"))
		}
		time.Sleep(5 * time.Minute)
		view, err := w.Jobs.Job(t.Context(), "job")
		if err != nil || view.In == keys*each || view.Restarts+w.Broker.Count("dead") > 0 ||
			!slices.Contains(view.Delays, "endpoint http://fn.invalid/a: unavailable") {
			t.Errorf("during the outage: %+v, %v", view, err)
		}
		if calls := w.calls.Load(); calls > 7000 {
			t.Errorf("%d calls, want about 10 per second and task", calls)
		}
		w.override.Store(nil)
		time.Sleep(10 * time.Second)
		for i := range keys {
			w.wantState(strconv.Itoa(i), "count=1000")
		}
	})
}

func TestRemoteFailureIsDeadLetteredOnlyIfOtherMessagesSucceed(t *testing.T) {
	withRemote(t, 1, "", func(t *testing.T, w *remoteWorld) {
		w.produce("k", "put before", "fail", "put after")
		time.Sleep(10 * time.Minute)
		w.wantOutput("a/k 1 before")
		for i := range 10 { // some are in the same task
			w.produce(strconv.Itoa(i), "count")
		}
		time.Sleep(20 * time.Second)
		w.wantOutput("a/k 1 before", "a/k 2 after")
		dead := w.Broker.Records("dead")
		if len(dead) != 1 || string(dead[0].Key) != "k" || string(dead[0].Value) != "fail" || dead[0].Headers[taskmanager.LetterFunction] != "t/a" {
			t.Errorf("dead letters: %q", dead)
		}
	})
}

func TestBadRemoteResponseAppliesNothing(t *testing.T) {
	const deleteCount = "\x0a\x07\x12\x05count"
	result := func(fields string) string { return "\xa2\x06" + string(rune(len(fields))) + fields }
	withRemote(t, 1, "retry: {attempts: 1}", func(t *testing.T, w *remoteWorld) {
		for cause, response := range map[string]string{
			"malformed response":    "<html>",
			"unexpected EOF":        result(deleteCount + deleteCount)[:14],
			`changes state "other"`: result(deleteCount + "\x0a\x07\x12\x05other"),
			`sets state "count" to`: result("\x0a\x09\x08\x01\x12\x05count"),
			"send to u/v":           result(deleteCount + "\x12\x0b\x0a\x09\x0a\x01u\x12\x01v\x1a\x01k"),
			"send to t/..":          result(deleteCount + "\x12\x0c\x0a\x0a\x0a\x01t\x12\x02..\x1a\x01k"),
			"Kafka egress message":  result(deleteCount + "\x22\x00"),
			"names none":            "\xaa\x06\x00",
		} {
			w.override.Store(nil)
			w.produce(cause, "count")
			w.override.Store(new(func() ([]byte, error) { return []byte(response), nil }))
			p := w.Call("t/a", cause, "count").Problem
			if p == nil || !strings.Contains(p.Detail, "endpoint http://fn.invalid/a: ") || !strings.Contains(p.Detail, cause) {
				t.Errorf("got %v, want the endpoint and %q", p, cause)
			}
			w.wantState(cause, "count=1")
		}
	})
}

func TestRemoteResponseDoesNotUndoAStateEdit(t *testing.T) {
	withRemote(t, 1, "", func(t *testing.T, w *remoteWorld) {
		w.produce("k", "count", "count")
		w.produce("k", "slow")
		if _, err := w.Jobs.EditState(t.Context(), "job", remoteA, "k", jobmanager.StateEdit{Delete: true}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Minute)
		w.wantState("k", "count=1")
	})
}

func TestRemoteRequestRepeatedInFlightRunsOnce(t *testing.T) {
	withRemote(t, 2, "", func(t *testing.T, w *remoteWorld) {
		const keys = "abcdef"
		answers := make(chan router.Answer)
		for _, key := range keys + keys {
			go func() {
				call := &router.Call{Namespace: "default", Type: "t/a", Key: []byte{byte(key)}, Body: []byte("slow"), Idempotency: "once"}
				answer, _ := w.Tasks.Dispatch(t.Context(), call)
				answers <- answer
			}()
			time.Sleep(time.Second)
		}
		for range keys + keys {
			if a := <-answers; a.Status != 204 {
				t.Errorf("status %d, %v", a.Status, a.Problem)
			}
		}
		for _, key := range keys {
			w.wantState(string(key), "count=1")
		}
	})
}

func TestRemoteBacklogOfManyAddressesIsLimited(t *testing.T) {
	withRemote(t, 1, "transport: {pool_size: 16}", func(t *testing.T, w *remoteWorld) {
		w.override.Store(new(func() ([]byte, error) { return nil, statefun.ErrUnavailable }))
		const keys = 50000
		for i := range keys {
			w.Broker.Produce("in", strconv.Itoa(i), []byte("count"))
		}
		time.Sleep(10 * time.Second)
		if view, err := w.Jobs.Job(t.Context(), "job"); err != nil || view.In < 10000 || view.In == keys {
			t.Errorf("%d records were read during the outage, %v", view.In, err)
		}
		const noEffects = "\xa2\x06\x00"
		w.override.Store(new(func() ([]byte, error) { return []byte(noEffects), nil }))
		time.Sleep(10 * time.Second)
		if view, err := w.Jobs.Job(t.Context(), "job"); err != nil || view.In != keys {
			t.Errorf("%d records were read after the outage, %v", view.In, err)
		}
	})
}

// At the crash, addresses are in flight, ready and waiting for a retry, with one or two messages.
func TestRemoteBacklogSurvivesCrash(t *testing.T) {
	withRemote(t, 1, "transport: {pool_size: 2}", func(_ *testing.T, w *remoteWorld) {
		w.override.Store(new(func() ([]byte, error) { return []byte("malformed"), nil }))
		w.produce("retried", "put first")
		time.Sleep(13 * time.Second) // the backoff is now 10 seconds
		w.override.Store(nil)
		want := []string{"a/retried 1 first"}
		const slowKeys = 16
		for i := range slowKeys {
			w.Broker.Produce("in", fmt.Sprint("slow", i), []byte("slow"))
		}
		for round, step := range []int{1, 7} {
			time.Sleep(time.Second)
			for i := 0; i < 600; i += step {
				text := strings.Repeat("x", i)
				w.Broker.Produce("in", strconv.Itoa(i), []byte("put "+text))
				want = append(want, fmt.Sprintf("a/%d %d %s", i, round+1, text))
			}
		}
		time.Sleep(time.Second)
		w.wantOutput()
		w.Crash()
		w.Start()
		time.Sleep(slowKeys * time.Minute)
		w.wantOutput(want...)
		for i := range slowKeys {
			w.wantState(fmt.Sprint("slow", i), "count=1")
		}
	})
}

func TestRemoteStateIsPrefetchedForARebalance(t *testing.T) {
	withRemote(t, 2, "", func(t *testing.T, w *remoteWorld) {
		w.produce("k", "count")
		if _, err := w.Jobs.Scale(t.Context(), "job", 3, jobmanager.DeployOptions{}); err != nil {
			t.Fatal(err)
		}
		w.Add()
		time.Sleep(time.Minute)
		if job, err := w.Jobs.Job(t.Context(), "job"); err != nil || job.Attempt != 3 {
			t.Fatalf("no rebalance: attempt %d, %v", job.Attempt, err)
		}
		w.wantState("k", "count=1")
		if w.Crash(); strings.Contains(w.logged.String(), "prefetch failed") {
			t.Error(w.logged.String())
		}
	})
}
