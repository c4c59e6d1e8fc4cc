package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/tools/bench/feed"
	"github.com/weir-run/weir/internal/tools/bench/peers/tally"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const (
	wakeKeys = 10e6 / stateBytes
	// wakePause outlasts the time for which a TaskManager keeps the state of ended tasks in memory.
	wakePause = 13 * time.Second
)

var wakeLineup = []entry{{System: weirName, Delivery: exactlyOnce, Interval: auto}, {System: "flink", Delivery: exactlyOnce, Interval: "100"}}

// runWake compares waking a job that has 10 MB of state with starting a Flink job that has none.
// Both are timed until a read_committed consumer has the result of one record.
func (c *contest) runWake(ctx context.Context, work, binary, kafka string, runs int) error {
	if err := c.prepare(ctx, work, binary, wakeLineup, nil); err != nil {
		return err
	}
	if err := errors.Join(c.unfit[weirName], c.unfit["flink"]); err != nil {
		return err
	}
	return c.withKafka(ctx, kafka, func() error {
		weir, err := c.wakeWeir(ctx, runs)
		flink := make([]time.Duration, runs)
		for i := 0; i < runs && err == nil; i++ {
			flink[i], err = c.firstResult(ctx, fmt.Sprintf("peers-first-%d", i))
		}
		if err != nil {
			return err
		}
		slices.Sort(weir)
		slices.Sort(flink)
		fmt.Printf("weir, record to result while asleep: %v\nflink, process start to first result: %v\nratio of medians: %.3f (target: at most 0.25)\n",
			weir, flink, weir[runs/2].Seconds()/flink[runs/2].Seconds())
		return nil
	})
}

func (c *contest) firstResult(ctx context.Context, id string) (took time.Duration, err error) {
	in, err := c.filled(ctx, 1)
	if err != nil {
		return 0, err
	}
	a := c.assign(wakeLineup[1], id, in)
	err = c.at(ctx, a, func(p process) error {
		started := time.Now()
		return c.kafka.receive(ctx, a.out, 1, p.ended, func(*kgo.Record) { took = time.Since(started) })
	})
	return took, err
}

func (c *contest) wakeWeir(ctx context.Context, runs int) (took []time.Duration, err error) {
	a := c.assign(wakeLineup[0], "peers-wake", "peers-wake-in")
	if err := errors.Join(os.Mkdir(a.dir, 0o755), c.kafka.Create(ctx, a.in), c.kafka.Create(ctx, a.out)); err != nil {
		return nil, err
	}
	if err := c.kafka.Fill(ctx, a.in, wakeKeys, draw(wakeKeys, wakeKeys)); err != nil {
		return nil, err
	}
	job := fmt.Sprintf(weirJob, a.id, a.tasks, auto, functions.MemoryState) + fmt.Sprintf(weirTopics, a.id, a.in, a.out, a.Delivery, "keep")
	job = strings.Replace(job, "spec:\n", fmt.Sprintf("spec:\n  autoscale: {min: 0, max: %d, idleAfter: 2s}\n", a.tasks), 1)
	p, err := (&weirSystem{binary: c.weir, dir: c.dir}).run(ctx, a.dir, a.id, job, a.brokers)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, p.stop(), c.kafka.remove(ctx, of(a.id))) }()
	var sent time.Time
	var failed error
	asleep := func(job *jobmanager.JobView) bool { return job.State == jobmanager.Sleeping }
	received := 0
	err = c.kafka.receive(ctx, a.out, wakeKeys+int64(runs), func() error { return errors.Join(failed, p.ended()) }, func(r *kgo.Record) {
		if received++; received > wakeKeys {
			took = append(took, time.Since(sent))
			if count := binary.BigEndian.Uint64(r.Value[len(r.Value)-8:]); count != 2 {
				failed = fmt.Errorf("key %s has count %d after waking; want 2", r.Key, count)
			}
		}
		if received >= wakeKeys && len(took) < runs {
			// The random part keeps the record from always meeting the same phase of the offset poll.
			failed = errors.Join(failed, p.server.WaitJob(ctx, a.id, asleep), pause(ctx, wakePause+rand.N(time.Second)))
			sent = time.Now()
			failed = errors.Join(failed, c.kafka.Client.ProduceSync(ctx, feed.Record(a.in, tally.Key(nil, int64(len(took))), 0)).FirstErr())
		}
	})
	return took, err
}
