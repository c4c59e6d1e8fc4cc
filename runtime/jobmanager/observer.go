package jobmanager

import (
	"sync"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/timeline"
)

// storedAddress is an address of a job, in the form that its tasks and checkpoints use.
type storedAddress struct {
	job      *master.Handle
	function functions.TypeName
	key      string
}

func (m *Manager) address(job string, function functions.TypeName, key string) (storedAddress, error) {
	h, err := m.jobs.Find(job)
	if err != nil {
		return storedAddress{}, err
	}
	spec, err := h.Function(function)
	if err != nil {
		return storedAddress{}, err
	}
	if spec.Type != function && key != "" {
		key = remoteKey(function, key)
	}
	return storedAddress{h, spec.Type, key}, checkKey(key)
}

// observer keeps what dashboards show of each job: its metric history, log lines, load and the
// timelines of watched keys. All of it is bounded and in memory only. The observer reads jobs but
// never changes or wakes one, and no job depends on it for progress.
type observer struct {
	jobs    observedJobs
	watches timeline.Hub

	mu    sync.Mutex // guards byJob
	byJob map[*master.Handle]*observations
}

// observedJobs finds the jobs to observe.
type observedJobs interface {
	Find(name string) (*master.Handle, error)
	All() []*master.Handle
}

type observations struct {
	logs    jobLog
	sampler jobSampler
	graph   atomic.Pointer[graphSamples]
}

// newObserver returns an observer of jobs.
func newObserver(jobs observedJobs) *observer {
	return &observer{jobs: jobs, byJob: map[*master.Handle]*observations{}}
}

func (o *observer) of(h *master.Handle) *observations {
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

// forget drops the observations of a deleted job.
func (o *observer) forget(h *master.Handle) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.byJob, h)
}

// collect keeps the log lines and captured invocations in a TaskManager's response.
func (o *observer) collect(h *master.Handle, a *wire.Answer) {
	o.of(h).logs.add(a)
	o.watches.Add(h.Uid, a.Captured)
}

// watched returns the keys that the tasks of a new attempt must capture.
func (o *observer) watched(uid string) []*wire.Watch { return o.watches.Requests(uid) }
