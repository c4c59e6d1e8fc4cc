package master

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/health"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobstore"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/metrics"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
)

// jobStatus describes a job for the API and the metrics. It only reads the other components.
type jobStatus struct {
	*core
	tasks   *taskSet
	epochs  *checkpointer
	events  *recorder
	outages outages
	spares  *spares
	paused  *pausedRuns

	unwatched outages // of the ingresses of a sleeping job

	oldLetters oldLetters
	checked    versionWarnings

	reservations reservations
	redis        redisAuditor

	lastError string // why the last attempt ended
	fatal     string // why the job will not be restarted
	restarts  int

	upstreamStuck bool // a job that this one waits for will not finish by itself

	stats   *wire.Stats // as of the previous view, for the rates
	statsAt time.Time
	rates   [2]float64 // in and out, per second
}

// summary returns the part of the view that is cheap enough to compute for every manifest.
func (s *jobStatus) summary() api.JobView {
	v := s.store.Version()
	view := api.JobView{
		Name: s.store.Record().Name, Namespace: v.Job.Namespace, UID: s.store.Record().UID, State: s.life.State(), Error: s.lastError,
		Version: s.store.Record().Current, Parallelism: v.Job.Parallelism, KeyGroups: v.Job.KeyGroups, Attempt: s.store.Attempt().Attempt, Restarts: s.restarts,
		CommittedAt: s.epochs.committed, Restored: s.tasks.restored, CreatedAt: s.store.Record().CreatedAt, DeadLetters: openLetterCount(s.store) + s.oldLetters.open,
		Edition: int(v.Job.Edition()), ETag: s.store.Record().ETag(), Owner: s.store.Record().OwnerView(), Stops: s.store.Record().Stops,
	}
	if s.store.Manifest() != nil {
		view.Checkpoint, view.EventTime = s.store.Manifest().Number, api.NewEventTimeView(s.store.Manifest().EventTime)
		view.Totals = s.store.Manifest().Totals
	}
	if s.store.Record().From != nil {
		view.From = s.store.Record().From.Savepoint
	}
	if from := s.store.Record().Unconfirmed; from != nil {
		view.UnconfirmedBackup = from.Backup
	}
	if s.life.State() == lifecycle.Running {
		view.Error = ""
	}
	view.LagUnknown = view.State != lifecycle.Sleeping || len(s.unwatched) > 0 // input would wake it
	view.Retained = s.reservations.report.retained
	s.showAttention(&view)
	view.RedisStates = s.redis.stateIDs(s.store.Version())
	return view
}

// view returns the job's view, given its TaskManagers' responses to a statistics query.
func (s *jobStatus) view(answers []*wire.Answer) api.JobView {
	view := s.summary()
	view.Waiting, view.EpochMillis = s.waitReason(), medianMillis(s.epochs.epochTook)
	if m := s.store.Manifest(); m != nil && view.State != lifecycle.Finished {
		view.Loading = api.NewLoadingViews(&s.store.Version().Job, m)
		view.Loading = slices.DeleteFunc(view.Loading, func(l api.LoadingView) bool { return l.HoldsTimers && !s.life.HasTasks() })
	}
	total := &wire.Stats{}
	for _, a := range answers {
		if a.Stats != nil {
			total.Add(a.Stats)
			view.Held = quotas.MergeHeld(view.Held, a.Stats.Tenant.Held)
		}
	}
	view.Tasks, view.In, view.Out, view.Lag, view.Keys, view.StateBytes, view.DeadLettersWritten = total.Tasks, total.In, total.Out, total.Lag, total.Keys, total.StateBytes, total.DeadLetters
	view.P99Millis, view.Invocations, view.Fuel = total.P99Millis, total.Invocations, total.Fuel
	view.Subscriptions = total.Subscriptions
	view.StatsIncomplete = view.State == lifecycle.Running && total.Tasks < view.Parallelism
	view.LagUnknown = view.LagUnknown && (view.State != lifecycle.Running || view.StatsIncomplete)
	if now := time.Now(); len(answers) > 0 {
		if s.stats != nil && total.In >= s.stats.In && total.Out >= s.stats.Out && now.Sub(s.statsAt) > SettlePoll {
			seconds := now.Sub(s.statsAt).Seconds()
			s.rates = [2]float64{float64(total.In-s.stats.In) / seconds, float64(total.Out-s.stats.Out) / seconds}
		}
		s.stats, s.statsAt = total, now
		view.InRate, view.OutRate = s.rates[0], s.rates[1]
	}
	p := s.progress(time.Now(), total)
	_, view.Stalled = p.Diagnose()
	view.Delays, view.Dropped = p.Delays, s.handle.Metrics.Dropped()
	view.Standby = s.spares.view(s.tasks.since)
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
		State: s.life.State(), LastError: s.lastError, WaitingFor: cmp.Or(s.events.waitingFor, s.unwatched.cause(), s.epochs.starts.waiting(now)), Outage: s.outages.cause(),
		Delays: slices.Compact(slices.Sorted(slices.Values(stats.Delays))), UnsentFor: stats.UnsentFor, LettersFull: lettersFull(s.store),
	}
	p.Services, p.ServicesStall = health.ServiceTrouble(stats)
	p.UnsentOnceFor = stats.UnsentOnceFor
	storage := s.handle.Metrics.Storage.Condition()
	p.Storage, p.StorageDown = storage.Problem, storage.Outage && now.Sub(s.epochs.committed) >= health.StallAfter
	if s.life.Blocked() && !s.upstreamStuck {
		p.WaitingFor = ""
	}
	c := s.epochs.coordinator
	if c == nil {
		return p
	}
	p.IdleFor = min(now.Sub(s.epochs.committed), now.Sub(s.tasks.since)) - s.store.Version().Job.Checkpoints.Interval
	p.Failures, p.LastFailure = c.Failures()
	if _, since, ok := c.OldestUnpublished(); ok {
		p.UnpublishedFor, p.UnpublishedTo = now.Sub(since), s.unpublishedTo()
	}
	if a := &s.epochs.aligner; c.Open() != nil && !a.Waiting() { // alignment has its own timeout
		p.CheckpointFor, p.Unacknowledged = now.Sub(c.Open().Started)-a.Result.Took, c.Unacknowledged()
	}
	return p
}

// waitReason returns what the job is waiting for in order to reach its desired state.
func (s *jobStatus) waitReason() string {
	switch {
	case s.store.Record().Desired == lifecycle.WantRunning && !s.life.Draining():
		return cmp.Or(s.outages.cause(), s.events.waitingFor, s.unwatched.cause(), s.epochs.starts.waiting(time.Now()))
	case s.life.Phase() == lifecycle.Halting:
		return "its tasks to stop"
	case s.life.Phase() != lifecycle.Active || s.epochs.coordinator == nil:
		return s.events.waitingFor
	case s.epochs.coordinator.Publishing():
		return "its output to be published to " + strings.Join(s.unpublishedTo(), ", ")
	}
	return cmp.Or(s.outages.cause(), "its final checkpoint")
}

// publishWaitReason updates Handle.WaitReason.
func (s *jobStatus) publishWaitReason() {
	reason := s.waitReason()
	if reason != "" && reason == s.outages.cause() {
		reason = wire.OutageWait + reason
	}
	if reason != s.handle.WaitReason() {
		s.handle.waits.Store(new(reason))
	}
}

// unpublishedTo returns the addresses of the clusters that have unpublished output.
func (s *jobStatus) unpublishedTo() []string {
	addresses := jobspec.Addresses(&s.store.Version().Job)
	var owed []string
	for i := range s.store.Manifest().Lanes {
		lane := &s.store.Manifest().Lanes[i]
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
	case lifecycle.Suspended:
		p.Detail = fmt.Sprintf("job %s is paused: weir resume %s", s.handle.Name, s.handle.Name)
		if s.store.Refused() != nil {
			p.Detail = fmt.Sprintf("job %s is suspended because a destination rejected one of its records; see weir outbox list %s", s.handle.Name, s.handle.Name)
		}
	case lifecycle.Failed:
		p.Detail = fmt.Sprintf("job %s has failed: weir jobs %s shows why; then weir restart %s", s.handle.Name, s.handle.Name, s.handle.Name)
	case lifecycle.Finished, lifecycle.Canceled:
		p.Detail = fmt.Sprintf("job %s is %s: weir restart %s runs it again", s.handle.Name, s.life.State(), s.handle.Name)
	default:
		return nil
	}
	if from := s.store.Record().Unconfirmed; from != nil {
		p.Detail = fmt.Sprintf("job %s was restored from backup %s, and is paused: weir resume %[1]s --original-gone", s.handle.Name, from.Backup)
	}
	return p
}

// recorded is for the error of a command whose desired state is already durable.
func (s *jobStatus) recorded(err error) error {
	return status.Partial(err, fmt.Sprintf("job %s is %s, and its desired state is now %s; see weir jobs %[1]s", s.handle.Name, s.life.State(), s.store.Record().Desired))
}

// standing returns the values of the job's metrics.
func (s *jobStatus) standing() metrics.Gauges {
	e := s.epochs
	now := metrics.Gauges{State: s.life.State(), Attempt: s.store.Attempt().Attempt, CommittedAt: e.committed, Restarts: s.restarts}
	now.Standby = s.spares.view(s.tasks.since)
	now.Deaths = s.deaths()
	now.Retained = s.reservations.report.retained
	if s.life.Phase() == lifecycle.Active {
		now.RunningSince = s.tasks.since
	}
	if e.coordinator != nil && e.coordinator.Open() != nil {
		now.InProgress = 1
	}
	if s.store.Manifest() != nil {
		now.Checkpoint, now.EventTime = s.store.Manifest().Number, s.store.Manifest().EventTime
		now.Totals = s.store.Manifest().Totals
	}
	if n := len(e.epochTook); n > 0 {
		now.LastDuration = e.epochTook[n-1]
	}
	return now
}

func (s *jobStatus) overview(r *health.Sample) api.JobSummary {
	view := s.summary()
	s.events.showHistory(&view)
	summary := api.NewJobSummary(&view)
	if r == nil || r.Attempt != s.store.Attempt() || view.State != lifecycle.Running {
		r = &health.Sample{}
	} else {
		summary.Gauges, summary.SampledAt, summary.Failures = r.Gauges, r.At, r.Stats.Failures
		summary.Keys, summary.StateBytes, summary.LagUnknown = r.Stats.Keys, r.Stats.StateBytes, false
	}
	summary.Problem = s.problem(&view, r)
	return summary
}

// problem returns the job's most serious problem, or nil.
func (s *jobStatus) problem(view *api.JobView, r *health.Sample) *api.JobProblem {
	p := s.progress(time.Now(), &r.Stats)
	switch code, reason := p.Diagnose(); {
	case view.State == lifecycle.Failed:
		return health.NewProblem(view, "error", "failed", cmp.Or(view.Error, view.Cause))
	case view.State == lifecycle.Suspended && s.store.Refused() != nil:
		return health.NewProblem(view, "error", "record-rejected", fmt.Sprintf("topic %s rejected a record: %s", s.store.Refused().Topic, s.store.Refused().Cause))
	case code != "":
		return health.NewProblem(view, "error", code, reason)
	case p.Storage != "":
		return health.NewProblem(view, "warning", "storage", p.Storage)
	case p.Services != "":
		return health.NewProblem(view, "warning", "service", p.Services)
	case health.HeldCalls(&r.Stats) > 0:
		return health.NewProblem(view, "warning", "held-calls", fmt.Sprintf("%d service call(s) are held, because they could take effect twice", health.HeldCalls(&r.Stats)))
	case s.epochs.backlog().Gap > 0:
		return health.NewProblem(view, "warning", "compaction", s.epochs.backlog().Reason)
	case len(r.Held) > 0:
		return health.NewProblem(view, "warning", "quota", "throttled by the namespace's quota: "+strings.Join(r.Held, ", "))
	case r.Gauges.FailureRate > 0:
		return health.NewProblem(view, "warning", "failures", fmt.Sprintf("%.1f invocations per second are failing", r.Gauges.FailureRate))
	}
	if v := s.spares.view(s.tasks.since); v != nil && v.Problem != "" {
		return health.NewProblem(view, "warning", "standby", v.Problem)
	}
	return nil
}

// View returns the job's view, with statistics from its tasks.
func (h *Handle) View(ctx context.Context) (api.JobView, error) {
	return h.viewWith(ctx, h.availableStats(ctx))
}

// availableStats does not wait for TaskManagers that are blocked on a remote storage.
func (h *Handle) availableStats(ctx context.Context) []*wire.Answer {
	ctx, cancel := h.untilStorageTrouble(ctx)
	defer cancel()
	return h.Stats(ctx)
}

// ListView is View for the list of jobs, which must not hang on a master that is blocked on storage.
func (h *Handle) ListView(ctx context.Context) (api.JobView, error) {
	if _, blocked := h.writing.Load().stalled(); blocked {
		return blockedView(h), nil
	}
	answers := h.availableStats(ctx) // times out if the master has become blocked
	if _, blocked := h.writing.Load().stalled(); blocked {
		return blockedView(h), nil
	}
	return h.viewWith(ctx, answers)
}

func (h *Handle) viewWith(ctx context.Context, answers []*wire.Answer) (api.JobView, error) {
	limited, cancel := h.untilStorageTrouble(ctx)
	defer cancel()
	view, err := ask(limited, h, func(j *master) (api.JobView, error) {
		for _, a := range answers {
			if a.Stats != nil {
				j.events.topicsDeleted(a.Stats.DeletedTopics)
			}
		}
		return j.status.view(answers), nil
	})
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return blockedView(h), nil
	}
	return view, err
}

// Summarize asks the masters of jobs for their summaries concurrently. latest returns a job's last
// measurement, or nil. Deleted jobs are left out, and a blocked master is not waited for.
func Summarize(ctx context.Context, jobs []*Handle, latest func(*Handle) *health.Sample) ([]api.JobSummary, error) {
	answers := make([]chan api.JobSummary, len(jobs))
	for i, h := range jobs {
		answers[i] = make(chan api.JobSummary, 1)
		if _, blocked := h.writing.Load().stalled(); blocked {
			answers[i] <- blockedSummary(h)
			continue
		}
		h.post(func(_ context.Context, j *master) error {
			answers[i] <- j.status.overview(latest(h))
			return nil
		})
	}
	limited, cancel := context.WithTimeout(ctx, tasklink.PollTimeout)
	defer cancel()
	summaries := make([]api.JobSummary, 0, len(jobs))
	for i, h := range jobs {
		switch s, err := reply(limited, h, answers[i]); {
		case err == nil:
			summaries = append(summaries, s)
		case len(answers[i]) > 0:
			summaries = append(summaries, <-answers[i])
		case h.Gone(err):
		case limited.Err() != nil:
			summaries = append(summaries, blockedSummary(h))
		default:
			return nil, err
		}
	}
	return summaries, ctx.Err()
}

// blockedView describes a job without the help of its master, which blocks only on storage.
func blockedView(h *Handle) api.JobView {
	view, overdue := h.writing.Load().stalled()
	if last := h.summary.Load(); last == nil {
		view = api.JobView{Name: h.Name, Namespace: h.Spec().Namespace, Parallelism: h.Spec().Parallelism, State: lifecycle.Created}
	} else if !overdue {
		view = *last
	}
	view.StatsIncomplete, view.LagUnknown = true, true
	storage, severity := h.Metrics.Storage.Condition(), "warning"
	reason := cmp.Or(storage.Problem, view.Stalled, "the checkpoint storage is responding slowly")
	if overdue || storage.Outage {
		view.Stalled, severity = reason, "error"
	}
	view.Problem = health.NewProblem(&view, severity, "storage", reason)
	return view
}

func blockedSummary(h *Handle) api.JobSummary {
	view := blockedView(h)
	s := api.NewJobSummary(&view)
	s.Problem = view.Problem
	return s
}

// manifestWrite is a write in progress, during which the master cannot describe its job.
type manifestWrite struct {
	since time.Time
	job   api.JobView // as of the start of the write
}

// stalled returns the job's view if the write is overdue. w may be nil.
func (w *manifestWrite) stalled() (api.JobView, bool) {
	if w == nil || time.Since(w.since) < health.StallAfter {
		return api.JobView{}, false
	}
	view := w.job
	view.Stalled = fmt.Sprintf("the checkpoint storage has not completed a write for %v", time.Since(w.since).Round(time.Second))
	return view, true
}

// openLetterCount returns the number of dead letters that are neither redriven nor deleted.
func openLetterCount(s *jobstore.Store) uint64 {
	if s.Manifest() == nil {
		return 0
	}
	sum := deadletter.Sum(s.Manifest().Letters)
	return uint64(sum.Topic + sum.Stored)
}
