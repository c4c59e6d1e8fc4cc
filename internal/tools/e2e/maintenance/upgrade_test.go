//go:build upgrade

package maintenance

import (
	"flag"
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

	"github.com/weir-run/weir/internal/testenv/binary"
)

var release = flag.String("release", "", "the folder with an old release's weir and pending.wasm; see tools/e2e-upgrade.sh")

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

// upgrade is a rolling upgrade, with a round of input after each step.
type upgrade struct {
	*tenant
	services *services
	epoch    time.Time // round n has the event time epoch + n seconds
	rounds   []int
}

func TestRollingUpgradeKeepsPendingWork(t *testing.T) {
	if *release == "" {
		t.Fatal("-release is missing; run make e2e-upgrade")
	}
	for name, steps := range map[string][]func(*upgrade){
		"TaskManagersFirst": {(*upgrade).replaceTaskManagers, (*upgrade).replaceJobManagers},
		"JobManagersFirst":  {(*upgrade).replaceJobManagers, (*upgrade).replaceTaskManagers},
	} {
		t.Run(name, func(t *testing.T) {
			u := &upgrade{services: startServices(t), epoch: time.Now().Add(-time.Hour).Truncate(time.Minute)}
			u.tenant = deployTenant(startCluster(t, *release+"/weir", 3), "testdata/pending", *release+"/pending.wasm", u.services.url)
			u.round("deployed")
			u.round("still on the old release")
			for _, step := range steps {
				step(u)
				u.checkAccess()
			}
			u.cli = must(binary.Find())
			u.scale(4)
			u.complete()
		})
	}
}

func (u *upgrade) replaceJobManagers() {
	standby, leader := u.roles()
	u.replace(standby, "the standby")
	u.replace(leader, "the leader")
}

func (u *upgrade) replaceTaskManagers() {
	for n, p := range u.taskManagers {
		if u.replace(p, fmt.Sprint("TaskManager ", n)); n == 0 {
			u.scale(5) // every TaskManager has a task
			u.scale(3) // the old release restores state that the new one wrote
		}
	}
}

func (u *upgrade) replace(p *binary.Server, name string) {
	u.check(p.Stop())
	p.SetPath(must(binary.Find()))
	u.check(p.Restart(u.Context()))
	u.round("upgraded " + name)
}

func (u *upgrade) scale(tasks int) {
	u.weir(u.deployer, fmt.Sprint("scale ads-job --parallelism ", tasks))
	u.round(fmt.Sprint("rescaled to ", tasks))
}

// round sends a record to each key and starts a held request. It returns after the job has processed them.
func (u *upgrade) round(after string) {
	n := len(u.rounds)
	u.rounds = append(u.rounds, n)
	u.Logf("round %d: %s", n, after)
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
