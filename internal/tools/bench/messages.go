package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/tools/bench/machine"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const (
	// messagesInFlight fill the batches of two tasks many times over.
	messagesInFlight = 10_000
	// passWarm lets nearly every key be there, and passTime is measured behind it.
	passWarm = 10 * time.Second
	passTime = 10 * time.Second
)

// twoHosts are what a job of two tasks is spread over.
var twoHosts = roles{jobManagers: 1, taskManagers: 2, slots: 1}

// messages has functions with state send messages to one another: in one process, and between two.
func (b *bench) messages(ctx context.Context) error {
	k, err := dial(b.kafka)
	if err != nil {
		return err
	}
	defer k.Close()
	for i, guest := range []struct{ file, name string }{{goGuest, "Go guest"}, {cGuest, "guest in C"}} {
		for _, apart := range []bool{false, true} {
			where, target := "in one process", ">= 3000000"
			if apart {
				where, target = "between two processes", ">= 1500000"
			}
			j := job{name: fmt.Sprintf("messages-%d-%t", i, apart), parallelism: 2, interval: "auto", delivery: "exactly-once", kafka: true, function: "pass", guest: guest.file}
			passed, err := b.passed(ctx, k, j, apart)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", where, guest.name, err)
			}
			name := fmt.Sprintf("messages between functions %s, %s, per ", where, guest.name)
			b.add(name+"CPU-second", passed.perCPU, "1/s", target)
			b.add(name+"second", passed.perSecond, "1/s", "")
		}
	}
	return nil
}

// passed starts messages that go from key to key for ever, and counts them for a while.
func (b *bench) passed(ctx context.Context, k *topics, j job, apart bool) (found struct{ perCPU, perSecond float64 }, err error) {
	for _, topic := range []string{j.in(), j.out()} {
		if err := k.recreate(ctx, topic); err != nil {
			return found, err
		}
	}
	var all []*binary.Server
	if apart {
		c, failed := b.cluster(ctx, j.name, twoHosts)
		defer func() { err = errors.Join(err, c.kill()) }()
		if failed == nil {
			_, failed = c.leader(ctx)
		}
		if failed != nil {
			return found, failed
		}
		all = append(c.jobs, c.tasks...)
	} else {
		s, err := b.server(ctx, j.name)
		if err != nil {
			return found, err
		}
		defer b.end(s)
		all = []*binary.Server{s}
	}
	if err := b.deploy(ctx, all[0], j); err != nil {
		return found, err
	}
	if err := k.Fill(ctx, j.in(), messagesInFlight, uniform(b.keys)); err != nil {
		return found, err
	}
	pause(ctx, passWarm)
	calls, cpu, from, err := spent(ctx, all, j)
	if err != nil {
		return found, err
	}
	pause(ctx, passTime)
	callsAfter, cpuAfter, to, err := spent(ctx, all, j)
	found.perCPU, found.perSecond = (callsAfter-calls)/(cpuAfter-cpu), (callsAfter-calls)/to.Sub(from).Seconds()
	return found, err
}

// spent is how many messages functions got so far, and the CPU-seconds of all processes.
func spent(ctx context.Context, all []*binary.Server, j job) (calls, cpu float64, at time.Time, err error) {
	var view jobmanager.JobView
	if err := all[0].Get(ctx, "/v1/jobs/"+j.name, &view); err != nil {
		return 0, 0, at, err
	}
	if view.DeadLetters > 0 || view.Restarts > 0 {
		return 0, 0, at, fmt.Errorf("%d messages were given up, and %d attempts", view.DeadLetters, view.Restarts)
	}
	at = time.Now()
	for _, s := range all {
		used, err := machine.Used(s.PID())
		if err != nil {
			return 0, 0, at, err
		}
		cpu += used.CPU
	}
	return float64(view.Invocations), cpu, at, nil
}
