package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"golang.org/x/sync/errgroup"
)

// longLived is the number of TaskManagers that are frozen but never killed.
const longLived = 2

// injector carries out a plan.
type injector struct {
	cluster *cluster
	app     *application
	bank    *bank
	sampler *sampler
	counts  map[string]int // faults that the application has recovered from
}

// run spreads the rounds over duration. If recoveries are slow, it takes longer and skips nothing.
func (in *injector) run(ctx context.Context, rounds []round, duration time.Duration) error {
	began := time.Now()
	for i, r := range rounds {
		log.Printf("round %d of %d at %v: %s; %s", i+1, len(rounds), time.Since(began).Round(time.Second), r[0].kind, r[1].kind)
		if err := in.runRound(ctx, r); err != nil {
			return fmt.Errorf("round %d (%s; %s): %w", i+1, r[0].kind, r[1].kind, err)
		}
		in.counts[r[0].kind]++
		in.counts[r[1].kind]++
		if err := in.sampler.sampleUntil(ctx, began.Add(duration/time.Duration(len(rounds))*time.Duration(i+1))); err != nil {
			return err
		}
	}
	return nil
}

// runRound returns after all input from before the end of the faults has all its results.
func (in *injector) runRound(ctx context.Context, r round) error {
	leader, standby, err := in.cluster.roles(ctx)
	if err != nil {
		return err
	}
	faults, injecting := errgroup.WithContext(ctx)
	for _, f := range r {
		faults.Go(func() error {
			if err := sleep(injecting, f.delay); err != nil {
				return err
			}
			return in.inject(injecting, f, leader, standby)
		})
	}
	if err := faults.Wait(); err != nil {
		return err
	}
	ended := time.Now()
	if err := eventually(ctx, func() error { return in.app.model.Missing(ended) }); err != nil {
		return err
	}
	log.Printf("  all results arrived after %v", time.Since(ended).Round(time.Second))
	return inOrder(ctx, in.cluster.awaitReady, in.cluster.kafka.awaitReplicas)
}

func choose[T any](f fault, from []T) T { return from[f.choice%len(from)] }

func (in *injector) inject(ctx context.Context, f fault, leader, standby *node) error {
	c, downtime := in.cluster, (f.length / 3).Round(time.Millisecond)
	switch f.kind {
	case killTaskManager:
		return choose(f, c.nodes[jobManagers+longLived:]).crash(ctx, downtime)
	case freezeTaskManager:
		return choose(f, c.nodes[jobManagers:]).freeze(ctx, f.length)
	case killLeader:
		return leader.crash(ctx, downtime)
	case freezeLeader:
		return leader.freeze(ctx, f.length)
	case killStandby:
		return standby.crash(ctx, downtime)
	case rescale:
		// Scaling back keeps the samples comparable.
		if err := in.app.rescale(ctx, choose(f, []int{1, 2, 3, 5, 6, 7})); err != nil {
			return err
		}
		if err := sleep(ctx, f.length/2); err != nil {
			return err
		}
		return in.app.rescale(ctx, taskManagers)
	case deploy:
		return in.app.deploy(ctx)
	case rollBack:
		return in.app.rollBack(ctx)
	case killBroker, freezeBroker:
		victims, err := c.kafka.victims(ctx, f.spareLeader)
		if err != nil {
			return err
		}
		if f.kind == killBroker {
			return choose(f, victims).crash(ctx, downtime)
		}
		return choose(f, victims).freeze(ctx, f.length)
	case killPostgres:
		return c.database.crash(ctx, downtime)
	case failService:
		return disrupt(ctx, &in.bank.failing, f.length)
	case hangService:
		return disrupt(ctx, &in.bank.hanging, f.length)
	}
	return fmt.Errorf("unknown fault %q", f.kind)
}
