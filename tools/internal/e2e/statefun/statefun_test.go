//go:build statefun

package statefun

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/runtime/jobmanager"
)

var sdks = flag.String("sdks", "", "the folder that tools/test-statefun.sh has installed the SDKs in")

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// world is one weir process and its working folder.
type world struct {
	testing.TB
	ctx      context.Context
	dir, log string
	server   *binary.Server
}

func newWorld(t testing.TB) *world {
	if *sdks == "" {
		t.Fatal("run make test-statefun")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	t.Cleanup(cancel)
	return &world{TB: t, ctx: ctx, dir: t.TempDir(), log: filepath.Join(t.TempDir(), "log")}
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) start(config binary.Config) {
	log := must(os.Create(w.log))
	config.Path, config.Data, config.Log = must(binary.Find()), w.TempDir(), log
	w.server = must(binary.Start(w.ctx, config))
	w.Cleanup(func() {
		_, _ = w.server.Kill(), log.Close()
		if w.Failed() || testing.Verbose() {
			w.Logf("%s", must(os.ReadFile(w.log)))
		}
	})
}

func (w *world) weir(args ...string) string {
	w.Helper()
	out, err := w.server.Command(w.ctx, w.dir, args...)
	w.check(err)
	return out
}

// await waits until read returns text that contains want.
func (w *world) await(want string, read func() string) {
	w.Helper()
	if apiclient.Poll(w.ctx, time.Hour, 20*time.Millisecond, func() (bool, error) { return strings.Contains(read(), want), nil }) != nil {
		w.Fatalf("%q did not appear", want)
	}
}

func (w *world) output() string { return string(must(os.ReadFile(w.log))) }

// rewrite copies a file into the folder, replacing pairs of strings.
func (w *world) rewrite(path string, pairs ...string) {
	text := strings.NewReplacer(pairs...).Replace(string(must(os.ReadFile(path))))
	w.check(os.WriteFile(filepath.Join(w.dir, filepath.Base(path)), []byte(text), 0o644))
}

func port(address string) string { return strings.TrimPrefix(address, "127.0.0.1:") }

// serve starts a function's process. crash kills it and starts it again.
func (w *world) serve(address, program string, args ...string) (crash func()) {
	kill := func() {}
	crash = func() {
		kill()
		cmd := exec.Command(program, args...)
		cmd.Env, cmd.Stderr = append(os.Environ(), "PORT="+port(address), "NODE_PATH="+*sdks+"/node_modules"), w.Output()
		gone := must(child.Start(cmd))
		kill = func() { w.check(child.Kill(cmd, gone)) }
	}
	crash()
	w.Cleanup(func() { kill() })
	return crash
}

// Each record passes through Python, JavaScript, WASM and Java. The remote functions append their
// count for the key, which must equal the record's number. Each also sets two timers per key, and
// cancels one.
func TestSDKsAreExactlyOnceUnderKillsAndRescale(t *testing.T) {
	w, at := newWorld(t), must(loopback.Free(3))
	broker := must(kafkabroker.Start(w.ctx, kafkabroker.Config{
		Dir: t.TempDir(), Port: must(loopback.Pair()), Cache: filepath.Join(must(os.UserCacheDir()), "weir-kafka"),
	}))
	t.Cleanup(func() { w.check(broker.Stop()) })
	crashWeir := func() { w.check(w.server.Kill()); w.check(w.server.Restart(w.ctx)) }
	faults := []func(){
		w.serve(at[0], *sdks+"/.venv/bin/python", "testdata/hop.py"),
		crashWeir,
		w.serve(at[1], "node", "testdata/hop.cjs"),
		func() { w.check(w.server.WaitRunning(w.ctx, "chain")); w.weir("scale", "chain", "--parallelism", "3") },
		crashWeir,
		w.serve(at[2], "java", "-XX:TieredStopAtLevel=1", "-Dsun.net.httpserver.nodelay=true", "-cp", *sdks+"/java:"+*sdks+"/java/*", "Hop"),
	}
	w.check(guest.Build(w.ctx, filepath.Join(w.dir, "guest.wasm"), "./testdata/guest"))
	w.rewrite("testdata/module.yaml", "PYTHON", at[0], "NODE", at[1], "JAVA", at[2])
	w.start(binary.Config{Kafka: broker.Address()})
	w.weir("topics", "in", "--create", "3")
	w.weir("topics", "out", "--create", "3")
	w.check(w.server.Deploy(w.ctx, w.dir, "chain"))

	const keys, perRound = 40, 30
	kafka := must(kgo.NewClient(kgo.SeedBrokers(broker.Address()), kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted())))
	defer kafka.Close()
	out := chainOutput{kafka: kafka, counts: map[string]int{}, timers: map[string]bool{}}
	for round, fault := range faults {
		var records []*kgo.Record
		for i := range keys * perRound {
			records = append(records, &kgo.Record{Topic: "in", Key: fmt.Appendf(nil, "ü/%d", i%keys), Value: []byte(strconv.Itoa(round*perRound + i/keys + 1))})
		}
		w.check(kafka.ProduceSync(w.ctx, records...).FirstErr())
		out.await(w, round*keys*perRound+1, 0)
		t.Logf("fault %d with %d records to go", round, (round+1)*keys*perRound-out.total)
		fault()
	}
	out.await(w, len(faults)*keys*perRound, 3*keys)
	var job jobmanager.JobView
	if w.check(w.server.Get(w.ctx, "/v1/jobs/chain", &job)); job.DeadLetters > 0 || job.Parallelism != 3 {
		t.Errorf("job: %+v", job)
	}
	if state := w.weir("state", "get", "java/hop", "ü/7"); !strings.Contains(state, strconv.Itoa(len(faults)*perRound)) {
		t.Errorf("state: %s", state)
	}
	w.checkLogs()
	for _, function := range []string{"js/hop", "java/hop"} {
		w.weir("state", "set", function, "new", "count", "7")
		w.prints("7", "invoke", function, "new")
		if _, err := w.server.Invoke(w.ctx, function, "none", nil); !strings.Contains(fmt.Sprint(err), "no count") {
			t.Errorf("the terminal error of %s: %v", function, err)
		}
	}
}

// chainOutput checks the committed records.
type chainOutput struct {
	kafka  *kgo.Client
	total  int
	counts map[string]int
	timers map[string]bool
}

func (o *chainOutput) await(w *world, records, timers int) {
	for o.total < records || len(o.timers) < timers {
		fetches := o.kafka.PollFetches(w.ctx)
		w.check(w.ctx.Err())
		for _, r := range fetches.Records() {
			key, value := string(r.Key), string(r.Value)
			if strings.HasSuffix(value, " kept") && !o.timers[key+value] {
				o.timers[key+value] = true
				continue
			}
			o.total++
			o.counts[key]++
			if want := fmt.Sprintf("%d %[1]d %[1]d %[1]d chain/wasm", o.counts[key]); value != want {
				w.Fatalf("key %s: got %q, want %q", key, value, want)
			}
		}
	}
}

func (w *world) checkLogs() {
	for _, key := range []string{"ann", "bob"} {
		if _, err := w.server.Invoke(w.ctx, "chain/wasm", key, nil); err == nil {
			w.Error("the call did not fail")
		}
	}
	w.weir("restart", "chain")
	logs := w.weir("logs", "chain", "--function", "chain/wasm", "--key", "ann")
	if strings.Count(logs, "chain/wasm ann  main.go:10  called directly") != 3 || strings.Count(logs, "chain/wasm") != 6 ||
		!strings.Contains(logs, "chain/wasm ann  main.go:11  failed, dead letter: panic: no sender") {
		w.Errorf("logs after a restart:\n%s", logs)
	}
}

// scaffold moves to a new Python project.
func (w *world) scaffold(address string) {
	create := exec.Command(must(binary.Find()), "new", "counter", "--lang", "python")
	create.Dir, w.dir = w.dir, filepath.Join(w.dir, "counter")
	w.check(create.Run())
	w.rewrite(w.dir+"/module.yaml", "127.0.0.1:8000", address)
}

func (w *world) prints(want string, args ...string) {
	w.Helper()
	if got := w.weir(args...); got != want+"\n" {
		w.Errorf("weir %q printed %q, want %q", args, got, want)
	}
}

func TestPythonScaffoldInDev(t *testing.T) {
	w, at := newWorld(t), must(loopback.Free(2))
	w.scaffold(at[0])
	w.start(binary.Config{Dev: w.dir, Kafka: at[1]})
	w.await("  deployed ", w.output)
	if got := request(http.MethodGet, at[0], ""); strings.Contains(got, "refused") {
		t.Errorf("the job was reported as deployed before its service listened: %s", got)
	}
	unit := exec.Command("sh", "run.sh", "-m", "pytest")
	unit.Dir, unit.Env = w.dir, append(os.Environ(), "WEIR_BIN="+must(binary.Find()))
	if out, err := unit.CombinedOutput(); err != nil || !strings.Contains(string(out), "2 passed") {
		t.Errorf("the scaffold's test: %v: %s", err, out)
	}
	w.weir("state", "set", "example/counter", "ann", "count", "2")
	w.prints("3", "invoke", "example/counter", "ann")
	w.weir("produce", "clicks", "ann", "three")
	w.await("dead letter: Invalid JSON", w.output)
	w.weir("produce", "clicks", "ann", strconv.Itoa(math.MaxInt64))
	w.await("example/counter ann  main.py:15  failed, will retry", w.output) // and so waits for the fix
	w.rewrite(w.dir+"/main.py", "count.set(ctx, total)", "count.set(ctx, total % 100)", "ctx.key, total", `ctx.key, f"total {total}"`,
		"    app.serve(", "    print('edited')\n    app.serve(")
	w.await("edited", w.output)
	if out := w.weir("consume", "counts", "-n", "2"); !strings.Contains(out, "ann  3\nann  total 9223372036854775810") {
		t.Errorf("output: %s", out)
	}
	w.check(w.server.Kill())
	w.await("refused", func() string { return request(http.MethodGet, at[0], "") })
}

func TestPlaygroundInDev(t *testing.T) {
	w, at := newWorld(t), must(loopback.Free(4))
	w.serve(at[0], *sdks+"/.venv/bin/python", "testdata/hop.py")
	w.check(os.WriteFile(w.dir+"/module.yaml", fmt.Appendf(nil, `kind: io.statefun.endpoints.v2/http
spec: {functions: py/*, urlPathTemplate: "http://%s/statefun"}
---
kind: io.statefun.playground.v1/ingress
spec: {port: %s}
---
kind: io.statefun.playground.v1/egress
spec: {port: %s, topics: [greetings]}
`, at[0], port(at[1]), port(at[2])), 0o644))
	w.start(binary.Config{Dev: w.dir, Kafka: at[3]})
	w.await(at[2]+" (playground)", w.output)
	next := func() string { return request(http.MethodGet, at[2]+"/greetings", "") }
	for _, name := range []string{"Ann", "Bob"} {
		if got := next() + request(http.MethodPut, at[1]+"/py/greeter/a%2Fb", `{"name":"`+name+`"}`); got != "200 200 " {
			t.Fatalf("an empty egress and the ingress responded %q", got)
		}
		w.await("200 "+name+" py/Greet", next)
	}
}

// request returns the status and body of the response, or the error.
func request(method, url, body string) string {
	r := must(http.NewRequest(method, "http://"+url, strings.NewReader(body)))
	r.Header.Set("Content-Type", "application/vnd.py/Greet")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body) // a partial body fails the caller's comparison
	return fmt.Sprintf("%d %s", response.StatusCode, text)
}
