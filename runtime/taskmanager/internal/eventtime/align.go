package eventtime

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/planted"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// driftRecords is how many records a partition may deliver beyond maxDrift before it pauses. The
	// watermark moves once per checkpoint, so without this allowance a backfill of sparse data would
	// need a checkpoint for every few records.
	driftRecords = 50_000
	// adaptiveRecords is that allowance without maxDrift.
	adaptiveRecords = 10_000
	// driftEpochs is the adaptive drift, as a multiple of the watermark's advance per checkpoint. A
	// limit is up to two checkpoints old, so a lower value would slow down all partitions.
	driftEpochs = 3
	// backlogRecords is the lag from which other partitions wait for the slowest one.
	backlogRecords = 2000
	// recordBytes is the size of a usual record. For adaptiveRecords and backlogRecords, a larger one
	// counts as several, because a job may have to keep it whole.
	recordBytes = 512
	// startMillis is how long a partition whose end is unknown is assumed to have a backlog.
	startMillis = 1000
)

// alignment pauses the partitions that are far ahead of the job, whose windows would stay open.
//
// Without maxDrift it is adaptive. Partitions then pause only while the slowest one has a backlog
// or is about to time out, so the wait always ends. If the drift limits the throughput, it grows
// with each checkpoint.
type alignment struct {
	pauser        router.Pauser // nil if only the whole ingress can pause
	adaptive      bool
	rationed      bool // see Clock.Ration
	held, loading bool // see SetOrder

	watermark   int64  // of the job, at the last checkpoint
	advance     int64  // of that watermark, in that checkpoint
	slowest     string // the partition that it waits for
	quiet       int64  // that partition's timeout, if the others wait for nothing else
	driftLimit  int64  // watermark above which a partition is too far ahead
	paused      int    // number of paused partitions
	newlyPaused bool   // in the open epoch
}

// SetOrder says whether the ingress waits for another one, and whether others wait for its next
// records. A held ingress does not become idle. A loading one never pauses, because the watermark
// stands still until it is loaded. s may be nil.
func (s *Source) SetOrder(held, loading bool) {
	if s != nil {
		s.held, s.loading = held, loading
	}
}

// weigh notes the size of a fetch's records.
func (p *partition) weigh(records []router.Record) {
	if len(records) == 0 {
		return
	}
	size := 0
	for i := range records {
		size += len(records[i].Key) + len(records[i].Value)
	}
	p.weight = max(size/len(records)/recordBytes, 1)
}

// limitDrift counts the records of a fetch, and pauses their partition if it is too far ahead.
func (s *Source) limitDrift(p *partition) {
	// Before the first watermark, the slowest partition is just one that had not been read yet.
	if s.loading || !s.tooFarAhead(p) || s.awaited(p) && s.watermark != functions.NoWatermark {
		return
	}
	allowance, weight := driftRecords, 1
	if s.adaptive {
		allowance, weight = adaptiveRecords, p.weight
	}
	p.ahead += p.seen * weight
	if (s.rationed || p.ahead >= planted.Limit(allowance, 3)) && !p.paused {
		s.pause(p, true)
		s.paused, s.newlyPaused = s.paused+1, true
	}
}

// awaited reports whether p is the partition that sets the pace, which adaptive alignment never pauses.
func (s *Source) awaited(p *partition) bool { return s.adaptive && !s.rationed && p.name == s.slowest }

// tooFarAhead reports whether p should wait for the slowest partition. Only a backfill waits for a
// timeout: a partition that keeps up, or is within the timeout of the present, adds no more state
// than it does in any live job, and its records should not be delayed.
func (s *Source) tooFarAhead(p *partition) bool {
	live := s.quiet > 0 && (!s.hasBacklog(p) || p.newest() >= s.now-s.quiet)
	return p.watermark > s.driftLimit && !live
}

func (s *Source) pause(p *partition, paused bool) {
	if p.paused = paused; s.pauser != nil {
		s.pauser.Pause(p.id, paused)
	}
}

// Paused reports whether the task must not poll the ingress, which cannot pause single partitions
// and has none that the watermark is waiting for. s may be nil.
func (s *Source) Paused() bool {
	if s == nil || s.paused == 0 || s.pauser != nil {
		return false
	}
	ahead := false
	for _, p := range s.partitions {
		if !p.ended && !p.idle && p.watermark <= s.driftLimit {
			return false
		}
		ahead = ahead || p.paused && !p.ended
	}
	return ahead
}

// align moves the drift limit, and resumes the partitions that are within it.
func (s *Source) align(committed *checkpoint.EventTime) {
	watermark, advance := committed.Input, int64(0)
	if committed.Proposed != nil {
		watermark = *committed.Proposed
	}
	if s.watermark != functions.NoWatermark {
		advance = max(watermark-s.watermark, 0)
	}
	s.quiet = 0
	switch drift := s.spec.Watermark.MaxDrift; {
	case s.rationed:
		s.driftLimit = watermark
	case drift > 0:
		s.driftLimit = watermark + drift.Milliseconds()
	case s.adaptive && (committed.Backlog || committed.Quiet > 0):
		s.driftLimit, s.quiet = watermark+driftEpochs*max(advance, s.advance), committed.Quiet
	default:
		s.driftLimit = never
	}
	s.watermark, s.advance, s.slowest = watermark, advance, committed.Slowest
	for _, p := range s.partitions {
		if s.tooFarAhead(p) && !s.awaited(p) {
			if s.rationed {
				s.limitDrift(p)
			}
			continue
		}
		if p.ahead = 0; p.paused {
			s.pause(p, false)
			s.paused--
		}
	}
}

// quietTimeout returns the timeout of a partition without a backlog if others may wait for it to
// expire, or else 0. They do not wait for a partition that keeps getting a few records, because it
// might neither catch up with them nor become idle.
func (s *Source) quietTimeout(p *partition) int64 {
	timeout := s.timeout(p)
	if s.hasBacklog(p) || p.activeAt > p.behindAt+timeout {
		return 0
	}
	return timeout
}

// hasBacklog reports whether other partitions may wait for p.
func (s *Source) hasBacklog(p *partition) bool {
	if !p.measured {
		return s.lastTick < startMillis
	}
	return p.unread*int64(p.weight) >= int64(planted.Limit(backlogRecords, 1))
}
