package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/tools/bench/machine"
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
	many, err := b.crowd(ctx, s, s.PID(), idleJob, "")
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

// idleCluster measures what idle jobs cost a TaskManager that is a process of its own.
func (b *bench) idleCluster(ctx context.Context) (err error) {
	c, err := b.cluster(ctx, "idle-cluster", roles{jobManagers: 1, taskManagers: 1, slots: b.jobs})
	defer func() { err = errors.Join(err, c.kill()) }()
	if err != nil {
		return err
	}
	leads, err := c.leader(ctx)
	if err != nil {
		return err
	}
	const where = " in a TaskManager"
	if _, err := b.crowd(ctx, leads, c.tasks[0].PID(), idleJob, where); err != nil {
		return err
	}
	answers, err := b.callEach(ctx, c.tasks[0])
	if err != nil {
		return err
	}
	b.add("idle: first call of a job"+where+" to its answer, p99", answers.quantile(0.99), "ms", "<= 20")
	return nil
}

const withTopics = " with topics"

// idleKafka measures what jobs cost that read a topic and write to one exactly once, when no record comes.
func (b *bench) idleKafka(ctx context.Context) error {
	s, err := b.server(ctx, "idle-kafka", fmt.Sprintf("WEIR_SLOTS=%d", b.jobs))
	if err != nil {
		return err
	}
	defer b.end(s)
	k, err := dial(b.kafka)
	if err != nil {
		return err
	}
	defer k.Close()
	idler := func(i int) job {
		return job{name: fmt.Sprintf("idle-kafka-%d", i), parallelism: 1, interval: "auto", delivery: "exactly-once", kafka: true}
	}
	for i := range b.jobs {
		if err := errors.Join(k.recreate(ctx, idler(i).in()), k.recreate(ctx, idler(i).out())); err != nil {
			return err
		}
	}
	_, err = b.crowd(ctx, s, s.PID(), idler, withTopics)
	return err
}

// crowd deploys b.jobs that rest, and says what one and what all of them take in a process.
func (b *bench) crowd(ctx context.Context, s *binary.Server, pid int, idler func(i int) job, kind string) (many machine.Usage, err error) {
	if b.jobs < 2 {
		return many, fmt.Errorf("-jobs %d: what a further job costs takes two or more", b.jobs)
	}
	one, all, memory := "<= 0.1", idleTarget(b.jobs), "<= 30"
	if kind != "" { // these goals are stated for a server whose jobs have no Kafka
		one, memory = "", ""
	}
	if kind == withTopics {
		all = ""
	}
	var first machine.Usage
	for i := range b.jobs {
		if err := b.deploy(ctx, s, idler(i)); err != nil {
			return many, err
		}
		if i == 0 {
			if first, err = b.resting(ctx, pid, "1 job"+kind, one, memory); err != nil {
				return many, err
			}
		}
	}
	if many, err = b.resting(ctx, pid, fmt.Sprintf("%d jobs%s", b.jobs, kind), all, ""); err != nil {
		return many, err
	}
	b.add("idle: memory per further job"+kind, (many.Resident-first.Resident)/1e6/float64(b.jobs-1), "MB", "<= 0.3")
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
