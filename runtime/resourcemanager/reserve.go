package resourcemanager

import (
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// startLimit is how long a running job waits for its next version's slots if TaskManagers can be
// started for them. It ensures a response to the deployment within the 2-minute request timeout.
const startLimit = 90 * time.Second

// keeping is what is reserved for a job's next attempt, in addition to what it holds now.
type keeping struct {
	places    []string
	group     string                         // slot group of the next attempt
	resources map[string]functions.Resources // by TaskManager; even without more tasks, they may be larger
}

// reserve queues a reservation for a running job's next version, replacing any earlier one.
func (s *slots) reserve(now time.Time, m *wire.Reserve) {
	s.waiting = slices.DeleteFunc(s.waiting, func(r request) bool { return r.ahead != nil && r.Job == m.Job })
	held, holds := s.grants[m.Job]
	if held.attempt > m.Attempt.Attempt { // a later attempt already holds the reserved slots
		return
	}
	if holds {
		s.managers.keep(-1, &held.kept)
		held.kept = keeping{}
		s.grants[m.Job] = held
	}
	if m.Tasks > 0 {
		s.waiting = append(s.waiting, request{Request: s.more(&held, m), since: now, ahead: m})
	}
}

// evade reserves slots for a whole attempt on fault-free TaskManagers, if they have room. If
// several jobs could leave a host, only those with a reservation do.
func (s *slots) evade(m *wire.Reserve) []action {
	if s.keepAnew(m.Attempt, s.refuge) == nil {
		return nil
	}
	return []action{{to: s.jobs, message: &wire.Rebalance{Attempt: m.Attempt, Evade: true}}}
}

// move reserves slots for an attempt that is about to move, so that each moving job prefetches its
// state where there will be room for it.
func (s *slots) move(m *wire.Reserve) []action {
	places := s.keepAnew(m.Attempt, func(held *grant) table {
		return s.without(held).preferring(held.clusters, len(held.places), &held.placement)
	})
	return []action{{to: s.jobs, message: &wire.Reserved{Attempt: m.Attempt, ID: m.ID, Places: places}}}
}

// keepAnew replaces an attempt's reservation with slots for all of its tasks, chosen from among. It
// returns their places, or nil if there is no room.
func (s *slots) keepAnew(attempt wire.Attempt, among func(*grant) table) []string {
	held, holds := s.grants[attempt.Job]
	if !holds || held.attempt != attempt.Attempt {
		return nil
	}
	s.managers.keep(-1, &held.kept)
	places := among(&held).failOver(attempt.Job, len(held.places), &held.placement, held.places)
	if held.kept = (keeping{}); places != nil {
		held.kept = held.toKeep(places, &held.placement)
	}
	s.managers.keep(1, &held.kept)
	s.grants[attempt.Job] = held
	return places
}

// more returns a request for the slots that a job needs beyond those that it can reuse.
func (s *slots) more(held *grant, m *wire.Reserve) wire.Request {
	more := wire.Request{Attempt: m.Attempt, Placement: m.Placement}
	if s.fixed {
		more.Placement = functions.Placement{}
	}
	more.Tasks = max(0, m.Tasks-s.lasting(held, &more.Placement))
	return more
}

// foresee returns where a job's next attempt would be placed, or else what is missing.
func (s *slots) foresee(m *wire.Survey) (places []string, short string) {
	held := s.grants[m.Job]
	more := s.more(&held, &wire.Reserve{Tasks: m.Tasks, Placement: m.Placement})
	if places = s.without(&held).preferring(held.clusters, m.Tasks, &more.Placement).failOver(m.Job, m.Tasks, &more.Placement, held.places); places == nil {
		short = s.missing(&more, m.Tasks)
	}
	return places, short
}

// without returns a copy of the table with a job's slots released.
func (s *slots) without(held *grant) table {
	left := s.managers.copied()
	left.leave(held.places, &held.placement)
	left.vacated(held.places)
	return left
}

// lasting returns how many slots of a job its next version can reuse. That excludes TaskManagers
// that are stopping or lack the new labels, and is fewer if the new tasks need more resources.
func (s *slots) lasting(held *grant, next *functions.Placement) int {
	return s.without(held).roomFor(next) - s.managers.roomFor(next)
}

// keep responds to a reservation request, and reserves the places if they exist. Otherwise it
// returns nil while more slots may appear, and after that a response that says what is missing.
func (s *slots) keep(now time.Time, r *request) *wire.Reserved {
	answer := &wire.Reserved{Attempt: r.Attempt, ID: r.ahead.ID}
	held := s.grants[r.Job]
	if places := s.without(&held).preferring(held.clusters, r.ahead.Tasks, &r.Placement).failOver(r.Job, r.ahead.Tasks, &r.Placement, held.places); places != nil {
		held.kept = held.toKeep(places, &r.Placement)
		s.managers.keep(1, &held.kept)
		s.grants[r.Job] = held
		answer.Places = places
		return answer
	}
	limit := waitLimit
	switch total := s.managers.total(); {
	case s.fixed && total > 0 && r.ahead.Tasks > total:
		limit = -1
	case s.recruits > 0 && s.recruit.suits(&r.Placement) && r.Tasks <= s.most(&r.Placement):
		limit = startLimit
	}
	if now.Sub(r.since) <= limit {
		return nil
	}
	answer.Reason = s.missing(&r.Request, r.ahead.Tasks)
	return answer
}

// most returns how many tasks of a job would fit with the fleet at its maximum size.
func (s *slots) most(p *functions.Placement) int {
	return s.managers.roomFor(p) + s.recruits*s.recruit.freeFor(p)
}

// toKeep returns what an attempt at these places needs beyond what the current one holds.
func (g *grant) toKeep(places []string, next *functions.Placement) keeping {
	k := keeping{places: beyond(places, g.places), group: next.Group(), resources: map[string]functions.Resources{}}
	if k.group != g.placement.Group() { // its current slots would not keep its old group out
		k.places = places
	}
	for _, name := range places {
		k.resources[name] = k.resources[name].Plus(1, next.PerTask)
	}
	for _, name := range g.places {
		if needed, stays := k.resources[name]; stays {
			k.resources[name] = needed.Plus(-1, g.placement.PerTask)
		}
	}
	return k
}

// keep adds a reservation to the table, or removes it if sign is -1.
func (t table) keep(sign int, k *keeping) {
	t.count(sign, k.places, k.group, functions.Resources{})
	for name, more := range k.resources {
		t[name].reserved = t[name].reserved.Plus(sign, more)
	}
}

// beyond returns the multiset difference of places and others.
func beyond(places, others []string) []string {
	others = slices.Clone(others)
	return slices.DeleteFunc(slices.Clone(places), func(place string) bool {
		i := slices.Index(others, place)
		if i >= 0 {
			others = slices.Delete(others, i, i+1)
		}
		return i >= 0
	})
}
