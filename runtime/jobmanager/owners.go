package jobmanager

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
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

// ownership is which function types a job has, and of which tenant.
type ownership struct {
	namespace string
	functions []string
	job       *functions.Job // the current version, which nobody changes
	former    *ownership     // of the version that comes back when a change is taken back: no other job gets its functions, and no call finds them
}

// own shows the current version's functions to other masters, and what the job uses of its quota.
func (j *master) own() {
	job := j.version().Job
	j.manager.quotas.enter(j.name, useOf(&job, j.record.Desired == wantRunning))
	var former *ownership
	if owned := j.owned.Load(); owned != nil {
		former = owned.former
	}
	j.owned.Store(&ownership{namespace: job.Namespace, functions: functionNames(&job), job: &job, former: former})
	j.manager.owners.changes.Add(1)
}

// keepFunctions keeps those of a version for the job, whichever becomes the current one, until it is called with nil.
func (j *master) keepFunctions(former *ownership) {
	owned := *j.owned.Load()
	owned.former = former
	j.owned.Store(&owned)
}

// taken is one of these functions of a tenant that the job has or may get back; empty when there is none.
func (o *ownership) taken(namespace string, wanted map[string]bool) string {
	for ; o != nil; o = o.former {
		for _, name := range o.functions {
			if o.namespace == namespace && wanted[name] {
				return name
			}
		}
	}
	return ""
}

// owner is the job of a tenant that has a function, or nil.
func (m *Manager) owner(call *router.Call) *master {
	changes := m.owners.changes.Load()
	known := m.owners.known.Load()
	if known == nil || known.changes != changes {
		known = &ownersAt{changes: changes, jobs: map[ownedFunction]*master{}}
		for _, j := range slices.Backward(m.all()) { // of two that began at once with the same function, the first has it
			owned := j.owned.Load()
			for _, function := range owned.functions {
				known.jobs[ownedFunction{owned.namespace, function}] = j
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
