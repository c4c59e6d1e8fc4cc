package jobmanager

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/shadow"
)

// QuotaView is what a namespace may use, and what it uses.
type QuotaView struct {
	Namespace string          `json:"namespace"`
	Limits    functions.Quota `json:"limits" doc:"Limits for all jobs of the namespace together. An absent field is unlimited."`
	Used      functions.Quota `json:"used" doc:"Current usage. Rates are measured over the last second."`
	Held      []string        `json:"held,omitempty" doc:"Limits that throttled the namespace's tasks in the last few seconds."`
}

// SetQuota says what the jobs of a namespace may use together. Those that run go on, also when they use more.
func (m *Manager) SetQuota(ctx context.Context, namespace string, quota functions.Quota) (QuotaView, error) {
	if err := errors.Join(m.Ready(ctx), m.leader.Check(ctx)); err != nil {
		return QuotaView{}, err
	}
	if err := m.quotas.set(ctx, *m.leader, namespace, quota); err != nil {
		return QuotaView{}, err
	}
	return m.Quota(ctx, namespace)
}

// Quota describes one namespace, also one without a quota or a job.
func (m *Manager) Quota(ctx context.Context, namespace string) (QuotaView, error) {
	if err := m.Ready(ctx); err != nil {
		return QuotaView{}, err
	}
	view, jobs := m.quotas.view(namespace)
	asked := map[string]bool{} // TaskManagers: each tells of all its tasks of the namespace
	for _, job := range jobs {
		h := m.jobs.get(job)
		if h == nil {
			continue
		}
		for _, a := range h.stats(ctx) {
			if a.Stats == nil || asked[a.TaskManager] {
				continue
			}
			asked[a.TaskManager] = true
			u := &a.Stats.Tenant
			view.Used.State += u.State
			view.Used.Fuel += u.Fuel
			view.Used.In += u.In
			view.Used.Out += u.Out
			view.Held = union(view.Held, u.Held)
		}
	}
	return view, nil
}

// Quotas describes the namespaces that have a quota or a job, by name.
func (m *Manager) Quotas(ctx context.Context) ([]QuotaView, error) {
	views := []QuotaView{}
	for _, namespace := range m.quotas.namespaces() {
		view, err := m.Quota(ctx, namespace)
		if err != nil {
			return nil, err
		}
		views = append(views, view)
	}
	return views, nil
}

// view returns a namespace's limits and reserved usage, and its jobs that have tasks.
func (q *quotas) view(namespace string) (view QuotaView, jobs []string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for job, c := range q.jobs {
		if c.uses.namespace == namespace && len(c.tasks) > 0 {
			jobs = append(jobs, job)
		}
	}
	slices.Sort(jobs)
	return QuotaView{Namespace: namespace, Limits: q.table.Limits[namespace], Used: q.used(namespace, "")}, jobs
}

// namespaces returns the sorted namespaces that have limits or jobs.
func (q *quotas) namespaces() []string {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := map[string]bool{}
	for namespace, limit := range q.table.Limits {
		all[namespace] = limit != functions.Quota{}
	}
	for _, c := range q.jobs {
		all[shadow.LiveName(c.uses.namespace)] = true
	}
	maps.DeleteFunc(all, func(namespace string, shown bool) bool { return !shown || namespace == "" })
	return slices.Sorted(maps.Keys(all))
}

// union appends the limit names in from that to lacks.
func union(to, from []string) []string {
	for _, s := range from {
		if !slices.Contains(to, s) {
			to = append(to, s)
		}
	}
	return to
}
