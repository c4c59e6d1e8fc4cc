package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/tools/internal/bench/feed"
	"github.com/weir-run/weir/tools/internal/bench/page"
)

const (
	joinKeys = 10_000
	// joinSeconds is the length of the history. Times are whole seconds, so that some are equal.
	joinSeconds = 30 * 24 * 3600
	// earlierEvery is the share of the events that are prices or clicks: one in this many.
	earlierEvery = 10
)

// joinHandlers has each join's handlers for the earlier and the later side.
var joinHandlers = map[string][2]string{
	"temporal": {"shop/item#price", "shop/item#order"},
	"interval": {"shop/user#click", "shop/user#purchase"},
}

const joinJob = `---
kind: io.statefun.kafka.v1/ingress
spec:
  id: in
  address: embedded
  consumerGroupId: %[1]s
  bounded: {type: latest}
  watermark: {outOfOrderness: 5s}
  topics:
    - {topic: %[2]s-earlier, eventTime: value.at, targets: ["EARLIER"]}
    - {topic: %[2]s, eventTime: value.at, targets: ["LATER"]}
`

const joinEgress = `---
kind: io.statefun.kafka.v1/egress
spec: {id: EGRESS, address: embedded, topic: %[1]s, deliverySemantic: {type: exactly-once}, compression: lz4}
`

func joinQuery(name string) weirQuery {
	job := strings.NewReplacer("EARLIER", joinHandlers[name][0], "LATER", joinHandlers[name][1]).Replace(joinJob)
	for _, id := range []string{"priced", "attributed", "notified"} {
		job += strings.Replace(joinEgress, "EGRESS", id, 1)
	}
	return weirQuery{job: job, backend: functions.MemoryState}
}

// runJoins runs the joins of examples/joins and of Flink SQL on 30 days of history, and fails unless
// their outputs are equal. As in measure, only the second of Flink's two runs counts.
func (b *nexmarkBench) runJoins(ctx context.Context, work, weir, kafka string) error {
	names := strings.Split(b.joins, ",")
	for _, name := range names {
		if _, known := joinHandlers[name]; !known || b.events < earlierEvery {
			return fmt.Errorf("-joins takes temporal or interval, and -events must be at least %d", earlierEvery)
		}
	}
	if err := b.prepare(ctx, work, weir, nil, nil); err != nil {
		return err
	}
	flink := b.flink("Joins")
	version, err := flink.prepare(ctx)
	if err = errors.Join(err, guest.Build(ctx, filepath.Join(b.dir, "guest.wasm"), "./examples/joins")); err != nil {
		return err
	}
	b.versions[page.Flink], b.in = version, fmt.Sprint("joins-", time.Now().Unix())
	return b.withKafka(ctx, kafka, func() error {
		if err := errors.Join(b.kafka.Create(ctx, b.in), b.kafka.Create(ctx, b.in+"-earlier")); err != nil {
			return err
		}
		_, err := b.runWeir(ctx, joinQuery(names[0])) // compiles the module
		if err == nil {
			err = b.fillJoins(ctx)
		}
		fmt.Printf("%d events; %s; %s\n", b.events, b.describeVersions(), page.Machine())
		for i := 0; i < len(names) && err == nil; i++ {
			err = b.measureJoin(ctx, flink, names[i])
		}
		return errors.Join(err, b.kafka.deleteAndWait(ctx, b.in), b.kafka.deleteAndWait(ctx, b.in+"-earlier"))
	})
}

func (b *nexmarkBench) measureJoin(ctx context.Context, program *javaSystem, name string) error {
	runs, err := b.runFlink(ctx, *program, name, name)
	if err != nil {
		return fmt.Errorf("%s join on Flink: %w", name, err)
	}
	flink := runs[1]
	weir, err := b.match(ctx, joinQuery(name), flink.Output)
	if err != nil {
		return fmt.Errorf("%s join: %w", name, err)
	}
	events := float64(b.events)
	fmt.Printf("%s join, Weir / Flink: %.2fx per CPU-second (%.0f / %.0f events), peak memory %.0f / %.0f MB; %d outputs equal\n",
		name, flink.CPUSeconds/weir.CPUSeconds, events/weir.CPUSeconds, events/flink.CPUSeconds, weir.PeakMB, flink.PeakMB, weir.Output.Records)
	return nil
}

// fillJoins writes the events with random keys. Those of the later side are up to 3 s out of order.
// The earlier side is in order, as the changelog of a table is.
func (b *nexmarkBench) fillJoins(ctx context.Context) error {
	client, err := kgo.NewClient(b.kafka.Seeds, kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer client.Close()
	random, sent := rand.New(rand.NewPCG(1, 2)), feed.NewSent()
	for n := range b.events {
		r := &kgo.Record{Topic: b.in, Key: fmt.Append(nil, "key-", random.IntN(joinKeys))}
		at := nexmarkStart + n*joinSeconds/b.events*1000
		if n%earlierEvery == 0 {
			r.Topic, r.Value = b.in+"-earlier", fmt.Appendf(nil, `{"id":"event-%d","at":%d,"cents":%d}`, n, at, random.IntN(100_000))
		} else {
			r.Value = fmt.Appendf(nil, `{"id":"event-%d","at":%d}`, n, at-random.Int64N(4)*1000)
		}
		client.Produce(ctx, r, sent.Done)
	}
	return sent.Wait(ctx, client)
}
