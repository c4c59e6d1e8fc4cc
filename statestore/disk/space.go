package disk

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/weir-run/weir/functions"
)

const (
	// DefaultMemory is for all tasks of a process together: enough for two million small keys, and a part of a small machine.
	DefaultMemory = 512 << 20
	// MinMemory works, and is for tests, in which everything is to move to disk: a usual task needs a thousand times as much.
	MinMemory = 64 << 10

	// An image outlasts unusedSweeps without a task: longer than restarts wait, and than a cluster takes to give a host its tasks back.
	sweepEvery   = time.Minute
	unusedSweeps = 10
)

// Config of a Space. The zero value is good.
type Config struct {
	Memory int64        // bytes, for all backends; 0 is DefaultMemory
	Log    *slog.Logger // nil is silence
}

// Space is the memory and the directory that the backends of a process share.
type Space struct {
	pool  pool
	file  file
	shelf shelf
}

// Open gives a directory to this process, which is the only one that uses it, and removes what an earlier one has left there, but for its images.
func Open(dir string, cfg Config) (*Space, error) {
	if cfg.Memory == 0 {
		cfg.Memory = DefaultMemory
	}
	if cfg.Memory < MinMemory {
		return nil, fmt.Errorf("memory of %d bytes for state is too little: give it %d at least", cfg.Memory, MinMemory)
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	s := &Space{file: file{dir: dir, open: create, spare: maxSpare, log: cfg.Log, given: rand.Uint32()}}
	s.shelf.file, s.shelf.boot, s.shelf.log = &s.file, bootID(), cfg.Log
	if err := s.shelf.open(); err != nil {
		return nil, fmt.Errorf("remove state that an earlier process has left: %w", err)
	}
	s.pool.limit = cfg.Memory
	s.pool.least = min(minTaskBytes, s.pool.limit/minTaskPart)
	return s, nil
}

// Run removes, until ctx is done, what is on disk of key groups that no task has had for ten minutes: those of a job that is at
// rest, was deleted, or runs elsewhere.
func (s *Space) Run(ctx context.Context) error {
	sweeps := time.NewTicker(sweepEvery)
	defer sweeps.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-sweeps.C:
			s.shelf.sweep(unusedSweeps)
		}
	}
}

// New returns an empty backend for the key groups [from, to). It takes nothing before the first write.
func (s *Space) New(from, to functions.KeyGroup) *Backend {
	s.pool.tasks.Add(1)
	b := &Backend{space: s, from: from, tables: make([]*table, to-from)}
	b.account.pool = &s.pool
	return b
}
