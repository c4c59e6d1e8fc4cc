package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

// idleTime is how long jobs are watched that do nothing.
const idleTime = 10 * time.Second

// idle measures what jobs cost that have nothing to do: one, many, and many that have done something.
func (b *bench) idle(ctx context.Context) error {
	s, err := b.server(ctx, "idle", fmt.Sprintf("WEIR_SLOTS=%d", b.jobs))
	if err != nil {
		return err
	}
	defer b.end(s)
	many, err := b.crowd(ctx, s)
	if err != nil {
		return err
	}
	before, err := machine.Proportional(s.PID())
	if err != nil {
		return err
	}
	answers, err := b.callEach(ctx, s)
	if err != nil {
		return err
	}
	warm, err := machine.Proportional(s.PID()) // at once: a task at rest gives its instance back
	if err != nil {
		return err
	}
	b.add("idle: memory per instance that was called, with the state and the checkpoint of the call, shared pages counted once", (warm-before)/1e6/float64(b.jobs), "MB", "<= 0.2")
	b.add("idle: first call of a job to its answer, p99", answers.quantile(0.99), "ms", "<= 20")
	pause(ctx, 2*idleTime)
	rested, err := machine.Used(s.PID())
	if err != nil {
		return err
	}
	b.add("idle: memory per job that was called and rests, beyond that of one never called", (rested.Resident-many.Resident)/1e6/float64(b.jobs), "MB", "")
	return nil
}

func idleJob(i int) job {
	return job{name: fmt.Sprintf("idle-%d", i), parallelism: 1, interval: "auto"}
}

// callEach calls every idleJob once.
func (b *bench) callEach(ctx context.Context, s *binary.Server) (*timing, error) {
	answers := &timing{millis: make([]float64, b.jobs)}
	for i := range b.jobs {
		from := time.Now()
		if err := post(ctx, http.DefaultClient, s.DataPlane+idleJob(i).path("hit", "once"), "1"); err != nil {
			return nil, err
		}
		answers.millis[i] = time.Since(from).Seconds() * 1e3
	}
	slices.Sort(answers.millis)
	return answers, nil
}

// crowd deploys b.jobs that rest, and says what one and what all of them take in a process.
func (b *bench) crowd(ctx context.Context, s *binary.Server) (many machine.Usage, err error) {
	if b.jobs < 2 {
		return many, fmt.Errorf("-jobs %d: what a further job costs takes two or more", b.jobs)
	}
	var first machine.Usage
	for i := range b.jobs {
		if err := b.deploy(ctx, s, idleJob(i)); err != nil {
			return many, err
		}
		if i == 0 {
			if first, err = b.resting(ctx, s.PID(), "1 job", "<= 0.1", "<= 30"); err != nil {
				return many, err
			}
		}
	}
	if many, err = b.resting(ctx, s.PID(), fmt.Sprintf("%d jobs", b.jobs), idleTarget(b.jobs), ""); err != nil {
		return many, err
	}
	b.add("idle: memory per further job", (many.Resident-first.Resident)/1e6/float64(b.jobs-1), "MB", "<= 0.3")
	return many, nil
}

func (b *bench) resting(ctx context.Context, pid int, name, cpuTarget, memoryTarget string) (machine.Usage, error) {
	pause(ctx, idleTime) // what the deployment left behind settles
	before, err := machine.Used(pid)
	if err != nil {
		return machine.Usage{}, err
	}
	pause(ctx, idleTime)
	after, err := machine.Used(pid)
	if err != nil {
		return machine.Usage{}, err
	}
	b.add("idle: CPU with "+name, 100*(after.CPU-before.CPU)/idleTime.Seconds(), "% of a core", cpuTarget)
	b.add("idle: memory with "+name, after.Resident/1e6, "MB", memoryTarget)
	return after, nil
}

// idleTarget is the share of a core that so many jobs may take: the goal is stated for 50 and for 1,000.
func idleTarget(jobs int) string {
	if jobs <= 50 {
		return "<= 0.1"
	}
	return "<= 1"
}
