package jobmanager

import (
	"context"
	"fmt"
	"time"
)

// startGrace is how long resolving start offsets may take before a job is reported as waiting.
const startGrace = 5 * time.Second

// startGate keeps a job from being reported as running until a checkpoint holds the start and end
// offsets of its ingresses. Before that, a recovery would resolve "latest" again and skip records.
// The zero value is open. A copy may be used by another goroutine to wait.
type startGate struct {
	ingress string // an ingress whose offsets are missing; empty if the gate is open
	since   time.Time
	opened  chan struct{}
}

// update records an ingress whose offsets are not durable, or opens the gate if ingress is empty.
func (g *startGate) update(ingress string, now time.Time) {
	switch {
	case g.open() && ingress != "":
		g.since, g.opened = now, make(chan struct{})
	case !g.open() && ingress == "":
		close(g.opened)
	}
	g.ingress = ingress
}

func (g *startGate) open() bool { return g.ingress == "" }

// waiting returns what the job is waiting for, once that has taken longer than startGrace.
func (g *startGate) waiting(now time.Time) string {
	if g.open() || now.Sub(g.since) < startGrace {
		return ""
	}
	return fmt.Sprintf("the start and end offsets of ingress %s; check that all its partitions have a leader", g.ingress)
}

// await blocks until the gate opens or startGrace passes. It returns what the job still waits for.
func (g *startGate) await(ctx context.Context) string {
	if g.open() {
		return ""
	}
	select {
	case <-g.opened:
		return ""
	case <-time.After(startGrace):
	case <-ctx.Done():
	}
	return g.waiting(g.since.Add(startGrace))
}
