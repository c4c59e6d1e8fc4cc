package memory

import (
	"fmt"
	"unsafe"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/internal/prefetch"
)

// Load applies a block; see statestore.Backend.
func (b *Backend) Load(group functions.KeyGroup, block []byte) error {
	of, count, err := statestore.ReadBlockHeader(block)
	if err != nil {
		return fmt.Errorf("load key group %d: %w", group, err)
	}
	if of != group {
		return fmt.Errorf("load key group %d: %w: a block of key group %d", group, statestore.ErrBlock, of)
	}
	if count == 0 {
		return nil
	}
	t, err := b.table(group)
	if err != nil {
		return err
	}
	if t.used == 0 {
		for range statestore.EntriesThat(block, isTimer) { // timers need no slots; loadBlock reports errors
			count--
		}
		if err := t.index.resize(b.arena, max(count, 0)); err != nil {
			return fmt.Errorf("load key group %d: %w", group, err)
		}
		t.hand = 0 // it pointed into the old index
	}
	if err := t.loadBlock(block); err != nil {
		return fmt.Errorf("load key group %d: %w", group, err)
	}
	return nil
}

// loadBlock applies entries in windows, and prefetches their slots. Without that, cache misses took
// 40% of the user time of a restore with 10 million keys (scenario state).
func (t *table) loadBlock(block []byte) error {
	var room [window]statestore.Entry
	n := 0
	for e, err := range statestore.Entries(block) {
		if err != nil {
			return err
		}
		room[n] = e
		if n++; n < window {
			continue
		}
		if err := t.loadWindow(room[:]); err != nil {
			return err
		}
		n = 0
	}
	return t.loadWindow(room[:n])
}

func (t *table) loadWindow(entries []statestore.Entry) error {
	if t.seed == nil && len(t.slots) > 0 {
		var cold [window]*byte
		for i := range entries {
			cold[i] = (*byte)(unsafe.Pointer(&t.slots[t.home(uint32(entries[i].Hash>>32))]))
		}
		prefetch.All(cold[:len(entries)])
	}
	for i := range entries {
		if err := t.load(&entries[i]); err != nil {
			return err
		}
	}
	return nil
}

func (t *table) load(e *statestore.Entry) error {
	if isTimer(e) {
		return t.loadTimer(e)
	}
	if e.Present {
		_, err := t.put(e)
		return err
	}
	if at, ref := t.find(e, t.tag(e.State, e.Key, e.Hash)); ref != 0 {
		return t.remove(at)
	}
	return nil
}
