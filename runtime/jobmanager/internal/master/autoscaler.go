package master

import (
	"context"
	"fmt"
	"sort"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/autoscale"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// maxSampleInterval is the time between load samples, unless a short coolDown or idleAfter needs
// more of them.
const maxSampleInterval = 10 * time.Second

// idleProbe is how long the tasks must be without work before the job sleeps early. That finds work which
// causes no commit, such as reads.
const idleProbe = 50 * time.Millisecond

// autoscaler samples the load of a running job, rescales it, and asks it to sleep when it is idle.
// It has its own goroutine, because it waits for the master.
type autoscaler struct {
	handle  *Handle
	hurried <-chan bool // see sleeper

	spec      functions.Autoscale
	policy    *autoscale.Policy
	last      *autoscale.Sample
	idleSince time.Time
}

// run returns when ctx ends.
func (a *autoscaler) run(ctx context.Context) {
	var next <-chan time.Time
	for {
		if spec := a.handle.Spec().Autoscale; spec != nil && spec.WithDefaults() != a.spec {
			a.spec, a.policy = spec.WithDefaults(), autoscale.NewPolicy(spec)
		}
		if next == nil {
			next = time.After(min(max(min(a.spec.CoolDown, a.spec.IdleAfter), time.Second)/4, maxSampleInterval))
		}
		select {
		case <-ctx.Done():
			return
		case needsInput := <-a.hurried:
			a.sleepEarly(ctx, needsInput)
		case <-next:
			next = nil
			a.observe(ctx)
		}
	}
}

func (a *autoscaler) observe(ctx context.Context) {
	job := a.handle.Spec()
	if job.Autoscale == nil || job.Autoscale.WithDefaults() != a.spec {
		return
	}
	before, now := a.last, a.handle.Sample(ctx, wire.CallsDirect)
	if a.last = now; !now.IdleSince(before) {
		a.idleSince = time.Now()
	}
	if !now.Follows(before) {
		return
	}
	w := now.Since(before, job.KeyGroups)
	switch d := a.policy.Decide(w, a.limit(*job)); {
	case d.Tasks != w.Tasks:
		a.rescale(ctx, w.Tasks, d)
	case d.Reason != "":
		a.note("parallelism stays %d: %s", w.Tasks, d.Reason)
	case job.ScalesToZero() && time.Since(a.idleSince) >= a.spec.IdleAfter:
		a.trySleep(ctx, func(last *autoscale.Sample) bool { return last.IdleSince(now) })
	}
}

// limit returns the highest parallelism that the job's settings and its namespace's quota allow.
func (a *autoscaler) limit(job functions.Job) autoscale.Limit {
	allowed := sort.Search(a.spec.Max, func(i int) bool {
		job.Parallelism = i + 1
		_, err := a.handle.env.Quotas.Check(job.Name, quotas.UsageOf(&job, true))
		return err != nil
	})
	if allowed < a.spec.Max {
		return autoscale.Limit{Tasks: allowed, Name: "the quota of namespace " + job.Namespace}
	}
	return autoscale.Limit{Tasks: allowed, Name: "autoscale.max"}
}

// rescale carries out a decision. If the cluster lacks slots, it halves the step until it fits.
func (a *autoscaler) rescale(ctx context.Context, from int, d autoscale.Decision) {
	a.note("parallelism %d to %d: %s", from, d.Tasks, d.Reason)
	var err error
	for step := d.Tasks - from; step != 0; step /= 2 {
		if err = a.handle.env.Scale(ctx, a.handle.Name, from+step); !status.Is(err, "no-slots") {
			break
		}
	}
	if err != nil && ctx.Err() == nil {
		a.note("cannot rescale; retrying after %v: %v", a.spec.CoolDown, err)
	}
	a.last = a.handle.Sample(ctx, "")
	a.policy.Rescaled(time.Now())
}

// sleepEarly puts the job to sleep for the sake of another, if it has no work. Unlike after idleAfter,
// it also does so if the job cannot read its input.
func (a *autoscaler) sleepEarly(ctx context.Context, needsInput bool) {
	before := a.handle.Sample(ctx, "")
	if !backoff.Sleep(ctx, idleProbe) {
		return
	}
	unused := func(now *autoscale.Sample) bool { return now.UnusedSince(before) && (!needsInput || now.Stats.In > 0) }
	if unused(a.handle.Sample(ctx, "")) { // otherwise its calls need not take a detour
		a.trySleep(ctx, unused)
	}
	a.handle.post(func(_ context.Context, j *master) error {
		if !j.sleeper.fallingAsleep() && j.life.Phase() == lifecycle.Active {
			j.sleeper.early, j.yielder.declined = wire.Attempt{}, time.Now()
		}
		return nil
	})
}

// trySleep routes all calls through the JobManager, which holds them, and then confirms that none
// is in progress. So the final checkpoint interrupts no call.
func (a *autoscaler) trySleep(ctx context.Context, isIdle func(*autoscale.Sample) bool) {
	if ready, _ := ask(ctx, a.handle, func(j *master) (bool, error) { return j.sleeper.prepare(), nil }); !ready {
		return
	}
	idle := isIdle(a.handle.Sample(ctx, wire.CallsViaJobManager))
	a.handle.post(func(ctx context.Context, j *master) error { return j.sleeper.confirm(ctx, idle) })
}

func (a *autoscaler) note(format string, args ...any) {
	detail := fmt.Sprintf(format, args...)
	a.handle.post(func(_ context.Context, j *master) error {
		j.events.note(eventlog.Autoscale, detail)
		return nil
	})
}
