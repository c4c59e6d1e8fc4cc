//go:build e2e

package lifecycle

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/internal/testenv/redisserver"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const document = `{kind: weir.v1/job, spec: {name: %[1]s, config: {skip: %[2]s}, %[3]s}}
---
{kind: weir.v1/module, spec: {file: counter.wasm, retry: {attempts: 1}}}
---
{kind: io.statefun.kafka.v1/ingress, spec: {id: in, address: embedded, topics: [{topic: %[1]s-in, create: 4, targets: [test/counter]}]}}
---
{kind: io.statefun.kafka.v1/egress, spec: {id: out, address: embedded, topic: %[1]s-out, create: 1}}
`

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// world is one job on its own server.
type world struct {
	*testing.T
	job, dir string
	server   *binary.Server
	kafka    *kgo.Client
	counts   map[string]int // last output, by key
	total    int
}

func TestLifecycleOnKafka(t *testing.T) {
	broker := must(kafkabroker.Start(t.Context(), kafkabroker.Config{
		Dir: t.TempDir(), Port: must(loopback.Pair()), Cache: filepath.Join(must(os.UserCacheDir()), "weir-kafka"),
	}))
	defer broker.Kill()
	dir := t.TempDir()
	if err := guest.Build(t.Context(), filepath.Join(dir, "counter.wasm"), "./testdata/counter"); err != nil {
		t.Fatal(err)
	}
	run := func(name string, test func(*world)) {
		t.Run(name, func(t *testing.T) {
			w := &world{T: t, job: strings.ToLower(name), dir: dir, counts: map[string]int{}}
			w.server = must(binary.Start(t.Context(), binary.Config{Path: must(binary.Find()), Data: t.TempDir(), Kafka: broker.Address()}))
			defer w.server.Kill()
			w.kafka = must(kgo.NewClient(kgo.SeedBrokers(broker.Address()), kgo.UnknownTopicRetries(-1), kgo.FetchIsolationLevel(kgo.ReadCommitted())))
			defer w.kafka.Close()
			must(kadm.NewClient(w.kafka).CreateTopic(t.Context(), 4, 1, nil, w.job+"-in"))
			test(w)
		})
	}
	run("Shadow", shadow)
	run("AtMostOnce", func(w *world) { atMostOnce(w, broker) })
	run("WakeTriggers", wakeTriggers)
	run("LoadDrivenRescale", loadDrivenRescale)
	for backend, storage := range map[string]string{"disk": "directory", "redis": "s3", "memory": "kafka"} {
		run("Restore-"+backend+"-"+storage, func(w *world) { restoreAndErase(w, backend, storage) })
	}
	t.Run("Workflows", func(t *testing.T) { workflowsUnderFaults(t, broker.Address()) })
}

func (w *world) check(err error) {
	if w.Helper(); err != nil {
		w.Fatal(err)
	}
}

func (w *world) weir(args ...string) string {
	w.Helper()
	out, err := w.server.Command(w.Context(), w.dir, args...)
	w.check(err)
	return out
}

func (w *world) configure(skip, settings string, more ...string) {
	text := strings.Join(append([]string{fmt.Sprintf(document, w.job, skip, settings)}, more...), "\n---\n")
	w.check(os.WriteFile(filepath.Join(w.dir, "module.yaml"), []byte(text), 0o600))
}

func (w *world) crash() {
	w.check(w.server.Kill())
	w.check(w.server.Restart(w.Context()))
}

// produce writes n records, to the keys 0 to 999 in turn.
func (w *world) produce(n int, value string) {
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: w.job + "-in", Key: []byte(strconv.Itoa(i % 1000)), Value: []byte(value)}
	}
	w.check(w.kafka.ProduceSync(w.Context(), records...).FirstErr())
}

// awaitOutput reads until the job has written total records, and checks that each key counts up by 1.
func (w *world) awaitOutput(total int) {
	w.Helper()
	ctx, cancel := context.WithTimeout(w.Context(), 2*time.Minute)
	defer cancel()
	for w.kafka.AddConsumeTopics(w.job + "-out"); w.total < total; {
		for _, r := range w.kafka.PollFetches(ctx).Records() {
			w.total++
			if w.counts[string(r.Key)]++; strconv.Itoa(w.counts[string(r.Key)]) != string(r.Value) {
				w.Fatalf("output %d of key %s is %s", w.counts[string(r.Key)], r.Key, r.Value)
			}
		}
		if ctx.Err() != nil || w.total > total {
			w.Fatalf("%d records, want %d\n%s", w.total, total, w.weir("events", w.job))
		}
	}
}

func (w *world) await(wanted func(*jobmanager.JobView) bool) {
	w.Helper()
	if err := w.server.WaitJob(w.Context(), w.job, wanted); err != nil {
		w.Fatal(err, "\n", w.weir("events", w.job))
	}
}

// foreignNames lists the broker's topics, groups and transactional IDs that the live job does not own.
func (w *world) foreignNames() []string {
	var job jobmanager.JobView
	w.check(w.server.Get(w.Context(), "/v1/jobs/"+w.job, &job))
	admin, ctx := kadm.NewClient(w.kafka), w.Context()
	names := slices.Concat(must(admin.ListTopics(ctx)).Names(), must(admin.ListGroups(ctx)).Groups(), must(admin.ListTransactions(ctx, nil, nil)).TransactionalIDs())
	own := []string{w.job, w.job + "-in", w.job + "-out", w.job + "-dead-letters"}
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.Contains(own, name) || strings.Contains(name, job.UID) || strings.Contains(name, "marker")
	})
}

func shadow(w *world) {
	w.configure("nothing", "parallelism: 2")
	w.weir("deploy")
	w.produce(1, "odd")
	w.awaitOutput(1)
	w.produce(1000, "x")
	w.awaitOutput(1001) // every task has found its partitions
	w.configure("odd", "parallelism: 2, state: {backend: disk}", "{kind: io.statefun.kafka.v1/egress, spec: {id: new, address: embedded, topic: new, create: 1}}")
	w.weir("deploy", "--shadow")
	w.produce(60_000, "x")
	w.produce(1, "odd")
	w.awaitOutput(61_002)
	w.check(apiclient.New(w.server.URL).Post(w.Context(), apiclient.JobAction(w.job, "compare-shadow"), nil, nil))
	w.crash()
	w.produce(39_999, "x")
	w.awaitOutput(101_001)
	var view jobmanager.ShadowView
	w.check(json.Unmarshal([]byte(w.weir("shadow", "diff", w.job, "-o", "json")), &view))
	if c := view.Comparison; c.Offsets != 100_000 || c.DifferingKeys != 1 || len(c.Differences) != 3 || c.Differences[0].Key != "0" {
		w.Fatalf("%+v", c)
	}
	for command, want := range map[string]string{"shadow diff shadow --exit-code": "differ in 1 key", "resume shadow~shadow": "part of a shadow"} {
		if _, err := w.server.Command(w.Context(), w.dir, strings.Fields(command)...); err == nil || !strings.Contains(err.Error(), want) {
			w.Errorf("weir %s: %v", command, err)
		}
	}
	if names, letters := w.foreignNames(), w.weir("dlq", "list", w.job); len(names) > 0 || strings.Contains(letters, "skipped") {
		w.Errorf("the shadow left %q on the broker, and these dead letters:\n%s", names, letters)
	}
	w.weir("shadow", "promote", w.job)
	w.produce(1, "odd")
	w.produce(1, "x")
	w.awaitOutput(101_002)
	if letters := w.weir("dlq", "list", w.job); !strings.Contains(letters, "skipped") {
		w.Errorf("the new version is not live:\n%s", letters)
	}
}

func wakeTriggers(w *world) {
	redis := must(redisserver.Start(w.Context(), w.TempDir()))
	defer redis.Stop()
	const settings = "autoscale: {min: 0, max: 1, idleAfter: 1s}"
	sources := []string{
		fmt.Sprintf("{kind: weir.v1/redis-streams, spec: {id: r, address: %q, streams: [{stream: s, key: value.k, targets: [test/counter]}]}}", redis.Address),
		"{kind: weir.v1/webhook, spec: {id: w, unsigned: true, key: value.k, target: test/counter}}",
	}
	w.configure("odd", settings, sources...)
	w.weir("deploy")
	w.produce(1, "odd")
	w.await(func(v *jobmanager.JobView) bool { return v.DeadLetters == 1 })
	w.configure("nothing", settings, sources...)
	w.weir("deploy")
	for _, trigger := range []func(){
		func() { w.produce(1, "x") },
		func() { w.crash(); w.produce(1, "x") },
		func() { must(redis.Command("XADD", "s", "*", "k", "0")) },
		func() {
			must(http.Post(w.server.DataPlane+"/hooks/"+w.job+"/w", "application/json", strings.NewReader(`{"k":"0"}`))).Body.Close()
		},
		func() { w.weir("dlq", "redrive", w.job, "--all") },
		func() { must(w.server.Invoke(w.Context(), "test/counter", "0", []byte("timer"))) },
		func() {}, // that timer
		func() {
			w.configure("nothing", settings, `{kind: weir.v1/schedule, spec: {id: s, schedule: "@every 10s", key: "0", target: test/counter}}`)
			w.weir("deploy")
		},
		func() {}, // the schedule's second run
	} {
		w.await(func(v *jobmanager.JobView) bool { return v.State == jobmanager.Sleeping })
		trigger()
		w.awaitOutput(w.total + 1)
	}
}

func loadDrivenRescale(w *world) {
	w.configure("nothing", "parallelism: 1, autoscale: {min: 1, max: 2, coolDown: 2s}")
	w.weir("deploy")
	produced := 0
	w.await(func(v *jobmanager.JobView) bool {
		if produced < int(v.Invocations)+5000 && v.Parallelism == 1 {
			w.produce(500, "slow")
			produced += 500
		}
		return v.Parallelism == 2
	})
	w.awaitOutput(produced)
	w.await(func(v *jobmanager.JobView) bool { return v.Parallelism == 1 })
	w.produce(1000, "x")
	w.awaitOutput(produced + 1000)
	events := w.weir("events", w.job)
	if !strings.Contains(events, "parallelism 1 to 2: the busiest task") || !strings.Contains(events, "parallelism 2 to 1: load has been low") {
		w.Error("the events do not explain both rescales")
	}
}
