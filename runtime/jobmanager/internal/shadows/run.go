package shadows

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deployment"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// shadowPause is the time between a shadow's rounds. Each round restores and reads all state.
const shadowPause = time.Minute

// shadowRun keeps one shadow up with its job. All progress is in the forks' records, so a new
// JobManager continues the round and repeats only the comparison.
type shadowRun struct {
	forks   *shadowForks
	spec    atomic.Pointer[registry.Shadow] // nil unless both forks were created
	wake    chan struct{}                   // capacity 1
	cancel  context.CancelFunc
	done    chan struct{}
	removed bool // valid after done is closed

	mu         sync.Mutex // guards the fields below
	requested  bool       // a user is waiting for a round that has not started
	state      string
	detail     string
	comparison *ShadowComparison
}

func (s *Supervisor) newRun(job, savepoint string) *shadowRun {
	return &shadowRun{
		forks: &shadowForks{Config: &s.Config, job: job, savepoint: savepoint},
		wake:  make(chan struct{}, 1), done: make(chan struct{}), state: ShadowRunning,
	}
}

// live returns the job that was forked, or nil if that is deleted or the shadow is incomplete.
func (r *shadowRun) live() *master.Handle {
	if spec := r.spec.Load(); spec != nil {
		return r.forks.Jobs.ByUID(spec.LiveUID)
	}
	return nil
}

// follow runs rounds until ctx ends or there is no live job.
func (r *shadowRun) follow(ctx context.Context) {
	for live := r.live(); live != nil && ctx.Err() == nil; live = r.live() {
		switch err := r.round(ctx, live); {
		case status.Is(err, "shadow-outdated"):
			r.report(ShadowOutdated, err.Error())
		case err != nil:
			r.report(ShadowFailed, err.Error())
		default:
			r.report(ShadowCompared, "")
		}
		select {
		case <-ctx.Done():
		case <-r.wake:
		case <-time.After(shadowPause):
		case <-live.Done():
			if r.live() != nil { // the JobManager is shutting down, so keep the shadow
				<-ctx.Done()
			}
		}
	}
}

// round brings both forks to the live job's last checkpoint and compares them.
func (r *shadowRun) round(ctx context.Context, live *master.Handle) error {
	r.mu.Lock()
	needed := r.requested || r.state != ShadowCompared
	r.requested, r.state, r.detail = false, ShadowRunning, ""
	r.mu.Unlock()
	if err := cmp.Or(r.checkBase(ctx), r.admit()); err != nil {
		return err
	}
	_, baseline, err := r.forks.Jobs.Inspect(ctx, r.forks.job+shadow.Baseline)
	if err != nil {
		return err
	}
	last := baseline.Version.Shadow
	progress := func(detail string) { r.report(ShadowRunning, detail) }
	if err := r.forks.advance(ctx, last, progress); err != nil { // finishes an interrupted round
		return err
	}
	next, err := r.forks.nextTarget(ctx, live, last)
	if err != nil {
		return err
	}
	sameOffset := func(a, b router.Position) bool { return a.Partition == b.Partition && a.Offset == b.Offset }
	if !needed && next.Watermark == last.Watermark && slices.EqualFunc(next.Positions, last.Positions, sameOffset) {
		return nil
	}
	if err := r.forks.advance(ctx, next, progress); err != nil {
		return err
	}
	progress("comparing")
	c := &ShadowComparison{Time: time.UnixMilli(next.Now), Checkpoint: next.Checkpoint, Partitions: []ShadowPartition{}}
	for _, p := range next.Bound(r.spec.Load().Start) {
		to := max(p.End, p.Offset)
		c.Partitions = append(c.Partitions, ShadowPartition{Ingress: p.Ingress, Topic: p.Topic, Partition: p.ID, From: p.Offset, To: to})
		c.Offsets += to - p.Offset
	}
	if c.ShadowDiff, err = r.forks.diff(ctx); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.comparison = c
	return nil
}

// nextTarget reads the live job's last checkpoint. It does not involve the job's tasks.
func (f *shadowForks) nextTarget(ctx context.Context, live *master.Handle, last *shadow.Target) (*shadow.Target, error) {
	m, _, release, err := live.PinLatest(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	next := &shadow.Target{Round: last.Round + 1, Checkpoint: m.Number, Now: max(last.Now, time.Now().UnixMilli()), Watermark: functions.NoWatermark}
	if m.EventTime != nil {
		next.Watermark = m.EventTime.Input
	}
	next.Positions, err = f.replayPositions(ctx, m, live.Spec())
	return next, err
}

func (r *shadowRun) checkBase(ctx context.Context) error {
	_, live, err := r.forks.Jobs.Inspect(ctx, r.forks.job)
	if err != nil {
		return err
	}
	return deployment.CheckBase(r.spec.Load(), live.Record)
}

// admit checks both forks against the namespace policy, which may have changed since the last round.
func (r *shadowRun) admit() error {
	policy, spec := r.forks.Policy, r.spec.Load()
	return cmp.Or(policy.Admit(shadow.Fork(&spec.Base, shadow.Baseline, 1), nil), policy.Admit(shadow.Fork(&spec.Next, shadow.Candidate, 1), nil))
}

func (r *shadowRun) report(state, detail string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.requested && state != ShadowRunning { // the result predates the request
		state, detail = ShadowRunning, ""
	}
	r.state, r.detail = state, detail
}

// request starts a round now, or after the one in progress.
func (r *shadowRun) request() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requested, r.state, r.detail = true, ShadowRunning, ""
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func (r *shadowRun) discard(ctx context.Context) error {
	r.cancel()
	select {
	case <-r.done:
	case <-ctx.Done():
		return ctx.Err()
	}
	if !r.removed {
		return status.Stopping("after it restarts, check the shadow with weir shadow status")
	}
	return nil
}

func (r *shadowRun) view(ctx context.Context) (ShadowView, error) {
	spec, job := r.spec.Load(), r.forks.job
	r.mu.Lock()
	view := ShadowView{
		Job: job, State: r.state, Detail: r.detail, Comparison: r.comparison, CreatedAt: spec.CreatedAt, BaseVersion: spec.BaseVersion,
		CandidateJob: job + shadow.Candidate, BaselineJob: job + shadow.Baseline, NotCompared: shadow.Omitted(&spec.Next),
	}
	r.mu.Unlock()
	for i := range spec.Next.Modules {
		view.Modules = append(view.Modules, spec.Next.Modules[i].Digest)
	}
	err := r.checkBase(ctx)
	if status.Is(err, "shadow-outdated") {
		view.State, view.Detail, err = ShadowOutdated, err.Error(), nil
	}
	return view, err
}

// The states of a shadow.
const (
	ShadowRunning  = "running"  // it is catching up or being compared
	ShadowCompared = "compared" // it is waiting for the next round
	ShadowFailed   = "failed"   // the last round failed, and will be retried
	ShadowOutdated = "outdated" // the job no longer runs the version that was forked
)

// ShadowView describes a version that runs next to a job without outside effects.
type ShadowView struct {
	Job          string            `json:"job"`
	State        string            `json:"state" enum:"running,compared,failed,outdated"`
	Detail       string            `json:"detail,omitempty" doc:"Progress of a running shadow, or why it is failed or outdated."`
	CreatedAt    time.Time         `json:"createdAt"`
	BaseVersion  int               `json:"baseVersion" doc:"Version of the job that was forked."`
	Modules      []string          `json:"modules" doc:"Digests of the new version's modules."`
	CandidateJob string            `json:"candidateJob" doc:"Unlisted, read-only job that runs the new version."`
	BaselineJob  string            `json:"baselineJob" doc:"Unlisted, read-only job that runs the live version."`
	NotCompared  []string          `json:"notCompared" doc:"Inputs that the shadow does not get."`
	Comparison   *ShadowComparison `json:"comparison,omitempty" doc:"The last complete comparison."`
	Warnings     []string          `json:"warnings,omitempty" doc:"Warnings as for a deployment. Present only in the response that starts the shadow."`
}

// ShadowComparison is the result of running both versions from the fork to the same offsets.
type ShadowComparison struct {
	Time       time.Time         `json:"time"`
	Checkpoint uint64            `json:"checkpoint" doc:"Checkpoint of the live job that has these offsets."`
	Offsets    int64             `json:"offsets" doc:"Number of input offsets since the fork, including transaction markers."`
	Partitions []ShadowPartition `json:"partitions"`
	statequery.ShadowDiff
}

// ShadowPartition is the range of one partition that both versions have processed.
type ShadowPartition struct {
	Ingress   string `json:"ingress"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from"`
	To        int64  `json:"to" doc:"First offset that was not processed."`
}
