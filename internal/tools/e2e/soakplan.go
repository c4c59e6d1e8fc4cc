package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

const (
	// betweenKills is the length of a round, which has one kill: a recovery, samples in peace behind it, and in every second round
	// another blow. A run has leastRounds, which are room for every kind, and shorter ones if need be.
	betweenKills = time.Minute
	leastRounds  = 8
	// shortestWidth is how long another parallelism lasts at least: some epochs. All samples in peace are of the first one.
	shortestWidth, widthSpread = 2 * time.Second, 6 * time.Second
	// shortestStop is longer than every session but a transaction: a TaskManager is lost after 5 s, a broker after 9 s, and a
	// client gives a request up after 10 s. The spread lets a stop end in any phase of what follows.
	shortestStop, stopSpread = 11 * time.Second, 8 * time.Second
	// longStop is longer than the transactions of a lane may be open, which is a minute; one stop in longStopOneIn is as long, from
	// firstLongStop on, and none in a run of less than longStopFrom, which would be over.
	longStop      = 70 * time.Second
	longStopOneIn = 4
	firstLongStop = 2
	longStopFrom  = 10 * time.Minute
	// lullFor is how long a lull lasts. A server looks for tasks at rest every 5 s: the second look finds them, and the third gives their memory back.
	lullFor = 20 * time.Second
	// lullsFrom is the shortest run that has lulls: its second half has 14, and growth.LeastRests have to be sampled.
	lullsFrom = 56 * time.Minute
)

// The blows that a soak deals.
const (
	killServer   = "kill weir"
	killInCommit = "kill weir twice, the second time in a commit"
	killBoth     = "kill weir and the broker"
	killBroker   = "kill the broker"
	stopServer   = "stop weir and let it go on"
	stopBroker   = "stop the broker and let it go on"
	otherWidth   = "change the parallelism, and back"
	otherVersion = "deploy another version"
	// lull is no harm: what the server still holds at its end is not the work's of the moment.
	lull = "no input and no request"
)

// killers end the process of the server, which everything else leaves alive.
var (
	killers = []string{killServer, killInCommit, killBoth}
	mild    = []string{killBroker, stopServer, stopBroker, otherWidth, otherVersion}
	// deathless end no process at all.
	deathless = mild[1:]
)

// blow is one thing that happens to the world.
type blow struct {
	at    time.Duration // since the run began
	kind  string
	fault               // of the kinds that kill
	stop  time.Duration // of the kinds that stop; of another parallelism, how long it lasts
	width int           // that parallelism
}

// soakRounds are the times and kinds of the blows: a kill in the first quarter of each round, and in every second round something else
// in the second quarter. The server is killed in the first half of the run, and the broker in the second: there the server lives long
// enough for a leak to show, also one of its recoveries, and the other rounds have a lull.
func soakRounds(duration time.Duration, random *rand.Rand) (blows []blow) {
	rounds := max(leastRounds, int(duration/betweenKills))
	quarter := duration / time.Duration(4*rounds)
	within := func(n int) time.Duration {
		return time.Duration(n)*quarter + time.Duration(random.Int64N(int64(quarter)))
	}
	deadly, other := bag{random: random, kinds: killers}, bag{random: random, kinds: deathless}
	for i := range rounds {
		kind := killBroker
		if i < rounds/2 {
			kind = deadly.draw()
		}
		blows = append(blows, blow{at: within(4 * i), kind: kind})
		if i%2 == 0 {
			blows = append(blows, blow{at: within(4*i + 1), kind: other.draw()})
		} else if i >= rounds/2 && duration >= lullsFrom {
			blows = append(blows, blow{at: within(4*i + 1), kind: lull})
		}
	}
	return blows
}

// soakPlan draws the blows of a run.
func soakPlan(duration time.Duration, random *rand.Rand) []blow {
	blows, stops := soakRounds(duration, random), 0
	for i := range blows {
		b := &blows[i]
		switch b.kind {
		case killServer:
			b.worker = true
		case killInCommit:
			b.worker, b.failpoint, b.hit = true, failpoints[random.IntN(len(failpoints))], 1+random.IntN(maxHits)
		case killBoth:
			b.worker, b.broker = true, true
		case killBroker:
			b.broker = true
		case stopServer, stopBroker:
			b.stop = shortestStop + time.Duration(random.Int64N(int64(stopSpread)))
			if stops++; stops%longStopOneIn == firstLongStop && duration >= longStopFrom {
				b.stop = longStop
			}
		case otherWidth:
			for b.width = firstParallelism; b.width == firstParallelism; {
				b.width = 1 + random.IntN(inputPartitions)
			}
			b.stop = shortestWidth + time.Duration(random.Int64N(int64(widthSpread)))
		}
	}
	return blows
}

// bag gives every kind once before it gives one again, in a random order.
type bag struct {
	random *rand.Rand
	kinds  []string
	left   []int
}

func (b *bag) draw() string {
	if len(b.left) == 0 {
		b.left = b.random.Perm(len(b.kinds))
	}
	kind := b.kinds[b.left[0]]
	b.left = b.left[1:]
	return kind
}

// deal makes one blow.
func (w *world) deal(ctx context.Context, b *blow, s *soaked) error {
	switch b.kind {
	case lull:
		return w.rest(ctx, s)
	case stopServer:
		return w.interrupt(ctx, b.stop, func(s syscall.Signal) error { return syscall.Kill(w.server.PID(), s) })
	case stopBroker:
		return w.interrupt(ctx, b.stop, func(s syscall.Signal) error {
			if s == syscall.SIGSTOP {
				return w.broker.Pause()
			}
			return w.broker.Resume()
		})
	case otherWidth:
		s.rescales++
		if err := w.rescale(ctx, b.width); err != nil {
			return err
		}
		if err := pause(ctx, b.stop); err != nil {
			return err
		}
		return w.rescale(ctx, firstParallelism)
	case otherVersion:
		return w.upgrade(ctx)
	}
	return w.strikeOnce(ctx, &b.fault, &s.tally)
}

// rest makes a lull, and has a sample taken at its end.
func (w *world) rest(ctx context.Context, s *soaked) error {
	w.lull.Store(true)
	defer w.lull.Store(false)
	if err := pause(ctx, lullFor); err != nil {
		return err
	}
	select {
	case s.rested <- struct{}{}: // it is taken now
	case <-ctx.Done():
		return ctx.Err()
	}
	return pause(ctx, sampleEvery)
}

// interrupt stops a process for a while.
func (w *world) interrupt(ctx context.Context, d time.Duration, signal func(syscall.Signal) error) error {
	if err := signal(syscall.SIGSTOP); err != nil {
		return fmt.Errorf("stop a process: %w", err)
	}
	waited := pause(ctx, d)
	if err := signal(syscall.SIGCONT); err != nil {
		return fmt.Errorf("let a process go on: %w", err)
	}
	return waited
}

// upgrade deploys the other build of the same functions.
func (w *world) upgrade(ctx context.Context) error {
	w.version = 1 - w.version
	module, err := os.ReadFile(w.guest(w.version))
	if err != nil {
		return fmt.Errorf("read version %d: %w", w.version, err)
	}
	if err := os.WriteFile(filepath.Join(w.job(), guestFile), module, 0o600); err != nil {
		return fmt.Errorf("write version %d: %w", w.version, err)
	}
	if err := w.waitRunning(ctx); err != nil {
		return err
	}
	return w.deploy(ctx)
}
