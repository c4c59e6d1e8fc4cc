package jobmanager

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// directory is the set of jobs of a JobManager. It also decides which job owns a function type,
// because that must be atomic with adding a job.
type directory struct {
	registry *registry.Registry
	ready    chan struct{} // closed when all stored jobs are loaded
	owners   owners

	mu       sync.Mutex // guards the fields below; no other lock is taken under it
	byName   map[string]*jobHandle
	byUID    map[string]*jobHandle
	proposal map[string][]ownedFunction         // functions of the deployments in progress, by job
	unmade   map[ownedFunction]*registry.Record // first records whose write failed but may have taken effect
	start    func(*master)                      // nil once Run is ending
	stopping bool
}

func newDirectory(records *registry.Registry) *directory {
	return &directory{
		registry: records, ready: make(chan struct{}), byName: map[string]*jobHandle{}, byUID: map[string]*jobHandle{},
		proposal: map[string][]ownedFunction{}, unmade: map[ownedFunction]*registry.Record{},
	}
}

// runWith sets the function that starts the master of an added job.
func (d *directory) runWith(start func(*master)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.start = start
}

func (d *directory) loaded() bool {
	select {
	case <-d.ready:
		return true
	default:
		return false
	}
}

// refuseNewWork rejects further deployments and calls, for a shutdown.
func (d *directory) refuseNewWork() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stopping = true
}

func (d *directory) accepting() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.stopping && d.loaded()
}

// add registers a job and starts its master. If Run is ending, the job is left to the next
// JobManager.
func (d *directory) add(h *jobHandle) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.byName[h.name], d.byUID[h.uid] = h, h
	maps.DeleteFunc(d.unmade, func(_ ownedFunction, r *registry.Record) bool { return r.Name == h.name })
	d.owners.changes.Add(1)
	if d.start == nil {
		close(h.over)
		return
	}
	d.start(h.master)
}

// forget removes a deleted job.
func (d *directory) forget(h *jobHandle) {
	d.mu.Lock()
	delete(d.byName, h.name)
	delete(d.byUID, h.uid)
	d.mu.Unlock()
	d.owners.changes.Add(1)
}

// get returns the job with a name, or nil.
func (d *directory) get(name string) *jobHandle {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.byName[name]
}

// withUID returns the job with a UID, or nil.
func (d *directory) withUID(uid string) *jobHandle {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.byUID[uid]
}

// all returns the jobs, sorted by name.
func (d *directory) all() []*jobHandle {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := make([]*jobHandle, 0, len(d.byName))
	for _, h := range d.byName {
		all = append(all, h)
	}
	slices.SortFunc(all, func(a, b *jobHandle) int { return cmp.Compare(a.name, b.name) })
	return all
}

// each queues do for the master of every job.
func (d *directory) each(do func(*master)) {
	for _, h := range d.all() {
		h.post(func(_ context.Context, j *master) error { do(j); return nil })
	}
}

// with is ask for the job with a name.
func with[T any](ctx context.Context, d *directory, name string, do func(*master) (T, error)) (T, error) {
	h := d.get(name)
	if h == nil {
		var zero T
		return zero, status.UnknownJob(name)
	}
	return ask(ctx, h, do)
}

// change is jobHandle.change for the job with a name.
func (d *directory) change(ctx context.Context, name string, do func(context.Context, *master) error) error {
	h := d.get(name)
	if h == nil {
		return status.UnknownJob(name)
	}
	return h.change(ctx, do)
}

// current returns a copy of a job's record, or nil if there is no such job.
func (d *directory) current(ctx context.Context, name string) (*registry.Record, error) {
	h := d.get(name)
	if h == nil {
		return nil, nil
	}
	r, err := ask(ctx, h, func(j *master) (*registry.Record, error) {
		r := *j.store.record
		return &r, nil
	})
	if h.gone(err) {
		return nil, nil
	}
	return r, err
}

// metrics returns the measurements of all jobs.
func (d *directory) metrics() (all []*jobMetrics) {
	for _, h := range d.all() {
		all = append(all, h.metrics)
	}
	return all
}
