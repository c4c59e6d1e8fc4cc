package integration_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/internal/base/resend"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/httpio"
	"github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// incrementer returns a function that adds 1 to a counter through the HTTP ingress.
func incrementer(t *testing.T, c *runtimetest.Cluster) func(key string, n int) string {
	ingress, err := httpio.NewHandler(httpio.Config{Hold: resend.Limit}, c.Jobs.Dispatch(c.Tasks.Dispatch))
	if err != nil {
		t.Fatal(err)
	}
	return func(key string, n int) string {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "http://localhost/in/t/counter/"+key, strings.NewReader("1"))
		r.Header.Set("Idempotency-Key", fmt.Sprint(n))
		ingress.ServeHTTP(w, r)
		return w.Body.String()
	}
}

func TestRequestsRideThroughRestartsAndChangesOfKeyGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 2))
		increment := incrementer(t, c)
		var clients sync.WaitGroup
		var done atomic.Bool
		defer clients.Wait()
		defer done.Store(true)
		for _, key := range []string{"ann", "bob", "cy"} {
			clients.Go(func() {
				for n := 1; !done.Load(); n++ {
					if got := increment(key, n); got != fmt.Sprint(n) {
						t.Errorf("request %d of %s returned %s", n, key, got)
						return
					}
					time.Sleep(time.Millisecond)
				}
			})
		}
		step := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(200 * time.Millisecond)
		}
		step(c.Jobs.Restart(t.Context(), "job"))
		step(c.Deploy(c.Job("job", "v1", 3)), nil)
		step(c.Jobs.StopForSuccessor(t.Context(), "job", "wider"))
		step(nil, c.Jobs.Delete(t.Context(), "job"))
		from(t, c, withKeyGroups(c.Job("job", "v1", 2), 64), "wider")
	})
}

func TestACallAfterTheFinalBarrierIsRefusedWithoutEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 1))
		synctest.Wait()
		commit := make(chan struct{})
		c.Fault(func(_, name string) error {
			if strings.Contains(name, "manifest") {
				<-commit
			}
			return nil
		})
		go func() { _, _ = c.Jobs.Restart(t.Context(), "job") }() // the call shows that it has begun
		time.Sleep(time.Second)
		time.AfterFunc(time.Second, func() { close(commit) })
		explained(t, c.Call("t/counter", "ann", "1").Problem, "job-not-running")
		<-commit
	})
}

func TestAStoppedJobRefusesRequestsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 1))
		refused := func(err error, problem string) {
			t.Helper()
			synctest.Wait()
			began := time.Now()
			if got := incrementer(t, c)("ann", 1); err != nil || !strings.Contains(got, problem) || time.Since(began) > 0 {
				t.Errorf("got %s after %v, error %v; want %s at once", got, time.Since(began), err, problem)
			}
		}
		_, err := c.Jobs.StopWithSavepoint(t.Context(), "job", "last")
		refused(err, "job-at-rest")
		refused(c.Jobs.Delete(t.Context(), "job"), "function-not-running")
	})
}

func TestAHeldRequestLearnsThatNoSuccessorCame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 1))
		if _, err := c.Jobs.StopForSuccessor(t.Context(), "job", "last"); err != nil {
			t.Fatal(err)
		}
		answer, err := c.Jobs.Call(t.Context(), &router.Call{Namespace: "default", Type: "t/counter", Key: []byte("ann")})
		if err != nil || !answer.AwaitsSuccessor {
			t.Errorf("got %+v, %v", answer, err)
		}
		explained(t, answer.Problem, "job-at-rest") // only listeners hold requests
		if got := incrementer(t, c)("ann", 1); !strings.Contains(got, `"job-at-rest"`) {
			t.Errorf("got %s", got)
		}
	})
}

func TestJobsAreNotListedBeforeTheyAreLoaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loading := jobmanager.New(runtime.Local().Join(runtime.JobManager), jobmanager.Config{})
		_, err := loading.Jobs(t.Context())
		refused(t, err, "starting")
	})
}
