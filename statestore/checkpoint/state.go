package checkpoint

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// readShare is how long who reads much of a state rests per time it works: it takes a fourth of a core, which tasks may want.
const readShare = 3

// State reads the state of a checkpoint key group by key group, and holds one in memory. It is used from one goroutine.
type State struct {
	number uint64
	now    int64
	files  *blockFiles
	wanted func(*statestore.Entry) bool
	worked time.Duration // on the last key group

	unpaced bool
}

// OpenState opens the files that m names. What has expired at now (unix ms) is not there.
func OpenState(ctx context.Context, storage Storage, m *Manifest, now int64) (*State, error) {
	files, err := openBlocks(ctx, m.Over(storage), m.Bases, m.Deltas)
	if err != nil {
		return nil, fmt.Errorf("read state of checkpoint %d: %w", m.Number, err)
	}
	return &State{number: m.Number, now: now, files: files}, nil
}

// Only has Group return nothing but the entries that wanted picks by state and key, sooner.
func (s *State) Only(wanted func(*statestore.Entry) bool) { s.wanted = wanted }

// Unpaced makes Group read at full speed. By default, it uses a quarter of a core.
func (s *State) Unpaced() { s.unpaced = true }

// Group reads a key group: one block, valid until the next call, and nil when it has no state.
func (s *State) Group(ctx context.Context, group functions.KeyGroup) ([]byte, error) {
	if s.unpaced {
		s.worked = 0
	}
	if err := rest(ctx, readShare*s.worked); err != nil {
		return nil, err
	}
	started := time.Now()
	block, err := s.files.join(ctx, group, foldAt(s.now, s.wanted))
	s.worked = time.Since(started) - s.files.waited
	if err != nil {
		return nil, fmt.Errorf("read state of checkpoint %d: %w", s.number, err)
	}
	return block, nil
}

// Bytes is how much a restore reads of a key group.
func (s *State) Bytes(group functions.KeyGroup) (sum int64) {
	for _, places := range [][]blockPlace{s.files.bases[group], s.files.deltas[group]} {
		for i := range places {
			sum += places[i].section.Length
		}
	}
	return sum
}

// Close ends reading.
func (s *State) Close() error { return s.files.close() }
