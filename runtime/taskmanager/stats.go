package taskmanager

import (
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// query answers a query from the JobManager.
func (w *worker) query(q *wire.Query) {
	answer := &wire.Answer{Attempt: w.attempt, ID: q.ID}
	if q.Stats {
		if answer.Stats = w.stats(); q.Load != nil {
			answer.Stats.Load = w.load(q.Load.Calls)
			if q.Load.Recent > 0 {
				answer.Stats.P99Millis = w.latency.p99(time.Now().Add(-q.Load.Recent))
			}
		}
	}
	w.observe(q, answer)
	if q.LogsFrom > 0 {
		answer.Logs = w.logs.from(q.LogsFrom)
	}
	if len(q.Letters) > 0 {
		w.gateway.queryLetters(q, answer)
		return
	}
	if q.Key != nil {
		w.gateway.queryKey(q)
		return
	}
	w.send(answer)
}

func (w *worker) stats() *wire.Stats {
	s := &wire.Stats{P99Millis: w.latency.p99(time.Time{}), Tenant: w.gateway.tenant.Usage(time.Now().UnixMilli())}
	s.Delays, s.UnsentFor = w.delays(), w.unsent.waited()
	s.UnsentOnceFor = w.once.pending.waited()
	s.Tasks, s.DeletedTopics = len(w.gateway.tasks()), w.deletedTopics()
	for _, t := range w.tasks {
		s.Services, s.RemoteError = append(s.Services, t.calls.Status()...), max(s.RemoteError, t.executor.Remote.Delay())
		s.In += t.scope.Stats.In.Load()
		s.Out += t.scope.Stats.Out.Load()
		s.Invocations += t.scope.Stats.Invocations.Load()
		s.Fuel += t.scope.Stats.Fuel.Load()
		s.Subscriptions += t.scope.Stats.Subscriptions.Load()
		s.Failures += t.scope.Stats.Failures.Load()
		s.DeadLetters += t.scope.Stats.DeadLetters.Load()
		s.Skipped += t.scope.Stats.Skipped.Load()
		s.Stale += t.scope.Stats.Stale.Load()
		s.Keys += t.scope.Stats.Keys.Load()
		s.StateBytes += t.scope.Stats.StateBytes.Load()
		s.Lag += t.ingress.Lag()
	}
	s.Lanes = w.lanes.Stats()
	return s
}

// deletedTopics returns the topics that were deleted while this attempt read them through a
// pattern.
func (w *worker) deletedTopics() (topics []string) {
	for _, t := range w.tasks {
		for i := range t.ingress.Sources {
			if source, ok := t.ingress.Sources[i].Ingress.(interface{ DeletedTopics() []string }); ok {
				topics = append(topics, source.DeletedTopics()...)
			}
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// latencySamples is the window of the latency percentile: a few seconds of a busy job.
const latencySamples = 1024

// latency holds the arrival-to-commit times of the most recently sampled messages.
type latency struct {
	samples []latencySample
	next    int
}

// latencySample has times in Unix milliseconds.
type latencySample struct{ arrived, committed int64 }

func (l *latency) add(arrivals []int64) {
	now := time.Now().UnixMilli()
	for _, at := range arrivals {
		if len(l.samples) < latencySamples {
			l.samples = append(l.samples, latencySample{at, now})
			continue
		}
		l.samples[l.next%latencySamples] = latencySample{at, now}
		l.next++
	}
}

// p99 returns the percentile of the samples committed since a time, or 0 if there are none.
func (l *latency) p99(since time.Time) float64 {
	var millis []int64
	for _, s := range l.samples {
		if s.committed >= since.UnixMilli() {
			millis = append(millis, max(s.committed-s.arrived, 0))
		}
	}
	if len(millis) == 0 {
		return 0
	}
	slices.Sort(millis)
	return float64(millis[len(millis)*99/100])
}
