package eventtime

import (
	"fmt"
	"math"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const never = math.MaxInt64

// Times in milliseconds.
const (
	// idleRecheck is how often a busy ingress's silent partitions are checked.
	idleRecheck = 10
	// unreadRecheck is how often a silent partition with unread records is checked.
	unreadRecheck = 100
	// A jump in event time waits for the next record for twice the partition's usual time between
	// records, within these limits.
	minConfirm, maxConfirm = 4000, 120_000
)

// Source tracks the watermarks, idleness and alignment of one task's partitions of an ingress.
type Source struct {
	spec       *functions.Ingress
	ingress    router.Ingress
	restored   map[router.Partition]router.Position
	partitions map[router.Partition]*partition
	fresh      []*partition // activated since the last tick
	survey     survey
	alignment

	// Timeouts run under backpressure too, because expire and seal look for unread records. They
	// stand still while the job is paused, or the ingress is held or paused as a whole.
	elapsed    int64 // milliseconds
	running    bool
	drained    bool  // a poll since the last tick returned nothing
	wasDrained bool  // drained at the last tick
	lastTick   int64 // by Scope.Steady
	now        int64 // wall clock at the last tick
	deadline   int64 // value of elapsed at which a partition's timeout may expire
}

type partition struct {
	Generator
	id       router.Partition
	name     string
	consumed router.Position
	activeAt int64 // Source.elapsed when the newest record was found; its timeout starts then
	found    int64 // the partition's end offset at activeAt
	behindAt int64 // the last activeAt at which it was new or had a backlog
	arrived  int64 // wall clock at the last record; 0 if there was none
	gap      int64 // between the arrivals of the last two fetches with records
	confirm  int64 // how long after activeAt the unconfirmed timestamp takes effect; 0 if never
	ahead    int   // records delivered beyond driftLimit
	weight   int   // how many usual records one of the last fetch counts as; see recordBytes

	unread      int64 // records that can be read now
	measured    bool  // unread is known
	uncommitted bool  // an open transaction hides further records

	fresh               bool // in Source.fresh
	idle, paused, ended bool
}

func newSource(spec *functions.Ingress, in router.Ingress, restored []router.Position) *Source {
	s := &Source{
		spec: spec, ingress: in, deadline: never, survey: survey{checked: functions.NoWatermark},
		alignment: alignment{pauser: router.PauserOf(in), watermark: functions.NoWatermark, driftLimit: never},
		restored:  map[router.Partition]router.Position{}, partitions: map[router.Partition]*partition{},
	}
	if spec.Bounded == nil {
		s.survey.surveyor = router.As[router.Surveyor](in)
	}
	for _, p := range restored {
		s.restored[p.Partition] = p
	}
	return s
}

func (s *Source) partition(id router.Partition) *partition {
	p := s.partitions[id]
	if p == nil {
		w := &s.spec.Watermark
		p = &partition{id: id, name: fmt.Sprintf("%s[%d]", id.Topic, id.ID), weight: 1, Generator: Generator{
			watermark: max(s.restored[id].OnTimeFrom, 0) - 1, delay: w.OutOfOrderness.Milliseconds() + 1, punctuated: w.Strategy == functions.WatermarkPunctuated,
		}}
		if t := s.restored[id].Unconfirmed; t != 0 && !p.punctuated {
			p.unconfirmed, p.confirm = t, minConfirm
		}
		s.partitions[id] = p
		s.activate(p)
	}
	return p
}

// activate restarts a partition's timeout. It starts at the next tick, because elapsed does not yet
// include the time for which the task has slept.
func (s *Source) activate(p *partition) {
	if p.idle = false; !p.fresh {
		p.fresh, s.fresh = true, append(s.fresh, p)
	}
	if timeout := s.timeout(p); timeout > 0 {
		s.deadline = min(s.deadline, s.elapsed+timeout)
	}
}

// timeout returns how long after its last record a partition accepts a jump or becomes idle, or 0.
// A bounded partition ends instead.
func (s *Source) timeout(p *partition) int64 {
	switch {
	case s.spec.Bounded != nil || p.idle:
		return 0
	case p.confirm > 0:
		return p.confirm
	}
	return s.spec.Watermark.IdleTimeout.Milliseconds()
}

// Generator returns the generator that must see the timestamps of a fetch before Fetched.
func (s *Source) Generator(id router.Partition) *Generator { return &s.partition(id).Generator }

// Fetched ends a fetch, and pauses its partition if that is too far ahead.
func (s *Source) Fetched(fetch *router.Fetch, now int64) {
	p := s.partition(fetch.Partition)
	if fetch.FilteredTime > 0 {
		p.Observe(fetch.FilteredTime, now)
	}
	// Records that were there when the timeout started do not restart it. Otherwise, a backfill
	// would wait a whole timeout for each partition that ends before the others.
	known := !p.idle && fetch.Next.Offset <= p.found && fetch.Next.TopicID == p.consumed.TopicID
	p.consumed, p.unread, p.measured = fetch.Next, fetch.HighWater-fetch.Next.Offset, true
	if p.ended = atEnd(&fetch.Next); p.ended {
		p.caughtUp(now)
	}
	p.weigh(fetch.Records)
	if p.seen > 0 {
		p.arrive(now)
		if !known {
			p.found = fetch.HighWater
			s.activate(p)
		} else if s.timeout(p) > 0 {
			s.deadline = min(s.deadline, s.elapsed+unreadRecheck)
		}
	}
	s.limitDrift(p)
	p.seen = 0
}

// arrive decides how long a jump at the end of a fetch waits for the next record. It does not wait
// if the partition was silent for as long as the jump.
func (p *partition) arrive(now int64) {
	var gap int64
	if p.arrived != 0 {
		gap = now - p.arrived
	}
	p.confirm = 0
	if p.plausible(now) && p.unread <= 0 && p.unconfirmed-p.newest() <= gap+p.delay+maxStep {
		p.accept()
	} else if p.plausible(now) {
		p.confirm = min(max(2*min(gap, p.gap), minConfirm), maxConfirm)
	}
	p.arrived, p.gap = now, gap
}

// Drained notes that the ingress has no records at present. s may be nil.
func (s *Source) Drained() {
	if s != nil {
		s.drained = true
	}
}

// mayHaveRecords reports whether a partition's records could be waiting behind those of others.
func (s *Source) mayHaveRecords(id router.Partition) bool {
	if s.wasDrained {
		return false
	}
	in := router.As[interface{ CaughtUp(router.Partition) bool }](s.ingress)
	return in == nil || !in.CaughtUp(id)
}

// delayed reports whether the ingress cannot read normally at present.
func (s *Source) delayed() bool {
	in, ok := s.ingress.(interface{ Delay() string })
	return ok && in.Delay() != ""
}

// measure updates the partitions' unread records, if the ingress tracks them.
func (s *Source) measure() {
	in := router.As[router.Measurer](s.ingress)
	if in == nil {
		return
	}
	for _, e := range in.Extents() {
		p := s.partition(e.Start.Partition)
		next := e.Next(&p.consumed)
		p.unread, p.measured, p.uncommitted = e.Readable-next, e.Readable >= 0, e.Written > max(e.Readable, next)
	}
}

func atEnd(p *router.Position) bool { return p.End != 0 && p.Offset >= p.End }

// tick reports whether a partition has accepted a jump or become idle.
func (s *Source) tick(steady, now int64, running bool) (changed bool) {
	if s.running {
		s.elapsed += steady - s.lastTick
	}
	s.lastTick, s.now, s.running = steady, now, running && !s.held && !s.Paused()
	s.wasDrained, s.drained = s.drained, false
	due := s.elapsed >= s.deadline
	if due {
		s.measure()
	}
	for _, p := range s.fresh {
		p.activeAt, p.fresh = s.elapsed, false
		if p.arrived == 0 || s.hasBacklog(p) {
			p.behindAt = s.elapsed
		}
	}
	s.fresh = s.fresh[:0]
	return due && s.expire(now)
}

// expire handles the timeouts. They do not expire for a partition that has unread records, even in
// an open transaction, or that cannot be read at present.
func (s *Source) expire(now int64) (changed bool) {
	s.deadline = never
	delayed := s.delayed()
	for id, p := range s.partitions {
		next := int64(never)
		switch timeout := s.timeout(p); {
		case timeout == 0:
		case s.elapsed < p.activeAt+timeout:
			next = p.activeAt + timeout
		case delayed:
			p.activeAt, next = s.elapsed, s.elapsed+timeout
		case p.unread > 0 || p.uncommitted:
			next = s.elapsed + unreadRecheck
		case s.mayHaveRecords(id):
			next = s.elapsed + idleRecheck
		case p.confirm > 0:
			p.caughtUp(now)
			p.confirm, changed, next = 0, true, s.elapsed // it may be idle too
		default:
			p.idle, changed = true, true
		}
		s.deadline = min(s.deadline, next)
	}
	return changed
}

// seal adds the source's partitions to progress, and their watermarks to positions.
func (s *Source) seal(progress *wire.Progress, positions []router.Position) {
	s.measure()
	done, sealed := s.ingress.Done(), 0
	delayed := s.spec.Watermark.FollowClock && s.delayed() // an outage is not silence
	for i := range positions {
		position := &positions[i]
		if position.Ingress != s.spec.ID {
			continue
		}
		sealed++
		p := s.partition(position.Partition)
		position.OnTimeFrom, position.Unconfirmed, p.ended = p.watermark+1, p.unconfirmed, done || atEnd(position)
		if p.idle && (p.unread > 0 || p.uncommitted || delayed || s.mayHaveRecords(p.id)) {
			p.idle, s.deadline = false, s.elapsed // tick decides again, without a new timeout
		}
		if !p.idle && !p.ended {
			s.hold(progress, p)
		}
		progress.Newest = max(progress.Newest, p.watermark)
		if !s.spec.Unordered() {
			progress.Outliers += p.outliers
		}
		p.outliers = 0
	}
	// The ingress may have found partitions since positions was taken.
	if known, settled := s.ingress.Positions(); !settled || len(known) > sealed {
		progress.Hold(functions.NoWatermark, "the partitions of ingress "+s.spec.ID, "", s.lastTick < startMillis, 0)
	}
	if s.survey.surveyor != nil {
		progress.Checked = wire.Lower(progress.Checked, new(s.survey.checked))
	}
	s.newlyPaused = false
}

// hold adds an active partition to progress.
func (s *Source) hold(progress *wire.Progress, p *partition) {
	watermark, reason := p.watermark, ""
	switch {
	case s.spec.Unordered():
		watermark, reason = functions.NoWatermark, "a file without a watermark setting is read to its end first"
	case p.unread > 0:
	case p.uncommitted:
		reason = "it has an open transaction"
	case p.unconfirmed != 0:
		reason = "its last timestamp is a jump that the next record has yet to confirm"
	case p.arrived == 0 && s.timeout(p) > 0:
		reason = "it has no new records, and will be idle after its idleTimeout"
	}
	progress.Hold(watermark, p.name, reason, s.hasBacklog(p), s.quietTimeout(p))
}
