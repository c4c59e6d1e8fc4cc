package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
)

// The values of -broker-faults.
const (
	faultFreeze  = "freeze"  // SIGSTOP until output has resumed
	faultKill    = "kill"    // SIGKILL
	faultRestart = "restart" // SIGTERM; three in a row are a rolling restart
	faultCrash   = "crash"   // SIGSTOP, and a weir process is killed and must recover meanwhile
	faultRevoke  = "revoke"  // weir's ACLs are deleted for revokeFor
)

var brokerFaultKinds = append([]string{faultFreeze, faultKill, faultRestart, faultCrash, faultRevoke}, lossKinds...)

const revokeFor = 2 * time.Second

// checkBrokerFaults validates the options of a three-broker run.
func (o *options) checkBrokerFaults() error {
	for _, kind := range o.brokerFaults {
		if !slices.Contains(brokerFaultKinds, kind) {
			return fmt.Errorf("e2e: unknown broker fault %q; use one of %v", kind, brokerFaultKinds)
		}
	}
	switch three := len(o.brokerFaults) > 0; {
	case !three && (o.secure || o.resumeLimit != 0 || o.brokerTimeout != 0):
		return errors.New("e2e: -secure, -broker-timeout and -resume-limit need -broker-faults")
	case three && (o.embedded || o.s3 || o.chaos != 0):
		return errors.New("e2e: -broker-faults cannot be combined with -embedded, -s3 or -chaos")
	case slices.ContainsFunc(o.brokerFaults, isLoss) && (!o.topic || o.jobManagers < 2 || o.election != byKafka):
		return fmt.Errorf("e2e: the faults %v need -checkpoints-in-kafka, -jobmanagers 2 and -election kafka", lossKinds)
	case !o.secure && slices.Contains(o.brokerFaults, faultRevoke):
		return errors.New("e2e: the revoke fault needs -secure")
	}
	return nil
}

// brokerRun injects faults into one broker after another while the workload runs and is audited.
type brokerRun struct {
	world   *world
	kafka   *kafkaCluster
	audit   *audit
	resumed map[string][]time.Duration // by kind of fault
}

func (w *world) proveOnThreeBrokers(ctx context.Context) error {
	a, err := w.openAudit()
	if err != nil {
		return err
	}
	defer a.close()
	r := &brokerRun{w, w.kafkaCluster, a, map[string][]time.Duration{}}
	settled := make(chan struct{})
	group, running := errgroup.WithContext(ctx)
	group.Go(func() error { return a.follow(running, settled) })
	group.Go(func() error {
		defer close(settled)
		if err := w.burden(running, a, new(atomic.Int64), r.injectAll); err != nil {
			return err
		}
		return w.calm(running, a)
	})
	err = group.Wait()
	verdict := a.verdict()
	if err == nil {
		verdict, err = w.conclude(ctx, a)
	}
	tell(&verdict)
	err = errors.Join(err, r.report(), w.usedLibrary())
	fmt.Printf("e2e: brokers %d, records %d, lost %d, doubled %d, out of order %d\n",
		clusterBrokers, verdict.Records, verdict.Lost, verdict.Doubled, verdict.OutOfOrder)
	return err
}

func (r *brokerRun) injectAll(ctx context.Context) error {
	if _, err := r.awaitOutput(ctx); err != nil {
		return err
	}
	for n, kind := range r.world.brokerFaults {
		broker := r.kafka.nodes[(r.world.seed+uint64(n))%clusterBrokers]
		if isLoss(kind) {
			var err error
			if broker, err = r.kafka.brokerFor(ctx, kind); err != nil {
				return err
			}
		}
		say("fault %d of %d: %s, broker %d", n+1, len(r.world.brokerFaults), kind, broker.ID())
		if err := r.inject(ctx, kind, broker); err != nil {
			return fmt.Errorf("fault %d (%s): %w", n+1, kind, err)
		}
		if err := r.kafka.rebalance(ctx); err != nil {
			return err
		}
		if _, err := r.awaitOutput(ctx); err != nil {
			return fmt.Errorf("after fault %d (%s): %w", n+1, kind, err)
		}
	}
	return nil
}

// inject takes a broker out, measures how long output takes to resume without it, and restores it.
func (r *brokerRun) inject(ctx context.Context, kind string, b *kafkabroker.Broker) error {
	takeOut := func() error { return r.kafka.freeze(b) }
	restore := func(context.Context) error { return r.kafka.thaw(b) }
	switch kind {
	case faultRevoke:
		return errors.Join(r.kafka.revoke(ctx), pause(ctx, revokeFor), r.kafka.grant(ctx))
	case faultKill, loseStorage, loseElection, loseTransactions:
		takeOut, restore = b.Kill, b.Restart
	case faultRestart:
		takeOut, restore = b.Stop, b.Restart
	}
	began := time.Now()
	group, during := errgroup.WithContext(ctx)
	group.Go(takeOut) // a controlled shutdown moves the leaders before the process exits
	if kind == faultCrash {
		victim := append(slices.Clone(r.world.cluster.TaskManagers), r.world.server)[0]
		if err := errors.Join(victim.Kill(), victim.Restart(ctx)); err != nil {
			return errors.Join(err, group.Wait())
		}
	}
	group.Go(func() error {
		if err := r.kafka.awaitLeaderMove(during, b); err != nil {
			return err
		}
		moved := time.Since(began)
		waiting, resumed := context.WithCancel(during)
		defer resumed()
		group.Go(func() error { r.kafka.reportStuckCommits(waiting, began.Add(moved)); return nil })
		took, err := r.awaitOutput(during)
		if err == nil {
			r.resumed[kind] = append(r.resumed[kind], took.Round(metadataInterval))
			say("leaders moved after %.1f s; output resumed %.1f s later", moved.Seconds(), took.Seconds())
		}
		return err
	})
	if err := group.Wait(); err != nil {
		return err
	}
	if isLoss(kind) {
		if err := r.recoverWithoutBroker(ctx); err != nil {
			return err
		}
	}
	return restore(ctx)
}

// awaitOutput returns how long it takes until, for every input partition, a record produced from
// now on has committed output. No process is supervised: one that exits fails the run.
func (r *brokerRun) awaitOutput(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	r.audit.disturbed(true)
	ctx, cancel := context.WithTimeout(ctx, stall)
	defer cancel()
	for !r.audit.allPartitionsResumed() {
		if w := r.world; w.server.Ended() || slices.ContainsFunc(slices.Concat(w.cluster.JobManagers, w.cluster.TaskManagers), (*binary.Server).Ended) {
			return 0, errors.New("a weir process exited; see weir.log")
		}
		if err := pause(ctx, lookAgain); err != nil {
			return 0, fmt.Errorf("wait for output: %w", err)
		}
	}
	return time.Since(began), nil
}

// report prints the measurements and checks them against -resume-limit.
func (r *brokerRun) report() (err error) {
	for _, kind := range brokerFaultKinds {
		times := r.resumed[kind]
		if len(times) == 0 {
			continue
		}
		fmt.Printf("e2e: %s: from leader move to resumed output %v\n", kind, times)
		if limit := r.world.resumeLimit; limit > 0 && slices.Max(times) > limit {
			err = errors.Join(err, fmt.Errorf("%s: output took more than %v to resume", kind, limit))
		}
	}
	return err
}
