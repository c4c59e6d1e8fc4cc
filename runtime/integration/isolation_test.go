package integration_test

import (
	"net/http"
	"net/http/httptest"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/httpio"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// Sleeping stands for computing here, because only that advances the synctest clock.
func TestEightBusyTasksGetAsMuchOfACoreAsOneOfAnotherNamespace(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		const cost, period = 300 * time.Microsecond, 300 * time.Millisecond
		c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
		invocations := map[string]*atomic.Int64{"red": {}, "blue": {}}
		for namespace, count := range invocations {
			c.Modules[namespace] = runtimetest.Module{{Type: "t/loop", Run: func(call *runtimetest.Call) error {
				time.Sleep(cost)
				count.Add(1)
				call.Send("t/loop", string(call.Key), nil)
				return nil
			}}}
		}
		c.Start()
		c.Ready()
		for namespace, tasks := range map[string]int{"red": 8, "blue": 1} {
			job := c.Job(namespace, namespace, tasks, "t/loop")
			job.Namespace = namespace
			c.Deploy(job)
		}
		for key := range 16 {
			c.Broker.Produce("in", strconv.Itoa(key), []byte("start"))
		}
		time.Sleep(period)
		red, blue := invocations["red"].Load(), invocations["blue"].Load()
		time.Sleep(period)
		for namespace, before := range map[string]int64{"red": red, "blue": blue} {
			if got := float64(invocations[namespace].Load()-before) * float64(cost) / float64(period); got < 0.45 || got > 0.55 {
				t.Errorf("%s got %.2f of the core, want half", namespace, got)
			}
		}
	})
}

func TestRequestsThatWaitForAQuotaNameItAndHarmNoOtherNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
		c.Modules["v1"] = runtimetest.Module{{Type: "t/app", Run: func(*runtimetest.Call) error { return nil }}}
		c.Start()
		c.Ready()
		for _, namespace := range []string{"red", "blue"} {
			job := sleepy(c.Job(namespace, "v1", 2))
			job.Namespace = namespace
			c.Deploy(job)
			stateAfter(t, c, 10*time.Second, namespace, jobmanager.Sleeping)
		}
		if _, err := c.Jobs.SetQuota(t.Context(), "red", functions.Quota{Slots: 1}); err != nil {
			t.Fatal(err)
		}
		handler, err := httpio.NewHandler(httpio.Config{}, c.Jobs.Dispatch(c.Tasks.Dispatch))
		if err != nil {
			t.Fatal(err)
		}
		body := strings.Repeat("x", 1<<20)
		post := func(namespace string, status int, texts ...string) {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "http://localhost/n/"+namespace+"/in/t/app/k", strings.NewReader(body)))
			for _, text := range texts {
				if !strings.Contains(w.Body.String(), text) {
					t.Errorf("%s got %s, want %q", namespace, w.Body, text)
				}
			}
			if w.Code != status {
				t.Errorf("%s got %d %s, want %d", namespace, w.Code, w.Body, status)
			}
		}
		var held sync.WaitGroup
		for range 64 {
			held.Go(func() { post("red", http.StatusGatewayTimeout, "quota of namespace red") })
		}
		synctest.Wait()
		post("red", http.StatusServiceUnavailable, "namespace red has used up its share", "quota of namespace red")
		post("blue", http.StatusNoContent)
		held.Wait()
	})
}
