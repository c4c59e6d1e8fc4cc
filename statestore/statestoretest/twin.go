// Package statestoretest is the conformance suite that every statestore.Backend passes unchanged.
// Run tests each guarantee, and compares the backend with Twin on random histories.
//
// It hides and owns nothing. The tests create, use and close the backend.
package statestoretest

import (
	"bytes"
	"fmt"
	"maps"
	"sort"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// Twin is the reference backend: a Go map of copies, and a map of changes.
type Twin struct {
	loading sync.Mutex // guards entries during Load, which may run for several groups at once
	entries map[twinKey]statestore.Entry
	changed map[twinKey]bool
	sealed  map[twinKey]statestore.Entry // entries at the last Seal
	now     int64                        // the time passed to the last Read
}

type twinKey struct {
	group functions.KeyGroup
	state uint16
	key   string
}

// NewTwin returns an empty backend that owns every key group.
func NewTwin() *Twin {
	return &Twin{entries: map[twinKey]statestore.Entry{}, sealed: map[twinKey]statestore.Entry{}, changed: map[twinKey]bool{}}
}

func keyOf(e *statestore.Entry) twinKey { return twinKey{e.Group, e.State, string(e.Key)} }

// Load applies a block.
func (w *Twin) Load(group functions.KeyGroup, block []byte) error {
	w.loading.Lock()
	defer w.loading.Unlock()
	for e, err := range statestore.Entries(block) {
		if err != nil {
			return err
		}
		if e.Group != group {
			return fmt.Errorf("%w: a block of key group %d", statestore.ErrBlock, e.Group)
		}
		set(w.entries, e)
		set(w.sealed, e)
	}
	return nil
}

// Adopt moves the entries of a group.
func (w *Twin) Adopt(group functions.KeyGroup, from statestore.Backend) bool {
	other, ok := from.(*Twin)
	if !ok {
		return false
	}
	for key, e := range other.entries {
		if key.group == group {
			w.entries[key], w.sealed[key] = e, e
			delete(other.entries, key)
		}
	}
	return true
}

func set(in map[twinKey]statestore.Entry, e statestore.Entry) {
	if !e.Present {
		delete(in, keyOf(&e))
		return
	}
	e.Key, e.Value = bytes.Clone(e.Key), append([]byte{}, e.Value...)
	in[keyOf(&e)] = e
}

// Read looks entries up.
func (w *Twin) Read(now int64, entries []statestore.Entry) error {
	w.now = now
	find(w.entries, now, entries)
	return nil
}

// Changed reports whether an entry was written since the last Seal.
func (w *Twin) Changed(e *statestore.Entry) bool { return w.changed[keyOf(e)] }

// ReadSealed looks entries up in a copy.
func (w *Twin) ReadSealed(now int64, entries []statestore.Entry) (known bool, err error) {
	find(w.sealed, now, entries)
	return true, nil
}

func find(in map[twinKey]statestore.Entry, now int64, entries []statestore.Entry) {
	for i := range entries {
		e := &entries[i]
		found, ok := in[keyOf(e)]
		e.Present, e.Value, e.Expires = false, nil, 0
		if ok && alive(found, now) {
			e.Present, e.Value, e.Expires = true, found.Value, found.Expires
		}
	}
}

func alive(e statestore.Entry, now int64) bool { return e.Expires == 0 || e.Expires > now }

// Write applies changes.
func (w *Twin) Write(entries []statestore.Entry) error {
	for _, e := range entries {
		if len(e.Key) > statestore.MaxKeyBytes || len(e.Value) > statestore.MaxValueBytes {
			return fmt.Errorf("key of %d and value of %d bytes are too large", len(e.Key), len(e.Value))
		}
		if _, had := w.entries[keyOf(&e)]; e.Present || had {
			w.changed[keyOf(&e)] = true
		}
		set(w.entries, e)
	}
	return nil
}

// Seal copies the changes and drops expired entries.
func (w *Twin) Seal() statestore.Sealed {
	sealed := statestore.Sealed{Blocks: w.delta(), Release: func() {}}
	w.changed = map[twinKey]bool{}
	maps.DeleteFunc(w.entries, func(_ twinKey, e statestore.Entry) bool { return !alive(e, w.now) })
	w.sealed = maps.Clone(w.entries)
	return sealed
}

func (w *Twin) delta() (blocks []statestore.Block) {
	groups := map[functions.KeyGroup]*statestore.BlockWriter{}
	for key := range w.changed {
		if groups[key.group] == nil {
			groups[key.group] = statestore.NewBlockWriter(key.group, nil)
		}
		e, ok := w.entries[key]
		if !ok {
			e = statestore.Entry{Group: key.group, State: key.state, Key: []byte(key.key)}
		}
		groups[key.group].Add(&e)
	}
	for group, block := range groups {
		blocks = append(blocks, statestore.Block{Group: group, Bytes: block.Bytes()})
	}
	sort.Slice(blocks, func(i, j int) bool { return blocks[i].Group < blocks[j].Group })
	return blocks
}

// Each walks a key group.
func (w *Twin) Each(group functions.KeyGroup, now int64, yield func(statestore.Entry) bool) error {
	for _, e := range w.entries {
		if e.Group == group && alive(e, now) && !yield(e) {
			break
		}
	}
	return nil
}

// Stats counts entries and the bytes of keys and values.
func (w *Twin) Stats() statestore.Stats {
	s := statestore.Stats{Keys: int64(len(w.entries))}
	for _, e := range w.entries {
		s.Bytes += int64(len(e.Key) + len(e.Value))
	}
	for key := range w.changed {
		s.DeltaBytes += int64(len(key.key))
	}
	return s
}

// State counts the entries of one state.
func (w *Twin) State(state uint16) (sum statestore.Kept) {
	for key, e := range w.entries {
		if key.state == state {
			sum.Keys++
			sum.Bytes += int64(len(e.Key) + len(e.Value))
		}
	}
	return sum
}

// Close has nothing to free.
func (w *Twin) Close() error { return nil }
