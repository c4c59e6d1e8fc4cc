package memory

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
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
		for range statestore.EntriesThat(block, isTimer) { // which have no slots; an error comes again below
			count--
		}
		if err := t.index.resize(b.arena, max(count, 0)); err != nil {
			return fmt.Errorf("load key group %d: %w", group, err)
		}
		t.hand = 0 // which was in the index before
	}
	for e, err := range statestore.Entries(block) {
		if err == nil {
			err = t.load(&e)
		}
		if err != nil {
			return fmt.Errorf("load key group %d: %w", group, err)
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
