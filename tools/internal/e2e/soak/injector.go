package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/tools/internal/e2e/network"
)

// longLived is the number of TaskManagers that are killed only together with all other processes.
const longLived = 2

// injector carries out a plan.
type injector struct {
	cluster  *cluster
	app      *application
	users    *users
	bank     *bank
	profiles *profiles
	sampler  *sampler
	counts   map[string]int // faults that the application has recovered from
	outages  int
}

// run spreads the rounds over duration. If recoveries are slow, it takes longer and skips nothing.
func (in *injector) run(ctx context.Context, rounds []round, duration time.Duration) error {
	began := time.Now()
	for i, r := range rounds {
		log.Printf("round %d of %d at %v: %v", i+1, len(rounds), time.Since(began).Round(time.Second), r)
		if err := in.runRound(ctx, r); err != nil {
			return fmt.Errorf("round %d (%v): %w", i+1, r, err)
		}
		for _, f := range r {
			in.counts[f.kind]++
		}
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
	case killAll, pauseJob:
		return in.outage(ctx, f.kind)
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
	case erase, purge:
		return in.profiles.eraseNext(ctx, f.kind == purge)
	}
	return in.damagePath(ctx, f, leader)
}

// damagePath lasts 6 to 28 s, on either side of the 10 to 15 s after which tasks leave a faulty host.
func (in *injector) damagePath(ctx context.Context, f fault, leader *node) error {
	h, candidates := &in.cluster.hosts, in.cluster.nodes[jobManagers:]
	from := choose(f, candidates)
	f.choice /= len(candidates)
	var to []*network.Host
	switch f.kind {
	case pathToKafka:
		to = choose(f, [][]*network.Host{h.brokers, {choose(f, h.brokers)}})
	case pathToPostgres:
		to = append(to, h.postgres)
	case pathToService:
		to = append(to, h.service)
	case pathToPeer:
		peers := slices.DeleteFunc(slices.Clone(candidates), func(n *node) bool { return n == from })
		to = append(to, choose(f, peers).host)
	case pathToLeader:
		to = append(to, leader.host)
	case leaderPathToKafka:
		from, to = leader, h.brokers
	default:
		return fmt.Errorf("unknown fault %q", f.kind)
	}
	for _, host := range to {
		log.Printf("  %s the path from %s to %v for %v", f.damage.name, from.name, host.Address, 2*f.length)
		h.setPath(from.host, host, f.damage)
		defer h.setPath(from.host, host, damage{})
	}
	return sleep(ctx, 2*f.length)
}
