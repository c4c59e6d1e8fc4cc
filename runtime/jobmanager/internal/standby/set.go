// Package standby keeps the standbys of one job current. See [Set].
package standby

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// lagNotice is the lag at which a standby no longer counts as ready.
const lagNotice = 30 * time.Second

// placeNotice is how long a new ResourceManager may take to place standbys.
const placeNotice = 5 * time.Second

// Set sends committed changes to the TaskManagers that the ResourceManager chose as standbys.
//
// A full order makes a TaskManager load a manifest. From then on, the Set queues each epoch's
// original delta files and pins them until they have been read, so compaction never waits for a
// standby. If the queue overflows, it is dropped and another full order follows. The TaskManager
// checks every order against the state that it has, so a lost order costs only time.
//
// A Set belongs to the job's master. It does no I/O and has no clock.
type Set struct {
	send   func(to string, order wire.Message)
	pinned map[*checkpoint.Manifest]bool
	lastID uint64

	placed *wire.Spares     // nil until the ResourceManager has responded
	feeds  map[string]*feed // by TaskManager
}

// Head is the latest checkpoint of a running job.
type Head struct {
	Attempt  wire.Attempt
	Version  *wire.Version
	Manifest *checkpoint.Manifest
}

// NewSet returns an empty Set, which adds the manifests whose files it needs to pinned.
func NewSet(send func(string, wire.Message), pinned map[*checkpoint.Manifest]bool) *Set {
	// IDs start at random, so that responses to another leader match nothing.
	return &Set{send: send, pinned: pinned, lastID: rand.Uint64() >> 1, feeds: map[string]*feed{}}
}

// Place applies the ResourceManager's choice. With nil, it frees all standbys.
func (s *Set) Place(placed *wire.Spares) {
	for _, f := range s.sorted() {
		if placed == nil || placed.Standbys[f.name] == nil {
			f.forget()
			s.send(f.name, &wire.Follow{Attempt: s.placed.Attempt})
			delete(s.feeds, f.name)
		}
	}
	if s.placed = placed; placed == nil {
		return
	}
	for name := range placed.Standbys {
		if s.feeds[name] == nil {
			s.feeds[name] = &feed{set: s, name: name}
		}
	}
}

func (s *Set) sorted() (feeds []*feed) {
	if len(s.feeds) == 0 {
		return nil
	}
	return slices.SortedFunc(maps.Values(s.feeds), func(a, b *feed) int { return cmp.Compare(a.name, b.name) })
}

// Committed queues the epoch that m commits. previous is the epoch before it, places has the
// location of each task, and acks are by TaskManager.
func (s *Set) Committed(now time.Time, previous uint64, m *checkpoint.Manifest, places []wire.Place, acks map[string]*wire.Acknowledge) {
	for _, f := range s.feeds {
		if f.queued != previous || f.parallelism != len(places) {
			f.interrupt()
			continue
		}
		f.enqueue(now, m, places, acks)
	}
}

// Advance sends the orders that are due, and returns when to call it again, or the zero time.
func (s *Set) Advance(now time.Time, at Head) (next time.Time) {
	if s.placed == nil || s.placed.Attempt != at.Attempt {
		return next
	}
	for _, f := range s.feeds {
		if due := f.advance(now, at); !due.IsZero() && (next.IsZero() || due.Before(next)) {
			next = due
		}
	}
	return next
}

// Flush sends all queued changes at once, so that they are read while an attempt ends.
func (s *Set) Flush() {
	for _, f := range s.feeds {
		f.flush()
	}
}

// Followed handles a TaskManager's report.
func (s *Set) Followed(now time.Time, from string, report *wire.Followed) {
	if f := s.feeds[from]; f != nil {
		f.followed(now, report)
	}
}

// Lost records that orders to a TaskManager, or its responses, may have been lost.
func (s *Set) Lost(now time.Time, taskManager string) {
	if f := s.feeds[taskManager]; f != nil {
		f.forget()
		f.problem, f.retryAt = "it is not connected", now.Add(retryFirst)
	}
}

// Holds reports whether a TaskManager has a loaded standby of a task.
func (s *Set) Holds(taskManager string, task int) bool {
	f := s.feeds[taskManager]
	return f != nil && slices.Contains(f.loaded, task)
}

// Covers reports whether each of the tasks has a loaded standby.
func (s *Set) Covers(tasks []int) bool {
	feeds := s.sorted()
	return !slices.ContainsFunc(tasks, func(task int) bool {
		return !slices.ContainsFunc(feeds, func(f *feed) bool { return slices.Contains(f.loaded, task) })
	})
}

// View describes the standbys of a job that wants so many, and has been running since then.
func (s *Set) View(now, since time.Time, wanted int) *api.StandbyView {
	view := &api.StandbyView{Wanted: wanted}
	if s.placed == nil {
		if now.Sub(since) > placeNotice {
			view.Problem = "the ResourceManager has not placed the standbys; it may be unreachable or run an older release"
		}
		return view
	}
	view.Problem = s.placed.Shortage
	for _, f := range s.sorted() {
		host := api.StandbyHost{TaskManager: f.name, Tasks: s.placed.Standbys[f.name], State: "loading", Checkpoint: f.applied, Bytes: f.bytes}
		lag, ready := f.lag(now), 0
		for _, task := range host.Tasks {
			if f.attempt == s.placed.Attempt && lag < lagNotice && slices.Contains(f.loaded, task) {
				ready++
			}
		}
		switch {
		case ready == len(host.Tasks):
			host.State = "ready"
		case f.problem != "":
			host.State = "failed"
			view.Problem = cmp.Or(view.Problem, fmt.Sprintf("the standby on %s has failed: %s", f.name, f.problem))
		case lag >= lagNotice && f.applied > 0:
			host.State = "lagging"
			view.Problem = cmp.Or(view.Problem, fmt.Sprintf("the standby on %s is %v behind", f.name, lag.Round(time.Second)))
		}
		host.LagMillis = lag.Milliseconds()
		view.Ready, view.LagMillis, view.Bytes = view.Ready+ready, max(view.LagMillis, host.LagMillis), view.Bytes+host.Bytes
		view.TaskManagers = append(view.TaskManagers, host)
	}
	return view
}
