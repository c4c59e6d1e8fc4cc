// Package directory finds jobs, and decides which job owns a function. See [Directory].
package directory

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/metrics"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Directory is the set of jobs of a JobManager, by name, by UID and by function.
//
// Within a namespace a function type belongs to one job, so that a call has one recipient. The
// directory enforces that under the lock that adds jobs. A function is taken if it is in a job's
// current version, in a deployment or rollout in progress, or in a new job whose first write is in
// doubt. It is safe for concurrent use.
type Directory struct {
	registry *registry.Registry
	ready    chan struct{} // closed when all stored jobs are loaded

	mu        sync.RWMutex     // guards the fields below; no other lock is taken under it
	sorted    []*master.Handle // by name
	byName    map[string]*master.Handle
	index     index
	byUID     map[string]*master.Handle
	deploying map[string][]ownedFunction         // functions of the deployments in progress, by job
	reserved  map[*master.Handle][]ownedFunction // functions of both versions during a rollout
	inDoubt   map[ownedFunction]*registry.Record // first records whose write failed but may have taken effect
	start     func(*master.Handle)               // nil once Run is ending
	stopping  bool
}

// New returns an empty directory.
func New(records *registry.Registry) *Directory {
	return &Directory{
		index: newIndex(), registry: records, ready: make(chan struct{}), byName: map[string]*master.Handle{}, byUID: map[string]*master.Handle{},
		deploying: map[string][]ownedFunction{}, reserved: map[*master.Handle][]ownedFunction{}, inDoubt: map[ownedFunction]*registry.Record{},
	}
}

// RunWith sets the function that starts the master of an added job.
func (d *Directory) RunWith(start func(*master.Handle)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.start = start
}

// Loaded reports whether all stored jobs have been added.
func (d *Directory) Loaded() bool {
	select {
	case <-d.ready:
		return true
	default:
		return false
	}
}

// RefuseNewWork rejects further deployments and calls, for a shutdown.
func (d *Directory) RefuseNewWork() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stopping = true
}

// Accepting reports whether the JobManager takes calls.
func (d *Directory) Accepting() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.stopping && d.Loaded()
}

// Add registers a job and starts its master. If Run is ending, the job is left to the next
// JobManager.
func (d *Directory) Add(h *master.Handle) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unlist(h.Name)
	d.byName[h.Name], d.byUID[h.UID] = h, h
	d.sorted = insertByName(d.sorted, h)
	d.index.add(h)
	maps.DeleteFunc(d.inDoubt, func(_ ownedFunction, r *registry.Record) bool { return r.Name == h.Name })
	if d.start == nil {
		h.Abandon()
		return
	}
	d.start(h)
}

// Remove removes a deleted job.
func (d *Directory) Remove(h *master.Handle) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unlist(h.Name)
	delete(d.byUID, h.UID)
	delete(d.reserved, h)
}

// unlist removes the job with a name, if there is one, from the lookups by name. The caller holds mu.
func (d *Directory) unlist(name string) {
	if h := d.byName[name]; h != nil {
		delete(d.byName, name)
		d.sorted = deleteByName(d.sorted, h)
		d.index.remove(h)
	}
}

// Get returns the job with a name, or nil.
func (d *Directory) Get(name string) *master.Handle {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.byName[name]
}

// ByUID returns the job with a UID, or nil.
func (d *Directory) ByUID(uid string) *master.Handle {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.byUID[uid]
}

// All returns the jobs, sorted by name.
func (d *Directory) All() []*master.Handle {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.sorted)
}

// Record returns a copy of a job's record, or nil if there is no such job.
func (d *Directory) Record(ctx context.Context, name string) (*registry.Record, error) {
	_, info, err := d.Inspect(ctx, name)
	if status.Is(err, "unknown-job") {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return info.Record, nil
}

// Find returns the job with a name, or an error for the client.
func (d *Directory) Find(name string) (*master.Handle, error) {
	if h := d.Get(name); h != nil {
		return h, nil
	}
	return nil, status.UnknownJob(name)
}

// Inspect returns the job with a name, and its state.
func (d *Directory) Inspect(ctx context.Context, name string) (*master.Handle, *master.Info, error) {
	h, err := d.Find(name)
	if err != nil {
		return nil, nil, err
	}
	info, err := h.Inspect(ctx)
	return h, info, err
}

// Metrics returns the measurements of all jobs.
func (d *Directory) Metrics() (all []*metrics.Job) {
	for _, h := range d.All() {
		all = append(all, h.Metrics)
	}
	return all
}

// MarkLoaded records that all stored jobs have been added.
func (d *Directory) MarkLoaded() { close(d.ready) }

// AwaitLoaded blocks until all stored jobs have been added or ctx ends.
func (d *Directory) AwaitLoaded(ctx context.Context) {
	select {
	case <-d.ready:
	case <-ctx.Done():
	}
}

// CheckReady returns an error for the client until all stored jobs have been added.
func (d *Directory) CheckReady() error {
	if !d.Loaded() {
		return status.Error(status.Unavailable, "starting", "weir is starting", "the jobs are being loaded; try again in a moment")
	}
	return nil
}

// FlushHistories waits briefly for the events of all jobs to be stored.
func (d *Directory) FlushHistories(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, eventlog.FlushTimeout)
	defer cancel()
	for _, h := range d.All() {
		h.History.Flush(ctx)
	}
}

// UsersOf returns the jobs that read files of a savepoint, or are about to.
func (d *Directory) UsersOf(ctx context.Context, s *checkpoint.Savepoint) (jobs []string, err error) {
	for _, h := range d.All() {
		info, err := h.Inspect(ctx)
		if h.Gone(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if from := info.Record.From; from == nil || from.Savepoint != s.Name {
			continue
		}
		named, empty, err := info.Log.Names(ctx, s.Directory())
		if err != nil {
			return nil, err
		}
		borrowed := func(ref checkpoint.FileRef) bool { return strings.HasPrefix(ref.Name, s.Directory()) }
		if named || empty || info.Saving != nil && slices.ContainsFunc(info.Saving.Files(), borrowed) {
			jobs = append(jobs, h.Name)
		}
	}
	return jobs, nil
}

// CountPointsOf counts the restore points that need the files of a savepoint.
func (d *Directory) CountPointsOf(savepoint string) (n int) {
	for _, h := range d.All() {
		for _, p := range h.Points() {
			if p.Borrows && h.Origin() == savepoint {
				n++
			}
		}
	}
	return n
}

// DeletePointsOf deletes the restore points that need the files of a savepoint.
func (d *Directory) DeletePointsOf(ctx context.Context, savepoint string) error {
	for _, h := range d.All() {
		if h.Origin() != savepoint {
			continue
		}
		err := h.DeletePoints(ctx, "savepoint "+savepoint+", whose files it used, was deleted", func(p registry.Point) bool { return p.Borrows })
		if err != nil && !h.Gone(err) {
			return err
		}
	}
	return nil
}

// DownstreamOf returns the jobs whose After list contains name.
func (d *Directory) DownstreamOf(name string) []*master.Handle {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.index.downstream[qualified.Name(name)])
}

// InNamespace returns the job with a name, or nil if the namespace has none.
func (d *Directory) InNamespace(namespace, name string) *master.Handle {
	for _, id := range []string{qualified.Join(name, namespace), name} {
		if h := d.Get(id); h != nil && h.Spec().Namespace == namespace {
			return h
		}
	}
	return nil
}

// CheckUpstream refuses a job that would wait forever. It skips the names that the current version
// already has, because a finished upstream job may have been deleted since.
func (d *Directory) CheckUpstream(job *functions.Job, current *registry.Record) error {
	for _, name := range job.After {
		if current != nil && slices.Contains(current.Version(current.Current).Job.After, name) {
			continue
		}
		var problem string
		switch h := d.InNamespace(job.Namespace, name); {
		case h == nil:
			problem = "does not exist in namespace " + job.Namespace + "; deploy it first"
		case !h.Spec().Bounded():
			problem = "never finishes; it needs bounded ingresses only, and no schedule"
		case d.waitsFor(h, qualified.Name(job.Name), map[*master.Handle]bool{}):
			problem = "itself waits for " + job.Name + "; remove one of the dependencies"
		default:
			continue
		}
		return status.Error(status.Invalid, "bad-upstream", "invalid job in after", fmt.Sprintf("job %s waits for job %s, which %s", job.Name, name, problem))
	}
	return nil
}

// waitsFor reports whether h depends on the job named target, directly or indirectly.
func (d *Directory) waitsFor(h *master.Handle, target string, seen map[*master.Handle]bool) bool {
	if h == nil || seen[h] {
		return false
	}
	seen[h] = true
	job := h.Spec()
	return slices.ContainsFunc(job.After, func(name string) bool {
		return name == target || d.waitsFor(d.InNamespace(job.Namespace, name), target, seen)
	})
}
