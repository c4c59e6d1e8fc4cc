package disk

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/membudget"
)

const (
	// DefaultMemory is for all tasks of a process that have none of their own, together: enough for two million small keys, and a part of a small machine.
	DefaultMemory = 512 << 20
	// MinMemory works, and is for tests, in which everything is to move to disk: a usual task needs a thousand times as much.
	MinMemory = 64 << 10
	// slotPercent is the part of a slot's memory that is for state, as with Flink's taskmanager.memory.managed.fraction. The rest is for instances,
	// messages, and the changes of epochs.
	slotPercent = 40

	// An image outlasts unusedSweeps without a task: longer than restarts wait, and than a cluster takes to give a host its tasks back.
	sweepEvery   = time.Minute
	unusedSweeps = 10
)

// Config of a Space. The zero value is good.
type Config struct {
	Memory int64        // bytes, for all backends but those of NewInSlot; 0 is DefaultMemory
	Log    *slog.Logger // nil is silence
	// Budget, if set, reduces Memory while the process has little left.
	Budget *membudget.Budget
}

// Space is the memory and the directory that the backends of a process share.
type Space struct {
	shared *budget
	pool   pool // of those who share it
	file   file
	shelf  shelf

	mu    sync.Mutex       // guards what follows; a leaf
	pools map[string]*pool // by job: what its slots had goes back to the system with the last of them, as others may reserve it then
}

// Open gives a directory to this process, which is the only one that uses it, and removes what an earlier one has left there, but for its images.
func Open(dir string, cfg Config) (*Space, error) {
	if cfg.Memory == 0 {
		cfg.Memory = DefaultMemory
	}
	if cfg.Memory < MinMemory {
		return nil, fmt.Errorf("state memory of %d bytes is too small; the minimum is %d", cfg.Memory, MinMemory)
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	s := &Space{file: file{dir: dir, open: create, spare: maxSpare, log: cfg.Log, given: rand.Uint32()}}
	s.shelf.file, s.shelf.boot, s.shelf.log = &s.file, bootID(), cfg.Log
	if err := s.shelf.open(); err != nil {
		return nil, fmt.Errorf("remove the previous process's state: %w", err)
	}
	s.shared, s.pools = newBudget(cfg.Memory), map[string]*pool{}
	s.shared.process = cfg.Budget
	return s, nil
}

// Run removes, until ctx is done, what is on disk of key groups that no task has had for ten minutes: those of a job that is at
// rest, was deleted, or runs elsewhere.
func (s *Space) Run(ctx context.Context) error {
	sweeps := time.NewTicker(sweepEvery)
	defer sweeps.Stop()
	defer s.shared.process.OnTight(s.pool.discard)()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-sweeps.C:
			s.shelf.sweep(unusedSweeps)
			s.file.wipe()
		}
	}
}

// New returns an empty backend for the key groups [from, to). It takes nothing before the first write. Of the memory that it shares an even
// part is its own, and it has more as long as others leave theirs.
func (s *Space) New(from, to functions.KeyGroup) *Backend {
	return s.backend(from, to, &s.pool, s.shared)
}

// NewInSlot is New for a task of a job that has reserved so many bytes for each. It has a part of these whatever others do, and none of what
// they share. With 0 it is New.
func (s *Space) NewInSlot(from, to functions.KeyGroup, job string, reserved int64) *Backend {
	if reserved == 0 {
		return s.New(from, to)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pools[job] == nil {
		s.pools[job] = &pool{job: job}
	}
	return s.backend(from, to, s.pools[job], newBudget(max(reserved/100*slotPercent, MinMemory)))
}

func (s *Space) backend(from, to functions.KeyGroup, p *pool, within *budget) *Backend {
	p.tasks.Add(1)
	within.tasks.Add(1)
	return &Backend{space: s, from: from, tables: make([]*table, to-from), account: account{pool: p, budget: within}}
}

// leave counts a backend out that has given all its chunks back.
func (s *Space) leave(a *account) error {
	a.budget.tasks.Add(-1)
	err := a.pool.leave()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pools[a.pool.job] == a.pool && a.pool.tasks.Load() == 0 {
		delete(s.pools, a.pool.job)
	}
	return err
}
