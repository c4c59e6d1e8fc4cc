package resourcemanager

import (
	"cmp"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// yieldLimit is how long the slots of a job that was asked to yield count as about to be free.
	yieldLimit = 2 * time.Second
	// briefRun is how long a job that has just woken is expected to become idle again.
	briefRun = 2 * time.Second
)

// yieldable is a job's offer to give up its slots.
//
// An idle job keeps its slots until a request does not fit. The ResourceManager then asks the
// fewest jobs that make room, and none if they cannot. Jobs that wait for an outage go first, and then
// those that have been idle longest. The job's master decides, because it may have work again.
type yieldable struct {
	job   string
	when  wire.YieldCondition
	since time.Time
	asked time.Time // zero until Yield is sent
}

func (s *slots) noteYieldable(now time.Time, m *wire.Yieldable) {
	if held, holds := s.grants[m.Job]; !holds || held.attempt != m.Attempt.Attempt {
		return
	}
	delete(s.yieldable, m.Job)
	if m.When != "" {
		s.yieldable[m.Job] = &yieldable{job: m.Job, when: m.When, since: now}
	}
}

// outage describes one of the dependencies that no TaskManager reaches, or returns "".
func (s *slots) outage(needs []string) (cause string) {
	for _, key := range needs {
		if s.conditions[key] != wire.Down || wire.IsJobDependency(key) {
			continue
		}
		for _, m := range s.managers {
			if i := slices.IndexFunc(m.failing, func(c wire.Check) bool { return c.Key == key }); i >= 0 {
				cause = max(cause, m.failing[i].Fault.Cause)
			}
		}
	}
	return cause
}

// deferOutages moves the requests of jobs that could not run anyway to the end of the queue.
func (s *slots) deferOutages() {
	var deferred []request
	for i := range s.waiting {
		s.waiting[i].outage = s.outage(s.waiting[i].Clusters)
		if s.waiting[i].outage != "" {
			deferred = append(deferred, s.waiting[i])
		}
	}
	s.waiting = append(slices.DeleteFunc(s.waiting, func(r request) bool { return r.outage != "" }), deferred...)
}

// afterYields returns the table as it will be when the jobs that were asked have yielded, and the jobs
// that may still be asked, in that order.
func (s *slots) afterYields(now time.Time) (trial table, candidates []*yieldable) {
	trial = s.managers.copied()
	for _, y := range s.yieldable {
		switch held := s.grants[y.job]; {
		case y.asked.IsZero() && (y.when == wire.WhenIdle || s.outage(held.clusters) != ""):
			candidates = append(candidates, y)
		case now.Sub(y.asked) < yieldLimit:
			trial.remove(&held)
		}
	}
	slices.SortFunc(candidates, func(a, b *yieldable) int {
		if a.when != b.when && a.when == wire.InOutage {
			return -1
		} else if a.when != b.when {
			return 1
		}
		return cmp.Or(a.since.Compare(b.since), cmp.Compare(a.job, b.job))
	})
	return trial, candidates
}

func (t table) remove(held *grant) {
	t.leave(held.places, &held.placement)
	t.vacated(held.places)
}

// reclaim asks jobs to yield their slots to the waiting requests, in the order of the queue.
func (s *slots) reclaim(now time.Time) (actions []action) {
	if len(s.waiting) == 0 || len(s.yieldable) == 0 {
		return nil
	}
	trial, candidates := s.afterYields(now)
	for i := 0; i < len(s.waiting) && len(candidates) > 0 && s.waiting[i].outage == ""; i++ {
		r := &s.waiting[i]
		room, needed := s.roomAmong(trial, candidates, r)
		if room == nil && s.keepsTurn(now, r) {
			break
		}
		if room == nil {
			continue
		}
		for _, y := range needed {
			y.asked = now
			actions = append(actions, action{to: s.jobs, message: &wire.Yield{Attempt: wire.Attempt{Job: y.job, Attempt: s.grants[y.job].attempt}}})
		}
		candidates = slices.DeleteFunc(candidates, func(y *yieldable) bool { return !y.asked.IsZero() })
		trial = room
		trial.take(trial.choose(r.Tasks, &r.Placement, r.Before), &r.Placement)
	}
	return actions
}

// roomAmong returns the candidates that must yield for r to fit, and the table without them. The table
// is nil if all of them are too few.
func (s *slots) roomAmong(trial table, candidates []*yieldable, r *request) (room table, needed []*yieldable) {
	room = trial.copied()
	candidates = slices.DeleteFunc(slices.Clone(candidates), func(y *yieldable) bool { return y.job == r.Job })
	for _, y := range candidates {
		room.remove(new(s.grants[y.job]))
	}
	if room.roomFor(&r.Placement) < r.Tasks {
		return nil, nil
	}
	for _, y := range slices.Backward(candidates) {
		held := s.grants[y.job]
		room.take(held.places, &held.placement)
		if room.roomFor(&r.Placement) < r.Tasks {
			room.remove(&held)
			needed = append(needed, y)
		}
	}
	return room, needed
}

// keepsTurn reports whether later requests must wait for r. Otherwise a stream of small jobs would
// take each slot as it becomes idle, and a job that needs several would never run. r keeps its turn
// only if it fits in place of jobs that are idle or have just woken, so it does so for at most briefRun.
func (s *slots) keepsTurn(now time.Time, r *request) bool {
	if r.Tasks < 2 || r.outage != "" {
		return false
	}
	trial, candidates := s.afterYields(now)
	for _, y := range candidates {
		trial.remove(new(s.grants[y.job]))
	}
	for job, held := range s.grants {
		if now.Sub(held.woken) < briefRun && s.yieldable[job] == nil {
			trial.remove(&held)
		}
	}
	return s.managers.roomFor(&r.Placement) < r.Tasks && trial.roomFor(&r.Placement) >= r.Tasks
}
