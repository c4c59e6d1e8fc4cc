package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/history"
	"github.com/weir-run/weir/internal/testenv/workload"
)

const (
	// clientPause is the time between two requests of a client.
	clientPause = time.Second
	// segmentBytes and the retentions keep the broker's disk small: at 300 inputs a second a partition's outputs reach back
	// twenty minutes, and its inputs longer. A reader that falls behind that is told, not led on.
	segmentBytes         = "16777216"
	inputRetentionBytes  = "67108864"
	outputRetentionBytes = "134217728"
)

// createTopics makes the topics with little retention, before the job would make them with the broker's own.
func (w *world) createTopics(ctx context.Context) error {
	client, err := w.newClient()
	if err != nil {
		return fmt.Errorf("create topics: %w", err)
	}
	defer client.Close()
	segment, inputs, outputs := segmentBytes, inputRetentionBytes, outputRetentionBytes
	replicas := int16(1)
	if w.kafkaCluster != nil {
		replicas = clusterBrokers
	}
	admin := kadm.NewClient(client)
	in, err := admin.CreateTopics(ctx, inputPartitions, replicas, map[string]*string{"segment.bytes": &segment, "retention.bytes": &inputs}, workload.Inputs)
	if err = errors.Join(err, in.Error()); err != nil {
		return fmt.Errorf("create topics: %w", err)
	}
	out, err := admin.CreateTopics(ctx, outputPartitions, replicas, map[string]*string{"segment.bytes": &segment, "retention.bytes": &outputs}, workload.Effects, workload.Acks)
	if err = errors.Join(err, out.Error()); err != nil {
		return fmt.Errorf("create topics: %w", err)
	}
	return nil
}

// burden runs feeder and clients until deal has returned, and counts the inputs that were given.
func (w *world) burden(ctx context.Context, a *audit, fed *atomic.Int64, deal func(context.Context) error) error {
	enough := make(chan struct{})
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return w.feedUntil(ctx, rand.New(rand.NewPCG(w.seed, 1)), fed, enough) })
	for i := range clients {
		c := &client{
			world: w, id: uint16(i), random: rand.New(rand.NewPCG(w.seed, uint64(100+i))), pause: clientPause,
			asks: a.asks, heard: a.heard,
		}
		group.Go(func() error { return c.run(ctx, enough) })
	}
	group.Go(func() error {
		defer close(enough)
		return deal(ctx)
	})
	return group.Wait()
}

// calm waits until all that was caused has come; what does not come within stall is left to the verdict.
func (w *world) calm(ctx context.Context, a *audit) error {
	last, since := int64(-1), time.Now()
	for {
		seen, open := a.progress()
		if seen.outputs != last {
			last, since = seen.outputs, time.Now()
		}
		if time.Since(since) > stall || open == 0 && time.Since(since) > quiet {
			say("%d inputs and %d outputs came, %d are open", seen.inputs, seen.outputs, open)
			return nil
		}
		if err := errors.Join(w.supervise(ctx), pause(ctx, lookAgain)); err != nil {
			return err
		}
	}
}

// conclude reads the state, stops the job, so that nothing is left to be published, and judges the end.
func (w *world) conclude(ctx context.Context, a *audit) (history.Verdict, error) {
	ctx, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	var h history.History
	if err := w.readState(ctx, &h); err != nil {
		return a.verdict(), fmt.Errorf("read state: %w", err)
	}
	if err := w.stop(ctx); err != nil {
		return a.verdict(), err
	}
	if err := a.finish(ctx); err != nil {
		return a.verdict(), err
	}
	verdict := a.stream.Finish(h.Sources, h.Counters)
	if !verdict.Good() {
		return verdict, errBad
	}
	return verdict, nil
}
