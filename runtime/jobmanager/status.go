package jobmanager

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/health"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/metrics"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// jobStatus describes a job for the API and the metrics. It only reads the other components.
type jobStatus struct {
	handle  *jobHandle
	store   *jobStore
	life    *lifecycle.Machine
	tasks   *taskSet
	epochs  *checkpointer
	events  *recorder
	outages *outageTracker

	waitingFor string // what keeps the attempt from starting
	lastError  string // why the last attempt ended
	fatal      string // why the job will not be restarted
	restarts   int

	upstreamStuck bool // a job that this one waits for will not finish by itself

	stats   *wire.Stats // as of the previous view, for the rates
	statsAt time.Time
	rates   [2]float64 // in and out, per second
}

// summary returns the part of the view that is cheap enough to compute for every manifest.
func (s *jobStatus) summary() JobView {
	v := s.store.version()
	view := JobView{
		Name: s.store.record.Name, Namespace: v.Job.Namespace, UID: s.store.record.UID, State: s.life.State(), Error: s.lastError,
		Version: s.store.record.Current, Parallelism: v.Job.Parallelism, KeyGroups: v.Job.KeyGroups, Attempt: s.store.attempt.Attempt, Restarts: s.restarts,
		CommittedAt: s.epochs.committed, Restored: s.tasks.restored, CreatedAt: s.store.record.CreatedAt, DeadLetters: s.store.openLetterCount(),
	}
	if s.store.manifest != nil {
		view.Checkpoint, view.EventTime = s.store.manifest.Number, api.NewEventTimeView(s.store.manifest.EventTime)
		view.Totals = s.store.manifest.Totals
	}
	if s.store.record.From != nil {
		view.From = s.store.record.From.Savepoint
	}
	if s.life.State() == Running {
		view.Error = ""
	}
	return view
}

// view returns the job's view, given its TaskManagers' responses to a statistics query.
func (s *jobStatus) view(answers []*wire.Answer) JobView {
	view := s.summary()
	view.Waiting, view.EpochMillis = s.waitReason(), medianMillis(s.epochs.epochTook)
	total := &wire.Stats{}
	for _, a := range answers {
		if a.Stats != nil {
			total.Add(a.Stats)
			view.Held = quotas.MergeHeld(view.Held, a.Stats.Tenant.Held)
		}
	}
	view.Tasks, view.In, view.Out, view.Lag, view.Keys, view.StateBytes, view.DeadLettersWritten = total.Tasks, total.In, total.Out, total.Lag, total.Keys, total.StateBytes, total.DeadLetters
	view.P99Millis, view.Invocations, view.Fuel = total.P99Millis, total.Invocations, total.Fuel
	if now := time.Now(); len(answers) > 0 {
		if s.stats != nil && total.In >= s.stats.In && total.Out >= s.stats.Out && now.Sub(s.statsAt) > settlePoll {
			seconds := now.Sub(s.statsAt).Seconds()
			s.rates = [2]float64{float64(total.In-s.stats.In) / seconds, float64(total.Out-s.stats.Out) / seconds}
		}
		s.stats, s.statsAt = total, now
		view.InRate, view.OutRate = s.rates[0], s.rates[1]
	}
	p := s.progress(time.Now(), total)
	view.Stalled, view.Delays = p.Stall(), p.Delays
	s.events.showHistory(&view)
	view.Problem = s.problem(&view, &health.Sample{Stats: *total, Held: view.Held})
	return view
}

func medianMillis(took []time.Duration) float64 {
	if len(took) == 0 {
		return 0
	}
	sorted := slices.Clone(took)
	slices.Sort(sorted)
	return float64(sorted[len(sorted)/2].Microseconds()) / 1000
}

// progress collects what is known about the job's progress.
func (s *jobStatus) progress(now time.Time, stats *wire.Stats) *health.Progress {
	p := &health.Progress{
		State: s.life.State(), LastError: s.lastError, WaitingFor: cmp.Or(s.waitingFor, s.epochs.starts.waiting(now)), Outage: s.outages.cause(),
		Delays: slices.Compact(slices.Sorted(slices.Values(stats.Delays))), UnsentFor: stats.UnsentFor, LettersFull: s.store.lettersFull(),
	}
	p.Services, p.ServicesStall = health.ServiceTrouble(stats)
	if s.life.Blocked() && !s.upstreamStuck {
		p.WaitingFor = ""
	}
	c := s.epochs.coordinator
	if c == nil {
		return p
	}
	p.IdleFor = min(now.Sub(s.epochs.committed), now.Sub(s.tasks.since)) - s.store.version().Job.Checkpoints.Interval
	p.Failures, p.LastFailure = c.Failures()
	if _, since, ok := c.OldestUnpublished(); ok {
		p.UnpublishedFor, p.UnpublishedTo = now.Sub(since), s.unpublishedTo()
	}
	if c.Open() != nil {
		p.CheckpointFor, p.Unacknowledged = now.Sub(c.Open().Started), c.Unacknowledged()
	}
	return p
}

// waitReason returns what the job is waiting for in order to reach its desired state.
func (s *jobStatus) waitReason() string {
	switch {
	case s.store.record.Desired == lifecycle.WantRunning && !s.life.Draining():
		return cmp.Or(s.outages.cause(), s.waitingFor, s.epochs.starts.waiting(time.Now()))
	case s.life.Phase() == lifecycle.Halting:
		return "its tasks to stop"
	case s.life.Phase() != lifecycle.Active || s.epochs.coordinator == nil:
		return s.waitingFor
	case s.epochs.coordinator.Publishing():
		return "its output to be published to " + strings.Join(s.unpublishedTo(), ", ")
	}
	return cmp.Or(s.outages.cause(), "its final checkpoint")
}

// unpublishedTo returns the addresses of the clusters that have unpublished output.
func (s *jobStatus) unpublishedTo() []string {
	addresses := jobspec.Addresses(&s.store.version().Job)
	var owed []string
	for i := range s.store.manifest.Lanes {
		lane := &s.store.manifest.Lanes[i]
		to := addresses[lane.Cluster]
		if to == functions.EmbeddedCluster {
			to = "the server's default broker"
		}
		if s.epochs.coordinator.LanePublishing(lane.ID) && !slices.Contains(owed, to) {
			owed = append(owed, to)
		}
	}
	return owed
}

// stoppedProblem returns the error for requests that need a running job, if a user has to start it
// first. Otherwise it returns nil.
func (s *jobStatus) stoppedProblem() *router.Problem {
	p := status.Problem(status.Unavailable, "job-at-rest", "the job is stopped", "")
	switch s.life.State() {
	case Suspended:
		p.Detail = fmt.Sprintf("job %s is paused: weir resume %s", s.handle.name, s.handle.name)
		if s.store.refusedRecord != nil {
			p.Detail = fmt.Sprintf("job %s is suspended because a broker rejected one of its records; see weir outbox list %s", s.handle.name, s.handle.name)
		}
	case Failed:
		p.Detail = fmt.Sprintf("job %s has failed: weir jobs %s shows why; then weir restart %s", s.handle.name, s.handle.name, s.handle.name)
	case Finished, Canceled:
		p.Detail = fmt.Sprintf("job %s is %s: weir restart %s runs it again", s.handle.name, s.life.State(), s.handle.name)
	default:
		return nil
	}
	return p
}

// standing returns the values of the job's metrics.
func (s *jobStatus) standing() metrics.Gauges {
	e := s.epochs
	now := metrics.Gauges{State: s.life.State(), Attempt: s.store.attempt.Attempt, CommittedAt: e.committed, Restarts: s.restarts}
	if s.life.Phase() == lifecycle.Active {
		now.RunningSince = s.tasks.since
	}
	if e.coordinator != nil && e.coordinator.Open() != nil {
		now.InProgress = 1
	}
	if s.store.manifest != nil {
		now.Checkpoint, now.EventTime = s.store.manifest.Number, s.store.manifest.EventTime
		now.Totals = s.store.manifest.Totals
	}
	if n := len(e.epochTook); n > 0 {
		now.LastDuration = e.epochTook[n-1]
	}
	return now
}
