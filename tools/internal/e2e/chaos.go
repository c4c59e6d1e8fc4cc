package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/history"
)

const (
	chaosJobManagers  = 3
	chaosTaskManagers = 4
	// chaosParallelism is what three TaskManagers have slots for, so that the fourth may be away, and that at least three have tasks.
	chaosParallelism = 3 * taskManagerSlots
	// leastStorms have a kill, a cut, a stop and a wrong clock among them: on a slow machine they go on into the time without storms.
	leastStorms = 6
	// shortestChaos is room for them.
	shortestChaos = time.Minute
	// calmShare is which part of a run its end is, in which the cluster is left alone.
	calmShare = 5
)

// exitPanic is how a Go program ends that panics. Of weir's own codes it is that of a wrong usage, which is not met here.
const exitPanic = 2

var errPanic = errors.New("a process has ended with a panic: its log tells which one, and where")

// weathered is what a run of storms brought.
type weathered struct {
	storms, kills, stops, cuts int
	felt                       int                        // cuts that have held something back
	skews                      int                        // wrong clocks
	omitted                    int                        // storms, and parts of storms, that were drawn and cannot be made here
	silences                   map[string][]time.Duration // by kind of storm: how long nothing came
	failovers                  []time.Duration            // of storms that only kill: from the last kill until work went on
	fed                        atomic.Int64
	verdict                    history.Verdict
}

// weather runs the workload through storms, lets all come to rest, and judges. What it has seen is there also when it fails.
func (w *world) weather(ctx context.Context) (*weathered, error) {
	s := &weathered{silences: map[string][]time.Duration{}}
	a, err := w.openAudit()
	if err != nil {
		return s, err
	}
	defer a.close()
	settled := make(chan struct{})
	group, running := errgroup.WithContext(ctx)
	group.Go(func() error { return a.follow(running, settled) })
	work := func(deal func(context.Context) error) error {
		if err := w.burden(running, a, &s.fed, deal); err != nil {
			return err
		}
		return w.calm(running, a)
	}
	group.Go(func() error {
		defer close(settled)
		if !w.faultless {
			return work(func(ctx context.Context) error { return w.storms(ctx, a, s) })
		}
		return w.unchanged(running, func() error { return work(func(ctx context.Context) error { return w.tend(ctx, w.chaos) }) })
	})
	err = group.Wait()
	s.verdict = a.verdict()
	if err != nil {
		return s, err
	}
	if err := w.findLeader(ctx); err != nil {
		return s, err
	}
	s.verdict, err = w.conclude(ctx, a)
	return s, err
}

// storms has one storm after the other pass, each when work goes on after the one before, and then leaves the cluster alone.
func (w *world) storms(ctx context.Context, a *audit, s *weathered) error {
	for _, o := range w.machines.leftOut {
		say("left out of the plan: %v", o)
	}
	begun, drawn := time.Now(), newForecast(w.options)
	over := begun.Add(w.chaos - w.chaos/calmShare)
	for {
		next := drawn.next()
		if s.storms >= leastStorms && time.Now().Add(next.hold).After(over) {
			break
		}
		omitted, left := next.leaveOut(w.machines.leftOut)
		if omitted != "" {
			s.omitted++
			say("left out: %s", omitted)
		}
		if !left {
			continue
		}
		s.storms++
		say("storm %d: %v", s.storms, &next)
		if err := w.pass(ctx, &next, a, s); err != nil {
			return fmt.Errorf("storm %d, %v: %w", s.storms, &next, err)
		}
		took, silence := a.resumed()
		say("storm %d: work went on %v after its end, and nothing came for %v at most", s.storms, took.Round(time.Millisecond), silence.Round(time.Millisecond))
		s.silences[next.kind] = append(s.silences[next.kind], silence)
		if len(next.lasts) == 0 {
			s.failovers = append(s.failovers, took)
		}
		if err := w.tend(ctx, next.rest); err != nil {
			return err
		}
	}
	say("no more storms")
	return w.tend(ctx, max(w.chaos/calmShare, time.Until(begun.Add(w.chaos))))
}

// pass has one storm pass over the cluster, and returns when work goes on.
func (w *world) pass(ctx context.Context, next *storm, a *audit, s *weathered) error {
	if err := w.findLeader(ctx); err != nil {
		return err
	}
	leader, begun := w.server, time.Now()
	a.disturbed(true)
	for i := range next.lasts {
		next.lasts[i].turn = w.switchOf(ctx, &next.lasts[i], leader, s)
	}
	for i := range next.lasts { // only now: of two cuts the first may hold back all that the second would
		if err := next.lasts[i].turn(true); err != nil {
			return err
		}
	}
	for kills := next.kills; len(kills) > 0 || time.Since(begun) < next.hold; {
		if len(kills) > 0 && time.Since(begun) >= kills[0].at {
			s.kills++
			if err := w.process(kills[0].victim, leader).Kill(); err != nil {
				return err
			}
			a.disturbed(false)
			kills = kills[1:]
		}
		for i := range next.lasts {
			if err := next.lasts[i].flicker(time.Since(begun)); err != nil {
				return err
			}
		}
		if err := w.tend(ctx, lookAgain); err != nil {
			return err
		}
	}
	if err := w.mend(ctx, next.lasts, leader, s); err != nil {
		return err
	}
	if len(next.lasts) > 0 {
		a.disturbed(false)
	}
	return w.awaitWork(ctx, a)
}

// awaitWork waits until an input that was given after the storm has an effect.
func (w *world) awaitWork(ctx context.Context, a *audit) error {
	if err := w.tendUntil(ctx, func() bool { took, _ := a.resumed(); return took > 0 }); err != nil {
		return fmt.Errorf("no input that was given after it has an effect: %w", err)
	}
	return nil
}

// tend waits, and starts processes that have ended, killed or by themselves, as a supervisor does: again and again, since a
// process may refuse to start while a disk is full.
func (w *world) tend(ctx context.Context, d time.Duration) error {
	for until := time.Now().Add(d); ; {
		for _, p := range w.cluster.Servers() {
			if !p.Ended() {
				continue
			}
			if err := panicked(ctx, p); err != nil {
				return err
			}
			if err := p.Restart(ctx); err != nil && ctx.Err() == nil {
				say("a process does not start, and is tried again: %v", err)
			}
		}
		if err := pause(ctx, min(lookAgain, max(0, time.Until(until)))); err != nil || !time.Now().Before(until) {
			return err
		}
	}
}

// panicked returns an error when a process that has ended did so with a panic.
func panicked(ctx context.Context, p *binary.Server) error {
	end, err := p.Wait(ctx)
	if err == nil && end.ExitCode() == exitPanic {
		return errPanic
	}
	return err
}

// process is the one of a name, or the leader.
func (w *world) process(name string, leader *binary.Server) *binary.Server {
	for n, p := range w.cluster.JobManagers {
		if binary.JobManager.Name(n) == name {
			return p
		}
	}
	for n, p := range w.cluster.TaskManagers {
		if binary.TaskManager.Name(n) == name {
			return p
		}
	}
	if name == binary.ResourceManager.Name(0) {
		return w.cluster.ResourceManager
	}
	return leader
}
