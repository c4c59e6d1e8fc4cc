package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/binary"
)

// recordsPerJob is the input of each Kafka job around a crash.
const recordsPerJob = 100

// idleKafka compares the idle CPU of two servers, of which one has jobs from Kafka to Kafka.
func (b *bench) idleKafka(ctx context.Context) (err error) {
	broker, err := b.startBroker(ctx, "idle-broker")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, broker.Kill()) }()
	var pids [2]int
	for i, topics := range []bool{true, false} {
		jobs, buildErr := b.newJobs(ctx, counterInTypeScript, b.jobs/10)
		if buildErr != nil {
			return buildErr
		}
		s, startErr := b.start(ctx, b.weir, fmt.Sprint("idle", i), broker.Address())
		if startErr != nil {
			return startErr
		}
		defer func() { err = errors.Join(err, s.Kill()) }()
		for _, j := range jobs {
			j.topics = topics
		}
		pids[i] = s.PID()
		if err := errors.Join(deployAll(ctx, s, jobs), callAll(ctx, jobs)); err != nil {
			return err
		}
		if topics {
			if err := errors.Join(produce(ctx, broker.Address(), jobs, 1), checkOutput(ctx, broker.Address(), jobs, 1)); err != nil {
				return err
			}
		}
	}
	if err := sleep(ctx, settleTime); err != nil {
		return err
	}
	var withoutKafka float64
	withKafka, err := cpuOf(pids[0], func() (err error) {
		withoutKafka, err = cpuOf(pids[1], func() error { return sleep(ctx, idleTime) })
		return err
	})
	if err == nil {
		scale := idleTime.Minutes() * float64(b.jobs/10)
		b.report("An idle Kafka job, CPU ms per minute", withKafka/scale, "An HTTP job", withoutKafka/scale)
	}
	return err
}

// crash connects a tenth of the jobs to Kafka, and kills the server while all receive input.
func (b *bench) crash(ctx context.Context, s *binary.Server, jobs []*job) (err error) {
	broker, err := b.startBroker(ctx, "broker")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, broker.Kill()) }()
	connected := jobs[:len(jobs)/10]
	for _, j := range connected {
		j.topics = true
	}
	if err := errors.Join(deployAll(ctx, s, connected), awaitState(ctx, s, "running")); err != nil {
		return err
	}
	var killed time.Time
	halfway := make(chan struct{})
	load, loadCtx := errgroup.WithContext(ctx)
	load.Go(func() error { return produce(loadCtx, broker.Address(), connected, recordsPerJob) })
	load.Go(func() error {
		return forEach(loadCtx, jobs, func(ctx context.Context, j *job) error {
			if j == jobs[len(jobs)/2] {
				close(halfway)
			}
			return j.callUntilDone(ctx)
		})
	})
	select {
	case <-halfway:
		killed = time.Now()
		err = errors.Join(s.Kill(), s.Restart(ctx))
	case <-loadCtx.Done():
	}
	if err := errors.Join(err, load.Wait()); err != nil {
		return err
	}
	if err := errors.Join(callAll(ctx, jobs), checkOutput(ctx, broker.Address(), connected, recordsPerJob)); err != nil {
		return err
	}
	b.report("From kill -9 until every count and output is checked, s", time.Since(killed).Seconds(), "", 0)
	return nil
}

// callUntilDone repeats one call, with its idempotency key, until it succeeds.
func (j *job) callUntilDone(ctx context.Context) error {
	key := strconv.Itoa(j.calls)
	return retry(ctx, 100*time.Millisecond, func() error { return j.call(ctx, "Idempotency-Key", key) })
}

// produce writes records that each add 1, at 20 per second and job.
func produce(ctx context.Context, broker string, jobs []*job, records int) error {
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker))
	if err != nil {
		return err
	}
	defer producer.Close()
	for range records {
		var round []*kgo.Record
		for _, j := range jobs {
			round = append(round, &kgo.Record{Topic: fmt.Sprint("in", j.number), Key: []byte("records"), Value: []byte("1")})
		}
		if err := errors.Join(producer.ProduceSync(ctx, round...).FirstErr(), sleep(ctx, 50*time.Millisecond)); err != nil {
			return err
		}
	}
	return nil
}

// checkOutput requires each job's committed output to count its records once and in order.
func checkOutput(ctx context.Context, broker string, jobs []*job, records int) error {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer consumer.Close()
	last := map[string]int{}
	for _, j := range jobs {
		topic := fmt.Sprint("out", j.number)
		last[topic] = j.number
		consumer.AddConsumeTopics(topic)
	}
	// After the expected records, a further second shows duplicates at the end.
	for missing := records * len(jobs); ; {
		limit := waitLimit
		if missing == 0 {
			limit = time.Second
		}
		pollCtx, cancel := context.WithTimeout(ctx, limit)
		fetches := consumer.PollFetches(pollCtx)
		cancel()
		for _, r := range fetches.Records() {
			last[r.Topic]++
			missing--
			if string(r.Value) != strconv.Itoa(last[r.Topic]) || missing < 0 {
				return fmt.Errorf("%w: topic %s has %s at offset %d, want %d", errWrongCount, r.Topic, r.Value, r.Offset, last[r.Topic])
			}
		}
		if err := fetches.Err(); err != nil {
			if missing == 0 && errors.Is(err, context.DeadlineExceeded) {
				return nil
			}
			return fmt.Errorf("%d output records are missing: %w", missing, err)
		}
	}
}
