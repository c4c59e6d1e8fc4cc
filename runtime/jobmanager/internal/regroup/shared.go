package regroup

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/statestore"
)

// replica is the broadcast state of key group 0. That group orders all changes, so it has each one
// that another group has or is about to receive.
type replica []stored.Entry

func (r *replica) keep(e stored.Entry) {
	e.Item, e.Value = bytes.Clone(e.Item), bytes.Clone(e.Value)
	*r = append(*r, e)
}

// addTo adds a copy at another address.
func (r replica) addTo(block *statestore.BlockWriter, address []byte) {
	var key []byte
	for _, e := range r {
		e.Key = address
		if e.Item != nil {
			key = functions.AppendMapEntry(key[:0], address, e.Item)
			e.Key = key
		}
		block.Add(&e.Entry)
	}
}

// LargestBroadcast returns the name of the largest broadcast state, and the bytes of its keys and
// values. It reads at most one key group.
func (r *Request) LargestBroadcast(ctx context.Context) (name string, size int, err error) {
	if !slices.ContainsFunc(r.States, functions.StateKey.Broadcast) {
		return "", 0, nil
	}
	err = r.withState(ctx, func(read source) error {
		block, err := read(0)
		if err != nil {
			return err
		}
		sizes := make([]int, len(r.States))
		return r.newReader(stored.BroadcastItem).Read(block, stored.Each(func(e *stored.Entry) error {
			sizes[e.Declared.ID] += len(e.Item) + len(e.Value)
			if sum := sizes[e.Declared.ID]; sum > size {
				name, size = e.Declared.State, sum
			}
			return nil
		}))
	})
	return name, size, err
}

// joinedLists has the lengths of a new group's operator lists so far, by state. Items have no key, so
// if a group splits, its lists stay whole in the first part. Shared state never expires.
type joinedLists map[uint16]int64

// join appends the lists of an old group, given as their roots and items.
func (l joinedLists) join(block *statestore.BlockWriter, address []byte, entries []stored.Entry) error {
	type span struct{ first, length, start int64 }
	spans := map[uint16]span{}
	for _, e := range entries {
		if e.Kind == stored.OperatorRoot {
			first, length := functions.ParseSpan(e.Value)
			spans[e.State] = span{first, length, l[e.State]}
			l[e.State] += length
		}
	}
	for _, e := range entries {
		if e.Kind == stored.OperatorRoot {
			continue
		}
		n, ok := functions.ParseMapNumber(e.Item)
		if !ok {
			return e.Damaged()
		}
		if s := spans[e.Declared.ID]; n >= s.first && n < s.first+s.length { // no function can reach another item
			number := functions.MapNumber(s.start + n - s.first)
			e.Key = functions.AppendMapEntry(nil, address, number[:])
			block.Add(&e.Entry)
		}
	}
	return nil
}

func (l joinedLists) addRoots(block *statestore.BlockWriter, address []byte) {
	for _, state := range slices.Sorted(maps.Keys(l)) {
		block.Add(&statestore.Entry{State: state, Key: address, Value: functions.AppendSpan(nil, 0, l[state]), Present: true})
	}
}
