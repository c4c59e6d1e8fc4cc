package main

import (
	"context"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
)

// This is the main job from end to end: a server process runs a Go module between two topics.
func TestCountsFromKafkaAndHTTPAreExactAcrossKills(t *testing.T) {
	t.Parallel()
	const kills, keys, perRound = 2, 100, 3000
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "clicks", "counts"))
	check(err)
	defer broker.Close()
	kafka, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.ConsumeTopics("counts"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	check(err)
	defer kafka.Close()
	self, err := os.Executable()
	check(err)
	dir := t.TempDir()
	write(t, dir, "counter.wasm", string(guesttest.Build(t, "../../examples/counter")))
	write(t, dir, "module.yaml", string(readFile(t, "../../examples/counter/module.yaml")))
	server, err := binary.Start(ctx, binary.Config{Path: self, Data: t.TempDir(), Kafka: broker.ListenAddrs()[0], Log: t.Output()})
	check(err)
	defer func() { check(server.Kill()) }()
	check(server.Deploy(ctx, dir, "counter"))

	sent, read, counts := 0, 0, map[string]int{}
	produce := func() {
		records := make([]*kgo.Record, perRound)
		for i := range records {
			records[i] = &kgo.Record{Topic: "clicks", Key: []byte(strconv.Itoa(i % keys)), Value: []byte("1")}
		}
		check(kafka.ProduceSync(ctx, records...).FirstErr())
		sent += perRound
	}
	awaitOutput := func() {
		for read < sent {
			for _, r := range kafka.PollFetches(ctx).Records() {
				read++
				counts[string(r.Key)]++
				if want := strconv.Itoa(counts[string(r.Key)]); string(r.Value) != want {
					t.Fatalf("output %s of key %s is %s", want, r.Key, r.Value)
				}
			}
			check(ctx.Err())
		}
	}
	for range kills {
		produce()
		awaitOutput()
		produce() // the kill comes while the job works on these
		check(server.Kill())
		check(server.Restart(ctx))
	}
	awaitOutput()
	check(server.WaitRunning(ctx, "counter"))
	reply, err := server.Invoke(ctx, "example/counter", "7", []byte("1"))
	check(err)
	if want := strconv.Itoa(sent/keys + 1); string(reply) != want {
		t.Errorf("the count of a key is %s, want %s", reply, want)
	}
}
