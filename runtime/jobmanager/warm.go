package jobmanager

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// warmBytes of changes may be left for the barrier: they are read in some 20 ms, which another round would take too.
	warmBytes = 4 << 20
	// warmRounds ends a warm-up that reads no faster than the job writes. One that does is done after two or three.
	warmRounds = 6
	// warmLimit is how long a deployment or a move may take until the barrier: whoever deploys has an answer within the two minutes that a call may
	// take. What is not read by then is read while the job is silent.
	warmLimit = 100 * time.Second
	// leaveWarmLimit takes its place for a TaskManager that is about to end, and waits for 25 s.
	leaveWarmLimit = 15 * time.Second
)

// warming is a warm-up (decision 074): TaskManagers read the key groups that are to come to them while the job runs on, in rounds, each of what has
// changed during the one before. It is of use to the next attempt of this term, however this one ends.
type warming struct {
	id      uint64
	change  *change      // that it is for; nil for a move
	version wire.Version // that is to run
	until   time.Time
	done    bool // the attempt has been told to end

	readers map[string][]functions.KeyGroup // by TaskManager; nil while it is not known where tasks will be
	waiting map[string]bool                 // who has not answered this round
	rounds  int
	read    *checkpoint.Manifest // of this round, and pinned
}

// warm begins a warm-up, whose places follow. It says false when this JobManager makes none.
func (j *master) warm(next *registry.Version, since time.Time) bool {
	if j.env.config.Behind < 0 {
		return false
	}
	j.nextQuery++
	j.warming = &warming{id: j.nextQuery, change: j.change, version: next.Version, until: since.Add(warmLimit)}
	return true
}

// warmAt says where the tasks of the warm-up are to be; nil where nobody knows.
func (j *master) warmAt(places []string) {
	w, job := j.warming, &j.warming.version.Job
	w.readers, w.waiting = map[string][]functions.KeyGroup{}, map[string]bool{}
	if places == nil || j.life.Phase() != lifecycle.Active {
		return
	}
	for g := range job.KeyGroups {
		group := functions.KeyGroup(g)
		from, to := j.placeOf[functions.Owner(group, job.KeyGroups, len(j.placeOf))].Endpoint, places[functions.Owner(group, job.KeyGroups, len(places))]
		_, works := j.workers[to]
		switch {
		case from == to || !j.env.endpoint.Reaches(to):
		case job.State.Kind() != functions.RedisState: // which each attempt writes anew
			w.readers[to] = append(w.readers[to], group)
		case !works:
			w.readers[to] = nil // modules alone
		}
	}
	if len(w.readers) > 0 {
		j.note(eventlog.Warming, w.String())
	}
}

func (w *warming) String() string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(w.readers)) {
		parts = append(parts, fmt.Sprintf("%d for %s", len(w.readers[name]), name))
	}
	return "key groups that are read ahead: " + strings.Join(parts, ", ")
}

// warmForMove begins a warm-up for this version, and asks for its places.
func (j *master) warmForMove() bool {
	if !j.warm(j.version(), time.Now()) {
		return false
	}
	j.demand(&wire.Reserve{Attempt: j.attempt, ID: j.warming.id, Move: true})
	return true
}

// unplaced says that a warm-up waits for its places. It may be called on nil.
func (w *warming) unplaced() bool { return w != nil && w.readers == nil }

// goOnWarming does what is next in the warm-up, behind whatever has happened to the job.
func (j *master) goOnWarming(ctx context.Context) error {
	w := j.warming
	switch {
	case w == nil:
	case j.life.Done() || j.life.Phase() == lifecycle.Idle:
		j.cool(nil)
	case !j.life.Steady():
	case w.done: // the attempt stays after all
		j.cool(nil)
	case !time.Now().Before(j.warmUntil()):
		j.log.Warn("tasks move before all their state is read ahead", "waiting", slices.Sorted(maps.Keys(w.waiting)))
		return j.finishWarming(ctx)
	case w.unplaced() || len(w.waiting) > 0:
		j.schedule(j.warmUntil())
	case j.lagging():
		j.round()
	default:
		return j.finishWarming(ctx)
	}
	return nil
}

func (j *master) warmUntil() time.Time {
	if until := j.leftSince.Add(leaveWarmLimit); !j.leftSince.IsZero() && until.Before(j.warming.until) {
		return until
	}
	return j.warming.until
}

// lagging says that another round is worth its time.
func (j *master) lagging() bool {
	w := j.warming
	if len(w.readers) == 0 || w.read == nil {
		return len(w.readers) > 0
	}
	bytes, ok := j.manifest.Since(w.read.Number)
	return ok && bytes > cmp.Or(j.env.config.Behind, warmBytes) && w.rounds < warmRounds && w.version.Job.State.Kind() != functions.RedisState
}

func (j *master) round() {
	w, read := j.warming, *j.manifest
	delete(j.pinned, w.read)
	w.read, w.rounds = &read, w.rounds+1
	j.pinned[w.read] = true
	for name, groups := range w.readers {
		w.waiting[name] = true
		j.env.endpoint.Send(name, &wire.Warm{Attempt: j.attempt, ID: w.id, Version: w.version, Groups: groups, Manifest: w.read})
	}
	j.schedule(j.warmUntil())
}

// warmed takes the answer to a round.
func (j *master) warmed(from string, answer *wire.Warmed) {
	w := j.warming
	if w == nil || w.id != answer.ID {
		return
	}
	delete(w.waiting, from)
	if answer.Error != "" {
		j.log.Warn("state is not read ahead", "taskmanager", from, "err", answer.Error)
		w.without(from)
	}
}

func (w *warming) without(taskManager string) {
	delete(w.waiting, taskManager)
	delete(w.readers, taskManager)
}

// warmWithout goes on without a TaskManager that is lost, or about to end. A version that was to have tasks there asks for slots again: the one that
// runs is not to end for one that has none.
func (j *master) warmWithout(taskManager string) {
	w := j.warming
	if w == nil {
		return
	}
	w.without(taskManager)
	if c := w.change; c != nil && c == j.change && !w.done && j.life.Steady() && slices.Contains(c.places, taskManager) {
		j.cool(nil)
		j.prepare()
	}
}

// cool ends the warm-up, if there is one, and returns its ID. TaskManagers give up what they have read, but for those that get tasks.
func (j *master) cool(workers map[string][]int) (id uint64) {
	w := j.warming
	if w == nil {
		return 0
	}
	j.warming = nil
	delete(j.pinned, w.read)
	if w.change == nil && workers == nil { // a deployment gives its slots back itself
		j.env.endpoint.Send(j.env.resources, &wire.Reserve{Attempt: j.attempt})
	}
	for name := range w.readers {
		if workers[name] == nil {
			j.env.endpoint.Send(name, &wire.Warm{Attempt: j.attempt, ID: w.id})
		}
	}
	return w.id
}

func (j *master) finishWarming(ctx context.Context) error {
	if j.warming.done = true; j.warming.change != nil {
		return j.replace(ctx)
	}
	return j.fire(ctx, lifecycle.Restart)
}
