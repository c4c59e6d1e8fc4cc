package resourcemanager

import (
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// enqueue queues a request. A restarting job goes first, so that it gets its own slots back.
func (s *slots) enqueue(now time.Time, m *wire.Request) {
	s.waiting = slices.DeleteFunc(s.waiting, func(r request) bool { return r.Job == m.Job })
	next, at, held := request{Request: *m, since: now}, len(s.waiting), s.grants[m.Job]
	next.Clusters = needs(m.Job, m.Clusters)
	if s.release(m.Job, m.Attempt.Attempt) {
		at, next.Before = 0, held.places
		s.managers.vacated(held.places)
	} else if m.OnDemand && slices.ContainsFunc(m.Before, s.managers.isBusy) { // a job that wakes is cheap to move
		next.Before = nil
	}
	if s.fixed { // there is nothing to choose from
		next.Placement = functions.Placement{}
	}
	s.waiting = slices.Insert(s.waiting, at, next)
}

// dismiss forgets the slots and the request of an attempt that has ended.
func (s *slots) dismiss(ended wire.Attempt) {
	held, yields := s.grants[ended.Job], s.yieldable[ended.Job] != nil
	if s.release(ended.Job, ended.Attempt) && yields { // another slot group may be waiting for its TaskManagers
		s.managers.vacated(held.places)
	}
	if _, holds := s.grants[ended.Job]; !holds {
		delete(s.spares, ended.Job)
	}
	s.waiting = slices.DeleteFunc(s.waiting, func(r request) bool { return r.Job == ended.Job && r.Attempt.Attempt <= ended.Attempt })
}

// place grants waiting requests in the order of the queue. One that does not fit does not block later
// ones, except as keepsTurn describes.
func (s *slots) place(now time.Time) []action {
	s.deferOutages()
	var actions []action
	blocked := false
	s.waiting = slices.DeleteFunc(s.waiting, func(r request) bool {
		if blocked && r.Tasks > 0 {
			return false
		}
		response := s.respond(now, &r)
		if response == nil {
			blocked = blocked || s.keepsTurn(now, &r)
			return false
		}
		actions = append(actions, action{to: s.jobs, message: response})
		return true
	})
	return append(actions, s.explain(now)...)
}

// respond grants or refuses a request, or returns nil if it must wait.
func (s *slots) respond(now time.Time, r *request) wire.Message {
	if r.ahead != nil {
		if reserved := s.keep(now, r); reserved != nil {
			return reserved
		}
		return nil
	}
	if s.managers.roomFor(&r.Placement) >= r.Tasks && !s.awaitsState(now, r) {
		hosts := s.separating(now, s.kept(r).preferring(r.Clusters, r.Tasks, &r.Placement), r)
		if places := hosts.failOver(r.Job, r.Tasks, &r.Placement, r.Before); places != nil {
			held := grant{attempt: r.Attempt.Attempt, places: places, placement: r.Placement, clusters: r.Clusters, destinations: r.Destinations, needs: r.Spares, spread: now}
			if r.Apart > 0 {
				held.apartUntil = now.Add(r.Apart)
			}
			if r.OnDemand {
				held.woken = now
			}
			s.admit(r.Job, held)
			return &wire.Grant{Attempt: r.Attempt, Places: s.located(places)}
		}
	}
	if total := s.managers.total(); s.fixed && (total > 0 && r.Tasks > total || !r.OnDemand && now.Sub(r.since) > waitLimit) {
		return &wire.Refuse{Attempt: r.Attempt, Reason: s.refusal(r)}
	}
	return nil
}

// explain tells the JobManager why a request waits, after explainAfter and on each change.
func (s *slots) explain(now time.Time) []action {
	if now.Sub(s.explained) < tick {
		return nil
	}
	s.explained = now
	var actions []action
	for i := range s.waiting {
		r := &s.waiting[i]
		// Skip jobs that are running, and requests that will be refused.
		if r.ahead != nil || s.fixed && !r.OnDemand || now.Sub(r.since) < explainAfter {
			continue
		}
		if why := s.shortage(r); why != r.told {
			r.told = why
			actions = append(actions, action{to: s.jobs, message: &wire.Waiting{Attempt: r.Attempt, For: why}})
		}
	}
	return actions
}
