// Package quotas enforces the resource limits of namespaces. See [Ledger].
package quotas

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/admission"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Ledger accounts for what each namespace may use and what its jobs use.
//
// Slots, functions, modules and memory are known in advance, so a change reserves them before it
// starts. State size and rates are only known while tasks run, so the ledger divides those limits
// among the TaskManagers in proportion to their tasks, and each enforces its share. Limits are
// stored; usage is rebuilt as jobs are loaded. It is safe for concurrent use.
type Ledger struct {
	storage checkpoint.Storage
	send    func(to string, message wire.Message)
	copying atomic.Int64 // bytes of the savepoints in progress

	mu    sync.Mutex // guards the fields below; no other lock is taken under it
	table quotaTable
	jobs  map[string]*account // by job
	// members holds the accounts that have ever used or reserved something, by namespace and job.
	members map[string]map[string]*account
	queues  map[string][]*claim  // by namespace
	stored  map[string]*holdings // by namespace
}

// New returns a ledger without limits or jobs. send must not block.
func New(storage checkpoint.Storage, send func(to string, message wire.Message)) *Ledger {
	return &Ledger{storage: storage, send: send, jobs: map[string]*account{}, members: map[string]map[string]*account{}, queues: map[string][]*claim{}, stored: map[string]*holdings{}}
}

// Load reads the stored limits.
func (q *Ledger) Load(ctx context.Context) error {
	table, _, err := readQuotas(ctx, q.storage)
	if err == nil {
		q.apply(table)
	}
	return err
}

// Set stores a namespace's limits, and applies them if this JobManager is still the leader.
func (q *Ledger) Set(ctx context.Context, l admission.Leader, namespace string, limits functions.Quota) error {
	table, err := writeQuota(ctx, q.storage, namespace, limits)
	if err != nil {
		return err
	}
	if err := l.Check(ctx); err != nil {
		return err
	}
	q.apply(table)
	return nil
}

// account is one job's share of its namespace's quota.
type account struct {
	uses     Usage
	reserved *Usage         // usage after the change in progress, or nil
	claimed  *Usage         // room that was made for a wake or a change, or nil
	tasks    map[string]int // by TaskManager; of the namespace in uses
	started  time.Time      // when it last began to use slots
	idle     *idleJob       // nil unless it can sleep early

	namespaces []string // of which it is a member

	credit   int64  // see Store
	storedIn string // the namespace that its data counts for
	modules  []Module
}

// Usage holds the resources of a job that are known before it runs.
type Usage struct {
	namespace string
	sleeps    bool // the job scales to zero
	functions.Quota
}

// UsageOf returns a job's usage. Slots and memory count only if it is meant to run.
func UsageOf(job *functions.Job, runs bool) Usage {
	if shadow.IsFork(job.Name) && !runs {
		return Usage{namespace: shadow.Tenant(job)}
	}
	u := Usage{namespace: shadow.Tenant(job), Quota: functions.Quota{Functions: int64(len(jobspec.FunctionNames(job))), Modules: int64(len(job.Modules))}}
	if runs {
		u.sleeps = job.ScalesToZero()
		u.Slots = int64(job.Parallelism)
		for i := range job.Modules {
			u.Memory += u.Slots * job.Modules[i].Memory
		}
		u.Slots *= int64(1 + job.Standby) // a standby has no instances
	}
	return u
}

// in returns the job's usage in a namespace. During a change, the larger value counts.
func (h *account) in(namespace string) (q functions.Quota) {
	for _, u := range [...]*Usage{&h.uses, h.reserved, h.claimed} {
		if u != nil && u.namespace == namespace {
			q.Slots, q.Functions = max(q.Slots, u.Slots), max(q.Functions, u.Functions)
			q.Modules, q.Memory = max(q.Modules, u.Modules), max(q.Memory, u.Memory)
		}
	}
	return q
}

// accountOf returns a job's account, and makes it a member of a namespace. The caller holds mu.
func (q *Ledger) accountOf(job, namespace string) *account {
	h := q.jobs[job]
	if h == nil {
		h = &account{}
		q.jobs[job] = h
	}
	if q.members[namespace] == nil {
		q.members[namespace] = map[string]*account{}
	}
	if q.members[namespace][job] == nil {
		q.members[namespace][job], h.namespaces = h, append(h.namespaces, namespace)
	}
	return h
}

// Record sets a job's usage. After a change of namespace, the next attempt places its tasks again.
func (q *Ledger) Record(job string, u Usage) {
	q.mu.Lock()
	defer q.mu.Unlock()
	h := q.accountOf(job, u.namespace)
	before := h.uses.namespace
	if h.uses.Slots == 0 {
		h.started = time.Now()
	}
	h.uses = u
	q.serve(before)
	if before != u.namespace && len(h.tasks) > 0 {
		h.tasks = nil
		q.sendShares(before)
	}
}

// Forget drops a job that is deleted.
func (q *Ledger) Forget(job string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.forget(job)
}

func (q *Ledger) forget(job string) {
	h := q.jobs[job]
	if h == nil {
		return
	}
	delete(q.jobs, job)
	q.unstore(job, h)
	q.sendRoom(h.storedIn)
	for _, namespace := range h.namespaces {
		delete(q.members[namespace], job)
		if len(q.members[namespace]) == 0 {
			delete(q.members, namespace)
		}
		q.serve(namespace)
	}
}

// used returns the total usage of a namespace without one job, and as if the jobs that asleep selects
// were sleeping. asleep may be nil. The caller holds mu.
func (q *Ledger) used(namespace, but string, asleep func(*account) bool) (sum functions.Quota) {
	for job, h := range q.members[namespace] {
		if job == but {
			continue
		}
		u := h.in(namespace)
		if asleep != nil && h.reserved == nil && h.claimed == nil && asleep(h) {
			u.Slots, u.Memory = 0, 0
		}
		sum.Slots += u.Slots
		sum.Functions += u.Functions
		sum.Modules += u.Modules
		sum.Memory += u.Memory
	}
	return sum
}

// Reserve holds the resources of a change that fits now, until the returned function is called or the
// job makes another reservation.
func (q *Ledger) Reserve(job string, next Usage) (func(), error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if _, err := q.check(job, next, nil); err != nil {
		return nil, err
	}
	h := q.accountOf(job, next.namespace)
	return q.hold(job, h, &h.reserved, next), nil
}

// hold puts a usage in a field of a job's account, and returns the function that removes it. The caller
// holds mu.
func (q *Ledger) hold(job string, h *account, field **Usage, u Usage) (release func()) {
	*field = &u
	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.jobs[job] != h || *field != &u {
			return
		}
		*field = nil
		if h.uses.namespace == "" && h.reserved == nil && h.claimed == nil { // the job was never created
			q.forget(job)
		}
		q.serve(u.namespace)
	}
}

// Check refuses a change that increases a job's usage beyond its namespace's limits, even if the idle
// jobs sleep. It returns a summary of the slots in use, if those are limited.
func (q *Ledger) Check(job string, next Usage) (string, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if summary, err := q.check(job, next, nil); err == nil {
		return summary, nil
	}
	return q.check(job, next, func(h *account) bool { return h.idle != nil })
}

// check is Check as if exactly the jobs that asleep selects were sleeping. The caller holds mu.
func (q *Ledger) check(job string, next Usage, asleep func(*account) bool) (string, error) {
	limit := q.table.Limits[shadow.LiveName(next.namespace)]
	if limit == (functions.Quota{}) {
		return "", nil
	}
	others := q.used(next.namespace, job, asleep)
	var before functions.Quota
	if h := q.jobs[job]; h != nil && h.uses.namespace == next.namespace {
		before = h.uses.Quota
	} else if err := q.checkStorage(next.namespace, 0); err != nil { // the job is new here
		return "", err
	}
	if err := checkLimits(job, &next, &before, &others, &limit); err != nil {
		return "", err
	}
	if limit.Slots == 0 {
		return "", nil
	}
	return fmt.Sprintf("quota %d of %d slots", others.Slots+next.Slots, limit.Slots), nil
}

func checkLimits(job string, next *Usage, before, others, limit *functions.Quota) error {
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

// Place records where a job's tasks are, and sends the new shares before the tasks run.
func (q *Ledger) Place(job string, workers map[string][]int) {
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
	q.sendShares(h.uses.namespace)
}

// sendShares sends each TaskManager its share of a namespace's limits. Removed limits stay in the table
// as zeros, because a TaskManager may still have the old ones. The caller holds mu.
func (q *Ledger) sendShares(namespace string) {
	limit, known := q.table.Limits[shadow.LiveName(namespace)]
	if !known {
		return
	}
	tasks, all := map[string]int{}, 0
	for _, h := range q.members[namespace] {
		if h.uses.namespace != namespace {
			continue
		}
		for taskManager, n := range h.tasks {
			tasks[taskManager] += n
			all += n
		}
	}
	stored, hosts := q.stored[shadow.LiveName(namespace)].charged(), int64(len(tasks))
	n := q.holdingsOf(namespace)
	n.sent, n.sentSpare = stored, n.spare
	var spare map[string]int64
	var advice string
	if limit.Storage > 0 && hosts > 0 {
		spare, advice = n.spareBytes(hosts), n.pointsAdvice(namespace, limit.Storage)
	}
	for taskManager, here := range tasks {
		share := &wire.Share{Namespace: namespace, Quota: shareOf(&limit, int64(here), int64(all)), Spare: spare, Points: advice}
		if limit.Storage > 0 { // what one TaskManager leaves is divided again after the next commit
			share.Quota.Storage, share.Room = max(limit.Storage/hosts, 1), (limit.Storage-stored)/hosts
		}
		q.send(taskManager, share)
	}
}

// shareOf returns the fraction tasks/all of the limits that TaskManagers enforce.
func shareOf(q *functions.Quota, tasks, all int64) functions.Quota {
	part := func(whole int64) int64 { // rounded up, so that a limit never becomes none
		return whole/all*tasks + (whole%all*tasks+all-1)/all
	}
	return functions.Quota{State: part(q.State), Fuel: part(q.Fuel), In: part(q.In), Out: part(q.Out), Subscriptions: part(q.Subscriptions)}
}

// apply switches to a table if it is newer, and sends the shares that have changed.
func (q *Ledger) apply(table *quotaTable) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if table.Sequence <= q.table.Sequence {
		return
	}
	before := q.table.Limits
	q.table = *table
	for namespace, limit := range table.Limits {
		if was, known := before[namespace]; !known || was != limit {
			q.sendShares(namespace)
			q.sendShares(namespace + shadow.Candidate)
			q.serve(namespace)
		}
	}
}

// QuotaView is what a namespace may use, and what it uses.
type QuotaView struct {
	Namespace string          `json:"namespace"`
	Limits    functions.Quota `json:"limits" doc:"Limits for all jobs of the namespace together. An absent field is unlimited."`
	Used      functions.Quota `json:"used" doc:"Current usage. Rates are measured over the last second."`
	Held      []string        `json:"held,omitempty" doc:"Limits that throttled the namespace's tasks in the last few seconds."`
	Stored    []StoredView    `json:"stored,omitempty" doc:"The parts of used.storageBytes at the latest checkpoints, the largest first."`

	ModuleFiles int64 `json:"moduleFileBytes,omitempty" doc:"Disk space of the namespace's uploads and compiled code on the leader, including earlier versions. The storage quota counts only the current modules."`

	Totals *wire.UsageTotals `json:"totals,omitempty" doc:"All work of the namespace's jobs, including deleted ones, up to about 3 seconds ago. Absent if it cannot be read."`
}

// View returns a namespace's limits and reserved usage, and its jobs that have tasks.
func (q *Ledger) View(namespace string) (view QuotaView, jobs []string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for job, c := range q.members[namespace] {
		if c.uses.namespace == namespace && len(c.tasks) > 0 {
			jobs = append(jobs, job)
		}
	}
	slices.Sort(jobs)
	view = QuotaView{Namespace: namespace, Limits: q.table.Limits[namespace], Used: q.used(namespace, "", nil), Stored: q.stored[namespace].parts()}
	view.Used.Storage = q.storedIn(namespace)
	if q.checkStorage(namespace, 0) != nil {
		view.Held = []string{wire.StorageLimit}
	}
	return view, jobs
}

// Namespaces returns the sorted namespaces that have limits, jobs or savepoints.
func (q *Ledger) Namespaces() []string {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := map[string]bool{}
	for namespace, limit := range q.table.Limits {
		all[namespace] = limit != functions.Quota{}
	}
	for _, c := range q.jobs {
		all[shadow.LiveName(c.uses.namespace)] = true
	}
	for namespace, n := range q.stored {
		all[namespace] = all[namespace] || n.total > 0
	}
	maps.DeleteFunc(all, func(namespace string, shown bool) bool { return !shown || namespace == "" })
	return slices.Sorted(maps.Keys(all))
}

// MergeHeld appends the limit names in from that to lacks.
func MergeHeld(to, from []string) []string {
	for _, s := range from {
		if !slices.Contains(to, s) {
			to = append(to, s)
		}
	}
	return to
}
