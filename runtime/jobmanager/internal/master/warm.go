package master

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// warmBytes of changes may be left to read at the barrier. That takes about 20 ms, as would
	// another round.
	warmBytes = 4 << 20
	// warmRounds ends a warm-up that cannot catch up. Two or three rounds are normal.
	warmRounds = 6
	// warmLimit keeps a deployment within the API's two-minute timeout. The remaining state is read
	// during the restart.
	warmLimit = 100 * time.Second
	// leaveWarmLimit applies if a TaskManager of an older release is shutting down. It waits only 25 s.
	leaveWarmLimit = 15 * time.Second
)

// warming is a warm-up: while the job runs, TaskManagers prefetch the key groups that will move to
// them. Each round reads the changes since the previous one. The result stays valid for the next
// attempt of this term, however the current attempt ends.
type warming struct {
	id      uint64
	change  *change      // nil for a move
	version wire.Version // the version to run
	until   time.Time
	done    bool // the attempt has been told to end

	readers map[string][]functions.KeyGroup // by TaskManager; nil until the placement is known
	waiting map[string]bool                 // readers that have not finished this round
	rounds  int
	read    *checkpoint.Manifest // of this round, and pinned
}

func (w *warming) String() string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(w.readers)) {
		parts = append(parts, fmt.Sprintf("%d for %s", len(w.readers[name]), name))
	}
	return "prefetching key groups: " + strings.Join(parts, ", ")
}

// unplaced reports whether the warm-up is waiting for its placement. w may be nil.
func (w *warming) unplaced() bool { return w != nil && w.readers == nil }

func (w *warming) without(taskManager string) {
	delete(w.waiting, taskManager)
	delete(w.readers, taskManager)
}

func (w *warming) finish() rolloutStep {
	if w.done = true; w.change != nil {
		return stepReplace
	}
	return stepRestart
}

// warm starts a warm-up whose placement is not known yet. It returns false if warm-ups are
// disabled.
func (r *rollout) warm(next *registry.Version, since time.Time) bool {
	if r.env.Behind < 0 {
		return false
	}
	r.nextQuery++
	r.warming = &warming{id: r.nextQuery, change: r.change, version: next.Version, until: since.Add(warmLimit)}
	return true
}

// warmAt sets the future placement of the tasks. places is nil if it cannot be determined.
func (r *rollout) warmAt(places []string) {
	w, job := r.warming, &r.warming.version.Job
	w.readers, w.waiting = map[string][]functions.KeyGroup{}, map[string]bool{}
	if places == nil || r.life.Phase() != lifecycle.Active {
		return
	}
	for g := range job.KeyGroups {
		group := functions.KeyGroup(g)
		from, to := r.tasks.placeOf[functions.Owner(group, job.KeyGroups, len(r.tasks.placeOf))].Endpoint, places[functions.Owner(group, job.KeyGroups, len(places))]
		_, works := r.tasks.workers[to]
		switch {
		case from == to || !r.env.Endpoint.Reaches(to):
		case job.State.Kind() == r.store.Version().Job.State.Kind() && r.spares.standbys.Holds(to, functions.Owner(group, job.KeyGroups, len(r.tasks.placeOf))):
			if _, reads := w.readers[to]; !reads && !works {
				w.readers[to] = nil // the standby may lack the new modules
			}
		case job.State.Kind() != functions.RedisState: // every attempt rewrites Redis state
			w.readers[to] = append(w.readers[to], group)
		case !works:
			w.readers[to] = nil // modules alone
		}
	}
	if len(w.readers) > 0 {
		r.events.note(eventlog.Warming, w.String())
	}
}

// warmForMove starts a warm-up of the current version and requests its placement.
func (r *rollout) warmForMove() bool {
	if !r.warm(r.store.Version(), time.Now()) {
		return false
	}
	r.demand(&wire.Reserve{Attempt: r.store.Attempt(), ID: r.warming.id, Move: true})
	return true
}

// advanceWarmUp continues the warm-up after each turn of the master.
func (r *rollout) advanceWarmUp() rolloutStep {
	w := r.warming
	switch {
	case w == nil:
	case r.life.Done() || r.life.Phase() == lifecycle.Idle:
		r.endWarmUp(nil)
	case !r.life.Steady():
	case w.done: // the restart was called off
		r.endWarmUp(nil)
	case !time.Now().Before(r.warmUntil()):
		r.handle.log.Warn("state prefetch timed out; moving tasks anyway", "waiting", slices.Sorted(maps.Keys(w.waiting)))
		return w.finish()
	case w.unplaced() || len(w.waiting) > 0:
		r.alarm.wakeBy(r.warmUntil())
	case r.lagging():
		r.round()
	default:
		return w.finish()
	}
	return stepNone
}

// limitWarmUp leaves a TaskManager that is shutting down time for the final checkpoint.
func (r *rollout) limitWarmUp(within time.Duration) {
	if by := time.Now().Add(cmp.Or(within, leaveWarmLimit)); r.moveBy.IsZero() || by.Before(r.moveBy) {
		r.moveBy = by
	}
}

func (r *rollout) warmUntil() time.Time {
	if !r.moveBy.IsZero() && r.moveBy.Before(r.warming.until) {
		return r.moveBy
	}
	return r.warming.until
}

// lagging reports whether the readers are far enough behind to justify another round.
func (r *rollout) lagging() bool {
	w := r.warming
	if len(w.readers) == 0 || w.read == nil {
		return len(w.readers) > 0
	}
	bytes, ok := r.store.Manifest().Since(w.read.Number)
	return ok && bytes > cmp.Or(r.env.Behind, warmBytes) && w.rounds < warmRounds && w.version.Job.State.Kind() != functions.RedisState
}

func (r *rollout) round() {
	w, read := r.warming, *r.store.Manifest()
	delete(r.pinned, w.read)
	w.read, w.rounds = &read, w.rounds+1
	r.pinned[w.read] = true
	for name, groups := range w.readers {
		w.waiting[name] = true
		r.env.Endpoint.Send(name, &wire.Warm{Attempt: r.store.Attempt(), ID: w.id, Version: w.version, Groups: groups, Manifest: w.read})
	}
	r.alarm.wakeBy(r.warmUntil())
}

// warmed handles a reader's response to a round.
func (r *rollout) warmed(from string, answer *wire.Warmed) {
	w := r.warming
	if w == nil || w.id != answer.ID {
		return
	}
	delete(w.waiting, from)
	if answer.Error == "" {
		return
	}
	r.handle.log.Warn("state prefetch failed", "taskmanager", from, "err", answer.Error)
	cause := fmt.Sprintf("taskmanager %s could not prepare for the tasks: %s", from, answer.Error)
	switch c := w.change; {
	case !answer.Local || w.done || !r.moveBy.IsZero(): // the tasks must leave, and their placement avoids that host
		w.without(from)
	case c == nil:
		r.events.note(eventlog.Moving, "abandoned, because "+cause)
		r.endWarmUp(nil)
	case slices.Contains(c.unprepared, from): // there is no room elsewhere
		r.finish(api.DeployedView{}, status.Error(status.Unavailable, "unreachable", "a TaskManager cannot take the job's tasks", cause+"; "+r.unchanged()))
	default:
		c.unprepared = append(c.unprepared, from)
		r.warmWithout(from)
	}
}

// warmWithout drops a TaskManager that is lost or shutting down. If the new version was placed
// there, its slots are reserved again before the running version is stopped.
func (r *rollout) warmWithout(taskManager string) {
	w := r.warming
	if w == nil {
		return
	}
	w.without(taskManager)
	if c := w.change; c != nil && c == r.change && !w.done && r.life.Steady() && slices.Contains(c.places, taskManager) {
		r.endWarmUp(nil)
		r.prepare()
	}
}

// endWarmUp ends the warm-up, if any, and returns its ID. Readers that are not in workers discard
// their data.
func (r *rollout) endWarmUp(workers map[string][]int) (id uint64) {
	w := r.warming
	if w == nil {
		return 0
	}
	r.warming = nil
	delete(r.pinned, w.read)
	if w.change == nil && workers == nil { // a deployment releases its own slots
		r.env.Endpoint.Send(r.env.Resources, &wire.Reserve{Attempt: r.store.Attempt()})
	}
	for name := range w.readers {
		if workers[name] == nil {
			r.env.Endpoint.Send(name, &wire.Warm{Attempt: r.store.Attempt(), ID: w.id})
		}
	}
	return w.id
}
