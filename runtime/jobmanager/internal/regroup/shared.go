package regroup

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/mapindex"
	"github.com/weir-run/weir/statestore"
)

// replica is the broadcast state of key group 0. That group orders all changes, so it has each one
// that another group has or is about to receive.
type replica []statestore.Entry

func (r *replica) keep(e statestore.Entry) {
	e.Key, e.Value = bytes.Clone(e.Key), bytes.Clone(e.Value)
	*r = append(*r, e)
}

// addTo adds a copy at another address.
func (r replica) addTo(block *statestore.BlockWriter, address []byte) {
	var key []byte
	for _, e := range r {
		if e.State&functions.MapEntries != 0 || e.State == mapindex.State {
			_, rest, _ := functions.SplitMapEntry(e.Key)
			key = functions.AppendMapEntry(key[:0], address, rest)
		} else {
			key = append(key[:0], address...)
		}
		e.Key = key
		block.Add(&e)
	}
}

// LargestBroadcast returns the name of the largest broadcast state, and the bytes of its keys and
// values. It reads at most one key group.
func (r *Request) LargestBroadcast(ctx context.Context) (name string, size int, err error) {
	if !slices.ContainsFunc(r.States, functions.StateKey.Broadcast) {
		return "", 0, nil
	}
	err = r.withState(ctx, func(state *source) error {
		block, err := state.group(ctx, 0)
		if err != nil || block == nil {
			return err
		}
		sizes := make([]int, len(r.States))
		for e, err := range entriesOf(block) {
			if err != nil {
				return err
			}
			if id := int(e.State ^ functions.MapEntries); id < len(r.States) && r.States[id].Broadcast() {
				_, key, _ := functions.SplitMapEntry(e.Key)
				if sizes[id] += len(key) + len(e.Value); sizes[id] > size {
					name, size = r.States[id].State, sizes[id]
				}
			}
		}
		return nil
	})
	return name, size, err
}

// joinedLists has the lengths of a new group's operator lists so far, by state. Items have no key, so
// if a group splits, its lists stay whole in the first part. Shared state never expires.
type joinedLists map[uint16]int64

// join appends the lists of an old group, given as their roots and items.
func (l joinedLists) join(block *statestore.BlockWriter, address []byte, entries []statestore.Entry) error {
	type span struct{ first, length, start int64 }
	spans := map[uint16]span{}
	for _, e := range entries {
		if e.State&functions.MapEntries == 0 {
			first, length := functions.ParseSpan(e.Value)
			spans[e.State|functions.MapEntries] = span{first, length, l[e.State]}
			l[e.State] += length
		}
	}
	for _, e := range entries {
		if e.State&functions.MapEntries == 0 {
			continue
		}
		_, key, _ := functions.SplitMapEntry(e.Key)
		n, ok := functions.ParseMapNumber(key)
		if !ok {
			return damagedUnless(ok, &e)
		}
		if s := spans[e.State]; n >= s.first && n < s.first+s.length { // no function can reach another item
			number := functions.MapNumber(s.start + n - s.first)
			e.Key = functions.AppendMapEntry(nil, address, number[:])
			block.Add(&e)
		}
	}
	return nil
}

func (l joinedLists) addRoots(block *statestore.BlockWriter, address []byte) {
	for _, state := range slices.Sorted(maps.Keys(l)) {
		block.Add(&statestore.Entry{State: state, Key: address, Value: functions.AppendSpan(nil, 0, l[state]), Present: true})
	}
}
