package resourcemanager

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// way sets a TaskManager aside for a job that is starved because other slot groups use them all.
type way struct{ job, group string }

// makeWay moves jobs of other slot groups off TaskManagers for a starved request. Jobs spread out,
// so a later group would otherwise find none empty. A job that cannot move is asked again later.
func (s *slots) makeWay(now time.Time) []action {
	for i := range s.waiting {
		r := &s.waiting[i]
		if r.ahead != nil || now.Sub(r.since) < s.settle || now.Sub(r.asked) < s.settle {
			continue
		}
		r.asked = now
		s.closeWays(func(w *way) bool { return w.job == r.Job })
		if s.managers.roomFor(&r.Placement) >= r.Tasks {
			continue // the other jobs have not moved, but a TaskManager has joined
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
			s.changed = now // delay rebalancing onto the slots that these jobs will request
			return actions
		}
	}
	return nil
}

// clear returns the jobs that must move for a request to fit, and its places, or nil if there is no
// solution. It empties the TaskManagers with the fewest tasks first.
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

// emptied simulates emptying some TaskManagers. It returns the jobs that move and the request's
// places, which are nil if it still does not fit. ok is false if the jobs do not fit elsewhere, or
// if another waiting request could take their slots first.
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

// kept returns the TaskManagers set aside for a request, or all if there are none.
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

func (s *slots) closeWays(which func(*way) bool) {
	for _, m := range s.managers {
		if m.way != nil && which(m.way) {
			m.way = nil
		}
	}
}
