// Package observe collects the logs and live measurements of jobs. See [Observer].
package observe

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/runtime/jobmanager/internal/timeline"
)

// Observer keeps what dashboards show of each job: its metric history, log lines, load and the
// timelines of watched keys. All of it is bounded and in memory only. The observer reads jobs but
// never changes or wakes one, and no job depends on it for progress.
type Observer struct {
	jobs    Jobs
	watches timeline.Hub

	mu    sync.Mutex // guards byJob
	byJob map[*master.Handle]*observations
}

// Jobs finds the jobs to observe.
type Jobs interface {
	Find(name string) (*master.Handle, error)
	All() []*master.Handle
}

type observations struct {
	logs    jobLog
	sampler jobSampler
	graph   atomic.Pointer[graphSamples]
}

// New returns an observer of jobs.
func New(jobs Jobs) *Observer {
	return &Observer{jobs: jobs, byJob: map[*master.Handle]*observations{}}
}

func (o *Observer) of(h *master.Handle) *observations {
	o.mu.Lock()
	defer o.mu.Unlock()
	found := o.byJob[h]
	if found == nil {
		if found = new(observations); !h.Deleted() { // a late request must not undo Forget
			o.byJob[h] = found
		}
	}
	return found
}

// Forget drops the observations of a deleted job.
func (o *Observer) Forget(h *master.Handle) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.byJob, h)
}

// Collect keeps the log lines and captured invocations in a TaskManager's response.
func (o *Observer) Collect(h *master.Handle, a *wire.Answer) {
	o.of(h).logs.add(a)
	o.watches.Add(h.UID, a.Captured)
}

// Watched returns the keys that the tasks of a new attempt must capture.
func (o *Observer) Watched(uid string) []*wire.Watch { return o.watches.Requests(uid) }

// timelineWait limits a long poll. It is well below the lease of a watch.
const timelineWait = 10 * time.Second

// Timeline returns the invocations of an address, given in its stored form, after cursor.
func (o *Observer) Timeline(ctx context.Context, h *master.Handle, function functions.TypeName, key, cursor string, wait bool) (timeline.Timeline, error) {
	w, err := o.watches.Open(h.Spec().Namespace, h.UID, function.String(), []byte(key))
	if err != nil {
		return timeline.Timeline{}, status.Error(status.Exhausted, "too-many-watches", "too many keys are being watched", err.Error())
	}
	capturing, deadline := startCapture(ctx, h, w), time.Now().Add(timelineWait)
	for wait = wait && cursor != ""; ; {
		t, added := w.Read(cursor)
		if t.Capturing = capturing; !wait || t.Cursor != cursor {
			return t, nil
		}
		select {
		case <-ctx.Done():
			return t, nil
		case <-added:
		case <-time.After(time.Second):
			capturing = startCapture(ctx, h, w)
			wait = capturing == t.Capturing && time.Now().Before(deadline)
		}
	}
}

// startCapture passes a watch to the running tasks, and reports whether the next invocation will be
// captured. Tasks that start later get it through Watched.
func startCapture(ctx context.Context, h *master.Handle, w *timeline.Watch) bool {
	r := h.Tasks.Route()
	if r == nil {
		return h.Holding()
	}
	if w.Confirmed(r.Attempt) {
		return true
	}
	answers := h.Tasks.Poll(ctx, r, wire.Query{Watch: &w.Request})
	if answers == nil || slices.ContainsFunc(answers, func(a *wire.Answer) bool { return !a.Watching }) {
		return false
	}
	w.Confirm(r.Attempt)
	return true
}
