// Package ingress turns the records of a task's ingresses and schedules into messages, and tracks
// how far each partition has been consumed.
//
// A partition belongs to one task, and all its messages for one address take the same route, so
// their order is preserved.
package ingress

import (
	"cmp"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/eventtime"
	"github.com/weir-run/weir/runtime/taskmanager/internal/executor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/kept"
	"github.com/weir-run/weir/runtime/taskmanager/internal/lag"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// PollRecords limits the records of one source in a turn, so that barriers and replies never wait for
// more than this. Only a largePoll fetches more.
const PollRecords = 512

// Reader polls the sources of one task, which Add and AddSchedule add. It belongs to the task's
// goroutine, except for Committed and Lag.
type Reader struct {
	effects.Task
	Executor *executor.Executor
	Keeper   *kept.Writer
	Replayer *kept.Replayer
	Sources  Sources // fixed once the task runs
	// TurnRecords, unless it is 0, replaces PollRecords for large polls, so that small tests have them.
	TurnRecords int

	counts   checkpoint.IngressTotals // since addCounts
	reads    epochReads
	part     router.Fetch // scratch for deliverPart
	broken   error        // see QueueRest
	turnover turnover
	pace     pace
	replay   replayFilter
	done     bool // CheckEnd has seen the end of all sources

	recheckAt int64 // by Scope.Steady, or 0; see recheckMillis
	progress  replayProgress

	inputs     []functions.Message // scratch for runSteps
	addressed  []byte              // the unused rest of forHandler's buffer
	taskKeys   [][]byte            // see taskKey
	rebalanced int                 // outputs distributed in turn
}

// Source is one task's share of an ingress, or a schedule.
type Source struct {
	spec        *functions.Ingress
	node        wire.Node
	Ingress     router.Ingress
	routes      []plan.Route                         // by topic of spec
	consumed    map[router.Partition]router.Position // position after the last record read
	repeats     map[router.Partition]router.Position // the restored positions that have RepeatsBefore
	ahead       []*router.Fetch                      // polled, but not consumed; see next
	large       largePoll
	lag         map[router.Partition]int64
	cluster     int // receives dead letters; index into Plan.Clusters
	ext         []byte
	origin      []byte // the extensions common to all records of the current fetch
	marks       []byte // those of them that setMarks adds
	identity    []byte // the tags.Origin of the new records of a source that is read once; otherwise nil
	origins     []byte // one copy of origin per batch slot, for takeUsual
	unnamed     bool   // the current fetch needs identifyUnnamed
	scheduled   bool   // runs do not wait for the queue to drain
	skipOverlap bool   // skip a run while the previous one is pending
	gated       bool   // the workflow driver applies the overlap policy, at the schedule's key
	started     bool   // an earlier attempt resolved the start offsets
	resolved    bool   // the start offsets are known and part of this or an earlier epoch
	missed      bool   // a snapshot was taken before its offsets were resolved
	backlogged  bool   // timers wait for its next records; see CatchUp
	delivered   bool   // it has had records in this attempt

	loadOrder
	kept.ReplayState
	gauge      *lag.Gauge
	watermarks *eventtime.Source // nil if the source does not affect the watermark
}

// Sources lists the sources of a task.
type Sources []Source

// first returns the first source that matches, or nil.
func (s Sources) first(matches func(*Source) bool) *Source {
	for i := range s {
		if matches(&s[i]) {
			return &s[i]
		}
	}
	return nil
}

func (s Sources) find(id string) *Source {
	return s.first(func(in *Source) bool { return in.spec.ID == id })
}

func (s Sources) ahead() *Source { return s.first(func(in *Source) bool { return len(in.ahead) > 0 }) }

func (rd *Reader) add(in Source) {
	in.routes = rd.Scope.Plan.Routes(in.spec)
	in.consumed, in.lag = map[router.Partition]router.Position{}, map[router.Partition]int64{}
	in.node = nodeOf(rd.Scope.Plan.Job, in.spec.ID)
	in.gauge = lag.New(in.spec.ID, in.Ingress)
	if !in.scheduled && inputlog.Keeps(in.spec) {
		in.identity = make([]byte, kept.OriginBytes)
		rd.Keeper.Identify(in.identity)
	}
	rd.Meter.WatchLag(in.gauge)
	rd.Sources = append(rd.Sources, in)
}

// Add adds an ingress. started says whether an earlier attempt resolved its start offsets.
// watermarks may be nil.
func (rd *Reader) Add(spec *functions.Ingress, source router.Ingress, started bool, watermarks *eventtime.Source) {
	rd.add(Source{spec: spec, watermarks: watermarks, Ingress: source, started: started, cluster: rd.Scope.Plan.ClusterIndex(spec.Cluster)})
}

// Poll takes one fetch from each source, unless the queue should drain first. blocked says that the
// task cannot run queued messages at present, so waiting for them is pointless.
func (rd *Reader) Poll(blocked bool) error {
	rd.pace.observe(rd.Scope.Stats.Fuel.Load(), rd.Scope.Stats.Invocations.Load())
	if rd.Replayer.Holds {
		return cmp.Or(rd.pollAwaited(), rd.Replayer.Poll(rd.fetchLimit()))
	}
	wait := rd.drainsFirst(blocked) || rd.Executor.Crowded()
	for i := range rd.Sources {
		var err error
		switch in := &rd.Sources[i]; {
		case in.held() || wait && !in.scheduled:
		case in.large.fetch != nil:
			err = rd.continueLarge(in)
		case in.scheduled || !in.watermarks.Paused():
			large := rd.largeLimit(in)
			err = rd.poll(in, cmp.Or(large, rd.fetchLimit()), large > 0, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// poll handles one fetch. If large is set, it may leave records for later turns. For ends, see
// Source.next.
func (rd *Reader) poll(in *Source, limit int, large bool, ends map[router.Partition]int64) error {
	fetch := in.next(limit, ends)
	if fetch == nil {
		if len(in.ahead) == 0 {
			in.watermarks.Drained()
		}
		return nil
	}
	identity := in.identity
	if in.scheduled && rd.Keeper.Keeps() {
		identity = in.topicIdentity(fetch)
	}
	rd.Keeper.KeepFetch(in.spec.ID, &in.routes[fetch.Topic], fetch, identity)
	rest := fetch
	if rd.mayRepeat() && in.identity == nil {
		var repeated *router.Fetch
		repeated, rest = splitFetch(fetch, offsets.Furthest(rd.Scope.Plan.Job, rd.Replayer.Reached, fetch.Next))
		if err := rd.consume(in, repeated, nil, true); err != nil {
			return err
		}
	}
	if large && len(fetch.Records) > rd.turnRecords() {
		in.large.begin(&in.routes[fetch.Topic], fetch)
	}
	if err := rd.consume(in, rest, in.identity, false); err != nil {
		return err
	}
	if n := len(fetch.Records); n > 0 {
		rd.noteMissed(in, fetch)
		rd.Output.Sample(cmp.Or(fetch.SourceTime, fetch.Records[n-1].Time))
	}
	if in.large.fetch != nil {
		return rd.continueLarge(in)
	}
	rd.advance(in, fetch)
	return nil
}

// mayRepeat reports whether the job may have read a source's next records before a restore.
func (rd *Reader) mayRepeat() bool {
	return rd.Replayer.Quiet || (rd.Scope.Era != "" || rd.Scope.Backdates()) && len(rd.Replayer.Reached) > 0
}

// advance moves a partition's position past a fetch whose records are all delivered.
func (rd *Reader) advance(in *Source, fetch *router.Fetch) {
	in.consumed[fetch.Partition] = fetch.Next
	rd.Scope.Stats.Lag.Add(max(fetch.HighWater-fetch.Next.Offset, 0) - in.lag[fetch.Partition])
	in.lag[fetch.Partition] = max(fetch.HighWater-fetch.Next.Offset, 0)
	in.gauge.Consumed(fetch)
}

// consume processes and counts records. For identity and repeated, see setMarks.
func (rd *Reader) consume(in *Source, fetch *router.Fetch, identity []byte, repeated bool) error {
	rd.setMarks(in, fetch, identity, repeated)
	rd.markReread(in, fetch)
	rd.Scope.Worked = true
	rd.Scope.Changed()
	if in.ReadsAgain() || in.readsInitial() || in.backlogged {
		rd.progress.at = rd.Scope.Steady
	}
	rd.pace.read += len(fetch.Records)
	rd.reads.open += len(fetch.Records)
	rd.counts = checkpoint.IngressTotals{Read: uint64(len(fetch.Records) + len(fetch.Rejected) + fetch.Filtered + fetch.Missing), Filtered: uint64(fetch.Filtered), Skipped: uint64(fetch.Missing)}
	rd.replay.begin(fetch)
	defer rd.replay.end()
	if err := rd.rejectAll(in, fetch); err != nil {
		return err
	}
	if err := rd.take(in, fetch); err != nil {
		return err
	}
	rd.addCounts(in)
	rd.countFetch(in, fetch)
	return nil
}

func (rd *Reader) addCounts(in *Source) {
	rd.Scope.Totals.AddIngress(in.spec.ID, rd.counts)
	rd.Scope.Stats.In.Add(rd.counts.Read)
	rd.counts = checkpoint.IngressTotals{}
}

// take passes a fetch to its steps or targets, and to its partition's watermark.
func (rd *Reader) take(in *Source, fetch *router.Fetch) error {
	var generator *eventtime.Generator
	if rd.Scope.Watermarks != nil && in.watermarks != nil {
		generator = in.watermarks.Generator(fetch.Partition)
		defer in.watermarks.Fetched(fetch, rd.Scope.Now)
	}
	if len(in.routes[fetch.Topic].Steps) > 0 {
		return rd.runSteps(in, fetch, generator)
	}
	for i := 0; generator != nil && i < len(fetch.Records); i++ {
		// An eventTime expression cannot read these records, so they still have their Kafka timestamps.
		if r := &fetch.Records[i]; r.Value != nil && !r.Oversized || !in.routes[fetch.Topic].AssignsTime {
			generator.Observe(r.Time, rd.Scope.Now)
		}
	}
	if in.large.fetch != nil { // its records follow in parts
		return nil
	}
	return rd.deliver(in, fetch)
}

// deliver sends records to their targets. If the queue is empty, local messages bypass it: they
// enter the batches without being copied and have all run when deliver returns.
func (rd *Reader) deliver(in *Source, fetch *router.Fetch) error {
	direct := rd.Queue.Bytes() == 0
	if direct {
		rd.Executor.Reset()
		if err := rd.Prefetch(in, fetch); err != nil {
			return err
		}
	}
	in.ext = in.ext[:0]
	if err := rd.Route(in, fetch, direct); err != nil || !direct {
		return err
	}
	return rd.Executor.Flush()
}

// fetchLimit is the number of records to poll at once. Under a quota it is one batch, which keeps
// the overdraft small. The same applies to a busy task with workflows, because Executor.Crowded cannot
// count the runs that queued records will start.
func (rd *Reader) fetchLimit() int {
	limit := rd.pace.limit()
	if rd.Account.Limited() || rd.Scope.Plan.HasWorkflows && rd.Queue.Ready() > 0 {
		return min(limit, batch.MaxMessages)
	}
	return limit
}

// BatchLimit returns the number of queued messages to run at once. It is a quarter of a poll,
// because a request needs up to 4 turns to overtake a backlog and reach its checkpoint.
func (rd *Reader) BatchLimit() int {
	rd.pace.observe(rd.Scope.Stats.Fuel.Load(), rd.Scope.Stats.Invocations.Load())
	return max(rd.pace.most()/4, 1)
}

// Prefetch loads the states for a fetch that bypasses the queue.
func (rd *Reader) Prefetch(in *Source, fetch *router.Fetch) error {
	route := &in.routes[fetch.Topic]
	return rd.State.Prefetch(func(yield func(uint16, []byte) bool) {
		for i := range fetch.Records {
			key, bad, _ := admit(in.spec, route, &fetch.Records[i])
			for _, target := range route.Targets {
				if bad == "" && !yield(target, key) {
					return
				}
			}
		}
	})
}

// turnoverMillis limits how long records wait for the queue to drain, because functions may be slow
// and other tasks need these records too.
const turnoverMillis = 100

// turnover is one cycle of first draining the queue and then, if it never empties, filling it.
type turnover struct {
	begun, filling bool
	end            int   // queue position at which draining ends
	since          int64 // start of the cycle, by Scope.Steady
}

// drainsFirst reports whether records should wait for the queue to empty. Bypassing the queue is
// 25% cheaper, and without this wait one burst of requests would send all later records through it
// (benchmark scenario "reads"). With slow functions, a full queue would delay requests by seconds, so
// there is only one poll for each pass through it.
func (rd *Reader) drainsFirst(blocked bool) bool {
	switch m := rd.Queue; {
	case m.Ready() == 0 || blocked: // do not wait for spilled messages
		rd.turnover = turnover{}
		return false
	case rd.turnover.filling && !rd.pace.slow() && m.Position() < rd.turnover.end+queue.IngressLimit:
		return false
	case rd.turnover.filling || !rd.turnover.begun:
		rd.turnover = turnover{begun: true, end: m.End(), since: rd.Scope.Steady}
	}
	rd.turnover.filling = rd.Queue.Position() >= rd.turnover.end || !rd.pace.slow() && rd.Scope.Steady-rd.turnover.since > turnoverMillis
	return !rd.turnover.filling
}
