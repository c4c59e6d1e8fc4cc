package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/weir-run/weir/internal/tools/bench/machine"
)

const (
	// greedyBytes is what the greedy tenant may take a second: a twentieth of what it takes of a core without a quota, and less.
	greedyBytes = 1_000_000
	// greedyFuel takes its place in a second run: about as many records.
	greedyFuel = 10_000_000
	// greedyRecords are offered all at once: ten times what the quota lets through while the other tenant is watched.
	greedyRecords = 2_000_000
)

// quota calls the function of one tenant every heartbeat, alone and then beside another tenant that has ten times as much to do as
// its quota allows: of ingress, and of fuel.
func (b *bench) quota(ctx context.Context) error {
	if err := b.besideGreedy(ctx, "ingress", greedyBytes); err != nil {
		return err
	}
	return b.besideGreedy(ctx, "fuel", greedyFuel)
}

func (b *bench) besideGreedy(ctx context.Context, quota string, limit int) error {
	k, err := dial(b.kafka)
	if err != nil {
		return err
	}
	defer k.Close()
	greedy := job{name: "greedy-" + quota, parallelism: 1, interval: "auto", delivery: "at-least-once", kafka: true}
	s, err := b.fresh(ctx, k, greedy)
	if err != nil {
		return err
	}
	defer b.end(s)
	if err := k.Fill(ctx, greedy.in(), greedyRecords, uniform(b.keys)); err != nil {
		return err
	}
	modest := job{name: "modest", parallelism: 1, interval: "auto"}
	if err := b.deploy(ctx, s, modest); err != nil {
		return err
	}
	machine.Quiet(ctx)
	alone, err := beats(ctx, s.DataPlane+modest.path("hit", "alone"))
	if err != nil {
		return err
	}
	if _, err := s.Command(ctx, b.dir, "quota", "set", greedy.name, "--"+quota, strconv.Itoa(limit)); err != nil {
		return err
	}
	if err := b.deploy(ctx, s, greedy); err != nil {
		return err
	}
	before, err := k.Committed(ctx, greedy.out())
	from := time.Now()
	beside, failed := beats(ctx, s.DataPlane+modest.path("hit", "beside"))
	after, err2 := k.Committed(ctx, greedy.out())
	if err := errors.Join(err, failed, err2); err != nil {
		return err
	}
	name := "quota of " + quota + ": "
	b.add(name+"calls of a tenant, alone, p99", alone.quantile(0.99), "ms", "")
	b.add(name+"the same beside a tenant that has ten times its quota to do, p99", beside.quantile(0.99), "ms", "")
	b.add(name+"the second against the first", beside.quantile(0.99)/alone.quantile(0.99), "", "<= 2")
	b.add(name+"what the other tenant gets through", float64(after-before)/time.Since(from).Seconds(), "1/s", "")
	return nil
}
