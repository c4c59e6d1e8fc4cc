package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const (
	// steadyFrom and steadyTo are the part of a run that is measured: when nearly every key is there, before the drain.
	steadyFrom = 0.5
	steadyTo   = 0.95
	// stall is how long output may stand still before a run is given up.
	stall = 60 * time.Second
	// look is the interval between two samples of a run's progress.
	look = 50 * time.Millisecond
	// completed counts the epochs of a job that were committed.
	completed = "weir_checkpoint_numberOfCompletedCheckpoints_total"
)

// drain is one way to drain a topic.
type drain struct{ name, delivery, guest, text, target string }

// drains are the keyed counter under both guarantees and with both guests. Exactly-once may make 15 % fewer.
var drains = []drain{
	{"alo", "at-least-once", goGuest, "at-least-once", ">= 1500000"},
	{"eo", "exactly-once", goGuest, "exactly-once", ">= 1275000"},
	{"alo-c", "at-least-once", cGuest, "at-least-once, guest in C", ">= 2000000"},
	{"eo-c", "exactly-once", cGuest, "exactly-once, guest in C", ">= 1700000"},
}

// throughput drains a full topic through each of drains, with a job's default parallelism.
func (b *bench) throughput(ctx context.Context) error {
	atLeastOnce := 0.0 // of the same guest
	for _, run := range drains {
		j := job{name: "drain-" + run.name, parallelism: 1, interval: "auto", delivery: run.delivery, kafka: true, guest: run.guest}
		others := machine.OthersShare()
		found, err := b.fillAndDrain(ctx, j, uniform(b.keys))
		if err != nil {
			return fmt.Errorf("%s: %w", run.text, err)
		}
		b.add("kafka to kafka: records per CPU-second of weir, "+run.text, found.perCPU, "1/s", run.target)
		b.add("kafka to kafka: records per second, broker on the same machine, "+run.text, found.perSecond, "1/s", "")
		b.add("kafka to kafka: memory of the process, "+run.text, found.resident/1e6, "MB", "")
		b.add("kafka to kafka: "+othersTook+", "+run.text, others(), "%", "")
		if run.delivery == "at-least-once" {
			atLeastOnce = found.perCPU
		} else {
			b.add("kafka to kafka: records per CPU-second against at-least-once, "+run.text, found.perCPU/atLeastOnce, "", ">= 0.85")
		}
	}
	return nil
}

// drained is what one run over a full topic found, in its steady part.
type drained struct {
	perCPU    float64 // records per CPU-second of weir
	perSecond float64 // records
	resident  float64 // bytes, at the end
}

// fillAndDrain makes both topics, fills one and drains it.
func (b *bench) fillAndDrain(ctx context.Context, j job, next func() []byte) (drained, error) {
	k, err := b.filled(ctx, j.in(), next)
	if err != nil {
		return drained{}, err
	}
	defer k.Close()
	found, err := b.drain(ctx, k, j)
	if err != nil {
		return drained{}, err
	}
	return found, k.drop(ctx, j.in())
}

// drain runs a job that answers each of the b.records of its topic, and checks the answers.
func (b *bench) drain(ctx context.Context, k *topics, j job) (drained, error) {
	return b.drainBeside(ctx, k, j, func(context.Context, *binary.Server) error { return nil })
}

// drainBeside is drain with something else that goes on until the context is done, which it is with the last answer.
func (b *bench) drainBeside(ctx context.Context, k *topics, j job, beside func(context.Context, *binary.Server) error) (drained, error) {
	if err := k.recreate(ctx, j.out()); err != nil {
		return drained{}, err
	}
	machine.Quiet(ctx)
	s, err := b.server(ctx, j.name, j.env...)
	if err != nil {
		return drained{}, err
	}
	defer b.end(s)
	if err := b.deploy(ctx, s, j); err != nil {
		return drained{}, err
	}
	meanwhile, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- beside(meanwhile, s) }()
	found, err := b.timeDrain(ctx, s, func(ctx context.Context) (int64, error) { return k.Committed(ctx, j.out()) })
	stop()
	if err := errors.Join(err, <-ended); err != nil {
		return drained{}, err
	}
	if err := k.verify(ctx, j.out(), b.records); err != nil {
		return drained{}, err
	}
	return found, k.drop(ctx, j.out())
}

// timeDrain measures until progress has reached b.records.
func (b *bench) timeDrain(ctx context.Context, s *binary.Server, progress func(context.Context) (int64, error)) (drained, error) {
	points, err := watch(ctx, s.PID(), b.records, progress)
	if err != nil {
		return drained{}, err
	}
	end, err := machine.Used(s.PID())
	if err != nil {
		return drained{}, err
	}
	from, to := at(points, steadyFrom), at(points, steadyTo)
	records := float64(to.done - from.done)
	return drained{
		perCPU:    records / (to.cpu - from.cpu),
		perSecond: records / to.at.Sub(from.at).Seconds(),
		resident:  end.Resident,
	}, nil
}

// point is how far a run was at one time.
type point struct {
	at   time.Time
	done int64
	cpu  float64
}

// watch looks at the progress and at the process until all records are done.
func watch(ctx context.Context, pid int, records int64, progress func(context.Context) (int64, error)) ([]point, error) {
	var points []point
	moved := time.Now()
	for {
		done, err := progress(ctx)
		if err != nil {
			return nil, err
		}
		u, err := machine.Used(pid)
		if err != nil {
			return nil, err
		}
		if len(points) == 0 || points[len(points)-1].done != done {
			moved = time.Now()
		}
		points = append(points, point{time.Now(), done, u.CPU})
		if done >= records {
			return points, nil
		}
		if time.Since(moved) > stall {
			return nil, fmt.Errorf("progress stands still at %d of %d records", done, records)
		}
		pause(ctx, look)
	}
}

// at is the first point with that part of all records.
func at(points []point, part float64) point {
	last := points[len(points)-1]
	for _, p := range points {
		if float64(p.done) >= part*float64(last.done) {
			return p
		}
	}
	return last
}
