package taskmanager

import (
	"context"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/restore"
)

// standBy carries out an order of a warm-up, in place of any other of the job.
func (m *Manager) standBy(ctx context.Context, order *wire.Warm) {
	s := m.standbys[order.Job]
	if s != nil && s.ID != order.ID || order.Manifest == nil {
		m.dropStandby(order.Job)
		s = nil
	}
	if order.Manifest == nil {
		return
	}
	if s == nil {
		ctx, cancel := context.WithCancel(ctx)
		log := m.log.With("job", order.Version.Job.Name)
		s = restore.NewStandby(order, cancel, restore.StandbyConfig{
			Storage: m.config.Storage, Modules: m.config.Modules, LowMemory: m.config.LowMemory, Log: log,
			Send: func(w *wire.Warmed) {
				if w.Local {
					m.prefetchFailures.Put(prefetchFailure{w, order.Version.Job.Name})
				} else {
					m.toJobManager(w)
				}
			},
			Open: func(ctx context.Context, task int) (*restore.State, error) {
				return m.config.openState(ctx, task, m.config.stateRequest(order.Job, &order.Version, task, log))
			},
		})
		m.standbys[order.Job] = s
		m.group.Go(func() error { s.Run(ctx); return nil })
	}
	s.Submit(order)
}

func (m *Manager) dropStandby(job string) {
	if s := m.standbys[job]; s != nil {
		s.Cancel()
		delete(m.standbys, job)
	}
}

// takeStandby hands on what was read for an attempt, if anything. What was read for another one goes.
func (m *Manager) takeStandby(d *wire.Deploy) *restore.Standby {
	s := m.standbys[d.Job]
	if s == nil || s.ID != d.Warm {
		m.dropStandby(d.Job)
		return nil
	}
	delete(m.standbys, d.Job)
	return s
}

// expireStandbys frees what nobody has asked for in time.
func (m *Manager) expireStandbys(now time.Time) {
	for job, s := range m.standbys {
		if s.Expired(now) {
			m.dropStandby(job)
		}
	}
}
