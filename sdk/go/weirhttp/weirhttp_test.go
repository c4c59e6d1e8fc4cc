package weirhttp_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirhttp"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

const url = "http://127.0.0.1:22080/answer"

var llm = weir.Service("llm")

func get(wf *weir.Workflow, _ struct{}) (string, error) {
	ctx, cancel := weirhttp.WithTimeout(wf, context.Background(), time.Minute)
	defer cancel()
	weir.OnSignal(wf, "stop", func(struct{}) error { cancel(); return nil })
	request, _ := http.NewRequestWithContext(ctx, "GET", url+"#top", nil)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	weir.OnSignal(wf, "close", func(struct{}) error { return response.Body.Close() })
	body, err := io.ReadAll(response.Body)
	return fmt.Sprintf("%d %s %s", response.StatusCode, response.Header.Get("X-Id"), body), err
}

func countParts(wf *weir.Workflow, _ struct{}) (string, error) {
	stream, err := wf.Stream(llm, weir.Request{})
	if failure, ok := errors.AsType[*weir.CallError](err); ok {
		id, _ := failure.Header("x-id")
		return fmt.Sprintf("%s %s", id, failure.Body()), nil
	}
	for n := 0; ; n++ {
		part, err := stream.Next()
		if err != nil {
			return fmt.Sprint(n, " ", err), nil
		}
		wf.Emit("parts", "", part)
	}
}

// charge posts twice with one key, and reports which outcomes were unknown.
func charge(wf *weir.Workflow, _ struct{}) (unknown []bool, _ error) {
	for range 2 {
		ctx, cancel := weirhttp.WithTimeout(wf, context.Background(), time.Minute)
		request, _ := http.NewRequestWithContext(ctx, "POST", url, nil)
		request.Header.Set("Idempotency-Key", wf.Key())
		_, err := http.DefaultClient.Do(request)
		cancel()
		unknown = append(unknown, errors.Is(err, weir.ErrOutcomeUnknown))
	}
	return unknown, nil
}

func init() {
	weir.Edition(3)
	weir.HandleWorkflow("t/charge", charge)
	weir.HandleWorkflow("t/get", get)
	weir.HandleWorkflow("t/count", countParts)
}

var (
	id     = weirtest.Header{Name: "x-id", Value: "7"}
	gaveUp = []weirtest.Header{id, {Name: ":error", Value: "gave up"}, {Name: ":complete", Value: "1"}}
)

func TestEachEndOfARequest(t *testing.T) {
	var h *weirtest.Harness
	var c *weirtest.ServiceCall
	for _, test := range []struct {
		status, text string
		act          func()
	}{
		{"completed", "404 7 no", func() { c.Respond(404, "no", id) }},
		{"completed", "429 7 busy", func() { c.Respond(429, "busy", gaveUp...) }},
		{"completed", "200 7 ab", func() { c.Part("a", id); c.Part("b"); c.End() }},
		{"completed", "200  moved", func() {
			c.Respond(302, nil, weirtest.Header{Name: "location", Value: "/new"})
			h.Calls()[0].Respond(200, "moved")
		}},
		{"failed", "refused", func() { c.Fail("refused") }},
		{"failed", "cut", func() { c.Part("a"); c.Fail("cut") }},
		{"failed", "deadline exceeded", func() { h.Advance(time.Minute) }},
		{"failed", "context canceled", func() { c.Part("a"); h.Signal("t/get", "k", "stop", nil) }},
		{"failed", "was closed", func() { c.Part("a"); h.Signal("t/get", "k", "close", nil) }},
		{"cancelled", "was cancelled", func() { c.Part("a"); h.Cancel("t/get", "k") }},
		{"cancelled", "was cancelled", func() { h.Cancel("t/get", "k"); c.Part("a") }},
	} {
		h = weirtest.New(t)
		h.Invoke("t/get", "k", nil)
		c = h.Calls()[0]
		test.act()
		run := h.Run("t/get", "k")
		if run.Status != test.status || !strings.HasSuffix(run.Error+string(run.Bytes), test.text) || len(h.Calls()) > 0 || c.Path != url {
			t.Errorf("got %s %q %q with %d open calls, want %s %q", run.Status, run.Error, run.Bytes, len(h.Calls()), test.status, test.text)
		}
	}
}

func TestAnUnknownOutcomeIsNeverAResponse(t *testing.T) {
	unknown := append([]weirtest.Header{{Name: ":unknown", Value: "1"}}, gaveUp...)
	for name, c := range map[string]struct {
		act  func(*weirtest.Harness)
		want string
	}{
		"no response":   {func(h *weirtest.Harness) { h.Calls()[0].Fail("timed out") }, "[true,true]"},
		"last response": {func(h *weirtest.Harness) { h.Calls()[0].Respond(429, "", unknown...) }, "[true,true]"},
		"deadline":      {func(h *weirtest.Harness) { h.Advance(time.Minute) }, "[true,true]"},
		"refusal":       {func(h *weirtest.Harness) { h.Calls()[0].Respond(429, "", gaveUp...) }, "[false,false]"},
	} {
		h := weirtest.New(t)
		out := h.Invoke("t/charge", "k", nil)
		c.act(h)
		h.Calls()[0].Respond(409, "in progress")
		if out.String() != c.want {
			t.Errorf("%s: got %s, want %s", name, out, c.want)
		}
	}
}

func TestAStreamHasPartsOrTheLastResponse(t *testing.T) {
	h := weirtest.New(t)
	failed, streamed := h.Invoke("t/count", "a", nil), h.Invoke("t/count", "b", nil)
	calls := h.Calls()
	calls[0].Respond(429, "busy", gaveUp...)
	calls[1].Part("a")
	calls[1].Part("b")
	calls[1].End()
	if failed.String() != "7 busy" || streamed.String() != "2 EOF" {
		t.Errorf("got %q and %q", failed, streamed)
	}
}

func TestARequestOutsideAWorkflowFails(t *testing.T) {
	if _, err := weirhttp.Client().Get(url); err == nil || !strings.Contains(err.Error(), "only a workflow") {
		t.Error(err)
	}
}
