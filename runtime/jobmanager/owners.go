package jobmanager

import (
	"cmp"
	"fmt"
	"net/http"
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
	// kept is of the version that a change brings, and behind it of the one that may come back: no other job gets their functions, and no call finds them.
	kept *ownership
}

// own shows the current version's functions to other masters, and what the job uses of its quota.
func (j *master) own() {
	job := j.version().Job
	j.manager.quotas.enter(j.name, useOf(&job, j.record.Desired == wantRunning))
	var kept *ownership
	if owned := j.owned.Load(); owned != nil {
		kept = owned.kept
	}
	j.owned.Store(&ownership{namespace: job.Namespace, functions: functionNames(&job), job: &job, kept: kept})
	j.manager.owners.changes.Add(1)
}

// propose keeps a job from being deployed twice at once, and other jobs from its functions: a new one has no master to do so yet. The
// first return value gives it back.
func (m *Manager) propose(job *functions.Job) (func(), error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.stopping:
		return nil, stopping("deploy again when it is back")
	case m.proposal[job.Name] != nil:
		return nil, refusal(http.StatusConflict, "deploy-in-progress", "another deployment of this job is under way", "wait for it to end")
	}
	if err := m.contested(job); err != nil {
		return nil, err
	}
	m.proposal[job.Name] = &ownership{namespace: job.Namespace, functions: functionNames(job)}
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
	j.keepFunctions(&ownership{namespace: next.Namespace, functions: functionNames(next), kept: j.owned.Load()})
	return nil
}

// owns refuses a job whose function type another job of the same tenant has, or is about to: its HTTP ingress would be ambiguous.
func (m *Manager) owns(job *functions.Job) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.contested(job)
}

// contested is owns for a caller that holds mu.
func (m *Manager) contested(job *functions.Job) error {
	mine := map[string]bool{}
	for _, name := range functionNames(job) {
		mine[name] = true
	}
	for _, j := range m.masters {
		if name := j.owned.Load().taken(job.Namespace, mine); name != "" && j.name != job.Name {
			return refusal(http.StatusConflict, "function-taken", "another job has this function",
				fmt.Sprintf("function %s belongs to job %s of namespace %s; delete that job, or give the function another name", name, j.name, job.Namespace))
		}
	}
	for other, wanted := range m.proposal {
		if name := wanted.taken(job.Namespace, mine); name != "" && other != job.Name {
			return refusal(http.StatusConflict, "function-taken", "another job has this function",
				fmt.Sprintf("job %s of namespace %s is being deployed with function %s; give the function another name, or try again if that fails", other, job.Namespace, name))
		}
	}
	return nil
}

// keepFunctions keeps those of some versions for the job, whichever becomes the current one, until it is called with nil.
func (j *master) keepFunctions(kept *ownership) {
	owned := *j.owned.Load()
	owned.kept = kept
	j.owned.Store(&owned)
}

// taken is one of these functions of a tenant that the job has, is about to have, or may get back; empty when there is none.
func (o *ownership) taken(namespace string, wanted map[string]bool) string {
	for ; o != nil; o = o.kept {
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
		for _, j := range slices.Backward(m.all()) { // of two with the same function, which two leaders may have made, the first has it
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
