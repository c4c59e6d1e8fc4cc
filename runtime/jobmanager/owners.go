package jobmanager

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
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
	jobs    map[ownedFunction]*master
}

type ownedFunction struct{ namespace, function string }

// functionsOf are the function types of a version.
func functionsOf(job *functions.Job) (all []ownedFunction) {
	for _, name := range functionNames(job) {
		all = append(all, ownedFunction{job.Namespace, name})
	}
	return all
}

// ownership is which function types a job has.
type ownership struct {
	functions []ownedFunction
	job       *functions.Job // the current version, which nobody changes
	// kept are those of the version that a change brings, and of the one that may come back: no other job gets them, and no call finds them.
	kept []ownedFunction
}

// own shows the current version's functions to other masters, and what the job uses of its quota.
func (j *master) own() {
	job := j.version().Job
	j.manager.quotas.enter(j.name, useOf(&job, j.record.Desired == lifecycle.WantRunning))
	var kept []ownedFunction
	if owned := j.owned.Load(); owned != nil {
		kept = owned.kept
	}
	j.owned.Store(&ownership{functions: functionsOf(&job), job: &job, kept: kept})
	j.manager.owners.changes.Add(1)
}

// propose keeps a job from being deployed twice at once, and other jobs from its functions: a new one has no master to do so yet. The
// first return value gives it back.
func (m *Manager) propose(job *functions.Job) (func(), error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch _, proposed := m.proposal[job.Name]; {
	case m.stopping:
		return nil, stopping("deploy again when it is back")
	case proposed:
		return nil, refusal(http.StatusConflict, "deploy-in-progress", "another deployment of this job is under way", "wait for it to end")
	}
	if err := m.contested(job); err != nil {
		return nil, err
	}
	m.proposal[job.Name] = functionsOf(job)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.proposal, job.Name)
	}, nil
}

// addFunctions keeps for the job those of a version that is to take over, and those that it has, unless another job came first. Looking
// and keeping are one step: else two jobs both find a function free.
func (j *master) addFunctions(next *functions.Job) error {
	j.manager.mu.Lock()
	defer j.manager.mu.Unlock()
	if err := j.manager.contested(next); err != nil {
		return err
	}
	j.keepFunctions(slices.Concat(functionsOf(next), j.owned.Load().functions))
	return nil
}

// keepUnmade keeps the functions of a job whose first record may be there though its write failed: the next JobManager would run it.
func (m *Manager) keepUnmade(r *registry.Record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range functionsOf(&r.Version(r.Current).Job) {
		m.unmade[f] = r
	}
}

// vacant is contested for a job that is only looked at, and keeps nothing. Functions that are kept for a job which was not made are free
// from here on when the storage has no record of it.
func (m *Manager) vacant(ctx context.Context, job *functions.Job) error {
	for _, f := range functionsOf(job) {
		m.mu.Lock()
		r := m.unmade[f]
		m.mu.Unlock()
		if r == nil || r.Name == job.Name {
			continue
		}
		newest, err := m.registry.Refresh(ctx, r.Name)
		if err != nil {
			return err
		}
		if newest == nil || newest.Deleted {
			m.mu.Lock()
			maps.DeleteFunc(m.unmade, func(_ ownedFunction, of *registry.Record) bool { return of == r }) // not those of a try since
			m.mu.Unlock()
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.contested(job)
}

// contested refuses a job whose function type another job of the same tenant has, is about to, or may get back: its HTTP ingress would be
// ambiguous. The caller holds mu.
func (m *Manager) contested(job *functions.Job) error {
	taken := func(format string, args ...any) error {
		return refusal(http.StatusConflict, "function-taken", "another job has this function", fmt.Sprintf(format, args...))
	}
	mine := map[ownedFunction]bool{}
	for _, f := range functionsOf(job) {
		if r := m.unmade[f]; r != nil && r.Name != job.Name {
			return taken("job %s of namespace %s may have been made with function %s, though its deployment failed; deploy that job again, and delete it if it is not wanted",
				r.Name, f.namespace, f.function)
		}
		mine[f] = true
	}
	for _, j := range m.masters {
		owned := j.owned.Load()
		for _, f := range slices.Concat(owned.functions, owned.kept) {
			if mine[f] && j.name != job.Name {
				return taken("function %s belongs to job %s of namespace %s; delete that job, or give the function another name", f.function, j.name, f.namespace)
			}
		}
	}
	for other, wanted := range m.proposal {
		for _, f := range wanted {
			if mine[f] && other != job.Name {
				return taken("job %s of namespace %s is being deployed with function %s; give the function another name, or try again if that fails", other, f.namespace, f.function)
			}
		}
	}
	return nil
}

// keepFunctions keeps those of some versions for the job, whichever becomes the current one, until it is called with nil.
func (j *master) keepFunctions(kept []ownedFunction) {
	owned := *j.owned.Load()
	owned.kept = kept
	j.owned.Store(&owned)
}

// owner is the job of a tenant that has a function, or nil.
func (m *Manager) owner(call *router.Call) *master {
	changes := m.owners.changes.Load()
	known := m.owners.known.Load()
	if known == nil || known.changes != changes {
		known = &ownersAt{changes: changes, jobs: map[ownedFunction]*master{}}
		for _, j := range slices.Backward(m.all()) { // of two with the same function, which two leaders may have made, the first has it
			for _, f := range j.owned.Load().functions {
				known.jobs[f] = j
			}
		}
		m.owners.known.Store(known)
	}
	return known.jobs[ownedFunction{call.Namespace, call.Type}]
}

func (m *Manager) all() []*master {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := make([]*master, 0, len(m.masters))
	for _, j := range m.masters {
		all = append(all, j)
	}
	slices.SortFunc(all, func(a, b *master) int { return cmp.Compare(a.name, b.name) })
	return all
}
