package restore

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// standbyLimit is how long preloaded state is kept after the last order. It exceeds the
// JobManager's timeout for a warm-up.
const standbyLimit = 3 * time.Minute

// StandbyConfig is what a Standby needs from its TaskManager.
type StandbyConfig struct {
	Storage checkpoint.Storage
	Modules plan.Loader
	Open    func(ctx context.Context, task int) (*State, error) // returns an empty state
	Send    func(*wire.Warmed)                                  // to the JobManager
	Log     *slog.Logger

	LowMemory func() bool // optional
}

// Standby preloads key groups that will move to this TaskManager while their tasks still run
// elsewhere.
type Standby struct {
	ID     uint64             // of the warm-up
	Cancel context.CancelFunc // ends Run

	config StandbyConfig
	groups []functions.KeyGroup
	orders *wire.Inbox[*wire.Warm]
	offer  chan *warm  // Run offers the state between orders, and closes this when it ends
	until  time.Time   // belongs to the caller of Submit
	whole  atomic.Bool // the first order is complete

	// These fields belong to Run.
	modules []plan.Module
	state   *warm
}

// NewStandby returns a Standby for a warm-up. cancel must cancel the context passed to Run.
func NewStandby(order *wire.Warm, cancel context.CancelFunc, config StandbyConfig) *Standby {
	return &Standby{
		ID: order.ID, Cancel: cancel, config: config, groups: order.Groups,
		orders: wire.NewInbox[*wire.Warm](nil), offer: make(chan *warm),
	}
}

// Submit asks the standby to catch up with the order's manifest.
func (s *Standby) Submit(order *wire.Warm) {
	s.until = time.Now().Add(standbyLimit)
	s.orders.Put(order)
}

// Expired reports whether the last order is so old that the state should be freed.
func (s *Standby) Expired(now time.Time) bool { return now.After(s.until) }

// warm is preloaded state, in backends that belong to no task.
type warm struct {
	Retained
	ranges []groupRange // each within one backend
	since  uint64       // first manifest whose changes are missing; 0 if nothing is loaded
}

// Run carries out orders until ctx is done, a worker takes the state, or a read fails. A failure is
// only reported to the JobManager, because the attempt can read the state itself.
func (s *Standby) Run(ctx context.Context) {
	defer s.close()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case s.offer <- s.state:
			s.state = nil
			return
		case <-s.orders.Ready():
			for _, order := range s.orders.Take(nil) {
				answer := &wire.Warmed{Attempt: order.Attempt, ID: order.ID}
				if err := s.read(ctx, order); err != nil {
					answer.Error, answer.Local = err.Error(), !s.whole.Load()
				}
				if ctx.Err() == nil {
					s.config.Send(answer)
				}
				if answer.Error != "" {
					return
				}
			}
		}
	}
}

func (s *Standby) read(ctx context.Context, order *wire.Warm) error {
	if s.state == nil {
		if err := s.open(ctx, order); err != nil {
			return err
		}
	}
	w, m := s.state, order.Manifest
	if !w.leadsTo(m) {
		return fmt.Errorf("checkpoint %d has compacted changes that were not preloaded yet", m.Number)
	}
	var unchecked atomic.Int64 // bytes loaded since memory was checked
	for _, r := range w.ranges {
		to := w.states[functions.Owner(r.from, w.groups, w.width)]
		load := func(group functions.KeyGroup, block []byte) error {
			if unchecked.Add(int64(len(block))) >= memoryCheckBytes && s.config.LowMemory != nil {
				unchecked.Store(0)
				if s.config.LowMemory() {
					return errLowMemory
				}
			}
			return to.load(group, block)
		}
		if err := checkpoint.Resume(ctx, s.config.Storage, m, r.from, r.to, func(functions.KeyGroup) (uint64, error) { return w.since, nil }, load); err != nil {
			return err
		}
	}
	w.since = m.Number + 1
	s.whole.Store(true)
	return nil
}

// open loads the modules and opens an empty state for each task that will get key groups.
func (s *Standby) open(ctx context.Context, order *wire.Warm) error {
	job := &order.Version.Job
	w := &warm{Retained: Retained{groups: job.KeyGroups, width: job.Parallelism, states: map[int]*State{}, log: s.config.Log}}
	s.state = w
	var err error
	if s.modules, err = loadModules(ctx, job, s.config.Modules); err != nil {
		return err
	}
	for _, group := range s.groups {
		task := functions.Owner(group, w.groups, w.width)
		if w.states[task] != nil {
			w.ranges = withGroup(w.ranges, group)
			continue
		}
		state, err := s.config.Open(ctx, task)
		if err != nil {
			return err
		}
		w.states[task], w.ranges = state, append(w.ranges, groupRange{group, group + 1})
	}
	return nil
}

func (s *Standby) close() {
	close(s.offer)
	if s.state != nil {
		s.state.Close()
	}
	closeModules(s.modules)
}

// leadsTo reports whether a later manifest still has all deltas that the state lacks.
func (w *warm) leadsTo(m *checkpoint.Manifest) bool {
	if w.since == 0 {
		return true
	}
	_, ok := m.Since(w.since - 1)
	return ok
}
