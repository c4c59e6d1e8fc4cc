//go:build e2e

package lifecycle

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// atMostOnce reads uncommitted records, so an aborted transaction could not hide a duplicate. Each
// key's output counts up: a gap is a loss, and any other step is a repetition.
func atMostOnce(w *world, broker *kafkabroker.Broker) {
	const keys, batch = 1000, 20_000
	consumer := must(kgo.NewClient(kgo.SeedBrokers(broker.Address()), kgo.FetchIsolationLevel(kgo.ReadUncommitted())))
	defer consumer.Close()
	produced, counted := 0, 0
	produce := func(n int) { w.produce(n, "x"); produced += n }
	readUntil := func(count int) {
		ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
		defer cancel()
		for consumer.AddConsumeTopics(w.job + "-out"); counted < count; w.check(ctx.Err()) {
			for _, r := range consumer.PollFetches(ctx).Records() {
				n, last := must(strconv.Atoi(string(r.Value))), w.counts[string(r.Key)]
				if n <= last || n > produced/keys || r.Attrs.IsTransactional() {
					w.Fatalf("key %s: %d after %d, of %d inputs; transactional: %v", r.Key, n, last, produced/keys, r.Attrs.IsTransactional())
				}
				w.counts[string(r.Key)], counted, w.total = n, counted+n-last, w.total+1
			}
		}
	}
	w.configure("nothing", "parallelism: 2, delivery: at-most-once, checkpoints: {aligned: true}")
	w.weir("deploy")
	for _, command := range [][]string{{"scale", w.job, "--parallelism", "3"}, {"savepoints", "create", w.job}, {"restart", w.job}} {
		produce(batch)
		w.weir(command...)
	}
	if readUntil(produced); w.total != produced {
		w.Fatalf("%d of %d records arrived without a fault", w.total, produced)
	}
	for range 5 {
		produce(batch)
		readUntil(produced - batch + 1) // the kill hits the rest of the batch
		w.crash()
		w.await(func(v *jobmanager.JobView) bool { return v.State == jobmanager.Running })
	}
	w.check(broker.Pause())
	for range 3 { // committed, but not acknowledged
		must(w.server.Invoke(w.Context(), "test/counter", "0", []byte("x")))
	}
	w.check(w.server.Kill())
	w.check(broker.Resume())
	w.check(w.server.Restart(w.Context()))
	produce(keys)
	exact := produced + 3
	produced += 3 * keys // the upper bound for key 0
	if readUntil(exact); counted != exact {
		w.Errorf("the counts add up to %d with %d records; want %d", counted, w.total, exact)
	}
	w.Logf("%d of %d records were lost in 6 kills", exact-w.total, exact)
	for _, command := range []string{"history", "list"} {
		out := w.weir("checkpoints", command, w.job)
		if !strings.Contains(out, "aligned after") {
			w.Errorf("weir checkpoints %s shows no alignment:\n%s", command, out)
		}
	}
}
