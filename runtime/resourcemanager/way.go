package resourcemanager

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// way is what a TaskManager is kept for: a job that has waited for long, because tasks of other slot groups are everywhere.
type way struct{ job, group string }

// makeWay has jobs of other slot groups leave TaskManagers to one that waits for long: jobs are spread, and without this a group that
// comes later would find no TaskManager that is empty. A job that cannot move is told again later.
func (s *slots) makeWay(now time.Time) []action {
	for i := range s.waiting {
		r := &s.waiting[i]
		if r.ahead != nil || now.Sub(r.since) < s.settle || now.Sub(r.asked) < s.settle {
			continue
		}
		r.asked = now
		s.closeWays(func(w *way) bool { return w.job == r.Job })
		if s.managers.roomFor(&r.Placement) >= r.Tasks {
			continue // others have not left, and a TaskManager has come meanwhile
		}
		jobs, places := s.clear(r)
		for _, name := range places {
			s.managers[name].way = &way{job: r.Job, group: r.Placement.Group()}
		}
		var actions []action
		for _, job := range jobs {
			actions = append(actions, action{to: s.jobs, message: &wire.Rebalance{
				Attempt: wire.Attempt{Job: job, Attempt: s.grants[job].attempt}, Why: "a job of slot group " + r.Placement.Group() + " needs a dedicated TaskManager",
			}})
		}
		if len(actions) > 0 {
			s.changed = now // nobody is to be spread over slots that those jobs are about to ask for again
			return actions
		}
	}
	return nil
}

// clear finds which jobs would have to leave their TaskManagers, those with fewest tasks first, and which places a request would then
// get; none when there is no such way.
func (s *slots) clear(r *request) (jobs, places []string) {
	others := s.managers.where(func(m *taskManager) bool {
		return m.suits(&r.Placement) && !m.closed && m.way == nil && m.used() > 0 && !m.takes(&r.Placement)
	})
	byTasks := slices.SortedFunc(maps.Keys(others), func(a, b string) int {
		return cmp.Or(cmp.Compare(others[a].used(), others[b].used()), cmp.Compare(a, b))
	})
	var names []string
	for _, name := range byTasks {
		more := append(slices.Clone(names), name)
		jobs, places, ok := s.emptied(more, r)
		if ok && places != nil {
			return jobs, places
		}
		if ok {
			names = more
		}
	}
	return nil, nil
}

// emptied tries what follows when jobs leave some TaskManagers: which those are, and the places that a request gets then, none when they
// are too few. It is not ok when the jobs do not fit elsewhere, or another one that waits could come before them.
func (s *slots) emptied(names []string, r *request) (jobs, places []string, ok bool) {
	trial, elsewhere := s.managers.copied(), map[string][]string{}
	for _, job := range slices.Sorted(maps.Keys(s.grants)) {
		held := s.grants[job]
		inside := slices.DeleteFunc(slices.Clone(held.places), func(place string) bool { return !slices.Contains(names, place) })
		if len(inside) > 0 {
			jobs = append(jobs, job)
			elsewhere[job] = slices.DeleteFunc(slices.Clone(held.places), func(place string) bool { return slices.Contains(names, place) })
			trial.leave(inside, &held.placement)
		}
	}
	for _, name := range names {
		trial[name].groups = nil
	}
	if places = trial.choose(r.Tasks, &r.Placement, r.Before); places != nil {
		names = places
	}
	for _, name := range names {
		trial[name].way = &way{job: r.Job, group: r.Placement.Group()}
	}
	for _, job := range jobs {
		held := s.grants[job]
		trial.leave(elsewhere[job], &held.placement)
	}
	for i := range s.waiting {
		if other := &s.waiting[i]; other.Job != r.Job && trial.roomFor(&other.Placement) >= other.Tasks {
			return nil, nil, false
		}
	}
	for _, job := range jobs {
		held := s.grants[job]
		found := trial.reaching(held.clusters).choose(len(held.places), &held.placement, held.places)
		if found == nil {
			return nil, nil, false
		}
		trial.take(found, &held.placement)
	}
	return jobs, places, true
}

// kept is the TaskManagers that who waits may choose from: those that are kept for it, if there are any.
func (s *slots) kept(r *request) table {
	if r.asked.IsZero() {
		return s.managers
	}
	kept := s.managers.where(func(m *taskManager) bool { return m.way != nil && m.way.job == r.Job })
	if len(kept) == 0 {
		return s.managers
	}
	return kept
}

// closeWays gives TaskManagers back to everybody.
func (s *slots) closeWays(which func(*way) bool) {
	for _, m := range s.managers {
		if m.way != nil && which(m.way) {
			m.way = nil
		}
	}
}
