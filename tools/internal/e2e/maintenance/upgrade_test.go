//go:build upgrade

package maintenance

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"
)

var keys = strings.Split("abcdefghijkl", "")

// services are the bank and a remote function. Neither responds until open is called.
type services struct {
	url   string
	open  func()
	calls sync.Map // idempotency keys, by path
}

func startServices(t *testing.T) *services {
	log.SetOutput(io.Discard) // the StateFun SDK logs each new address
	state, functions := statefun.ValueSpec{Name: "list", ValueType: statefun.StringType}, statefun.StatefulFunctionsBuilder()
	must(0, functions.WithSpec(statefun.StatefulFunctionSpec{
		FunctionType: statefun.TypeNameFrom("remote/list"), States: []statefun.ValueSpec{state},
		Function: statefun.StatefulFunctionPointer(func(ctx statefun.Context, m statefun.Message) error {
			var list string
			ctx.Storage().Get(state, &list)
			list = strings.TrimSpace(list + " " + string(m.RawValue()))
			ctx.Storage().Set(state, list)
			ctx.SendEgress(statefun.KafkaEgressBuilder{Target: statefun.TypeNameFrom("ads/out"), Topic: "ads-out", Key: ctx.Self().Id, Value: []byte("remote [" + list + "]")})
			return nil
		}),
	}))
	opened, remote := make(chan struct{}), functions.AsHandler()
	s := &services{open: sync.OnceFunc(func() { close(opened) })}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := r.Header.Get("Idempotency-Key")
		if first, _ := s.calls.LoadOrStore(r.URL.Path, key); first != key {
			t.Errorf("%s was called with the idempotency keys %q and %q", r.URL.Path, first, key)
		}
		if <-opened; r.URL.Path == "/remote" {
			remote.ServeHTTP(w, r)
		} else {
			bank(w, r)
		}
	}))
	t.Cleanup(func() { s.open(); server.Close() })
	s.url = server.URL
	return s
}

// upgrade is the workload of testdata/pending.
type upgrade struct {
	*tenant
	services *services
	epoch    time.Time // round n has the event time epoch + n seconds
	rounds   []int
}

func TestRollingUpgradeKeepsPendingWork(t *testing.T) {
	testRollouts(t, func(c *cluster) rollout {
		u := &upgrade{services: startServices(c.T), epoch: time.Now().Add(-time.Hour).Truncate(time.Minute)}
		u.tenant = deployTenant(c, "testdata/pending", *release+"/pending.wasm", u.services.url)
		return rollout{u.tenant, u}
	})
}

// during adds nothing, because the calls and windows of earlier rounds are still pending.
func (u *upgrade) during(replace func()) { replace() }

// round sends a record to each key and starts a held request. It returns after the job has processed them.
func (u *upgrade) round() {
	n := len(u.rounds)
	u.rounds = append(u.rounds, n)
	var want []string
	for _, key := range keys {
		u.produce(key, n, u.epoch.Add(time.Duration(n)*time.Second))
		want = append(want, fmt.Sprintf("%s map %d", key, 100*(n+1)))
	}
	u.awaitOutput(want...)
	u.submit(u.taskManagers[n%len(u.taskManagers)], fmt.Sprintf("order/o%d/pay", n), "")
	u.await(func() error {
		for _, path := range []string{"/remote", fmt.Sprint("/bank/o", n)} {
			if _, ok := u.services.calls.Load(path); !ok {
				return fmt.Errorf("%s was not called", path)
			}
		}
		return nil
	})
}

// complete lets the calls return and the windows close, and checks every result.
func (u *upgrade) complete() {
	u.services.open()
	u.produce("clock", 0, u.epoch.Add(time.Minute))
	want := []string{"clock map 100", "clock remote [0]"}
	for _, n := range u.rounds {
		want = append(want, fmt.Sprintf("o%d paid 200", n))
		status, body := u.post(u.taskManagers[0], u.invoker, fmt.Sprintf("order/o%d/pay", n), "", false)
		if status != http.StatusOK || body != fmt.Sprint("/bank/o", n) {
			u.Errorf("held request %d got %d %s", n, status, body)
		}
	}
	for _, key := range keys {
		for _, result := range results(u.rounds) {
			want = append(want, key+" "+result)
		}
	}
	u.finish(want...)
}

// results returns the expected output of one key.
func results(rounds []int) []string {
	all := []string{fmt.Sprint("session ", rounds)}
	for window := range slices.Chunk(rounds, 4) {
		all = append(all, fmt.Sprint("tumbling ", window))
	}
	for start := -4; start < len(rounds); start += 2 {
		all = append(all, fmt.Sprint("sliding ", rounds[max(start, 0):min(start+6, len(rounds))]))
	}
	for end := 1; end <= len(rounds); end++ {
		all = append(all, fmt.Sprint("map ", 100*end), fmt.Sprint("remote ", rounds[:end]))
		if end%3 == 0 {
			all = append(all, fmt.Sprint("count ", rounds[end-3:end]))
		}
	}
	return all
}
