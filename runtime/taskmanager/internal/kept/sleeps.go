package kept

import (
	"math"
	"slices"

	"github.com/weir-run/weir/runtime/internal/inputlog"
)

// A run on its original clock can begin a sleep that it did not have at first. The replay gives that an
// entry at its due time, unless the job may then have been down, because deadlines wait for a backlog.

// outages are the periods that a catch-up has ended, as far as the entries show them.
type outages struct {
	periods [][2]int64 // in order
	seen    int64      // the time of the last entry that is not from a catch-up
}

func (o *outages) note(e *inputlog.Entry) {
	last := len(o.periods) - 1
	switch {
	case e.Flags&e.CatchUpFlag() == 0:
		o.seen = max(o.seen, e.Time())
	case last >= 0 && o.periods[last][0] == o.seen:
		o.periods[last][1] = max(o.periods[last][1], e.Time())
	default:
		o.periods = append(o.periods, [2]int64{o.seen, e.Time()})
	}
}

func (o *outages) contain(at int64) bool {
	return slices.ContainsFunc(o.periods, func(p [2]int64) bool { return p[0] < at && at <= p[1] })
}

// sleepsBy returns the time up to which sleeps precede the next entry, or math.MinInt64 if none do.
func (k *Replayer) sleepsBy() int64 {
	if !k.Scope.BackdatesRuns() || k.unordered || len(k.pending) == 0 {
		return math.MinInt64
	}
	return inputlog.EndOfRound(k.pending[0].round) - inputlog.RoundMillis
}

// addSleeps puts the entries of the next sleeps first, and reports whether it has looked for any.
func (k *Replayer) addSleeps() (looked bool, _ error) {
	if k.Executor.Timers.Due() > k.sleepsBy() || k.hasMessages() {
		return false, nil
	}
	firings, err := k.Executor.DueSleeps(k.sleepsBy())
	var entries []numbered
	for _, e := range firings {
		if e.Checkpoint = k.checkpoint; !k.outages.contain(e.Accepted) {
			entries = append(entries, numbered{e, unloggedSleep, inputlog.EndOfRound(e.Accepted)})
		}
	}
	k.pending = slices.Insert(k.pending, 0, entries...)
	k.Scope.Changed()
	return true, err
}
