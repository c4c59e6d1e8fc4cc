package httpio_test

import (
	"context"
	"encoding/base64"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/sse"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/httpio"
)

// results answers the polls of each subscription in turn, and reports the keys of closed ones.
func results(closed chan<- string, answers ...router.Answer) router.Dispatch {
	return func(ctx context.Context, call *router.Call) (router.Answer, error) {
		if call.Watch.Close {
			closed <- string(call.Key)
			return router.Answer{Status: http.StatusNoContent}, nil
		}
		if n := call.Watch.After.Digest; n < uint64(len(answers)) {
			answer := answers[n]
			answer.Cursor = &router.Cursor{Digest: n + 1}
			return answer, nil
		}
		<-ctx.Done()
		return router.Answer{}, ctx.Err()
	}
}

func openStream(t *testing.T, url string, headers ...string) *sse.Stream {
	t.Helper()
	stream, err := sse.Open(t.Context(), http.DefaultClient, url, headers...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stream.Close() })
	return stream
}

func TestStreamKeepsResultsAsData(t *testing.T) {
	const forged = "x\n\nevent: end\nid: 9\nsubscription: 1\ndata: y\n\n"
	bodies := []string{"", " a ", "\n", forged, strings.ReplaceAll(forged, "\n", "\r"), "\xff\x00", "\ufeff\u2028\x00", strings.Repeat("z", 1<<20)}
	var answers []router.Answer
	for _, body := range bodies {
		answers = append(answers, router.Answer{Status: http.StatusOK, Body: []byte(body)})
	}
	answers = append(answers, router.Answer{Status: 404, Body: []byte("\r" + forged)}, router.Answer{Problem: &router.Problem{Status: 404, Detail: "\r" + forged}})
	closed := make(chan string, 2)
	fronts(t, httpio.Config{}, results(closed, answers...), func(t *testing.T, url string) {
		stream := openStream(t, url+"/in/a/b/k/get")
		for _, want := range bodies {
			e, err := stream.Next()
			if decoded, _ := base64.StdEncoding.DecodeString(e.Data); e.Name == "binary" {
				e.Name, e.Data = "message", string(decoded)
			}
			if err != nil || e.Name != "message" || e.Data != want || e.Subscription != "" {
				t.Fatalf("%.60q arrived as %.60q, %v", want, e, err)
			}
		}
		for range 2 {
			if e, err := stream.Next(); e.Name != "failure" || !strings.Contains(e.Data, `"status":404,"detail":"\rx\n`) {
				t.Fatalf("got %q, %v; want a failure", e, err)
			}
		}
		stream.Close()
		if key := <-closed; key != "k" {
			t.Errorf("closed the subscription of %q", key)
		}
	})
}

func TestStreamCarriesIndependentSubscriptions(t *testing.T) {
	dispatch := results(make(chan string, 8), router.Answer{Body: []byte("one")}, router.Answer{Body: []byte("two")})
	fronts(t, httpio.Config{}, dispatch, func(t *testing.T, url string) {
		stream := openStream(t, url+"/in/a/b/k/get", "Weir-Subscriptions", "/v1/jobs, /in/a/b/k/get?q=1 0.0.0.1,/in/a/b/k/get x,,/in/a/b/k")
		want := map[string]string{"0": "not-found", "1": "two", "2": "bad-subscription", "3": "not-found", "4": "method-not-allowed"}
		for len(want) > 0 {
			e, err := stream.Next()
			if part, open := want[e.Subscription]; !open || !strings.Contains(e.Data, part) {
				t.Fatalf("got %q, %v; want one of %v", e, err, want)
			}
			delete(want, e.Subscription)
		}
	})
}

func TestStreamRefusals(t *testing.T) {
	fronts(t, httpio.Config{}, echo, func(t *testing.T, url string) {
		for want, headers := range map[string][]string{
			"subscriptions-unsupported": nil, // echo ignores the Watch, as an older release does
			"foreign-origin":            {"Origin", "https://other.example"},
			"the limit is 128":          {"Weir-Subscriptions", strings.Repeat("x,", 128)},
			`200 ["default"`:            {"Accept", "text/event-stream; q=0, */*"},
		} {
			if _, err := sse.Open(t.Context(), http.DefaultClient, url+"/in/a/b/k/get", headers...); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v: got %v, want %s", headers, err, want)
			}
		}
	})
}

func TestStreamEndsAtShutdown(t *testing.T) {
	url, stop := start(t, httpio.Config{}, results(make(chan string, 1), router.Answer{}))
	stream := openStream(t, url+"/in/a/b/k/get")
	if _, err := stream.Value(); err != nil {
		t.Fatal(err)
	}
	stop()
	e, _ := stream.Next()
	if _, err := stream.Next(); e.Name != "end" || !strings.Contains(e.Data, "shutting-down") || err != io.EOF {
		t.Errorf("got %q and then %v", e, err)
	}
}

func TestAListCountsOnceAgainstTheRateLimit(t *testing.T) {
	s := newShop(t, "AUTH, rateLimit: {requests: 1, per: 1h}, rules: {s/a#get: true, s/b#get: true}")
	url, _ := start(t, withEndUsers(), s.dispatch)
	s.want(t, 200, url, "GET a/k/get", s.Token("bob", nil)) // these fill the cache of policies
	s.want(t, 200, url, "GET b/k/get", s.Token("cy", nil))
	header := http.Header{
		"Accept": {"text/event-stream"}, "Weir-Subscriptions": {"/in/s/a/k/get, /in/s/b/k/get"}, "Authorization": {"Bearer " + s.Token("ann", nil)},
	}
	for _, want := range []int{200, 429} {
		if got := send(t, "GET", url+"/in/s/a/k/get", "", header); got.status != want {
			t.Errorf("got %d %s, want %d", got.status, got.body, want)
		}
	}
}
