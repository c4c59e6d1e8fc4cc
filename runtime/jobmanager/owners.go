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
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// owners finds the job that has a function: a call that looked through a thousand jobs spent a third of its time there (BenchmarkFleet).
// What it knows is made anew by the first call behind a change.
type owners struct {
	changes atomic.Uint64 // of what masters there are, and of what they own; counted behind the change
	known   atomic.Pointer[ownersAt]
}

// ownersAt is who owned what when so many changes had been made. It is not written to.
type ownersAt struct {
	changes uint64
	jobs    map[ownedFunction]*jobHandle
}

type ownedFunction struct{ namespace, function string }

// functionsOf are the function types of a version.
func functionsOf(job *functions.Job) (all []ownedFunction) {
	if shadow.IsFork(job.Name) { // they belong to the live job
		return nil
	}
	for _, name := range functionNames(job) {
		all = append(all, ownedFunction{job.Namespace, name})
	}
	return all
}

// propose keeps a job from being deployed twice at once, and other jobs from its functions: a new one has no master to do so yet. The
// first return value gives it back.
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

// addFunctions keeps for the job those of a version that is to take over, and those that it has, unless another job came first. Looking
// and keeping are one step: else two jobs both find a function free.
func (d *directory) addFunctions(h *jobHandle, next *functions.Job) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.contested(next); err != nil {
		return err
	}
	d.reserved[h] = slices.Concat(functionsOf(next), functionsOf(h.specification()))
	return nil
}

// releaseFunctions ends a job's reservation. It keeps the functions of its current version.
func (d *directory) releaseFunctions(h *jobHandle) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.reserved, h)
}

// versionChanged must be called after a job's current version may have changed.
func (d *directory) versionChanged() { d.owners.changes.Add(1) }

// keepUnmade keeps the functions of a job whose first record may be there though its write failed: the next JobManager would run it.
func (d *directory) keepUnmade(r *registry.Record) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range functionsOf(&r.Version(r.Current).Job) {
		d.unmade[f] = r
	}
}

// vacant is contested for a job that is only looked at, and keeps nothing. Functions that are kept for a job which was not made are free
// from here on when the storage has no record of it.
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
			maps.DeleteFunc(d.unmade, func(_ ownedFunction, of *registry.Record) bool { return of == r }) // not those of a try since
			d.mu.Unlock()
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.contested(job)
}

// contested refuses a job whose function type another job of the same tenant has, is about to, or may get back: its HTTP ingress would be
// ambiguous. The caller holds mu.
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
		for _, f := range slices.Concat(functionsOf(h.specification()), d.reserved[h]) {
			if mine[f] && h.name != job.Name {
				return taken("function %s belongs to job %s of namespace %s; delete that job, or give the function another name", f.function, h.name, f.namespace)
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

// owner is the job of a tenant that has a function, or nil.
func (d *directory) owner(call *router.Call) *jobHandle {
	changes := d.owners.changes.Load()
	known := d.owners.known.Load()
	if known == nil || known.changes != changes {
		known = &ownersAt{changes: changes, jobs: map[ownedFunction]*jobHandle{}}
		for _, h := range slices.Backward(d.all()) { // of two with the same function, which two leaders may have made, the first has it
			for _, f := range functionsOf(h.specification()) {
				known.jobs[f] = h
			}
		}
		d.owners.known.Store(known)
	}
	if h := known.jobs[ownedFunction{call.Namespace, call.Type}]; h != nil {
		return h
	}
	h := known.jobs[ownedFunction{call.Namespace, functions.WildcardOf(call.Type)}]
	if t, err := functions.ParseTypeName(call.Type); h == nil || err != nil || !h.isRemote(t) {
		return nil
	}
	return h
}
