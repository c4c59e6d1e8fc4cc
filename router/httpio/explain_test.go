package httpio

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/resend"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/router"
)

func TestARequestThatWaitsTooLongNamesTheLimit(t *testing.T) {
	const cause, unknown = "waiting for slots", "the function is still running"
	for name, c := range map[string]struct {
		http, path string
		refuses    bool
		status     int
		want       string
	}{
		"held":                {"{}", "/in/a/b/c", false, 504, cause},
		"refused":             {"{}", "/in/a/b/c", true, 503, cause},
		"end user, held":      {"{rules: {a/b: anonymous}}", "/in/a/b/c", false, 504, unknown},
		"end user, refused":   {"{rules: {a/b: anonymous}}", "/in/a/b/c", true, 503, "job-not-running"},
		"webhook":             {"{}", "/hooks/j/h", false, 504, unknown},
		"probe gets no reply": {"{}", "/in/a/b/silent", false, 504, unknown},
	} {
		job, err := functions.ParseJob([]byte("kind: weir.v1/job\nspec: {name: j, http: "+c.http+"}\n---\nkind: weir.v1/module\nspec: {file: a.wasm}"), "module.yaml", nil)
		if err != nil {
			t.Fatal(err)
		}
		var check router.PolicyCheck
		dispatch := func(ctx context.Context, call *router.Call) (router.Answer, error) {
			answer := check.Intercept(job, call)
			if answer == nil && c.refuses {
				answer = &router.Answer{Problem: refuse(http.StatusServiceUnavailable, "job-not-running", "", "")}
			}
			if answer == nil || string(call.Key) == "silent" {
				<-ctx.Done()
				return router.Answer{}, ctx.Err()
			}
			answer.Header = resend.CauseHeader(cause)
			return *answer, nil
		}
		synctest.Test(t, func(t *testing.T) {
			w, users := httptest.NewRecorder(), NewEndUsers(access.EndUserConfig{Log: slog.New(slog.DiscardHandler)})
			handlerOf(t, Config{EndUsers: users}, dispatch).ServeHTTP(w, httptest.NewRequest(http.MethodPost, "http://localhost"+c.path, nil))
			body := w.Body.String()
			if w.Code != c.status || !strings.Contains(body, c.want) || strings.Contains(body, cause) != (c.want == cause) || w.Header().Get("weir-cause") != "" {
				t.Errorf("%s: got %d %s %v, want %d with %q", name, w.Code, body, w.Header(), c.status, c.want)
			}
		})
	}
}
