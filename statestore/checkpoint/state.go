package checkpoint

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/statestore"
)

// readShare is a scan's ratio of sleep to work. It leaves 3/4 of a core to tasks.
const readShare = 3

// State reads a checkpoint's state, one key group at a time. It is not safe for concurrent use.
type State struct {
	number uint64
	now    int64
	files  *blockFiles
	wanted func(*statestore.Entry) bool
	worked time.Duration // on the last key group

	unpaced bool
}

// OpenState opens m's state files. It hides values that have expired at now (Unix ms).
func OpenState(ctx context.Context, storage Storage, m *Manifest, now int64) (*State, error) {
	files, err := openBlocks(ctx, m.Over(storage), m.Bases, m.Deltas)
	if err != nil {
		return nil, fmt.Errorf("read state of checkpoint %d: %w", m.Number, err)
	}
	return &State{number: m.Number, now: now, files: files}, nil
}

// Only makes Group return just the entries that wanted selects by state and key, which is faster.
func (s *State) Only(wanted func(*statestore.Entry) bool) { s.wanted = wanted }

// Unpaced makes Group read at full speed. By default, it uses a quarter of a core.
func (s *State) Unpaced() { s.unpaced = true }

// Group returns a key group as one block, valid until the next call, or nil if it is empty.
func (s *State) Group(ctx context.Context, group functions.KeyGroup) ([]byte, error) {
	if s.unpaced {
		s.worked = 0
	}
	if err := rest(ctx, readShare*s.worked); err != nil {
		return nil, err
	}
	started := time.Now()
	var block []byte
	var err error
	work, bytes := membudget.WorkOf(ctx), s.Bytes(group)
	if s.wanted != nil && bytes > minWholeBytes && groupCopies*bytes > work.Room()/2 {
		block, err = s.pick(ctx, group)
	} else {
		block, err = s.files.join(ctx, group, foldAt(s.now, s.wanted))
	}
	s.worked = time.Since(started) - s.files.waited
	if err != nil {
		return nil, fmt.Errorf("read state of checkpoint %d: %w", s.number, err)
	}
	return block, nil
}

// pick is Group for a key group that is large for the free memory. It holds only the wanted entries.
func (s *State) pick(ctx context.Context, group functions.KeyGroup) ([]byte, error) {
	f, picked := s.files, statestore.NewBlockWriter(group, nil)
	live := func(e *statestore.Entry) bool { return e.Present && (e.Expires == 0 || e.Expires > s.now) }
	work := membudget.WorkOf(ctx)
	err := f.inPieces(ctx, group, &pacer{}, s.wanted, live, func(piece []byte) error {
		if err := work.Need(groupCopies * int64(len(picked.Bytes())+len(piece))); err != nil {
			return err
		}
		for e := range statestore.Entries(piece) { // a BlockWriter has just made it
			picked.Add(&e)
		}
		return nil
	})
	work.Allocated()
	f.work, f.waited = work, 0
	if err != nil {
		return nil, fmt.Errorf("key group %d: %w", group, err)
	}
	if picked.Count() == 0 {
		return nil, nil
	}
	return picked.Bytes(), nil
}

// Bytes returns how much a restore reads for a key group.
func (s *State) Bytes(group functions.KeyGroup) (sum int64) { return s.files.bytes(group) }

// Close closes the files.
func (s *State) Close() error { return s.files.close() }
