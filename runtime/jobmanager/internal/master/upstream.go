package master

import (
	"context"
	"strings"

	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

// outcome is how a job has ended, as seen by the jobs that wait for it. It is zero until then.
type outcome struct {
	state    lifecycle.JobState
	complete bool // all input was processed and all output published
}

// upstreamGate delays a job's first attempt until the jobs in its After list are complete, and
// publishes the job's own outcome. It belongs to the master's goroutine.
type upstreamGate struct {
	*core
	events  *recorder
	status  *jobStatus
	rollout *rollout
}

// pending describes the upstream jobs that the job still waits for. stuck reports whether one of
// them needs an operator.
func (g *upstreamGate) pending() (jobs []string, stuck bool) {
	if m := g.store.Manifest(); m == nil || m.Attempt > 0 {
		return nil, false
	}
	job := &g.store.Version().Job
	for _, name := range job.After {
		h, problem := g.handle.env.Jobs.InNamespace(job.Namespace, name), "does not exist"
		if h != nil {
			switch o := h.outcome.Load(); {
			case o == nil || o.state == "":
				jobs = append(jobs, "job "+name+" to finish")
				continue
			case o.complete:
				continue
			case o.state == lifecycle.Finished:
				problem = "was stopped before the end of its input"
			default:
				problem = "is " + string(o.state)
			}
		}
		jobs, stuck = append(jobs, "job "+name+", which "+problem), true
	}
	return jobs, stuck
}

func (g *upstreamGate) blocked() bool {
	jobs, _ := g.pending()
	return len(jobs) > 0
}

// report records what the job waits for, and responds to the caller of a deployment.
func (g *upstreamGate) report() {
	jobs, stuck := g.pending()
	reason := strings.Join(jobs, "; ")
	g.status.upstreamStuck = stuck
	if g.handle.env.Jobs.Loaded() {
		g.events.startWaiting(reason)
	} else { // the upstream jobs may only seem to be missing
		g.events.waitSilently(reason)
	}
	g.rollout.reportWaiting(reason)
}

// recheck starts a blocked job if its upstream jobs are now complete.
func (g *upstreamGate) recheck(ctx context.Context) error {
	if !g.life.Blocked() {
		return nil
	}
	return g.driver.fire(ctx, lifecycle.Resume)
}

// endTurn notifies the downstream jobs if this job's outcome has changed.
func (g *upstreamGate) endTurn() {
	var now outcome
	if state := g.life.State(); lifecycle.Stopped(state) {
		now = outcome{state: state, complete: state == lifecycle.Finished && g.store.Record().Exhausted}
		if len(g.store.Version().Job.After) > 0 || needsRegroup(g.store) {
			g.events.stopWaiting()
		}
	}
	if before := g.handle.outcome.Load(); before != nil && *before == now && !g.life.Done() {
		return
	}
	g.handle.outcome.Store(new(now))
	for _, h := range g.handle.env.Jobs.DownstreamOf(g.handle.Name) {
		h.post(func(ctx context.Context, j *master) error { return j.upstream.recheck(ctx) })
	}
}
