package taskmanager

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// standbyLimit is how long what was read ahead stays when nobody says any more of it: longer than a JobManager waits for the slowest of a warm-up.
const standbyLimit = 3 * time.Minute

// standby reads key groups that are to come to this TaskManager, while their tasks still run in others (decision 074). It has a goroutine,
// which owns modules and state until a worker has received that.
type standby struct {
	id     uint64
	log    *slog.Logger
	groups []functions.KeyGroup
	orders *wire.Inbox[*wire.Warm]
	offer  chan *warm // whenever no order is carried out; closed in the end
	cancel context.CancelFunc
	until  time.Time   // of the Manager's goroutine
	whole  atomic.Bool // the first order is carried out

	modules []Module
	state   *warm
}

// warm is key groups as a manifest has them, in backends that no task has.
type warm struct {
	kept
	ranges []groupRange // each within one backend
	since  uint64       // the first manifest whose changes they lack; 0: all
}

// standBy carries out an order of a warm-up, in place of any other of the job.
func (m *Manager) standBy(ctx context.Context, order *wire.Warm) {
	s := m.standbys[order.Job]
	if s != nil && s.id != order.ID || order.Manifest == nil {
		m.dropStandby(order.Job)
		s = nil
	}
	if order.Manifest == nil {
		return
	}
	if s == nil {
		s = &standby{id: order.ID, log: m.log.With("job", order.Version.Job.Name), groups: order.Groups, orders: wire.NewInbox[*wire.Warm](nil), offer: make(chan *warm)}
		ctx, s.cancel = context.WithCancel(ctx)
		m.standbys[order.Job] = s
		m.group.Go(func() error { s.run(ctx, m); return nil })
	}
	s.until = time.Now().Add(standbyLimit)
	s.orders.Put(order)
}

func (m *Manager) dropStandby(job string) {
	if s := m.standbys[job]; s != nil {
		s.cancel()
		delete(m.standbys, job)
	}
}

// takeStandby hands on what was read for an attempt, if anything. What was read for another one goes.
func (m *Manager) takeStandby(d *wire.Deploy) *standby {
	s := m.standbys[d.Job]
	if s == nil || s.id != d.Warm {
		m.dropStandby(d.Job)
		return nil
	}
	delete(m.standbys, d.Job)
	return s
}

// expireStandbys frees what nobody has asked for in time.
func (m *Manager) expireStandbys(now time.Time) {
	for job, s := range m.standbys {
		if now.After(s.until) {
			m.dropStandby(job)
		}
	}
}

// run ends with ctx, when a worker has the state, and with an error, which is nobody's failure: the attempt reads what it lacks.
func (s *standby) run(ctx context.Context, m *Manager) {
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
				if err := s.read(ctx, &m.config, order); err != nil {
					answer.Error = err.Error()
				}
				if ctx.Err() == nil {
					m.toJobManager(answer)
				}
				if answer.Error != "" {
					return
				}
			}
		}
	}
}

func (s *standby) read(ctx context.Context, config *Config, order *wire.Warm) error {
	if s.state == nil {
		if err := s.open(ctx, config, order); err != nil {
			return err
		}
	}
	w, m := s.state, order.Manifest
	if !w.leadsTo(m) {
		return fmt.Errorf("checkpoint %d has folded changes that were not read", m.Number)
	}
	for _, r := range w.ranges {
		to := w.states[functions.Owner(r.from, w.groups, w.width)]
		if err := checkpoint.Resume(ctx, config.Storage, m, r.from, r.to, func(functions.KeyGroup) (uint64, error) { return w.since, nil }, to.load); err != nil {
			return err
		}
	}
	if w.since = m.Number + 1; planted.Is(planted.WarmUpSkipsAnEpoch) {
		w.since++
	}
	s.whole.Store(true)
	return nil
}

// open loads the modules, and makes an empty backend for each task that is to have some of the key groups.
func (s *standby) open(ctx context.Context, config *Config, order *wire.Warm) error {
	job := &order.Version.Job
	w := &warm{kept: kept{groups: job.KeyGroups, width: job.Parallelism, states: map[int]*left{}, log: s.log}}
	s.state = w
	for i := range job.Modules {
		module, err := config.Modules(ctx, &job.Modules[i])
		if err != nil {
			return fmt.Errorf("load module %s: %w", job.Modules[i].File, err)
		}
		s.modules = append(s.modules, module)
	}
	for _, group := range s.groups {
		task := functions.Owner(group, w.groups, w.width)
		if w.states[task] != nil {
			w.ranges = withGroup(w.ranges, group)
			continue
		}
		request := config.stateRequest(order.Job, &order.Version, task, s.log)
		state, err := config.State(ctx, request)
		if err != nil {
			return fmt.Errorf("open state of task %d: %w", task, err)
		}
		alarms := timers.New(int(request.From), int(request.To), state)
		w.states[task], w.ranges = &left{Backend: state, timers: alarms}, append(w.ranges, groupRange{group, group + 1})
	}
	return nil
}

func (s *standby) close() {
	close(s.offer)
	if s.state != nil {
		s.state.close()
	}
	for _, module := range s.modules {
		module.Close()
	}
}

// leadsTo says that the deltas of a later manifest have all that the key groups lack.
func (w *warm) leadsTo(m *checkpoint.Manifest) bool {
	if w.since == 0 {
		return true
	}
	_, ok := m.Since(w.since - 1)
	return ok
}

// adoptWarm gives tasks those key groups of which they lack that were read ahead, and says of each from which manifest on its changes are to be loaded. It
// waits for an order that is still carried out: that is further than the tasks would be, unless it is the first, and they may have images.
func (w *worker) adoptWarm(ctx context.Context, m *checkpoint.Manifest, missing [][]groupRange) (since map[functions.KeyGroup]uint64) {
	s := w.standby
	if s == nil {
		return nil
	}
	defer s.cancel()
	takers := map[functions.KeyGroup]*task{}
	for _, group := range s.groups {
		if i := slices.IndexFunc(missing, func(lacks []groupRange) bool { return hasGroup(lacks, group) }); i >= 0 {
			takers[group] = w.local[i]
		}
	}
	if _, resumes := w.local[0].state.Backend.(resumer); len(takers) == 0 || resumes && !s.whole.Load() {
		return nil
	}
	var state *warm
	select {
	case state = <-s.offer:
	case <-ctx.Done():
	}
	if state == nil {
		return nil
	}
	defer state.close()
	if !state.leadsTo(m) {
		return nil
	}
	since = map[functions.KeyGroup]uint64{}
	for _, group := range s.groups {
		if t := takers[group]; t != nil && state.give(group, t) {
			since[group] = state.since
		}
	}
	w.log.Info("state was read ahead", "key_groups", len(since))
	return since
}
