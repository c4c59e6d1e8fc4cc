package jobmanager

import (
	"context"
	"fmt"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/admission"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// quotas accounts for what each namespace may use and what its jobs use.
//
// Slots, functions, modules and memory are known in advance, so a change reserves them before it
// starts. State size and rates are only known while tasks run, so the ledger divides those limits
// among the TaskManagers in proportion to their tasks, and each enforces its share. Limits are
// stored; usage is rebuilt as jobs are loaded. It is safe for concurrent use.
type quotas struct {
	storage checkpoint.Storage
	send    func(to string, message wire.Message)

	mu    sync.Mutex // guards the fields below; no other lock is taken under it
	table quotaTable
	jobs  map[string]*holding // by job
}

// newQuotas returns a ledger without limits or jobs. send must not block.
func newQuotas(storage checkpoint.Storage, send func(to string, message wire.Message)) *quotas {
	return &quotas{storage: storage, send: send, jobs: map[string]*holding{}}
}

// load reads the stored limits.
func (q *quotas) load(ctx context.Context) error {
	table, _, err := readQuotas(ctx, q.storage)
	if err == nil {
		q.adopt(table)
	}
	return err
}

// set stores a namespace's limits, and applies them if this JobManager is still the leader.
func (q *quotas) set(ctx context.Context, l admission.Leader, namespace string, limits functions.Quota) error {
	table, err := writeQuota(ctx, q.storage, namespace, limits)
	if err != nil {
		return err
	}
	if err := l.Check(ctx); err != nil {
		return err
	}
	q.adopt(table)
	return nil
}

// holding is one job's share of its namespace's quota.
type holding struct {
	uses  use
	wants *use           // usage after the change in progress, or nil
	tasks map[string]int // by TaskManager; of the namespace in uses
}

// use holds the resources of a job that are known before it runs.
type use struct {
	namespace string
	functions.Quota
}

// useOf returns a job's usage. Slots and memory count only if it is meant to run.
func useOf(job *functions.Job, runs bool) use {
	if shadow.IsFork(job.Name) && !runs {
		return use{namespace: shadow.Tenant(job)}
	}
	u := use{namespace: shadow.Tenant(job), Quota: functions.Quota{Functions: int64(len(jobspec.FunctionNames(job))), Modules: int64(len(job.Modules))}}
	if runs {
		u.Slots = int64(job.Parallelism)
		for i := range job.Modules {
			u.Memory += u.Slots * job.Modules[i].Memory
		}
	}
	return u
}

// in returns the job's usage in a namespace. During a change, the larger value counts.
func (h *holding) in(namespace string) (q functions.Quota) {
	for _, u := range [...]*use{&h.uses, h.wants} {
		if u != nil && u.namespace == namespace {
			q.Slots, q.Functions = max(q.Slots, u.Slots), max(q.Functions, u.Functions)
			q.Modules, q.Memory = max(q.Modules, u.Modules), max(q.Memory, u.Memory)
		}
	}
	return q
}

// holding returns a job's account, creating it if needed. The caller holds mu.
func (q *quotas) holding(job string) *holding {
	if q.jobs[job] == nil {
		q.jobs[job] = &holding{}
	}
	return q.jobs[job]
}

// enter sets a job's usage. After a change of namespace, the next attempt places its tasks again.
func (q *quotas) enter(job string, u use) {
	q.mu.Lock()
	defer q.mu.Unlock()
	h := q.holding(job)
	before := h.uses.namespace
	h.uses = u
	if before != u.namespace && len(h.tasks) > 0 {
		h.tasks = nil
		q.share(before)
	}
}

// forget drops a job that is deleted.
func (q *quotas) forget(job string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.jobs, job)
}

// used returns the total usage of a namespace without one job. The caller holds mu.
func (q *quotas) used(namespace, but string) (sum functions.Quota) {
	for job, h := range q.jobs {
		if job == but {
			continue
		}
		u := h.in(namespace)
		sum.Slots += u.Slots
		sum.Functions += u.Functions
		sum.Modules += u.Modules
		sum.Memory += u.Memory
	}
	return sum
}

// admit is Check that also holds the resources, until the returned function is called or the job
// makes another reservation.
func (q *quotas) admit(job string, next use) (func(), error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if _, err := q.look(job, next); err != nil {
		return nil, err
	}
	wants := &next
	q.holding(job).wants = wants
	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		h := q.jobs[job]
		if h == nil || h.wants != wants {
			return
		}
		if h.wants = nil; h.uses.namespace == "" { // the job was never created
			delete(q.jobs, job)
		}
	}, nil
}

// check refuses a change that increases a job's usage beyond its namespace's limits. It returns a
// summary of the slots in use, if those are limited.
func (q *quotas) check(job string, next use) (string, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.look(job, next)
}

func (q *quotas) look(job string, next use) (string, error) {
	limit, others := q.table.Limits[shadow.LiveName(next.namespace)], q.used(next.namespace, job)
	var before functions.Quota
	if h := q.jobs[job]; h != nil && h.uses.namespace == next.namespace {
		before = h.uses.Quota
	}
	if err := refuseUse(job, &next, &before, &others, &limit); err != nil {
		return "", err
	}
	if limit.Slots == 0 {
		return "", nil
	}
	return fmt.Sprintf("quota %d of %d slots", others.Slots+next.Slots, limit.Slots), nil
}

func refuseUse(job string, next *use, before, others, limit *functions.Quota) error {
	for _, of := range []struct {
		what                        string
		next, before, others, limit int64
		instead                     string
	}{
		{"slots", next.Slots, before.Slots, others.Slots, limit.Slots, "lower the parallelism, or stop another job"},
		{"functions", next.Functions, before.Functions, others.Functions, limit.Functions, "delete another job"},
		{"modules", next.Modules, before.Modules, others.Modules, limit.Modules, "delete another job"},
		{"bytes of memory", next.Memory, before.Memory, others.Memory, limit.Memory, "lower the parallelism or limits.memory of the modules, or stop another job"},
	} {
		if of.limit == 0 || of.next <= of.before || of.others+of.next <= of.limit {
			continue
		}
		return status.Error(status.Exhausted, "quota-exceeded", "namespace quota exceeded", fmt.Sprintf(
			"namespace %s may use %d %s: its other jobs use %d, and job %s would use %d; nothing was changed\n%s, or raise the quota: see weir quota %s",
			next.namespace, of.limit, of.what, of.others, job, of.next, of.instead, shadow.LiveName(next.namespace)))
	}
	return nil
}

// place records where a job's tasks are, and sends the new shares before the tasks run.
func (q *quotas) place(job string, workers map[string][]int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	h := q.jobs[job]
	if h == nil { // it is deleted
		return
	}
	h.tasks = map[string]int{}
	for taskManager, tasks := range workers {
		h.tasks[taskManager] = len(tasks)
	}
	q.share(h.uses.namespace)
}

// share sends each TaskManager its share of a namespace's limits. Removed limits stay in the table
// as zeros, because a TaskManager may still have the old ones. The caller holds mu.
func (q *quotas) share(namespace string) {
	limit, known := q.table.Limits[shadow.LiveName(namespace)]
	if !known {
		return
	}
	tasks, all := map[string]int{}, 0
	for _, h := range q.jobs {
		if h.uses.namespace != namespace {
			continue
		}
		for taskManager, n := range h.tasks {
			tasks[taskManager] += n
			all += n
		}
	}
	for taskManager, here := range tasks {
		q.send(taskManager, &wire.Share{Namespace: namespace, Quota: partOf(&limit, int64(here), int64(all))})
	}
}

// partOf returns the fraction tasks/all of the limits that TaskManagers enforce.
func partOf(q *functions.Quota, tasks, all int64) functions.Quota {
	part := func(whole int64) int64 { // rounded up, so that a limit never becomes none
		return whole/all*tasks + (whole%all*tasks+all-1)/all
	}
	return functions.Quota{State: part(q.State), Fuel: part(q.Fuel), In: part(q.In), Out: part(q.Out)}
}

// adopt switches to a table if it is newer, and sends the shares that have changed.
func (q *quotas) adopt(table *quotaTable) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if table.Sequence <= q.table.Sequence {
		return
	}
	before := q.table.Limits
	q.table = *table
	for namespace, limit := range table.Limits {
		if was, known := before[namespace]; !known || was != limit {
			q.share(namespace)
			q.share(namespace + shadow.Candidate)
		}
	}
}
