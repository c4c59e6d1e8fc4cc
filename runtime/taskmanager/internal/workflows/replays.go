package workflows

import (
	"maps"

	"github.com/weir-run/weir/sdk/workflow"
)

const (
	// minSlots is the lowest limit of a replayGate. The highest is maxCalling.
	minSlots = 16
	// cheapEntries is the length below which a journal is replayed without a slot.
	cheapEntries = 4
	// minTurns is the number of turns for which a run keeps its slot, beyond those that it replayed.
	minTurns = 256
	// A run without a slot tries again after at least retryMillis, and retriesPerMilli runs do so in
	// each millisecond. maxDeferMillis after its call, it no longer needs a slot.
	retryMillis, retriesPerMilli, maxDeferMillis = 20, 8, 30_000
	// A run loses its slot after idleSweeps without input, because its call is probably held. Between
	// two sweeps, sweepMillis pass and the task handles all messages that were queued.
	idleSweeps, sweepMillis = 4, 25
)

// replayGate keeps runs that make one function call after another from evicting each other.
//
// Such runs advance in turns, so if the guest cannot cache all of them, each is evicted before its next
// step. A run therefore needs a slot to replay, and keeps it until its journal has doubled or it stops
// calling. The others sleep on their own timers, so the gate has no state that must survive a restart.
type replayGate struct {
	slots map[uint64]slot // by run ID
	limit int             // shrinks while runs with a slot are evicted, as large ones are
	retry int64           // the latest retry, in Scope.Steady times retriesPerMilli

	sweeps   int
	swept    int64 // Scope.Steady
	sweptEnd int   // the end of the queue at that time
}

type slot struct {
	until uint32 // a length of the journal
	sweep int    // of the last input
}

// replayDelay returns the milliseconds by which to postpone the turn of a run that is ready, or 0.
func (r *run) replayDelay() int64 {
	d, g, head := r.driver, &r.driver.replays, &r.machine.Run
	step := r.machine.ReplaysFor()
	if step == nil || !isCall(*step) || head.Entries < cheapEntries || d.Scope.Now-step.Since > maxDeferMillis ||
		head.Cancelled || len(r.resuming) > 0 || d.Scope.KeepsOrder() {
		return 0
	}
	now := d.Scope.Steady
	if now-g.swept >= sweepMillis && (d.Queue.Ready() == 0 || d.Queue.Position() >= g.sweptEnd) {
		g.sweep(now, d.Queue.End())
	}
	if _, evicted := g.slots[head.ID]; evicted {
		delete(g.slots, head.ID)
		g.limit = max(g.limit-1, minSlots)
	}
	if len(g.slots) < g.limit {
		g.slots[head.ID] = slot{until: 2*head.Entries + minTurns, sweep: g.sweeps}
		return 0
	}
	g.retry = max(g.retry+1, (now+retryMillis)*retriesPerMilli)
	return min(g.retry/retriesPerMilli-now, maxDeferMillis)
}

func (g *replayGate) sweep(now int64, end int) {
	before := len(g.slots)
	g.sweeps, g.swept, g.sweptEnd = g.sweeps+1, now, end
	maps.DeleteFunc(g.slots, func(_ uint64, s slot) bool { return g.sweeps-s.sweep > idleSweeps })
	g.limit = min(g.limit+before-len(g.slots), maxCalling)
}

// note renews or frees a run's slot after a batch.
func (g *replayGate) note(head *workflow.Run) {
	switch s, ok := g.slots[head.ID]; {
	case !ok:
	case isCalling(head) && head.Entries < s.until:
		g.slots[head.ID] = slot{until: s.until, sweep: g.sweeps}
	default:
		delete(g.slots, head.ID)
		g.limit = min(g.limit+1, maxCalling)
	}
}
