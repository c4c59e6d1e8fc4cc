package observe

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/health"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/series"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
)

const (
	// historyBytes limits the metric history of all jobs together. It holds about 700 busy jobs at
	// full resolution.
	historyBytes = 32 << 20
	// sleepingEntries limits the history of a sleeping job to 1.9 KB.
	sleepingEntries = 30
	// idlePoll is how often the tasks of an idle job are asked. A checkpoint ends the pause.
	idlePoll = 30 * time.Second
)

// MetricHistory holds a job's metrics of the last hour.
type MetricHistory struct {
	StepSeconds float64              `json:"stepSeconds"`
	Points      []series.MetricPoint `json:"points" doc:"Oldest first. A step has no point if the tasks did not respond."`
}

// History returns a job's samples after a time.
func (o *Observer) History(_ context.Context, name string, after time.Time) (MetricHistory, error) {
	h, err := o.jobs.Find(name)
	if err != nil {
		return MetricHistory{}, err
	}
	s := &o.of(h).sampler
	s.mu.Lock()
	defer s.mu.Unlock()
	return MetricHistory{StepSeconds: series.Step.Seconds(), Points: s.series.Points(time.Now(), after)}, nil
}

// Sample samples all jobs at every multiple of the step, until ctx ends.
func (o *Observer) Sample(ctx context.Context) {
	for {
		at := time.Now().Truncate(series.Step).Add(series.Step)
		if !backoff.Sleep(ctx, time.Until(at)) {
			return
		}
		o.watches.Expire()
		jobs := o.jobs.All()
		limit := min(max(historyBytes/series.EntryBytes/max(len(jobs), 1), 1), series.Steps)
		var polls sync.WaitGroup
		for _, h := range jobs {
			r, s := h.Tasks.Route(), &o.of(h).sampler
			if r == nil {
				o.of(h).graph.Store(nil)
			}
			switch {
			case r == nil && h.Holding():
				s.add(h, at, nil, min(limit, sleepingEntries))
			case r == nil:
				s.add(h, at, nil, limit)
			case s.latest().stillIdle(h, r):
				idle := *s.latest()
				idle.At = time.Now()
				s.add(h, at, &idle, limit)
			default:
				polls.Go(func() {
					if now := takeReading(ctx, h, r, s.latest()); now != nil {
						s.add(h, at, now, limit)
					}
				})
			}
		}
		polls.Wait()
		o.recordStalls(ctx, jobs)
	}
}

// recordStalls copies each job's diagnosis to its metrics. A master cannot publish that itself,
// because a stalled one may be blocked or have nothing to do. A collection of metrics cannot ask for
// it either, because a master that creates an instrument waits for the collection.
func (o *Observer) recordStalls(ctx context.Context, jobs []*master.Handle) {
	// A request would let a queued job start out of turn.
	jobs = slices.DeleteFunc(jobs, func(h *master.Handle) bool { return h.Queued() || shadow.IsFork(h.Name) })
	summaries, err := master.Summarize(ctx, jobs, o.latestSample)
	if err != nil { // the JobManager is stopping
		return
	}
	codes := map[string]string{}
	for i := range summaries {
		if code := health.StallCode(summaries[i].Problem); code != "" {
			codes[summaries[i].Name] = code
		}
	}
	for _, h := range jobs {
		h.Metrics.SetStall(codes[h.Name])
	}
}

// jobSampler holds a job's latest reading and its history.
type jobSampler struct {
	mu     sync.Mutex // guards the fields below
	last   *reading   // nil unless the job was running
	series series.Series
}

func (s *jobSampler) latest() *reading {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

func (s *jobSampler) add(h *master.Handle, at time.Time, now *reading, limit int) {
	var sample series.Sample
	if now != nil {
		sample.Running, sample.Gauges = true, now.Gauges
	}
	if m := h.LatestManifest(); m != nil && m.EventTime != nil && m.EventTime.Input < functions.EndOfTime {
		sample.Watermark = max(m.EventTime.Input, 0)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = now
	s.series.Add(at, sample, limit)
}

// reading is an immutable copy of the counters of an attempt.
type reading struct {
	health.Sample
	polled     time.Time // earlier than the sample's time if the job has been idle since
	checkpoint uint64
	tasks      map[int]wire.TaskLoad // only the times

	requests, callFailures uint64
}

func (last *reading) addEdges(edges []wire.Edge) {
	for _, e := range edges {
		if last.callFailures += e.Failed; e.From.Kind == wire.NodeHTTP {
			last.requests += e.Count
		}
	}
}

// stillIdle reports whether a job had no work at this reading, and has none to commit since. With a
// fixed checkpoint interval, work may precede its checkpoint by long. last may be nil.
func (last *reading) stillIdle(h *master.Handle, r *tasklink.Route) bool {
	return last != nil && last.Attempt == r.Attempt && last.Gauges == series.Gauges{} && last.checkpoint == h.OfferedEpoch() &&
		last.Stats.UnsentFor == 0 && len(last.Stats.Delays)+len(last.Held) == 0 &&
		time.Since(last.polled) < idlePoll && h.Spec().Checkpoints.Interval < series.Step
}

// takeReading asks the tasks for their counters. It returns nil unless all respond.
func takeReading(ctx context.Context, h *master.Handle, r *tasklink.Route, before *reading) *reading {
	now := &reading{Sample: health.Sample{Attempt: r.Attempt}, checkpoint: h.OfferedEpoch(), tasks: map[int]wire.TaskLoad{}}
	answers := h.Tasks.Poll(ctx, r, wire.Query{Stats: true, Load: &wire.LoadQuery{Recent: series.Step}})
	if answers == nil {
		return nil
	}
	now.At, now.polled = time.Now(), time.Now()
	var uptime time.Duration
	for _, a := range answers {
		if a.Stats == nil {
			return nil
		}
		now.Stats.Add(a.Stats)
		if now.Held = quotas.MergeHeld(now.Held, a.Stats.Tenant.Held); a.Stats.Load == nil { // an older TaskManager
			continue
		}
		for _, t := range a.Stats.Load.Tasks {
			now.addEdges(t.Edges)
			now.tasks[t.Task], uptime = wire.TaskLoad{Busy: t.Busy, Backpressured: t.Backpressured, Idle: t.Idle}, max(uptime, t.Elapsed())
		}
	}
	switch {
	case before != nil && before.Attempt == now.Attempt:
		now.Gauges = now.since(before, now.At.Sub(before.At))
	case uptime > 0: // the counters started at 0, perhaps under another leader
		now.Gauges = now.since(&reading{}, max(uptime, series.Step))
	}
	return now
}

func (last *reading) since(before *reading, period time.Duration) series.Gauges {
	period = max(period, time.Second)
	rate := func(now, then uint64) float32 { return float32(float64(now-then) / period.Seconds()) }
	// Shares are rounded so that the samples of an idle job are equal.
	share := func(d time.Duration) float32 {
		return float32(min(math.Round(100*d.Seconds()/period.Seconds())/100, 1))
	}
	s, b := &last.Stats, &before.Stats
	g := series.Gauges{
		InRate: rate(s.In, b.In), OutRate: rate(s.Out, b.Out), InvocationRate: rate(s.Invocations, b.Invocations),
		FailureRate: rate(s.Failures, b.Failures), Lag: float32(s.Lag),
		RequestRate: rate(last.requests, before.requests), CallFailureRate: rate(last.callFailures, before.callFailures),
	}
	if g.InvocationRate > 0 || len(last.tasks) > 0 { // an older TaskManager repeats its last value
		g.P99Millis = float32(s.P99Millis)
	}
	for task, t := range last.tasks {
		g.Busy = max(g.Busy, share(t.Busy-before.tasks[task].Busy))
		g.Backpressure = max(g.Backpressure, share(t.Backpressured-before.tasks[task].Backpressured))
	}
	return g
}

// Overview summarizes all jobs by name, or only the named one.
func (o *Observer) Overview(ctx context.Context, only string) ([]api.JobSummary, error) {
	jobs := slices.DeleteFunc(o.jobs.All(), func(h *master.Handle) bool { return h.Name != only && (only != "" || shadow.IsFork(h.Name)) })
	return master.Summarize(ctx, jobs, o.latestSample)
}

func (o *Observer) latestSample(h *master.Handle) *health.Sample {
	if r := o.of(h).sampler.latest(); r != nil {
		return &r.Sample
	}
	return nil
}
