package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/tools/bench/feed"
	"github.com/weir-run/weir/internal/tools/bench/machine"
)

const (
	// busyRate is the updates a second that the goals of pauses and epochs are stated for, and busyTime how long they go on behind busyWarm:
	// long enough for a fold of the gigabyte to be under way.
	busyRate           = 300_000
	busyWarm, busyTime = 3 * time.Second, 20 * time.Second
	// busySpare is for how much longer there are updates: a quota begins with a second's worth, and the job runs on while it is set.
	busySpare = 5 * time.Second
	// busyEpochs is fixed, since nothing waits for these epochs: auto would cut one a second.
	busyEpochs = "10ms"
	// keptUp is the rate of a job that ends half a second further behind than it began. The goals say nothing of a slower one.
	keptUp = busyRate - busyRate*int64(time.Second/2)/int64(busyTime)
)

// updates measures pauses and epochs at busyRate, with a tenth of the keys first, for the ratio.
func (b *bench) updates(ctx context.Context) error {
	var epochs []float64
	counts := b.held >= stateGoalKeys
	for _, keys := range []int64{b.held / 10, b.held} {
		p, err := b.press(ctx, keys)
		if err != nil {
			return fmt.Errorf("%d keys at %d updates/s: %w", keys, busyRate, err)
		}
		name := fmt.Sprintf("updates: %d keys of %d bytes, %d updates/s, no output, epochs %s: ", keys, userBytes, busyRate, busyEpochs)
		b.add(name+"updates made", p.updates, "1/s", fmt.Sprint(">= ", keptUp))
		kept := p.updates >= float64(keptUp)
		b.add(name+"pause of a task, p99", p.pause, "ms", goalIf(kept && keys >= stateGoalKeys, "<= 1"))
		b.add(name+"epoch complete, p99", p.epoch, "ms", goalIf(kept && keys >= stateGoalKeys, "<= 25"))
		b.add(name+"epochs complete", p.epochs, "1/s", "")
		epochs, counts = append(epochs, p.epoch), counts && kept
	}
	b.add(fmt.Sprintf("updates: epoch complete, p99, %d keys against %d", b.held, b.held/10), epochs[1]/epochs[0], "", goalIf(counts, "<= 1.2"))
	return nil
}

// goalIf is a goal where it is stated for what was measured.
func goalIf(stated bool, goal string) string {
	if !stated {
		return ""
	}
	return goal
}

// press gives a job that keeps its counts to itself a record of each key, updates them at random, and then asks for counts. The topic
// is full beforehand, and a quota sets the pace: to write it meanwhile would take half of the machine, and the disk whenever the broker's pages are flushed.
func (b *bench) press(ctx context.Context, keys int64) (paced, error) {
	k, err := dial(b.kafka)
	if err != nil {
		return paced{}, err
	}
	defer k.Close()
	j := job{name: fmt.Sprint("updates-", keys), parallelism: 1, interval: busyEpochs, delivery: "exactly-once", kafka: true, function: "hoard"}
	s, err := b.fresh(ctx, k, j)
	if err != nil {
		return paced{}, err
	}
	defer b.end(s)
	records := keys + busyRate*int64((busyWarm+busyTime+busySpare)/time.Second)
	if err := k.Fill(ctx, j.in(), records, held(keys)); err != nil {
		return paced{}, err
	}
	machine.Quiet(ctx)
	if err := b.deploy(ctx, s, j); err != nil {
		return paced{}, err
	}
	if _, err := watch(ctx, s.PID(), keys, recordsIn(s)); err != nil {
		return paced{}, err
	}
	p, err := b.throttle(ctx, s, j)
	if err != nil {
		return paced{}, err
	}
	if err := k.ask(ctx, j.in()); err != nil {
		return paced{}, err
	}
	return p, k.verifyTally(ctx, j.out(), held(keys), records, paceKeys)
}

// throttle lets a job take busyRate records a second of those that wait, and tells what epochs took behind busyWarm.
func (b *bench) throttle(ctx context.Context, s *binary.Server, j job) (paced, error) {
	if _, err := s.Command(ctx, b.dir, "quota", "set", j.name, "--ingress", strconv.Itoa(busyRate*(1+keyDigits+feed.ValueBytes))); err != nil {
		return paced{}, err
	}
	pause(ctx, busyWarm)
	before, err := scrape(ctx, s)
	if err != nil {
		return paced{}, err
	}
	from := time.Now()
	pause(ctx, busyTime)
	after, err := scrape(ctx, s)
	if err != nil {
		return paced{}, err
	}
	return between(before, after, time.Since(from)), nil
}

// recordsIn is the progress of a job without output.
func recordsIn(s *binary.Server) func(context.Context) (int64, error) {
	return func(ctx context.Context) (int64, error) {
		now, err := scrape(ctx, s)
		return int64(now.sum(recordsTaken)), err
	}
}
