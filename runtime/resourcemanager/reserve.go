package resourcemanager

import (
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// startLimit is how long a job that runs waits for slots which its next version needs, while TaskManagers may be started for them:
// whoever deploys it has an answer within the two minutes that a call may take.
const startLimit = 90 * time.Second

// keeping is what is kept for the next attempt of a job beside what this one has.
type keeping struct {
	places    []string
	group     string                         // the slot group of that attempt
	resources map[string]functions.Resources // by TaskManager: also one without more tasks may have larger ones
}

// reserve takes notice of what a version needs that is to take over from one that runs, in place of what it has needed before.
func (s *slots) reserve(now time.Time, m *wire.Reserve) {
	s.waiting = slices.DeleteFunc(s.waiting, func(r request) bool { return r.ahead != nil && r.Job == m.Job })
	held, holds := s.grants[m.Job]
	if held.attempt > m.Attempt.Attempt { // it has what was kept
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

// evade keeps slots for all tasks of an attempt on TaskManagers without faults, if there are as many: of several jobs that could leave, only those do that have some.
func (s *slots) evade(m *wire.Reserve) []action {
	if s.keepAnew(m.Attempt, s.refuge) == nil {
		return nil
	}
	return []action{{to: s.jobs, message: &wire.Rebalance{Attempt: m.Attempt, Evade: true}}}
}

// move keeps slots for all tasks of an attempt that is about to move: of several jobs each reads its state ahead where there is room for it.
func (s *slots) move(m *wire.Reserve) []action {
	places := s.keepAnew(m.Attempt, func(held *grant) table {
		return s.without(held).preferring(held.clusters, len(held.places), &held.placement)
	})
	return []action{{to: s.jobs, message: &wire.Reserved{Attempt: m.Attempt, ID: m.ID, Places: places}}}
}

// keepAnew keeps slots among some for as many tasks as an attempt has, in place of those that were kept, and says where; nil without room.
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

// more is what a job asks for beyond the slots that it has and could have again.
func (s *slots) more(held *grant, m *wire.Reserve) wire.Request {
	more := wire.Request{Attempt: m.Attempt, Placement: m.Placement}
	if s.fixed {
		more.Placement = functions.Placement{}
	}
	more.Tasks = max(0, m.Tasks-s.lasting(held, &more.Placement))
	return more
}

// foresee says where the tasks of a job would be in its next attempt, or what is missing for that.
func (s *slots) foresee(m *wire.Survey) (places []string, short string) {
	held := s.grants[m.Job]
	more := s.more(&held, &wire.Reserve{Tasks: m.Tasks, Placement: m.Placement})
	if places = s.without(&held).preferring(held.clusters, m.Tasks, &more.Placement).failOver(m.Job, m.Tasks, &more.Placement, held.places); places == nil {
		short = s.missing(&more, m.Tasks)
	}
	return places, short
}

// without is the table as it is when a job has left its slots.
func (s *slots) without(held *grant) table {
	left := s.managers.copied()
	left.leave(held.places, &held.placement)
	left.vacated(held.places)
	return left
}

// lasting is how many slots of a job its next version could have again: not those of a TaskManager that is about to end, or has not the
// labels which that version asks for, and fewer where its tasks need more.
func (s *slots) lasting(held *grant, next *functions.Placement) int {
	return s.without(held).roomFor(next) - s.managers.roomFor(next)
}

// keep answers a job that asks ahead: places are there for its next attempt from now on. Without places it says how many are missing
// once no more can be expected, and nil before.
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

// most is how many tasks of a job there may be room for, once all TaskManagers are started that may be.
func (s *slots) most(p *functions.Placement) int {
	return s.managers.roomFor(p) + s.recruits*s.recruit.freeFor(p)
}

// toKeep is what a next attempt at these places needs beyond what this one has.
func (g *grant) toKeep(places []string, next *functions.Placement) keeping {
	k := keeping{places: beyond(places, g.places), group: next.Group(), resources: map[string]functions.Resources{}}
	if k.group != g.placement.Group() { // the slots that it has would keep nobody of its present group out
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

// keep enters what is kept for an attempt, or with -1 takes it out.
func (t table) keep(sign int, k *keeping) {
	t.count(sign, k.places, k.group, functions.Resources{})
	for name, more := range k.resources {
		t[name].reserved = t[name].reserved.Plus(sign, more)
	}
}

// beyond is what of some places is not among others, each as often as it is there more often.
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
