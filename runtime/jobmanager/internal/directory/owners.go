package directory

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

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

// ReserveDeployment reserves a job's name and functions until the returned function is called.
func (d *Directory) ReserveDeployment(job *functions.Job) (func(), error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch _, proposed := d.deploying[job.Name]; {
	case d.stopping:
		return nil, status.Stopping("deploy again after it restarts")
	case proposed:
		return nil, status.Error(status.Conflict, "deploy-in-progress", "another deployment of this job is in progress", "wait for it to finish")
	}
	if err := d.checkFunctionsLocked(job); err != nil {
		return nil, err
	}
	d.deploying[job.Name] = functionsOf(job)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.deploying, job.Name)
	}, nil
}

// ReserveFunctions reserves the functions of next for a rollout, and the current ones for its reversal.
func (d *Directory) ReserveFunctions(h *master.Handle, next *functions.Job) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkFunctionsLocked(next); err != nil {
		return err
	}
	d.reserved[h] = slices.Concat(functionsOf(next), functionsOf(h.Spec()))
	return nil
}

// ReleaseFunctions ends a job's reservation. It keeps the functions of its current version.
func (d *Directory) ReleaseFunctions(h *master.Handle) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.reserved, h)
}

// VersionChanged must be called after a job's current version may have changed.
func (d *Directory) VersionChanged(h *master.Handle) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byName[h.Name] == h {
		d.index.remove(h)
		d.index.add(h)
	}
}

// ReserveInDoubt reserves the functions of a job whose first write failed. If it took effect anyway,
// the next JobManager will run the job.
func (d *Directory) ReserveInDoubt(r *registry.Record) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range functionsOf(&r.Version(r.Current).Job) {
		d.inDoubt[f] = r
	}
}

// CheckFunctions returns an error if another job has one of a job's functions. It reserves nothing, and
// frees the functions of jobs in doubt that turn out not to exist.
func (d *Directory) CheckFunctions(ctx context.Context, job *functions.Job) error {
	for _, f := range functionsOf(job) {
		d.mu.Lock()
		r := d.inDoubt[f]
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
			maps.DeleteFunc(d.inDoubt, func(_ ownedFunction, of *registry.Record) bool { return of == r }) // keeps those of a later deployment
			d.mu.Unlock()
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.checkFunctionsLocked(job)
}

func (d *Directory) checkFunctionsLocked(job *functions.Job) error {
	taken := func(owner, format string, args ...any) error {
		p := status.Problem(status.Conflict, "function-taken", "another job has this function", fmt.Sprintf(format, args...))
		p.Subject = owner
		return p
	}
	belongs := func(f ownedFunction, h *master.Handle) error {
		return taken(h.Name, "function %s belongs to job %s of namespace %s; deploy to another namespace, or give the function another name. "+
			"Deleting that job also frees the name, but drops any replication slot that its savepoints need", f.function, h.Name, f.namespace)
	}
	mine := map[ownedFunction]bool{}
	for _, f := range functionsOf(job) {
		if r := d.inDoubt[f]; r != nil && r.Name != job.Name {
			return taken(r.Name, "job %s of namespace %s may have been created with function %s, although its deployment failed; deploy that job again, then delete it if you do not need it",
				r.Name, f.namespace, f.function)
		}
		for _, h := range d.index.owners[f] {
			if h.Name != job.Name {
				return belongs(f, h)
			}
		}
		mine[f] = true
	}
	for h, reserved := range d.reserved {
		for _, f := range reserved {
			if mine[f] && h.Name != job.Name {
				return belongs(f, h)
			}
		}
	}
	for other, wanted := range d.deploying {
		for _, f := range wanted {
			if mine[f] && other != job.Name {
				return taken(other, "job %s of namespace %s is being deployed with function %s; give the function another name, or try again if that fails", other, f.namespace, f.function)
			}
		}
	}
	return nil
}

// Owner returns the job that has the function of a call, or nil.
func (d *Directory) Owner(call *router.Call) *master.Handle {
	if h := d.ownerOf(ownedFunction{call.Namespace, call.Type}); h != nil {
		return h
	}
	h := d.ownerOf(ownedFunction{call.Namespace, functions.WildcardOf(call.Type)})
	if t, err := functions.ParseTypeName(call.Type); h == nil || err != nil || !h.IsRemote(t) {
		return nil
	}
	return h
}

func (d *Directory) ownerOf(f ownedFunction) *master.Handle {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if owners := d.index.owners[f]; len(owners) > 0 {
		return owners[0]
	}
	return nil
}
