package keyed

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/mapindex"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore"
)

// root returns an absent entry for the index of a map or the span of a list.
func (st *Store) root(address []byte, state uint16) statestore.Entry {
	hash := functions.Hash(address)
	return statestore.Entry{Group: functions.GroupOf(hash, st.scope.Groups), State: state, Hash: hash, Key: address}
}

// Locate makes e an absent entry of the collection that has the given root. It appends the backend
// key to memory.
func Locate(e, root *statestore.Entry, key []byte, memory *[]byte) {
	at := len(*memory)
	*memory = functions.AppendMapEntry(*memory, root.Key, key)
	e.Group, e.State, e.Key = root.Group, root.State|functions.MapEntries, (*memory)[at:]
	e.Hash, e.Value, e.Present, e.Expires = functions.Hash(e.Key), nil, false, 0
}

// ScanList passes absent entries for a list's numbers in [from, to) to visit, a few at a time.
func ScanList(root *statestore.Entry, from, to int64, visit func([]statestore.Entry) error) error {
	for ; from < to; from += ScanEntries {
		var names []byte
		entries := make([]statestore.Entry, min(to-from, ScanEntries))
		for i := range entries {
			number := functions.MapNumber(from + int64(i))
			Locate(&entries[i], root, number[:], &names)
		}
		if err := visit(entries); err != nil {
			return err
		}
	}
	return nil
}

// scan passes absent entries for all keys of a map or list to visit, in order and a few at a time.
// visit may keep them, and write them to the backend. scan returns the root.
func (st *Store) scan(address []byte, m plan.Collection, visit func([]statestore.Entry) error) (*statestore.Entry, error) {
	read := []statestore.Entry{st.root(address, m.State)}
	root := &read[0]
	if err := st.Read(st.scope.Now, read); err != nil || !root.Present {
		return root, err
	}
	if root.Value = bytes.Clone(root.Value); m.List {
		first, length := functions.ParseSpan(root.Value)
		return root, ScanList(root, first, first+length, visit)
	}
	var index mapindex.Index
	var keys [][]byte
	for from := []byte{}; from != nil; {
		index.Open(st.Backend, st.scope.Cutoff(), root)
		keys, from, _ = index.Keys(keys[:0], from)
		from = bytes.Clone(from)
		var names []byte
		entries := make([]statestore.Entry, len(keys))
		for i, key := range keys {
			Locate(&entries[i], root, key, &names)
		}
		if err := cmp.Or(index.Err(), visit(entries)); err != nil {
			return root, err
		}
	}
	return root, nil
}

var errScanLimit = errors.New("scan limit reached")

// MapEntries returns the live entries of an address's map or list, in order. It stops soon after
// their keys and values exceed limit bytes.
func (st *Store) MapEntries(address []byte, m plan.Collection, limit int) (live []statestore.Entry, err error) {
	_, err = st.scan(address, m, func(entries []statestore.Entry) error {
		for len(entries) > 0 {
			if limit < 0 {
				return errScanLimit
			}
			piece := st.Fitting(entries)
			if err := st.Read(st.scope.Now, piece); err != nil {
				return err
			}
			for _, e := range piece {
				if e.Present {
					live, limit = append(live, e), limit-len(e.Key)-len(e.Value)
				}
			}
			entries = entries[len(piece):]
		}
		return nil
	})
	if errors.Is(err, errScanLimit) {
		err = nil
	}
	return live, err
}

// ClearMap passes the writes that empty an address's map or list to write, a few at a time.
func (st *Store) ClearMap(address []byte, m plan.Collection, write func([]statestore.Entry) error) error {
	root, err := st.scan(address, m, write)
	if err != nil || !root.Present {
		return err
	}
	if m.List {
		return write([]statestore.Entry{st.root(address, m.State)})
	}
	var index mapindex.Index
	index.Open(st.Backend, st.scope.Cutoff(), root)
	writes := index.Delete()
	if index.Err() != nil {
		return index.Err()
	}
	return write(writes)
}
