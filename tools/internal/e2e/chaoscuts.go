package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/tools/internal/e2e/network"
)

// neverIdle are the cuts across which somebody gives signs of life. A TaskManager without tasks has nothing to say to Kafka, or to another one.
var neverIdle = []string{cutTask, cutLeader, cutResources, cutFromEtcd}

// stopping gives what says whether cuts have held something back in some directions, from this call on.
func (m *machines) stopping(directions []network.Direction) func() bool {
	count := func() (n int) {
		for _, d := range directions {
			n += m.network.Stopped(d)
		}
		return n
	}
	before := count()
	return func() bool { return count() > before }
}

// mend ends what lasts in a storm. A steady cut that has to have an effect ends last, and not before it has had it: kills, and whatever else
// lasted, may have put that off, and so may a slow machine.
func (w *world) mend(ctx context.Context, lasts []lasting, leader *binary.Server, s *weathered) error {
	proven := slices.IndexFunc(lasts, func(l lasting) bool { return l.flap == 0 && slices.Contains(neverIdle, l.kind) })
	for i := range lasts {
		if i == proven {
			continue
		}
		if err := lasts[i].turn(false); err != nil {
			return err
		}
	}
	if proven >= 0 {
		if err := w.awaitEffect(ctx, &lasts[proven], leader); err != nil {
			return err
		}
		if err := lasts[proven].turn(false); err != nil {
			return err
		}
	}
	for i := range lasts {
		if lasts[i].felt != nil && lasts[i].felt() {
			s.felt++
		}
	}
	return nil
}

// awaitEffect waits until a cut has held something back, and, if it parts a JobManager from etcd, until another one leads.
func (w *world) awaitEffect(ctx context.Context, cut *lasting, leader *binary.Server) error {
	if err := w.tendUntil(ctx, cut.felt); err != nil {
		return fmt.Errorf("the cut has held nothing back: %w", err)
	}
	if !w.partsFromEtcd(cut) {
		return nil
	}
	victim, next := w.process(cut.victim, leader), -1
	err := w.tendUntil(ctx, func() bool {
		next = slices.IndexFunc(w.cluster.JobManagers, func(jm *binary.Server) bool { return jm != victim && leads(ctx, jm) })
		return next >= 0
	})
	if err != nil {
		return fmt.Errorf("no JobManager leads but the one that is cut off from etcd: %w", err)
	}
	say("%s is cut off from etcd, and %s leads", binary.JobManager.Name(slices.Index(w.cluster.JobManagers, victim)), binary.JobManager.Name(next))
	return nil
}

// partsFromEtcd says whether a cut leaves a JobManager no way to renew its lease. Through one that leaves a way whole, renewals may still arrive.
func (w *world) partsFromEtcd(cut *lasting) bool {
	return w.election == byEtcd && cut.way == bothWays && (cut.kind == cutFromEtcd || cut.kind == cutLeader)
}

// tendUntil is tend until something is so, for no longer than any recovery takes.
func (w *world) tendUntil(ctx context.Context, is func() bool) error {
	for begun := time.Now(); !is(); {
		if time.Since(begun) > stall {
			return fmt.Errorf("that was waited for %v", stall)
		}
		if err := w.tend(ctx, lookAgain); err != nil {
			return err
		}
	}
	return nil
}
