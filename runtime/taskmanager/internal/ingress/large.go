package ingress

import (
	"cmp"
	"slices"

	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

const (
	// largeTurns is the number of turns that a large poll takes at most.
	largeTurns = 16
	// largeBytes limits the keys and values of a large poll, which a barrier may have to store.
	largeBytes = 2 << 20
	// epochPolls is the least number of large polls per epoch. A barrier queues the rest of a poll, so
	// the polls must shrink if requests or a short interval make barriers frequent.
	epochPolls = 4
	// plainPolls is the number of ordinary polls after a large one whose keys hardly repeated.
	plainPolls = 256
)

// largePoll is a fetch from a backlog that runs key by key, so that a state is read, decoded and
// written once for several records (BenchmarkMix).
//
// It takes several turns, between which the task serves requests and timers. Its source is not polled
// meanwhile, which keeps the fetch and the source's marks valid. No offset describes a partly processed
// poll, so Reader.QueueRest must precede a snapshot.
type largePoll struct {
	fetch *router.Fetch // nil if no poll is in progress
	order keyOrder
	rest  []int32 // the records that have yet to be delivered, as indexes into fetch.Records

	recordBytes int // mean of the last large poll
	skips       int // see plainPolls
}

// epochReads counts the records that a task has polled.
type epochReads struct{ open, last int }

// turnRecords is the most records that one source delivers in a turn.
func (rd *Reader) turnRecords() int { return cmp.Or(rd.TurnRecords, PollRecords) }

// largeLimit returns the size of a source's next poll if that is a large one, and otherwise 0.
func (rd *Reader) largeLimit(in *Source) int {
	turn := rd.turnRecords()
	limit := min(largeTurns*turn, max(rd.reads.open, rd.reads.last)/epochPolls, largeBytes/max(in.large.recordBytes, 1))
	limit = min(limit, cmp.Or(rd.pace.large, limit)) / turn * turn
	if limit <= turn || rd.fetchLimit() < turn || !rd.mayReorder(in) {
		return 0
	}
	if in.large.skips > 0 {
		in.large.skips--
		return 0
	}
	return limit
}

// mayReorder reports whether a source's records may run key by key, and would gain from it. Replays,
// and the input that is kept for them, rely on the order of offsets. All keys write broadcast states
// and operator lists, so there the order across keys decides the result.
func (rd *Reader) mayReorder(in *Source) bool {
	p := rd.Scope.Plan
	replays := rd.Keeper.Keeps() || rd.mayRepeat() || in.Replaying || len(in.ahead) > 0
	if !rules.KeysRunTogether.In(p.Job) || replays || in.scheduled || p.Shadow != nil || p.HasShared() {
		return false
	}
	for i := range in.routes {
		if !gains(p, &in.routes[i]) {
			return false
		}
	}
	return true
}

// gains reports whether a route leads straight to functions with state, of which one is costly to
// decode. Steps choose their own keys, and a stateless function passes its order on to others.
func gains(p *plan.Plan, route *plan.Route) (costly bool) {
	for _, target := range route.Targets {
		f := &p.Functions[target]
		if f.Module < 0 || f.Forwards || f.Order != nil || f.HasRuns || f.Remote() {
			return false
		}
		for _, state := range f.Specs[:f.Inline] {
			costly = costly || state.Type != "int64"
		}
	}
	return costly && len(route.Steps) == 0
}

// begin orders the records of a fetch.
func (l *largePoll) begin(route *plan.Route, fetch *router.Fetch) {
	sorted, keys, size := l.order.sort(route, fetch.Records)
	l.fetch, l.rest, l.recordBytes = fetch, sorted, size/len(fetch.Records)
	if keys > len(fetch.Records)*9/10 {
		l.skips = plainPolls
	}
}

// continueLarge delivers the next records of a large poll.
func (rd *Reader) continueLarge(in *Source) error {
	rd.Scope.Worked = true
	return rd.deliverPart(in, min(rd.fetchLimit(), rd.turnRecords()), rd.deliver)
}

// deliverPart passes up to limit records of a large poll to deliver. After the last, the poll counts
// as consumed.
func (rd *Reader) deliverPart(in *Source, limit int, deliver func(*Source, *router.Fetch) error) error {
	l := &in.large
	n := min(limit, len(l.rest))
	rd.part = router.Fetch{Partition: l.fetch.Partition, Topic: l.fetch.Topic, Next: l.fetch.Next, Records: slices.Grow(rd.part.Records[:0], n)[:n]}
	for i, at := range l.rest[:n] {
		rd.part.Records[i] = l.fetch.Records[at]
	}
	rd.Scope.Changed()
	rd.replay.begin(l.fetch)
	err := deliver(in, &rd.part)
	rd.replay.end()
	clear(rd.part.Records) // they would keep the fetch's buffer alive
	if err != nil {
		return err
	}
	rd.addCounts(in)
	l.rest = l.rest[n:]
	if len(l.rest) == 0 {
		rd.advance(in, l.fetch)
		l.fetch = nil
	}
	return nil
}

// QueueRest turns the undelivered records of all large polls into queued messages, which a snapshot
// stores and an alignment waits for. After an error, the task must not take a snapshot.
func (rd *Reader) QueueRest() error {
	for i := range rd.Sources {
		for in := &rd.Sources[i]; in.large.fetch != nil && rd.broken == nil; {
			rd.broken = cmp.Or(rd.deliverPart(in, PollRecords, rd.enqueue), rd.Output.Letters.Flush())
		}
	}
	return rd.broken
}

func (rd *Reader) enqueue(in *Source, fetch *router.Fetch) error {
	in.ext = in.ext[:0]
	return rd.Route(in, fetch, false)
}

// EndEpoch is QueueRest for a snapshot.
func (rd *Reader) EndEpoch() error {
	rd.reads = epochReads{last: rd.reads.open}
	return rd.QueueRest()
}

// Shrink frees the buffers of large polls.
func (rd *Reader) Shrink() {
	rd.part = router.Fetch{}
	for i := range rd.Sources {
		rd.Sources[i].large.order = keyOrder{}
	}
}
