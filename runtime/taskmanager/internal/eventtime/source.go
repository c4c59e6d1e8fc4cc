package eventtime

import (
	"fmt"
	"math"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const never = math.MaxInt64

// driftRecords is how many records a partition may deliver beyond maxDrift before it pauses. The
// watermark moves once per checkpoint, so without this allowance a backfill of sparse data would
// need a checkpoint for every few records.
const driftRecords = 50_000

// idleRecheck is how often, in milliseconds, a busy ingress's silent partitions are checked.
const idleRecheck = 10

// Source tracks the watermarks, idleness and alignment of one task's partitions of an ingress.
type Source struct {
	spec       *functions.Ingress
	ingress    router.Ingress
	pauser     router.Pauser // nil if only the whole ingress can pause
	restored   map[router.Partition]int64
	partitions map[router.Partition]*partition

	// Idleness is measured in time spent polling, so that backpressure makes no partition idle.
	polled     int64 // milliseconds
	polling    bool
	drained    bool  // a poll since the last tick returned nothing
	wasDrained bool  // drained at the last tick
	lastTick   int64 // by Scope.Steady
	nextIdle   int64 // value of polled at which a partition may become idle

	driftLimit  int64 // watermark above which a partition is too far ahead
	paused      int   // number of paused partitions
	newlyPaused bool  // in the open epoch
}

type partition struct {
	Generator
	name     string
	activeAt int64 // Source.polled at the last record
	ahead    int   // records delivered beyond driftLimit

	lagging, idle, paused, ended bool
}

func newSource(spec *functions.Ingress, in router.Ingress, restored []router.Position) *Source {
	s := &Source{
		spec: spec, ingress: in, pauser: router.PauserOf(in), nextIdle: never, driftLimit: never,
		restored: map[router.Partition]int64{}, partitions: map[router.Partition]*partition{},
	}
	for _, p := range restored {
		if p.OnTimeFrom > 0 {
			s.restored[p.Partition] = p.OnTimeFrom
		}
	}
	return s
}

func (s *Source) partition(id router.Partition) *partition {
	p := s.partitions[id]
	if p == nil {
		w := &s.spec.Watermark
		p = &partition{name: fmt.Sprintf("%s[%d]", id.Topic, id.ID), Generator: Generator{
			watermark: s.restored[id] - 1, delay: w.OutOfOrderness.Milliseconds() + 1, punctuated: w.Strategy == functions.WatermarkPunctuated,
		}}
		s.partitions[id] = p
		s.activate(p)
	}
	return p
}

// activate restarts a partition's idle timeout. A bounded partition ends instead of becoming idle.
func (s *Source) activate(p *partition) {
	p.idle, p.activeAt = false, s.polled
	if timeout := s.spec.Watermark.IdleTimeout; timeout > 0 && s.spec.Bounded == nil {
		s.nextIdle = min(s.nextIdle, s.polled+timeout.Milliseconds())
	}
}

// Generator returns the generator that must see the timestamps of a fetch before Fetched.
func (s *Source) Generator(id router.Partition) *Generator { return &s.partition(id).Generator }

// Fetched ends a fetch, and pauses its partition if that is too far ahead.
func (s *Source) Fetched(fetch *router.Fetch, now int64) {
	p := s.partition(fetch.Partition)
	if fetch.FilteredTime > 0 {
		p.Observe(fetch.FilteredTime, now)
	}
	if p.lagging = fetch.HighWater > fetch.Next.Offset; !p.lagging {
		p.caughtUp(now)
	}
	if p.seen > 0 {
		s.activate(p)
	}
	if p.watermark > s.driftLimit {
		p.ahead += p.seen
	}
	p.seen, p.ended = 0, atEnd(&fetch.Next)
	if p.ahead >= planted.Limit(driftRecords, 3) && !p.paused {
		s.pause(fetch.Partition, true)
		s.paused, s.newlyPaused = s.paused+1, true
	}
}

// Drained notes that the ingress has no records at present. s may be nil.
func (s *Source) Drained() {
	if s != nil {
		s.drained = true
	}
}

// mayHaveRecords reports whether a partition's records could be waiting behind those of others.
func (s *Source) mayHaveRecords(id router.Partition) bool {
	return !s.wasDrained && !caughtUp(s.ingress, id)
}

// caughtUp reports whether an ingress knows that a partition has no unread records.
func caughtUp(in router.Ingress, id router.Partition) bool {
	switch in := in.(type) {
	case interface{ Unwrap() router.Ingress }:
		return caughtUp(in.Unwrap(), id)
	case interface{ CaughtUp(router.Partition) bool }:
		return in.CaughtUp(id)
	}
	return false
}

func atEnd(p *router.Position) bool { return p.End != 0 && p.Offset >= p.End }

func (s *Source) pause(id router.Partition, paused bool) {
	if s.partitions[id].paused = paused; s.pauser != nil {
		s.pauser.Pause(id, paused)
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

// align resumes the partitions that the job's watermark has come close to.
func (s *Source) align(watermark int64) {
	if s.spec.Watermark.MaxDrift == 0 {
		return
	}
	s.driftLimit = watermark + s.spec.Watermark.MaxDrift.Milliseconds()
	for id, p := range s.partitions {
		if p.watermark > s.driftLimit {
			continue
		}
		if p.ahead = 0; p.paused {
			s.pause(id, false)
			s.paused--
			s.activate(p)
		}
	}
}

// tick reports whether a partition has become idle. One that has unread records, or that cannot be
// read at present, is not idle.
func (s *Source) tick(steady int64, polling bool) (changed bool) {
	if s.polling {
		s.polled += steady - s.lastTick
	}
	s.lastTick, s.polling = steady, polling && !s.Paused()
	s.wasDrained, s.drained = s.drained, false
	if s.polled < s.nextIdle {
		return false
	}
	s.nextIdle = never
	in, ok := s.ingress.(interface{ Delay() string })
	delayed := ok && in.Delay() != ""
	for id, p := range s.partitions {
		switch deadline := p.activeAt + s.spec.Watermark.IdleTimeout.Milliseconds(); {
		case p.idle:
		case s.polled < deadline:
			s.nextIdle = min(s.nextIdle, deadline)
		case delayed || p.lagging || p.paused:
			s.activate(p)
		case s.mayHaveRecords(id):
			s.nextIdle = min(s.nextIdle, s.polled+idleRecheck)
		default:
			p.idle, changed = true, true
		}
	}
	return changed
}

// seal adds the source's partitions to progress, and their watermarks to positions.
func (s *Source) seal(progress *wire.Progress, positions []router.Position) {
	done, sealed := s.ingress.Done(), 0
	for i := range positions {
		position := &positions[i]
		if position.Ingress != s.spec.ID {
			continue
		}
		sealed++
		p := s.partition(position.Partition)
		position.OnTimeFrom, p.ended = p.watermark+1, done || atEnd(position)
		if p.idle && s.mayHaveRecords(position.Partition) {
			p.idle, s.nextIdle = false, s.polled // tick decides again, without a new timeout
		}
		if !p.idle && !p.ended {
			progress.Hold(p.watermark, p.name)
		}
		progress.Newest = max(progress.Newest, p.watermark)
		progress.Outliers += p.outliers
		p.outliers = 0
	}
	// The ingress may have found partitions since positions was taken.
	if known, settled := s.ingress.Positions(); !settled || len(known) > sealed {
		progress.Hold(functions.NoWatermark, "the partitions of ingress "+s.spec.ID)
	}
	s.newlyPaused = false
}
