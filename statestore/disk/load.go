package disk

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

const (
	// loadWindow is how many entries of a block are looked up together.
	loadWindow = 64
	// entryOverhead is what a header and an index slot add to an entry's size in a block.
	entryOverhead = 24
)

// load applies a block. A group's first block, its bulk, goes straight to disk if memory is short.
func (b *Backend) load(group functions.KeyGroup, block []byte) error {
	of, count, err := statestore.ReadBlockHeader(block)
	if err != nil {
		return err
	}
	if of != group {
		return fmt.Errorf("%w: a block of key group %d", statestore.ErrBlock, of)
	}
	if count == 0 {
		return nil
	}
	t, err := b.table(group)
	if err != nil {
		return err
	}
	t.behind += int64(len(block))
	var m mover
	if t.used > 0 {
		return m.apply(t, block)
	}
	if err := t.reserve(count); err != nil {
		return err
	}
	if b.account.fits(int64(len(block) + count*entryOverhead)) {
		return m.apply(t, block)
	}
	return m.ingest(t, block)
}

// fit evicts from t while over budget. It cannot touch other tables, which load concurrently.
func (m *mover) fit(t *table) error {
	for t.account.over() && len(t.chunks) > 0 {
		if _, err := m.spill(t, 0); err != nil {
			return err
		}
	}
	return nil
}

func (m *mover) apply(t *table, block []byte) error {
	window, found := make([]statestore.Entry, 0, loadWindow), make([]packed, loadWindow)
	put := func() error {
		for i := range window {
			e, stored := &window[i], false
			if found[i], stored = t.lookup(t.tag(e.State, e.Key), e.State, e.Key); stored {
				m.miss(t, e, i)
			}
		}
		if err := m.fetch(found); err != nil {
			return err
		}
		for i := range window {
			if _, err := t.put(&window[i], found[i]); err != nil {
				return err
			}
		}
		window = window[:0]
		return m.fit(t)
	}
	for e, err := range statestore.Entries(block) {
		if err != nil {
			return err
		}
		if window = append(window, e); len(window) == loadWindow {
			if err := put(); err != nil {
				return err
			}
		}
	}
	return put()
}

// ingest writes the entries of the first block of a key group to disk.
func (m *mover) ingest(t *table, block []byte) error {
	var p packed
	for e, err := range statestore.Entries(block) {
		if err != nil {
			return err
		}
		if !e.Present {
			continue
		}
		size := sizeOf(&e)
		p = slices.Grow(p[:0], size)[:size]
		p.init(size)
		p.set(&e, 0)
		ref, err := m.store(t, p)
		if err != nil {
			return err
		}
		t.index.add(t.tag(e.State, e.Key), ref)
		t.tally(e.State, 1, len(e.Key)+len(e.Value))
		t.expiring = t.expiring || e.Expires != 0
	}
	return m.flush()
}
