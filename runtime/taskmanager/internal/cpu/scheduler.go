// Package cpu divides a TaskManager's cores among namespaces, and keeps busy tasks from delaying
// requests and commits. See [Scheduler].
package cpu

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/runtime/taskmanager/internal/load"
)

// Scheduler lets tasks take turns on the cores. It is safe for concurrent use.
//
// Go's scheduler gives each goroutine the same time, so a namespace with many busy tasks would get most
// of the CPU, and each step of a request would queue behind all of them. If the TaskManager has tasks of
// several namespaces, a task therefore works only during a turn, and the other busy tasks are parked.
// With one namespace there are no turns, and tasks only yield.
//
// A task releases its turn before it sleeps or reads from a server. Any other wait ends the turn after
// its lease, so no task depends on the progress of another.
type Scheduler struct {
	began  time.Time
	shared atomic.Bool // several namespaces have tasks

	mu         sync.Mutex // guards the fields below; no other lock is taken under it
	policy     policy
	namespaces map[string]*namespace
	watching   bool // expire will be called
}

// NewScheduler returns a Scheduler for a number of cores.
func NewScheduler(cores int) *Scheduler {
	return &Scheduler{began: time.Now(), policy: policy{cores: cores}, namespaces: map[string]*namespace{}}
}

// update applies an event to the policy, and watches the leases while a task waits.
func (s *Scheduler) update(event func(now time.Duration)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	event(time.Since(s.began))
	if len(s.policy.waiting) > 0 && !s.watching {
		s.watching = true
		time.AfterFunc(lease/2, s.expire)
	}
}

func (s *Scheduler) expire() {
	s.update(func(now time.Duration) {
		s.watching = false
		s.policy.expire(now)
	})
}

// count changes the number of a namespace's tasks, and returns its account.
func (s *Scheduler) count(name string, change int) *namespace {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.namespaces[name]
	if n == nil {
		n = &namespace{name: name}
		s.namespaces[name] = n
	}
	n.tasks += change
	if n.tasks == 0 {
		delete(s.namespaces, name)
	}
	s.shared.Store(len(s.namespaces) > 1)
	return n
}

// Task is one task's use of the CPU. It belongs to the task's goroutine. The zero value never waits
// for a turn.
type Task struct {
	scheduler *Scheduler
	clock     *load.Clock
	ticket    ticket
	granted   chan struct{} // capacity 1
	holding   bool          // it has not released its last turn, which may have expired
	yielder   yielder
}

// Join adds the task to a Scheduler. clock records waits for a turn as backpressure, so that the
// autoscaler neither adds nor removes tasks because of them.
func (t *Task) Join(s *Scheduler, namespace string, clock *load.Clock) {
	t.scheduler, t.clock, t.granted = s, clock, make(chan struct{}, 1)
	t.ticket = ticket{namespace: s.count(namespace, 1), grant: func() { t.granted <- struct{}{} }}
}

// Leave reverses Join.
func (t *Task) Leave() {
	t.Release()
	t.Shrink()
	t.scheduler.count(t.ticket.namespace.name, -1)
	t.scheduler = nil
}

// Shrink closes the files that a busy task uses.
func (t *Task) Shrink() { t.yielder.close() }

func (t *Task) takesTurns() bool { return t.scheduler != nil && t.scheduler.shared.Load() }

// Holding reports whether the task has a turn to release.
func (t *Task) Holding() bool { return t.holding }

// Release ends the task's turn before a wait. Resume, Pace or Check starts the next.
func (t *Task) Release() {
	if t.holding {
		t.holding = false
		t.scheduler.update(func(now time.Duration) { t.scheduler.policy.release(&t.ticket, now) })
	}
}

// Resume waits for a turn after the task has started or slept.
func (t *Task) Resume() {
	t.yielder.resume(yieldAfter)
	t.Check()
}

// Pace lets others run between two rounds of a busy task's loop. began is the start of the last round.
func (t *Task) Pace(began time.Time) {
	if t.takesTurns() {
		t.Check()
		return
	}
	t.Release()
	if !began.Before(t.yielder.next) {
		t.yielder.pause(t.yielder.crowded(), yieldAfter, yieldBy)
	}
}

// Check waits for a new turn if the task has none, or has used it up, and returns how long that took.
// Otherwise it takes no lock. A task calls it before each batch, and during a long one.
func (t *Task) Check() time.Duration {
	if !t.takesTurns() || t.holding && time.Until(t.yielder.next) > 0 {
		return 0
	}
	began := time.Now()
	t.nextTurn()
	return time.Since(began)
}

// nextTurn yields at the start of the turn, because tasks that pass a core to each other would
// otherwise keep Go from polling the network.
func (t *Task) nextTurn() {
	s, renewed := t.scheduler, t.holding
	crowded := renewed && t.yielder.crowded()
	s.update(func(now time.Duration) {
		if renewed {
			s.policy.renew(&t.ticket, now, !crowded)
		} else {
			s.policy.request(&t.ticket, now)
		}
	})
	t.holding = true
	waited := t.await()
	if renewed || waited {
		t.yielder.pause(crowded || waited, t.ticket.length, longestTurn)
	} else {
		t.yielder.resume(t.ticket.length)
	}
}

// await returns when the requested turn starts, and reports whether it had to wait.
func (t *Task) await() (waited bool) {
	select {
	case <-t.granted:
		return false
	default:
	}
	t.clock.Pause(false)
	<-t.granted
	t.clock.Resume()
	return true
}

// HandOver lets the goroutines run that the task has just responded to.
func (t *Task) HandOver() {
	if t.holding {
		t.yielder.handOver(t.ticket.length, longestTurn)
	} else {
		t.yielder.handOver(yieldAfter, yieldBy)
	}
}
