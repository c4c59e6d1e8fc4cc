package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/tools/internal/bench/feed"
	"github.com/weir-run/weir/tools/internal/bench/machine"
	"github.com/weir-run/weir/tools/internal/bench/page"
)

// Time limits count from the first output. The first half of a run is its warm-up, so Flink gets
// longer for its JIT compiler.
const (
	weirLimit  = 30 * time.Second
	flinkLimit = 150 * time.Second
)

// withTopic creates a topic, calls use and deletes the topic. It fails if the topic exists. The
// guests fix their topics' names, so each use gets a new client, with no stale topic IDs.
func (b *jsonBench) withTopic(ctx context.Context, topic string, use func(*topics) error) error {
	client, err := feed.Dial(b.brokers, feed.Linger)
	if err != nil {
		return err
	}
	defer client.Close()
	k := &topics{client}
	if err := k.Create(ctx, topic); err != nil {
		return err
	}
	err = use(k)
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopLimit)
	defer cancel()
	return errors.Join(err, k.deleteAndWait(cleanup, topic))
}

// deleteAndWait returns once the broker no longer lists the topic. The controller confirms a
// deletion earlier, when a client could still mistake the old topic for a new one of that name.
func (t *topics) deleteAndWait(ctx context.Context, topic string) error {
	_, err := t.Admin.DeleteTopic(ctx, topic)
	for err == nil {
		var all *kmsg.MetadataResponse // requested directly, because kadm caches metadata
		if all, err = kmsg.NewPtrMetadataRequest().RequestWith(ctx, t.Client); err != nil {
			break
		}
		if !slices.ContainsFunc(all.Topics, func(m kmsg.MetadataResponseTopic) bool { return *m.Topic == topic }) {
			return nil
		}
		err = pause(ctx, look)
	}
	return fmt.Errorf("delete topic %s: %w", topic, err)
}

// measure runs one system on a filled topic, stops it and checks its output. limit applies to Weir.
func (b *jsonBench) measure(ctx context.Context, d dataset, e jsonEntry, limit time.Duration, check func(key, value []byte) error) (row page.JSONRow, err error) {
	a := assignment{
		entry: entry{Delivery: exactlyOnce, Interval: "1000"},
		id:    fmt.Sprintf("%s-%d", e.name, time.Now().Unix()), // a broker given with -kafka remembers IDs
		in:    d.topic, out: "weir-out", brokers: b.brokers, dir: filepath.Join(b.dir, e.name), tasks: 1,
	}
	if e.system == page.Flink {
		a.out, limit = "flink-out", flinkLimit
	}
	if err := errors.Join(os.RemoveAll(a.dir), os.Mkdir(a.dir, 0o755)); err != nil {
		return row, err
	}
	err = b.withTopic(ctx, a.out, func(k *topics) error {
		if b.publish {
			machine.Quiet(ctx)
		}
		p, err := b.systems[e.name].start(ctx, a)
		if err != nil {
			return err
		}
		b.log.Info("running", "row", e.name, "pid", p.pid(), "dir", a.dir)
		readings, watchErr := k.watch(ctx, a.out, int64(steadyTo*float64(d.records)), limit, p)
		peak, peakErr := machine.PeakResident(p.pid())
		ends, endsErr := k.Admin.ListCommittedOffsets(ctx, a.out)
		if err := errors.Join(watchErr, peakErr, endsErr, ends.Error(), p.stop()); err != nil {
			return err
		}
		records, offsets, err := k.verify(ctx, a.out, ends, check)
		if err != nil {
			return err
		}
		row, err = secondHalf(readings, float64(records)/float64(offsets))
		row.PeakMB, row.Outputs = peak/1e6, records
		return err
	})
	return row, err
}

// secondHalf computes the rates for the second half of the output, from one commit to another.
// recordsPerOffset discounts transaction markers and aborted records.
func secondHalf(readings []reading, recordsPerOffset float64) (page.JSONRow, error) {
	commits := slices.CompactFunc(slices.Clone(readings), func(a, b reading) bool { return a.done == b.done })
	half := commits
	for len(half) > 0 && half[0].done < commits[len(commits)-1].done/2 {
		half = half[1:]
	}
	if len(half) <= minCommits {
		return page.JSONRow{}, fmt.Errorf("the output is correct, but a measurement needs %d commits after the warm-up; raise -records", minCommits)
	}
	records := func(from, to reading) float64 { return float64(to.done-from.done) * recordsPerOffset }
	rate := func(from, to reading) float64 { return records(from, to) / (to.cpu - from.cpu) }
	from, middle, to := half[0], half[len(half)/2], half[len(half)-1]
	seconds := to.at.Sub(from.at).Seconds()
	return page.JSONRow{
		PerCPUSecond:  rate(from, to),
		PerSecond:     records(from, to) / seconds,
		Drift:         rate(middle, to) / rate(from, middle),
		WarmUpSeconds: from.at.Sub(reached(commits, 1).at).Seconds(),
		OtherCores:    (to.busy - from.busy - (to.cpu - from.cpu)) / seconds,
		Commits:       len(half) - 1,
	}, nil
}

// verify passes the committed records before ends to check. It returns their number, and the
// number of offsets that they span.
func (t *topics) verify(ctx context.Context, topic string, ends kadm.ListedOffsets, check func(key, value []byte) error) (records, offsets int64, err error) {
	consumer, err := kgo.NewClient(t.Seeds, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return 0, 0, fmt.Errorf("consume %s: %w", topic, err)
	}
	defer consumer.Close()
	pending := map[int32]int64{}
	ends.Each(func(end kadm.ListedOffset) {
		if end.Offset > 0 {
			pending[end.Partition] = end.Offset
			offsets += end.Offset
		}
	})
	for len(pending) > 0 {
		polling, cancel := context.WithTimeout(ctx, stall)
		fetches := consumer.PollFetches(polling)
		cancel()
		if err := fetches.Err(); err != nil {
			return 0, 0, fmt.Errorf("read %s after %d records: %w", topic, records, err)
		}
		for r := range fetches.RecordsAll() {
			end := pending[r.Partition]
			if r.Offset+1 >= end {
				delete(pending, r.Partition)
			}
			if r.Offset >= end || r.Attrs.IsControl() {
				continue
			}
			if !r.Attrs.IsTransactional() {
				return 0, 0, fmt.Errorf("%s was written without transactions, so the job is not exactly-once", topic)
			}
			if err := check(r.Key, r.Value); err != nil {
				return 0, 0, err
			}
			records++
		}
	}
	return records, offsets, nil
}
