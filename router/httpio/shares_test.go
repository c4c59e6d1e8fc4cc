package httpio

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/resend"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/router"
)

func TestRequestsInProgressRefuseOnlyTheUserAndNamespaceThatHaveTooMany(t *testing.T) {
	job, err := functions.ParseJob([]byte("kind: weir.v1/job\nspec: {name: j, http: {rules: {a/b: anonymous}}}\n---\nkind: weir.v1/module\nspec: {file: a.wasm}"), "module.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	for refusal, limit := range map[string]int{"too-many-calls": defaultMaxInFlight, "job-not-running": resend.MaxRequests} {
		test := func(t *testing.T) {
			var check router.PolicyCheck
			ready := time.Now().Add(time.Second)
			users := NewEndUsers(access.EndUserConfig{Log: slog.New(slog.DiscardHandler)})
			h := handlerOf(t, Config{EndUsers: users}, func(_ context.Context, call *router.Call) (router.Answer, error) {
				if answer := check.Intercept(job, call); answer != nil {
					return *answer, nil
				}
				if refusal == "job-not-running" && time.Now().Before(ready) {
					return answerOf(refusal)
				}
				time.Sleep(time.Until(ready))
				return answerOf("ok")
			})
			postTo := func(namespace, from, want string) {
				w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "http://localhost/n/"+namespace+"/in/a/b/c", nil)
				r.RemoteAddr = from + ":1"
				h.ServeHTTP(w, r)
				if !strings.Contains(w.Body.String(), `"`+want+`"`) {
					t.Errorf("%s got %s, want %s", from, w.Body, want)
				}
			}
			post := func(from, want string) { postTo("default", from, want) }
			var heavy sync.WaitGroup
			for range limit {
				heavy.Go(func() { post("127.0.0.2", "ok") })
				synctest.Wait()
			}
			post("127.0.0.2", refusal)
			heavy.Go(func() { postTo("blue", "127.0.0.2", "ok") })
			post("127.0.0.3", "ok")
			heavy.Wait()
			post("127.0.0.2", "ok")
		}
		t.Run(refusal, func(t *testing.T) { synctest.Test(t, test) })
	}
}
