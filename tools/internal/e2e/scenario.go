package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/history"
)

// scenarioStep is an operation on a cluster under load.
type scenarioStep struct {
	name string
	run  func(context.Context) error
}

// proveScenario runs steps under the workload, and checks the history that readBack completes.
func (w *world) proveScenario(ctx context.Context, steps []scenarioStep, readBack func(context.Context, *result) error) error {
	var r result
	watching, stopWatching := context.WithCancel(ctx)
	defer stopWatching()
	group, watching := errgroup.WithContext(watching)
	group.Go(func() error { return w.watch(watching) })
	group.Go(func() error {
		if err := w.runSteps(watching, steps, &r.history); err != nil {
			return err
		}
		defer stopWatching()
		return w.settle(watching, &r)
	})
	if err := group.Wait(); err != nil {
		return err
	}
	if err := readBack(ctx, &r); err != nil {
		return err
	}
	verdict := history.Check(&r.history)
	tell(&verdict)
	fmt.Printf("e2e: steps %d, records %d, lost %d, doubled %d, out of order %d\n", len(steps), verdict.Records, verdict.Lost, verdict.Doubled, verdict.OutOfOrder)
	if !verdict.Good() {
		return errBad
	}
	return nil
}

// runSteps feeds records and sends requests until the steps are done. Both must make progress
// before and after each step.
func (w *world) runSteps(ctx context.Context, steps []scenarioStep, h *history.History) error {
	var fed, answered atomic.Int64
	enough := make(chan struct{})
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return w.feedUntil(ctx, rand.New(rand.NewPCG(w.seed, 1)), &fed, enough) })
	calls := make([][]history.Call, clients)
	for i := range calls {
		c := &client{
			world: w, id: uint16(i), random: rand.New(rand.NewPCG(w.seed, uint64(100+i))), pause: 10 * betweenRequests,
			asks:  func(history.Call) error { return nil },
			heard: func(call history.Call) { calls[i] = append(calls[i], call); answered.Add(1) },
		}
		group.Go(func() error { return c.run(ctx, enough) })
	}
	progress := func() error {
		answers, records := answered.Load()+3*clients, w.came.Load()+int64(5*w.rate)
		ctx, cancel := context.WithTimeout(ctx, 2*stall)
		defer cancel()
		return w.await(ctx, func() (bool, error) { return answered.Load() > answers && w.came.Load() > records, nil })
	}
	group.Go(func() error {
		defer close(enough)
		for _, step := range steps {
			if err := progress(); err != nil {
				return fmt.Errorf("wait for output before %q: %w", step.name, err)
			}
			say("%s", step.name)
			if err := step.run(ctx); err != nil {
				return fmt.Errorf("%s: %w", step.name, err)
			}
		}
		return progress()
	})
	err := group.Wait()
	h.Calls = slices.Concat(calls...)
	return err
}
