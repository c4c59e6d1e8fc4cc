package httpio

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/resend"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/router"
)

// answerOf returns a success for "ok", and otherwise a problem of that type.
func answerOf(kind string) (router.Answer, error) {
	if kind == "ok" {
		return router.Answer{Status: http.StatusOK, Body: []byte(`"ok"`), Epoch: 1}, nil
	}
	return router.Answer{Problem: refuse(http.StatusServiceUnavailable, kind, "", "")}, nil
}

func handlerOf(t *testing.T, cfg Config, dispatch router.Dispatch) *Handler {
	cfg.Hold = resend.Limit
	h, err := NewHandler(cfg, dispatch)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func wantAnswer(t *testing.T, h *Handler, method, key, idempotency, want string) {
	t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, "http://localhost/in/a/b/"+key+"/h", nil)
	if idempotency != "" {
		r.Header.Set("Idempotency-Key", idempotency)
	}
	h.ServeHTTP(w, r)
	if !strings.Contains(w.Body.String(), `"`+want+`"`) {
		t.Errorf("%s %s with key %q: got %s, want %s", method, key, idempotency, w.Body, want)
	}
}

func TestARequestIsResentOnlyIfItCannotApplyTwice(t *testing.T) {
	for _, c := range []struct{ method, idempotency, answers, want string }{
		{"POST", "", "job-not-running,unreachable,starting,ok", "ok"},
		{"POST", "", "job-not-running,attempt-ended,ok", "attempt-ended"},
		{"PUT", "", "answer-lost,ok", "answer-lost"},
		{"POST", "k", "attempt-ended,job-not-running,answer-lost,ok", "ok"},
		{"GET", "", "attempt-ended,ok", "ok"},
		{"POST", "k", "overloaded,ok", "overloaded"},
		{"POST", "k", "job-at-rest,ok", "job-at-rest"},
		{"POST", "k", "job-not-running", "job-not-running"},
		{"POST", "k", "attempt-ended,job-not-running", "attempt-ended"},
		{"POST", "k", "attempt-ended,job-at-rest", "attempt-ended"},
	} {
		synctest.Test(t, func(t *testing.T) {
			answers, tries, began := strings.Split(c.answers, ","), 0, time.Now()
			h := handlerOf(t, Config{}, func(context.Context, *router.Call) (router.Answer, error) {
				tries++
				return answerOf(answers[min(tries, len(answers))-1])
			})
			wantAnswer(t, h, c.method, c.answers, c.idempotency, c.want)
			if held := time.Since(began); held > defaultTimeout || tries > 100 {
				t.Errorf("%s: %d tries in %v", c.answers, tries, held)
			}
		})
	}
}

func TestARequestIsRefusedAfterTheHoldTime(t *testing.T) {
	for _, hold := range []time.Duration{0, time.Second, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			h, err := NewHandler(Config{Hold: hold}, func(context.Context, *router.Call) (router.Answer, error) { return answerOf("job-not-running") })
			if err != nil {
				t.Fatal(err)
			}
			wantAnswer(t, h, "POST", "ann", "", "job-not-running")
			if held := time.Since(began); held > hold || held < hold*3/4 {
				t.Errorf("held for %v, with a hold time of %v", held, hold)
			}
		})
	}
}

func TestHeldRequestsAreLimitedAndBlockNoOtherJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		h := handlerOf(t, Config{}, func(_ context.Context, call *router.Call) (router.Answer, error) {
			if string(call.Key) == "down" && time.Since(began) == 0 {
				return answerOf("job-not-running")
			}
			return answerOf("ok")
		})
		for range 2 { // the second round needs the room that the first has released
			began = time.Now()
			var held sync.WaitGroup
			for range resend.MaxRequests {
				held.Go(func() { wantAnswer(t, h, "POST", "down", "", "ok") })
			}
			synctest.Wait()
			wantAnswer(t, h, "POST", "down", "", "job-not-running")
			wantAnswer(t, h, "POST", "up", "", "ok")
			held.Wait()
		}
	})
}

func TestARequestIsNotResentUnderAnotherIdempotencyScope(t *testing.T) {
	restricted, err := functions.ParseJob([]byte("kind: weir.v1/job\nspec: {name: j, http: {rules: {a/b#h: anonymous}}}\n---\nkind: weir.v1/module\nspec: {file: a.wasm}"), "module.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	var check router.PolicyCheck
	deployed := false
	users := NewEndUsers(access.EndUserConfig{Log: slog.New(slog.DiscardHandler)})
	h := handlerOf(t, Config{EndUsers: users}, func(_ context.Context, call *router.Call) (router.Answer, error) {
		if !deployed {
			deployed = true
			return answerOf("attempt-ended")
		}
		if answer := check.Intercept(restricted, call); answer != nil {
			return *answer, nil
		}
		return answerOf("ok")
	})
	wantAnswer(t, h, "POST", "ann", "first", "attempt-ended")
	wantAnswer(t, h, "POST", "ann", "second", "ok")
}

func TestAStoppingServerAnswersOnAnIdleConnectionAndThenClosesIt(t *testing.T) {
	_ = new(fasthttp.ResponseHeader).String() // starts its clock outside of the bubble
	synctest.Test(t, func(t *testing.T) {
		s, err := New(Config{Address: "127.0.0.1:0"}, func(context.Context, *router.Call) (router.Answer, error) { return answerOf("ok") })
		if err != nil {
			t.Fatal(err)
		}
		defer s.conns.Listener.Close()
		listener := loopback.Listen()
		s.conns.Listener = listener
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		done := make(chan error, 1)
		go func() { done <- s.Run(ctx) }()
		conn, err := listener.Dial()
		if err != nil {
			t.Fatal(err)
		}
		answers := bufio.NewReader(conn)
		exchange(t, conn, answers, begin+"\r\nx", http.StatusOK)
		stop()
		synctest.Wait()
		_, err = io.WriteString(conn, begin+"\r\nx")
		if last, _ := io.ReadAll(answers); !strings.Contains(string(last), "200 OK") || !strings.Contains(string(last), "Connection: close") {
			t.Errorf("got %q, error %v", last, err)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
		time.Sleep(time.Minute) // fasthttp's worker pool ends after its next cleanup
	})
}
