package main

import (
	"slices"
	"time"

	"github.com/weir-run/weir/internal/tools/e2e/history"
)

// recentInputs is how many inputs a latency is the median of: less than two seconds of a soak.
const recentInputs = 512

// latency measures how long it takes from when an input is given until the audit has its first effect. That includes the audit's
// own look at the inputs, and so is for comparing a run with itself.
type latency struct {
	given  map[numbered]time.Time // of inputs that have no effect yet
	recent [recentInputs]time.Duration
	count  int // of all that were measured
}

// numbered names an input.
type numbered struct {
	source uint16
	seq    uint32
}

// input tells of an input and when it was given.
func (l *latency) input(in history.Input, given time.Time) {
	if l.given == nil {
		l.given = map[numbered]time.Time{}
	}
	l.given[numbered{in.Source, in.Seq}] = given
}

// effect tells of an effect that was seen.
func (l *latency) effect(out history.Received, now time.Time) {
	of := numbered{out.Source, out.Seq}
	if given, first := l.given[of]; first && !out.HTTP {
		delete(l.given, of)
		l.recent[l.count%recentInputs] = now.Sub(given)
		l.count++
	}
}

// median is that of the recent inputs, and 0 before the first.
func (l *latency) median() time.Duration {
	if l.count == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(l.recent[:min(l.count, recentInputs)]))
	return sorted[len(sorted)/2]
}

// latency is how long the last inputs took.
func (a *audit) latency() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.delay.median()
}
