package jobmanager

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/metrics"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// directory is the set of jobs of a JobManager, by name, by UID and by function.
//
// Within a namespace a function type belongs to one job, so that a call has one recipient. The
// directory enforces that under the lock that adds jobs. A function is taken if it is in a job's
// current version, in a deployment or rollout in progress, or in a new job whose first write is in
// doubt. It is safe for concurrent use.
type directory struct {
	registry *registry.Registry
	ready    chan struct{} // closed when all stored jobs are loaded
	owners   owners

	mu       sync.Mutex // guards the fields below; no other lock is taken under it
	byName   map[string]*master.Handle
	byUID    map[string]*master.Handle
	proposal map[string][]ownedFunction         // functions of the deployments in progress, by job
	reserved map[*master.Handle][]ownedFunction // functions of both versions during a rollout
	unmade   map[ownedFunction]*registry.Record // first records whose write failed but may have taken effect
	start    func(*master.Handle)               // nil once Run is ending
	stopping bool
}

// newDirectory returns an empty directory.
func newDirectory(records *registry.Registry) *directory {
	return &directory{
		registry: records, ready: make(chan struct{}), byName: map[string]*master.Handle{}, byUID: map[string]*master.Handle{},
		proposal: map[string][]ownedFunction{}, reserved: map[*master.Handle][]ownedFunction{}, unmade: map[ownedFunction]*registry.Record{},
	}
}

// runWith sets the function that starts the master of an added job.
func (d *directory) runWith(start func(*master.Handle)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.start = start
}

// Loaded reports whether all stored jobs have been added.
func (d *directory) Loaded() bool {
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

// accepting reports whether the JobManager takes calls.
func (d *directory) accepting() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.stopping && d.Loaded()
}

// add registers a job and starts its master. If Run is ending, the job is left to the next
// JobManager.
func (d *directory) add(h *master.Handle) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.byName[h.Name], d.byUID[h.Uid] = h, h
	maps.DeleteFunc(d.unmade, func(_ ownedFunction, r *registry.Record) bool { return r.Name == h.Name })
	d.owners.changes.Add(1)
	if d.start == nil {
		h.Abandon()
		return
	}
	d.start(h)
}

// Remove removes a deleted job.
func (d *directory) Remove(h *master.Handle) {
	d.mu.Lock()
	delete(d.byName, h.Name)
	delete(d.byUID, h.Uid)
	delete(d.reserved, h)
	d.mu.Unlock()
	d.owners.changes.Add(1)
}

// Get returns the job with a name, or nil.
func (d *directory) Get(name string) *master.Handle {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.byName[name]
}

// withUID returns the job with a UID, or nil.
func (d *directory) withUID(uid string) *master.Handle {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.byUID[uid]
}

// all returns the jobs, sorted by name.
func (d *directory) all() []*master.Handle {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := make([]*master.Handle, 0, len(d.byName))
	for _, h := range d.byName {
		all = append(all, h)
	}
	slices.SortFunc(all, func(a, b *master.Handle) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// current returns a copy of a job's record, or nil if there is no such job.
func (d *directory) current(ctx context.Context, name string) (*registry.Record, error) {
	_, info, err := d.inspect(ctx, name)
	if status.Is(err, "unknown-job") {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return info.Record, nil
}

// find returns the job with a name, or an error for the client.
func (d *directory) find(name string) (*master.Handle, error) {
	if h := d.Get(name); h != nil {
		return h, nil
	}
	return nil, status.UnknownJob(name)
}

// inspect returns the job with a name, and its state.
func (d *directory) inspect(ctx context.Context, name string) (*master.Handle, *master.Info, error) {
	h, err := d.find(name)
	if err != nil {
		return nil, nil, err
	}
	info, err := h.Inspect(ctx)
	return h, info, err
}

// metrics returns the measurements of all jobs.
func (d *directory) metrics() (all []*metrics.Job) {
	for _, h := range d.all() {
		all = append(all, h.Metrics)
	}
	return all
}

// markLoaded records that all stored jobs have been added.
func (d *directory) markLoaded() { close(d.ready) }

// awaitLoaded blocks until all stored jobs have been added or ctx ends.
func (d *directory) awaitLoaded(ctx context.Context) {
	select {
	case <-d.ready:
	case <-ctx.Done():
	}
}

// checkReady returns an error for the client until all stored jobs have been added.
func (d *directory) checkReady() error {
	if !d.Loaded() {
		return status.Error(status.Unavailable, "starting", "weir is starting", "the jobs are being loaded; try again in a moment")
	}
	return nil
}
