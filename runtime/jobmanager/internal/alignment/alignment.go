// Package alignment decides how long a checkpoint's trigger waits for messages in flight to be
// processed. It has no I/O and no clock.
//
// Alignment runs in rounds, with ingresses and timers paused. In a round, each task processes the
// messages that it held at the start, and sends its waiting output. Alignment ends after a round in
// which no task had any. The ordinary barrier follows and stores whatever is left, so alignment
// affects the size of a checkpoint and never its correctness.
package alignment

import (
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// MaxRounds ends the alignment of a job that never drains, because of a cycle or requests. Each
	// round advances the messages by a function.
	MaxRounds = 8
	// maxRest caps the time for which ingresses run between two alignments. Without a rest, slow
	// alignments would follow each other and starve the ingresses.
	maxRest = time.Second
)

// Outcome is how a checkpoint was taken.
type Outcome string

// The outcomes, as the API shows them.
const (
	Unaligned Outcome = "unaligned"
	Aligned   Outcome = "aligned"
	Fallback  Outcome = "fallback"
)

// Result describes the alignment of one checkpoint.
type Result struct {
	Outcome Outcome
	Took    time.Duration // for which the ingresses were paused
}

// Next tells the caller what to do. The zero value means nothing.
type Next struct {
	Round   int       // start this round on all workers, if it is not 0
	Wake    time.Time // call Tick no later than this, if it is set
	Trigger bool      // alignment is over: trigger the checkpoint
}

// Machine aligns the checkpoints of one attempt. The zero value is ready for use.
type Machine struct {
	Result Result // valid after Next.Trigger

	trigger   uint64 // 0 if no checkpoint is waiting
	workers   int
	timeout   time.Duration
	round     int // 0 while resting
	done      map[string]bool
	busy      bool
	began     time.Time
	restUntil time.Time
}

// Begin starts to align a checkpoint. With a timeout of 0, it is triggered at once.
func (m *Machine) Begin(now time.Time, trigger uint64, workers int, timeout time.Duration) Next {
	m.trigger, m.workers, m.timeout, m.round = trigger, workers, timeout, 0
	if timeout == 0 {
		return m.Interrupt(now)
	}
	return m.Tick(now)
}

// Waiting reports whether a checkpoint has begun and is not triggered yet.
func (m *Machine) Waiting() bool { return m.trigger != 0 }

// Tick reports that time has passed.
func (m *Machine) Tick(now time.Time) Next {
	switch {
	case !m.Waiting():
		return Next{}
	case m.round == 0 && now.Before(m.restUntil):
		return Next{Wake: m.restUntil}
	case m.round == 0:
		m.began = now
		return m.nextRound()
	case now.Sub(m.began) < m.timeout:
		return Next{Wake: m.began.Add(m.timeout)}
	}
	return m.end(now, Fallback)
}

// Report handles a worker's response, and ignores a stale one.
func (m *Machine) Report(now time.Time, worker string, r *wire.Aligned) Next {
	if !m.Waiting() || m.round == 0 || r.Trigger != m.trigger || r.Round != m.round {
		return Next{}
	}
	m.done[worker], m.busy = true, m.busy || r.Busy
	switch {
	case r.Blocked:
		return m.end(now, Fallback)
	case len(m.done) < m.workers:
		return Next{}
	case m.busy && m.round < MaxRounds:
		return m.nextRound()
	}
	return m.end(now, Aligned)
}

// Interrupt triggers the waiting checkpoint, if there is one, without further alignment.
func (m *Machine) Interrupt(now time.Time) Next {
	if !m.Waiting() {
		return Next{}
	}
	return m.end(now, Unaligned)
}

func (m *Machine) nextRound() Next {
	m.round++
	m.done, m.busy = map[string]bool{}, false
	return Next{Round: m.round, Wake: m.began.Add(m.timeout)}
}

func (m *Machine) end(now time.Time, outcome Outcome) Next {
	m.trigger, m.Result = 0, Result{Outcome: outcome}
	if m.round > 0 {
		m.Result.Took = now.Sub(m.began)
	}
	m.restUntil = now.Add(min(m.Result.Took, maxRest))
	return Next{Trigger: true}
}
