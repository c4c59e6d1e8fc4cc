package jobmanager

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// owners lets a call find its job without a lock or a scan (BenchmarkFleet). The first call after a
// change rebuilds the index.
type owners struct {
	changes atomic.Uint64 // incremented after each change of a job or its version
	known   atomic.Pointer[ownersAt]
}

// ownersAt is the immutable index as of a number of changes.
type ownersAt struct {
	changes uint64
	jobs    map[ownedFunction]*master.Handle
}

type ownedFunction struct{ namespace, function string }

// functionsOf returns the function types that a version needs to own.
func functionsOf(job *functions.Job) (all []ownedFunction) {
	if shadow.IsFork(job.Name) { // they belong to the live job
		return nil
	}
	for _, name := range jobspec.FunctionNames(job) {
		all = append(all, ownedFunction{job.Namespace, name})
	}
	return all
}

// propose reserves a job's name and functions until the returned function is called.
func (d *directory) propose(job *functions.Job) (func(), error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch _, proposed := d.proposal[job.Name]; {
	case d.stopping:
		return nil, status.Stopping("deploy again after it restarts")
	case proposed:
		return nil, status.Error(status.Conflict, "deploy-in-progress", "another deployment of this job is in progress", "wait for it to finish")
	}
	if err := d.contested(job); err != nil {
		return nil, err
	}
	d.proposal[job.Name] = functionsOf(job)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.proposal, job.Name)
	}, nil
}

// ReserveFunctions reserves the functions of next for a rollout, and the current ones for its reversal.
func (d *directory) ReserveFunctions(h *master.Handle, next *functions.Job) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.contested(next); err != nil {
		return err
	}
	d.reserved[h] = slices.Concat(functionsOf(next), functionsOf(h.Spec()))
	return nil
}

// ReleaseFunctions ends a job's reservation. It keeps the functions of its current version.
func (d *directory) ReleaseFunctions(h *master.Handle) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.reserved, h)
}

// VersionChanged must be called after a job's current version may have changed.
func (d *directory) VersionChanged() { d.owners.changes.Add(1) }

// keepUnmade reserves the functions of a job whose first write failed. If it took effect anyway,
// the next JobManager will run the job.
func (d *directory) keepUnmade(r *registry.Record) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range functionsOf(&r.Version(r.Current).Job) {
		d.unmade[f] = r
	}
}

// vacant returns an error if another job has one of a job's functions. It reserves nothing, and
// frees the functions of jobs in doubt that turn out not to exist.
func (d *directory) vacant(ctx context.Context, job *functions.Job) error {
	for _, f := range functionsOf(job) {
		d.mu.Lock()
		r := d.unmade[f]
		d.mu.Unlock()
		if r == nil || r.Name == job.Name {
			continue
		}
		newest, err := d.registry.Refresh(ctx, r.Name)
		if err != nil {
			return err
		}
		if newest == nil || newest.Deleted {
			d.mu.Lock()
			maps.DeleteFunc(d.unmade, func(_ ownedFunction, of *registry.Record) bool { return of == r }) // keeps those of a later deployment
			d.mu.Unlock()
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.contested(job)
}

func (d *directory) contested(job *functions.Job) error {
	taken := func(format string, args ...any) error {
		return status.Error(status.Conflict, "function-taken", "another job has this function", fmt.Sprintf(format, args...))
	}
	mine := map[ownedFunction]bool{}
	for _, f := range functionsOf(job) {
		if r := d.unmade[f]; r != nil && r.Name != job.Name {
			return taken("job %s of namespace %s may have been created with function %s, although its deployment failed; deploy that job again, then delete it if you do not need it",
				r.Name, f.namespace, f.function)
		}
		mine[f] = true
	}
	for _, h := range d.byName {
		for _, f := range slices.Concat(functionsOf(h.Spec()), d.reserved[h]) {
			if mine[f] && h.Name != job.Name {
				return taken("function %s belongs to job %s of namespace %s; delete that job, or give the function another name", f.function, h.Name, f.namespace)
			}
		}
	}
	for other, wanted := range d.proposal {
		for _, f := range wanted {
			if mine[f] && other != job.Name {
				return taken("job %s of namespace %s is being deployed with function %s; give the function another name, or try again if that fails", other, f.namespace, f.function)
			}
		}
	}
	return nil
}

// owner returns the job that has the function of a call, or nil.
func (d *directory) owner(call *router.Call) *master.Handle {
	changes := d.owners.changes.Load()
	known := d.owners.known.Load()
	if known == nil || known.changes != changes {
		known = &ownersAt{changes: changes, jobs: map[ownedFunction]*master.Handle{}}
		for _, h := range slices.Backward(d.all()) { // if two leaders gave a function to two jobs, the first wins
			for _, f := range functionsOf(h.Spec()) {
				known.jobs[f] = h
			}
		}
		d.owners.known.Store(known)
	}
	if h := known.jobs[ownedFunction{call.Namespace, call.Type}]; h != nil {
		return h
	}
	h := known.jobs[ownedFunction{call.Namespace, functions.WildcardOf(call.Type)}]
	if t, err := functions.ParseTypeName(call.Type); h == nil || err != nil || !h.IsRemote(t) {
		return nil
	}
	return h
}
