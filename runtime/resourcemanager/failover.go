package resourcemanager

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
)

// registerTime is how long TaskManagers take to find a new leader. They look every second.
const registerTime = 2 * time.Second

// failOver is choose for a job that may have standbys. If tasks have lost their TaskManager and a
// standby can take one of them, they go to their standbys and all other tasks stay where they are.
// That may be uneven, which a later rebalance corrects while the job runs.
func (t table) failOver(uid string, tasks int, p *functions.Placement, before []string) []string {
	hosts := slices.Sorted(maps.Keys(t.where(func(m *taskManager) bool { return len(m.loaded(uid, tasks)) > 0 })))
	if len(hosts) == 0 || len(before) > 0 && len(before) != tasks {
		return t.choose(tasks, p, before)
	}
	free := t.where(func(m *taskManager) bool { return m.takes(p) && m.freeFor(p) > 0 }).company().copied()
	places, own := make([]string, tasks), map[string]int{}
	give := func(task int, name string) bool {
		if m := free[name]; m == nil || m.freeFor(p) == 0 {
			return false
		}
		places[task] = name
		own[name]++
		free.take([]string{name}, p)
		return true
	}
	for task, name := range t.survivors(uid, tasks, before) {
		give(task, name)
	}
	promoted, cold := false, []int(nil)
	for task := range places {
		if places[task] != "" {
			continue
		}
		slices.SortStableFunc(hosts, func(a, b string) int { return cmp.Compare(own[a], own[b]) })
		if slices.ContainsFunc(hosts, func(name string) bool { return slices.Contains(t[name].loaded(uid, tasks), task) && give(task, name) }) {
			promoted = true
		} else {
			cold = append(cold, task)
		}
	}
	rest := free.choose(len(cold), p, nil)
	if !promoted || len(rest) < len(cold) {
		return t.choose(tasks, p, before)
	}
	for i, task := range cold {
		places[task] = rest[i]
	}
	return places
}

// survivors returns where each task last ran, as far as before or a TaskManager knows.
func (t table) survivors(uid string, tasks int, before []string) []string {
	places := make([]string, tasks)
	copy(places, before)
	for _, name := range slices.Sorted(maps.Keys(t)) {
		if kept := t[name].spare.Kept[uid]; kept.Parallelism == tasks {
			for _, task := range kept.Tasks {
				if task >= 0 && task < tasks && places[task] == "" {
					places[task] = name
				}
			}
		}
	}
	return places
}

// registering reports whether TaskManagers may still be looking for this leader. Standbys that were
// assigned now could replace loaded ones.
func (s *slots) registering(now time.Time) bool { return !s.fixed && now.Sub(s.began) < registerTime }

// awaitsState reports whether a request should wait, because the leader is new and a TaskManager
// with the state of one of its tasks may be about to register.
func (s *slots) awaitsState(now time.Time, r *request) bool {
	if r.Spares.Standby == 0 || r.Attempt.Attempt == 1 || !s.registering(now) {
		return false
	}
	here := s.managers.where(func(m *taskManager) bool { return !m.away })
	for task, name := range here.survivors(r.Job, r.Tasks, r.Before) {
		if here[name] == nil && len(here.where(func(m *taskManager) bool { return slices.Contains(m.loaded(r.Job, r.Tasks), task) })) == 0 {
			return true
		}
	}
	return false
}
