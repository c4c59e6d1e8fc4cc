package jobmanager

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/qualified"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// outcome is how a job has ended, as seen by the jobs that wait for it. It is zero until then.
type outcome struct {
	state    JobState
	complete bool // all input was processed and all output published
}

// upstreamGate delays a job's first attempt until the jobs in its After list are complete, and
// publishes the job's own outcome. It belongs to the master's goroutine.
type upstreamGate struct {
	handle  *jobHandle
	store   *jobStore
	life    *lifecycle.Machine
	events  *recorder
	status  *jobStatus
	rollout *rollout
	driver  driver
}

// pending describes the upstream jobs that the job still waits for. stuck reports whether one of
// them needs an operator.
func (g *upstreamGate) pending() (jobs []string, stuck bool) {
	if m := g.store.manifest; m == nil || m.Attempt > 0 {
		return nil, false
	}
	job := &g.store.version().Job
	for _, name := range job.After {
		h, problem := g.handle.env.jobs.inNamespace(job.Namespace, name), "does not exist"
		if h != nil {
			switch o := h.outcome.Load(); {
			case o == nil || o.state == "":
				jobs = append(jobs, "job "+name+" to finish")
				continue
			case o.complete:
				continue
			case o.state == Finished:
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
	g.status.waitingFor, g.status.upstreamStuck = strings.Join(jobs, "; "), stuck
	if g.handle.env.jobs.loaded() { // otherwise the upstream jobs may only seem to be missing
		g.events.note(eventlog.Waiting, g.status.waitingFor)
	}
	if c := g.rollout.change; c.begun(g.store.record) {
		view := c.view(0, true)
		view.Waiting = g.status.waitingFor
		g.rollout.finish(view, nil)
	}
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
		now = outcome{state: state, complete: state == Finished && g.store.record.Exhausted}
		if len(g.store.version().Job.After) > 0 {
			g.status.waitingFor = ""
		}
	}
	if before := g.handle.outcome.Load(); before != nil && *before == now && !g.life.Done() {
		return
	}
	g.handle.outcome.Store(new(now))
	for _, h := range g.handle.env.jobs.downstreamOf(g.handle.name) {
		h.post(func(ctx context.Context, j *master) error { return j.upstream.recheck(ctx) })
	}
}

// downstreamOf returns the jobs whose After list contains name.
func (d *directory) downstreamOf(name string) (jobs []*jobHandle) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, h := range d.byName {
		if slices.Contains(h.specification().After, qualified.Name(name)) {
			jobs = append(jobs, h)
		}
	}
	return jobs
}

// inNamespace returns the job with a name, or nil if the namespace has none.
func (d *directory) inNamespace(namespace, name string) *jobHandle {
	for _, id := range []string{qualified.Join(name, namespace), name} {
		if h := d.get(id); h != nil && h.specification().Namespace == namespace {
			return h
		}
	}
	return nil
}

// checkUpstream refuses a job that would wait forever. It skips the names that the current version
// already has, because a finished upstream job may have been deleted since.
func (d *directory) checkUpstream(job *functions.Job, current *registry.Record) error {
	for _, name := range job.After {
		if current != nil && slices.Contains(current.Version(current.Current).Job.After, name) {
			continue
		}
		var problem string
		switch h := d.inNamespace(job.Namespace, name); {
		case h == nil:
			problem = "does not exist in namespace " + job.Namespace + "; deploy it first"
		case !h.specification().Bounded():
			problem = "never finishes; it needs bounded ingresses only, and no schedule"
		case d.waitsFor(h, qualified.Name(job.Name), map[*jobHandle]bool{}):
			problem = "itself waits for " + job.Name + "; remove one of the dependencies"
		default:
			continue
		}
		return status.Error(status.Invalid, "bad-upstream", "invalid job in after", fmt.Sprintf("job %s waits for job %s, which %s", job.Name, name, problem))
	}
	return nil
}

// waitsFor reports whether h depends on the job named target, directly or indirectly.
func (d *directory) waitsFor(h *jobHandle, target string, seen map[*jobHandle]bool) bool {
	if h == nil || seen[h] {
		return false
	}
	seen[h] = true
	job := h.specification()
	return slices.ContainsFunc(job.After, func(name string) bool {
		return name == target || d.waitsFor(d.inNamespace(job.Namespace, name), target, seen)
	})
}
