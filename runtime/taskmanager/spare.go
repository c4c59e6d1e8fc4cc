package taskmanager

import (
	"context"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/restore"
)

// spare is a TaskManager's work for tasks that run elsewhere: it holds their standbys and compiles
// their modules. It belongs to the Manager's goroutine.
type spare struct {
	manager    *Manager
	followers  map[string]*follower // by job
	events     *wire.Inbox[func()]  // to run on the Manager's goroutine
	compiles   []*wire.Precompile   // waiting, at most one per job
	compiling  bool
	graceUntil time.Time // state is kept so long for a new leader
}

type follower struct {
	*restore.Follower
	ready    wire.StandbySet
	orphaned bool // the current leader has sent no order
}

func newSpare(m *Manager) *spare {
	return &spare{manager: m, followers: map[string]*follower{}, events: wire.NewInbox[func()](nil)}
}

func (s *spare) handleEvents() {
	for _, event := range s.events.Take(nil) {
		event()
	}
}

func (s *spare) offer() wire.SpareOffer {
	offer := wire.SpareOffer{
		Follows: true, Precompiles: s.manager.config.Precompile != nil,
		Ready: map[string]wire.StandbySet{}, Kept: map[string]wire.StandbySet{},
	}
	for job, k := range s.manager.kept {
		if k.Standby {
			offer.Kept[job] = k.Tasks()
		}
	}
	for job, f := range s.followers {
		offer.Ready[job] = f.ready
	}
	return offer
}

func (s *spare) follow(ctx context.Context, order *wire.Follow) {
	if order.Version != nil { // other orders may be of an earlier attempt
		ctx = s.manager.watches.attach(ctx, order.Attempt)
	}
	f := s.followers[order.Job]
	switch {
	case order.Manifest == nil:
		s.drop(order.Job)
		return
	case f == nil && order.Version == nil:
		s.manager.toJobManager(&wire.Followed{Attempt: order.Attempt, ID: order.ID})
		return
	case f == nil:
		f = s.start(ctx, order.Job, order.Version.Job.Name)
	}
	f.orphaned = false
	f.Submit(ctx, order)
}

func (s *spare) start(ctx context.Context, uid, name string) *follower {
	m, f := s.manager, &follower{}
	log := m.log.With("job", name)
	f.Follower = restore.NewFollower(restore.FollowerConfig{
		Storage: m.config.Storage, LowMemory: m.config.LowMemory, Log: log,
		Modules: func(ctx context.Context, module *functions.Module) (Module, error) {
			if m.config.Precompile != nil { // Modules would compile it with the priority of a task
				if err := m.config.Precompile(ctx, module); err != nil {
					return nil, err
				}
			}
			return m.config.Modules(ctx, module)
		},
		Open: func(ctx context.Context, v *wire.Version, task int) (*restore.State, error) {
			return m.config.openState(ctx, task, m.config.stateRequest(uid, v, task, log))
		},
		Report: func(report *wire.Followed, parallelism int) {
			s.events.Put(func() {
				if s.followers[uid] != f {
					return
				}
				if report.Error != "" {
					log.Warn("standby failed", "err", report.Error)
				}
				if f.ready.Parallelism != parallelism || !slices.Equal(f.ready.Tasks, report.Tasks) {
					f.ready = wire.StandbySet{Parallelism: parallelism, Tasks: report.Tasks}
					m.offer() // placement must know of a standby by the time that it is shown as ready
				}
				m.toJobManager(report)
			})
		},
	})
	s.followers[uid] = f
	m.group.Go(func() error { f.Run(ctx); return nil })
	return f
}

// promote returns the standbys for an attempt with the given context, or nil.
func (s *spare) promote(ctx context.Context, d *wire.Deploy) restore.Promotion {
	if f := s.followers[d.Job]; f != nil {
		return f.Promote(ctx, d)
	}
	return nil
}

func (s *spare) drop(job string) {
	if f := s.followers[job]; f != nil {
		f.Close()
		delete(s.followers, job)
		s.manager.resting.owed = true
		s.manager.offer()
	}
}

// leaderChanged keeps the standbys for a while, so that the next leader can continue or promote them.
func (s *spare) leaderChanged() {
	s.graceUntil = time.Now().Add(2 * leaderGrace)
	for _, f := range s.followers {
		f.orphaned = true
	}
}

func (s *spare) expire(now time.Time) {
	for job, f := range s.followers {
		if f.orphaned && now.After(s.graceUntil) {
			s.drop(job)
		}
	}
}

// precompile queues a job's modules in place of those of its earlier versions.
func (s *spare) precompile(ctx context.Context, order *wire.Precompile) {
	if s.manager.config.Precompile == nil {
		return
	}
	if at := slices.IndexFunc(s.compiles, func(o *wire.Precompile) bool { return o.Job == order.Job }); at >= 0 {
		s.compiles[at] = order
		return
	}
	if s.compiles = append(s.compiles, order); !s.compiling {
		s.compileNext(ctx)
	}
}

func (s *spare) compileNext(ctx context.Context) {
	if s.compiling = len(s.compiles) > 0; !s.compiling {
		return
	}
	m, order := s.manager, s.compiles[0]
	s.compiles = s.compiles[1:]
	m.group.Go(func() error {
		for i := range order.Modules {
			if m.config.LowMemory != nil && m.config.LowMemory() {
				break // the JobManager asks again later
			}
			if err := m.config.Precompile(ctx, &order.Modules[i]); err != nil && ctx.Err() == nil {
				m.log.Warn("cannot compile a module ahead of time; retrying later", "module", order.Modules[i].Digest, "err", err)
			}
		}
		s.events.Put(func() { s.compileNext(ctx) })
		return nil
	})
}
