package checkpoint

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// Change is how the values of one state differ between two checkpoints.
type Change struct {
	Added, Changed, Removed, Same int64 // values
	Bytes                         int64 // net change in the size of the values
}

// Difference is a value that differs between two checkpoints. Before or After is nil if the value
// is absent. Both are valid until the next Difference.
type Difference struct {
	State         uint16
	Key           string
	Before, After []byte
	Group         functions.KeyGroup
}

// Diff compares two checkpoints of a job, by state ID. It reads both in full, one key group at a
// time, and ignores values that have expired at now (Unix ms). If differs is not nil, it is called
// for each difference, and can return false to stop.
func Diff(ctx context.Context, storage Storage, from, to *Manifest, now int64, differs func(*Difference) bool) (map[uint16]*Change, error) {
	return DiffCanonical(ctx, storage, from, to, now, nil, differs)
}

// Canonical rewrites the entries of one key group, so that equal state has equal entries.
type Canonical func([]statestore.Entry) []statestore.Entry

// DiffCanonical is Diff for state that can be stored in several ways. Unless canonical is nil, it
// compares the entries that canonical returns.
func DiffCanonical(ctx context.Context, storage Storage, from, to *Manifest, now int64, canonical Canonical, differs func(*Difference) bool) (map[uint16]*Change, error) {
	var files [2]*blockFiles
	for i, m := range []*Manifest{from, to} {
		opened, err := openBlocks(ctx, m.Over(storage), m.Bases, m.Deltas)
		if err != nil {
			if files[0] != nil {
				err = errors.Join(err, files[0].close())
			}
			return nil, fmt.Errorf("compare checkpoints %d and %d: %w", from.Number, to.Number, err)
		}
		files[i] = opened
	}
	changes := map[uint16]*Change{}
	var err error
	more := true
	for group := 0; group < max(from.KeyGroups, to.KeyGroups) && more && err == nil; group++ {
		var found []Difference
		if err = ctx.Err(); err == nil {
			found, err = diffGroup(ctx, files, functions.KeyGroup(group), now, canonical, changes, differs != nil)
		}
		for i := 0; i < len(found) && more && err == nil; i++ {
			more = differs(&found[i])
		}
	}
	if err = errors.Join(err, files[0].close(), files[1].close()); err != nil {
		return nil, fmt.Errorf("compare checkpoints %d and %d: %w", from.Number, to.Number, err)
	}
	return changes, nil
}

type entryKey struct {
	state uint16
	key   string
}

// diffGroup counts a key group's differences. If list is set, it also returns them in key order.
func diffGroup(ctx context.Context, files [2]*blockFiles, group functions.KeyGroup, now int64, canonical Canonical, changes map[uint16]*Change, list bool) (found []Difference, err error) {
	before := map[entryKey][]byte{}
	if err := eachValue(ctx, files[0], group, now, canonical, func(k entryKey, value []byte) { before[k] = value }); err != nil {
		return nil, err
	}
	differ := func(k entryKey, old, value []byte) {
		if list {
			found = append(found, Difference{State: k.state, Key: k.key, Before: old, After: value, Group: group})
		}
	}
	of := func(state uint16) *Change {
		if changes[state] == nil {
			changes[state] = &Change{}
		}
		return changes[state]
	}
	err = eachValue(ctx, files[1], group, now, canonical, func(k entryKey, value []byte) {
		c := of(k.state)
		old, was := before[k]
		delete(before, k)
		switch {
		case !was:
			c.Added++
			differ(k, nil, value)
		case bytes.Equal(old, value):
			c.Same++
		default:
			c.Changed++
			differ(k, old, value)
		}
		c.Bytes += int64(len(value) - len(old))
	})
	for k, old := range before {
		c := of(k.state)
		c.Removed++
		c.Bytes -= int64(len(old))
		differ(k, old, nil)
	}
	slices.SortFunc(found, func(a, b Difference) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.State, b.State))
	})
	return found, err
}

// eachValue yields a key group's values, which are valid until the next read from files.
func eachValue(ctx context.Context, files *blockFiles, group functions.KeyGroup, now int64, canonical Canonical, yield func(entryKey, []byte)) error {
	block, err := files.join(ctx, group, foldAt(now, nil))
	if err != nil || block == nil {
		return err
	}
	var entries []statestore.Entry
	for e, err := range statestore.Entries(block) {
		if err != nil {
			return fmt.Errorf("key group %d: %w", group, err)
		}
		entries = append(entries, e)
	}
	if canonical != nil {
		entries = canonical(entries)
	}
	for _, e := range entries {
		yield(entryKey{e.State, string(e.Key)}, e.Value)
	}
	return nil
}
