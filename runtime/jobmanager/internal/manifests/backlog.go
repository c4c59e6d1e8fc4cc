package manifests

import (
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// backlogFactor times the number of deltas that starts a join slows checkpoints. A healthy share
	// reaches 4 times: the inputs of maxJoins joins, and the deltas since.
	backlogFactor = 6
	// The gap between checkpoints starts at firstGap, and doubles with every doubleEvery further
	// deltas. It stops at maxGap, so that requests are answered even if compaction keeps failing.
	firstGap    = 20 * time.Millisecond
	doubleEvery = 8
	maxGap      = 5 * time.Second
	// sweepsBehind is how many sweeps may become due during one before checkpoints slow down.
	sweepsBehind = 16
	// maxSweepGap is lower than maxGap, because garbage does not prolong a recovery.
	maxSweepGap = time.Second
)

// Backlog says how far checkpoints must slow down because files accumulate. The zero value means
// not at all.
type Backlog struct {
	Gap    time.Duration // the shortest time between checkpoints
	Reason string
}

func gapAfter(doublings int, most time.Duration) time.Duration {
	return min(firstGap<<min(doublings, 16), most)
}

func (p *Compactor) backlogLimit() int {
	return backlogFactor * checkpoint.Share{Of: len(p.shares)}.MaxDeltas()
}

// Backlog returns the backlog of the share with the most deltas. The inputs of a fold do not count:
// they do not grow, and a large state takes minutes to fold.
func (p *Compactor) Backlog(m *checkpoint.Manifest) (b Backlog) {
	most := p.backlogLimit()
	if len(m.Deltas) <= most {
		return b
	}
	for i, deltas := range p.divide(m.Deltas) {
		if len(deltas) <= most {
			continue
		}
		for _, c := range p.of(i) {
			if !c.merge || c.finished() {
				deltas = slices.DeleteFunc(slices.Clone(deltas), c.replaces)
			}
		}
		if len(deltas) <= most {
			continue
		}
		most = len(deltas)
		worker := p.shares[i].worker
		b.Gap = gapAfter((most-p.backlogLimit())/doubleEvery, maxGap)
		b.Reason = fmt.Sprintf("checkpoints are at least %v apart because %d deltas of taskmanager %s await compaction", b.Gap, most, worker)
		if cause := p.retries[worker].cause; cause != "" {
			b.Reason += ": " + cause
		}
	}
	return b
}

// Backlog returns the backlog of a sweep that deletes files more slowly than checkpoints write them.
func (s *Sweeper) Backlog() Backlog {
	behind := max(s.epochs/sweepEvery, min(s.files/sweepFiles, s.epochs/minSweepEpochs)) - sweepsBehind
	if behind < 0 || !s.sweeping.Load() {
		return Backlog{}
	}
	gap := gapAfter(behind, maxSweepGap)
	return Backlog{gap, fmt.Sprintf("checkpoints are at least %v apart because the deletion of old files is %d checkpoints behind", gap, s.epochs)}
}
