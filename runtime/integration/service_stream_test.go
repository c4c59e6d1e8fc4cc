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

	"github.com/weir-run/weir/functions"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// partReader makes a streamed call for each path in its message, and emits each result.
func partReader(c *runtimetest.Call) error {
	header := func(name string) string { return string(abi.PseudoHeader(c.Ext, name)) }
	if header(abi.HeaderHandler) != "" {
		if string(c.Value) == "poison" {
			return errors.New("poisoned")
		}
		c.Put("out", c.Key, fmt.Appendf(nil, "%s/%s/%s:%s%s", header(abi.HeaderStatus), header(abi.HeaderPart), header(abi.HeaderMore), c.Value, header(abi.HeaderError)))
		return nil
	}
	for word := range strings.FieldsSeq(string(c.Value)) {
		op := abi.Op{Kind: abi.Request, Target: []byte("api"), Ext: abi.AppendHeader(nil, abi.HeaderTag, "t")}
		switch word {
		case "hold":
			op = abi.Op{Kind: abi.Hold, Topic: []byte("t")}
		case "cancel":
			op.Ext = abi.AppendHeader(op.Ext, abi.HeaderCancel, "1")
		default:
			op.Type, op.Key, op.Topic, op.Ext = []byte("POST"), []byte(word), []byte("part"), abi.AppendHeader(op.Ext, abi.HeaderStream, abi.StreamAlways)
		}
		c.Effect(op)
	}
	return nil
}

// fetchingRun posts to "URL NAME=VALUE...", and returns the result.
func fetchingRun(r *guests.Run) abi.Record {
	r.Write(guests.Command(abi.RecordSetting, abi.EditionSetting, "", "2"))
	words := strings.Fields(string(r.Start.Value))
	c := guests.Command(abi.RecordRequest, "", words[0], "body")
	for _, header := range words[1:] {
		name, value, _ := strings.Cut(header, "=")
		c.Ext = abi.AppendHeader(c.Ext, name, value)
	}
	result := r.Do(c)
	if result.Status == 429 {
		c.Ext = abi.AppendHeader(c.Ext, abi.HeaderRepeats, fmt.Sprint(result.Step))
		result = r.Do(c)
	}
	return guests.Return(fmt.Sprintf("%d %s %s", result.Status, result.Value, result.Aux))
}

// scriptedParts is a response whose parts are the segments of a path.
type scriptedParts struct {
	ctx   context.Context
	parts []string
}

func (s *scriptedParts) Next() ([]byte, error) {
	if len(s.parts) == 0 {
		return nil, io.EOF
	}
	part := s.parts[0]
	s.parts = s.parts[1:]
	switch part {
	case "reset":
		return nil, errors.New("connection reset")
	case "pause":
		select {
		case <-time.After(5 * time.Minute):
			return s.Next()
		case <-s.ctx.Done():
			return nil, s.ctx.Err()
		}
	}
	return []byte(part), nil
}

// callers runs partReader and fetchingRun against scripted services.
type callers struct {
	flows
	mu       sync.Mutex
	requests []context.Context
	times    []time.Time
}

func withCallers(t *testing.T, processes int, test func(*testing.T, *callers)) {
	synctest.Test(t, func(t *testing.T) {
		c := &callers{flows: flows{runtimetest.New(t, runtimetest.NewBroker(1, "out", "dead")), t}}
		c.Processes, c.Piped, c.Log = processes, true, io.Discard
		c.Configure = func(config *taskmanager.Config) { config.CallService = c.serve }
		c.Modules["v1"] = runtimetest.Module{{Type: "t/f", Run: partReader}, runtimetest.Workflow("t/flow", (&guests.Guest{Body: fetchingRun}).Activate)}
		c.Modules["v2"] = c.Modules["v1"]
		c.Start()
		c.AwaitTaskManagers()
		c.Deploy(c.version("v1"))
		test(t, c)
	})
}

func (c *callers) version(digest string) *functions.Job {
	job := c.job(digest)
	d := job.Modules[0].Description
	d.Features = []string{abi.FeatureOrderedWorkflows, abi.Edition2.Feature()}
	d.Functions[0].Handlers = []functions.HandlerSpec{{Name: "part", Access: "internal"}}
	for _, id := range []string{"api", "cdn"} {
		job.Services = append(job.Services, functions.Service{
			ID: id, URL: "http://" + id + ".invalid/v1", Concurrency: 1, RetryOn: []int{429},
			Retry: functions.Retry{Attempts: 3, Backoff: time.Second, MaxBackoff: time.Second},
		})
	}
	return job
}

func (c *callers) serve(ctx context.Context, r *router.ServiceRequest) (router.ServiceResponse, error) {
	c.mu.Lock()
	c.requests, c.times = append(c.requests, ctx), append(c.times, time.Now())
	n := len(c.requests)
	c.mu.Unlock()
	switch path, query, _ := strings.Cut(r.Path, "?"); {
	case path == "/busy", path == "/reset/later" && n == 1:
		return router.ServiceResponse{Status: 429, Body: []byte("slow down ")}, nil
	case path == "/wait" && n < 20:
		return router.ServiceResponse{}, router.ErrWaiting
	case path == "/302", path == "/307":
		status, err := strconv.Atoi(path[1:])
		return router.ServiceResponse{Status: status, Header: [][2]string{{"location", query + "#top"}}}, err
	case r.Fetch:
		return router.ServiceResponse{Status: 200, Body: fmt.Appendf(nil, "%s %s %s %q %v %s", r.Service.ID, r.Method, r.Path, r.Body, r.Header, r.IdempotencyKey)}, nil
	}
	rest := &scriptedParts{ctx, strings.Split(r.Path[1:], "/")}
	first, err := rest.Next()
	if err != nil {
		return router.ServiceResponse{}, err
	}
	return router.ServiceResponse{Status: 200, Body: first, Rest: rest}, nil
}

// expect checks, after 6 minutes of simulated time, all results and the number of requests.
func (c *callers) expect(requests int, results string) {
	c.t.Helper()
	time.Sleep(6 * time.Minute)
	var got []string
	for _, r := range c.Broker.Records("out") {
		got = append(got, string(r.Value))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	open := slices.ContainsFunc(c.requests, func(ctx context.Context) bool { return ctx.Err() == nil })
	if strings.Join(got, " ") != results || len(c.requests) != requests || open {
		c.t.Errorf("got %s from %d requests (open: %v)\nwant %s from %d", got, len(c.requests), open, results, requests)
	}
}

const (
	brokeOff      = "200/2/:the response of service api broke off after 2 part(s): "
	callCancelled = "the call was cancelled"
)

func TestAStreamedCallEndsWithOneFinalResult(t *testing.T) {
	for _, test := range []struct {
		messages string
		requests int
		results  string
	}{
		{"/a/b /c", 2, "200/0/1:a 200/1/1:b 200/2/: 200/0/1:c 200/1/:"},
		{"/a/b/reset", 1, "200/0/1:a 200/1/1:b " + brokeOff + "connection reset"},
		{"/a/poison/c", 1, "200/0/1:a " + brokeOff + "the handler failed on part 1"},
		{"/reset/later", 3, "0//:slow down service api failed after 3 attempt(s): connection reset; an earlier attempt got status 429; its outcome is unknown"},
		{"/wait", 20, "200/0/1:wait 200/1/:"},
		{"/a cancel cancel", 0, "499//:" + callCancelled},
		{"/pause/a; cancel", 1, "499//:" + callCancelled},
		{"/a/pause/b; cancel /c", 2, "200/0/1:a 499/1/:" + callCancelled + " 200/0/1:c 200/1/:"},
	} {
		withCallers(t, 1, func(_ *testing.T, c *callers) {
			for message := range strings.SplitSeq(test.messages, ";") {
				c.Call("t/f", "k", message)
				c.Call("t/f", "another key", "cancel")
				time.Sleep(10 * time.Second)
			}
			c.expect(test.requests, test.results)
		})
	}
}

func TestAStreamedCallIsNotRepeatedAfterItsFirstPart(t *testing.T) {
	for _, event := range []string{"crash", "restart", "rescale", "savepoint", "new code"} {
		t.Run(event, func(t *testing.T) {
			withCallers(t, 1, func(t *testing.T, c *callers) {
				c.Call("t/f", "k", "/a/b/pause/c")
				time.Sleep(10 * time.Second)
				var err error
				end := brokeOff + "the job was restarted or moved"
				switch event {
				case "crash":
					c.crash()
				case "restart":
					_, err = c.Jobs.Restart(t.Context(), "job")
				case "rescale":
					_, err = c.Jobs.Scale(t.Context(), "job", 3, jobmanager.DeployOptions{})
				case "savepoint":
					moved(t, c.Cluster, withKeyGroups(c.version("v1"), 64), "moved")
				default:
					c.Deploy(c.version("v2"))
					end = "200/2/1:c 200/3/:"
				}
				if err != nil {
					t.Fatal(err)
				}
				c.expect(1, "200/0/1:a 200/1/1:b "+end)
			})
		})
	}
}

func TestAStreamedCallCanBeCancelledAfterACrash(t *testing.T) {
	withCallers(t, 1, func(_ *testing.T, c *callers) {
		for _, message := range []string{"/pause/a", "cancel"} {
			c.Call("t/f", "k", message)
			synctest.Wait()
			c.crash()
			time.Sleep(10 * time.Second)
		}
		c.expect(2, "499//:"+callCancelled)
	})
}

func TestAStreamedCallReportsADeadLetterToAHeldRequest(t *testing.T) {
	withCallers(t, 1, func(t *testing.T, c *callers) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		a, err := c.Tasks.Dispatch(ctx, &router.Call{Namespace: "default", Type: "t/f", Key: []byte("k"), Body: []byte("hold cancel /a/poison/b")})
		if err != nil || !strings.Contains(fmt.Sprint(a.Problem), "poisoned") {
			t.Errorf("got %+v, %v", a, err)
		}
	})
}

func TestAServiceRateLimitCoversAllTasks(t *testing.T) {
	for _, test := range [][2]int{{1, 1}, {2, 1}, {2, 3}} {
		withCallers(t, test[0], func(t *testing.T, c *callers) {
			job, limit := c.version("v1"), test[1]
			job.Services[0].RateLimit = functions.CallRate{Requests: limit, Per: 2 * time.Second}
			c.Deploy(job)
			for key := range 8 {
				c.Call("t/f", strconv.Itoa(key), "/busy")
			}
			time.Sleep(100 * time.Second)
			c.mu.Lock()
			defer c.mu.Unlock()
			if len(c.times) != 8*3 {
				t.Fatalf("%v: got %d requests", test, len(c.times))
			}
			for i, at := range c.times[limit:] {
				if gap := at.Sub(c.times[i]); gap < 2*time.Second {
					t.Errorf("%v: %d requests within %v", test, limit+1, gap)
				}
			}
		})
	}
}

func TestAFetchStaysWithinTheDeclaredServices(t *testing.T) {
	const api, follow = "http://api.invalid/v1", " :redirect=follow authorization=a content-type=b"
	withCallers(t, 1, func(_ *testing.T, c *callers) {
		c.post("retried", api+"/busy", "429 slow down  service api failed after 1 attempt(s)")
		c.expect(3+1, "")
		for i, test := range [][2]string{
			{api + "/x?y host=h x-forwarded-for=f Idempotency-Key=own a=b", `200 api POST /x?y "body" [[a b]] own`},
			{api + "0?key=1", `0  fetch refused: "http://api.invalid/v10" is not under`},
			{api + "/../admin", "could leave"},
			{api + " a,b=c", "not a valid header name"},
			{"/relative", "must start with http://"},
			{api + "/302?x", "200 302 "},
			{api + "/302?x" + follow, `200 api GET /x "" [[authorization a]]`},
			{api + "/307?//cdn.invalid/v1/x" + follow, `200 cdn POST /x "body" [[content-type b]]`},
			{api + "/302?/admin" + follow, "cannot follow a redirect of service api"},
			{api + "/302" + follow, "more than 20 redirects"},
		} {
			c.post(strconv.Itoa(i), test[0], test[1])
		}
	})
}
