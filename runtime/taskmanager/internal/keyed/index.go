package keyed

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore"
)

// ErrIndexFull fails a message that adds too many keys to a map.
var ErrIndexFull = fmt.Errorf("the keys of a map exceed %d bytes in total; split the map across several function keys", functions.MaxMapIndex)

// Indexer maintains the index of each map: one entry with the sorted list of the map's keys.
type Indexer struct {
	writes, moved []statestore.Entry
	index         [1]statestore.Entry
	full          fullMap // the last full map that was scanned for expired keys
	left          int     // size of its index after that scan
}

// fullMap identifies a full map during one second, to limit futile scans for expired keys.
type fullMap struct {
	state  uint16
	hash   uint64 // of its address
	second int64
}

// Update returns the writes for changes to an address's maps, including the affected indexes. Each
// entry appears in changes once, and existed says whether it is already stored. The result is valid
// until the next call. New indexes are appended to memory.
func (c *Indexer) Update(st *Store, address []byte, changes []statestore.Entry, existed []bool, memory *[]byte) ([]statestore.Entry, error) {
	c.writes, c.moved = c.writes[:0], c.moved[:0]
	var read uint16 // entry state of the index that was read last
	var stays int64 // expiry time of that index
	for i := range changes {
		if changes[i].Present || existed[i] {
			c.writes = append(c.writes, changes[i])
		}
		moves := changes[i].Present != existed[i]
		if !moves && changes[i].Expires != 0 { // the index must outlive the entry
			if read != changes[i].State {
				if err := c.readIndex(st, address, &changes[i]); err != nil {
					return nil, err
				}
				read, stays = changes[i].State, c.index[0].Expires
			}
			moves = changes[i].Expires > stays
		}
		if moves {
			c.moved = append(c.moved, changes[i])
		}
	}
	if len(c.moved) == 0 {
		return c.writes, nil
	}
	slices.SortFunc(c.moved, func(a, b statestore.Entry) int {
		return cmp.Or(int(a.State)-int(b.State), bytes.Compare(a.Key, b.Key))
	})
	for moved := c.moved; len(moved) > 0; {
		n := 1
		for n < len(moved) && moved[n].State == moved[0].State {
			n++
		}
		if err := c.rebuild(st, address, moved[:n], memory); err != nil {
			return nil, err
		}
		c.writes, moved = append(c.writes, c.index[0]), moved[n:]
	}
	return c.writes, nil
}

// readIndex reads the index of the map that contains an entry.
func (c *Indexer) readIndex(st *Store, address []byte, of *statestore.Entry) error {
	c.index[0] = statestore.Entry{Group: of.Group, State: of.State &^ functions.MapEntries, Hash: functions.Hash(address), Key: address}
	return st.Read(st.scope.Now, c.index[:])
}

// rebuild computes a map's index after the entries in moved were added or removed.
func (c *Indexer) rebuild(st *Store, address []byte, moved []statestore.Entry, memory *[]byte) error {
	if err := c.readIndex(st, address, &moved[0]); err != nil {
		return err
	}
	index, at, latest := &c.index[0], len(*memory), latestOf(moved)
	fits := func() bool {
		*memory = appendIndex((*memory)[:at], index.Value, moved)
		return len(*memory)-at <= functions.MaxMapIndex
	}
	if latest > index.Expires {
		if err := st.renewIndex(index, latest, st.scope.Now-clockGrace); err != nil {
			return err
		}
	}
	if !fits() {
		grows := len(*memory) - at - len(index.Value)
		full := fullMap{index.State, index.Hash, st.scope.Now / 1000}
		if latest == 0 || c.full == full && c.left+grows > functions.MaxMapIndex {
			return ErrIndexFull
		}
		if err := st.renewIndex(index, latest, st.scope.Now); err != nil {
			return err
		}
		c.full, c.left = full, len(index.Value)
		if !fits() {
			return ErrIndexFull
		}
	}
	index.Value = (*memory)[at:]
	if index.Present = len(index.Value) > 0; !index.Present {
		index.Expires = 0
	}
	return nil
}

// appendIndex merges the sorted additions and removals in moved into index, appending to b.
func appendIndex(b, index []byte, moved []statestore.Entry) []byte {
	key, rest, more := functions.NextPart(index)
	for i := range moved {
		_, name, _ := functions.SplitMapEntry(moved[i].Key)
		for more && bytes.Compare(key, name) < 0 {
			b = functions.AppendPart(b, key)
			key, rest, more = functions.NextPart(rest)
		}
		if more && bytes.Equal(key, name) {
			key, rest, more = functions.NextPart(rest)
		}
		if moved[i].Present {
			b = functions.AppendPart(b, name)
		}
	}
	if more {
		b = append(functions.AppendPart(b, key), rest...)
	}
	return b
}

// ScanEntries is the number of map entries read at once, enough to amortize a remote round trip.
const ScanEntries = 1024

// clockGrace is how many milliseconds an expired key stays in the index. The entry can reappear if
// the clock is set back or the next host's clock is behind.
const clockGrace = 60_000

// latestOf returns the latest expiry time among entries, or 0.
func latestOf(entries []statestore.Entry) (latest int64) {
	for i := range entries {
		latest = max(latest, entries[i].Expires)
	}
	return latest
}

// indexSlack returns how long an index outlives an entry with the given TTL.
func indexSlack(millis int64) int64 { return max(millis/plan.SlackDivisor, clockGrace) }

// renewIndex removes the keys that had expired at time at, and extends the index beyond all its
// entries and latest. The added slack keeps such scans rare.
func (st *Store) renewIndex(index *statestore.Entry, latest, at int64) error {
	index.Expires = latest
	left := make([]byte, 0, len(index.Value))
	var names []byte
	var entries []statestore.Entry
	for rest := index.Value; len(rest) > 0; {
		names, entries = names[:0], entries[:0]
		for len(entries) < ScanEntries && len(rest) > 0 {
			var key []byte
			key, rest, _ = functions.NextPart(rest)
			from := len(names)
			names = functions.AppendMapEntry(names, index.Key, key)
			name := names[from:len(names):len(names)]
			entries = append(entries, statestore.Entry{Group: index.Group, State: index.State | functions.MapEntries, Hash: functions.Hash(name), Key: name})
		}
		if err := st.Read(at, entries); err != nil {
			return err
		}
		index.Expires = max(index.Expires, latestOf(entries))
		for i := range entries {
			if entries[i].Present {
				_, key, _ := functions.SplitMapEntry(entries[i].Key)
				left = functions.AppendPart(left, key)
			}
		}
	}
	index.Value = left
	index.Expires += indexSlack(latest - st.scope.Now)
	return nil
}

// MapEntries returns the live entries of an address's map or list, in order.
func (st *Store) MapEntries(address []byte, m plan.Collection) ([]statestore.Entry, error) {
	hash := functions.Hash(address)
	group := functions.GroupOf(hash, st.scope.Groups)
	index := []statestore.Entry{{Group: group, State: m.State, Hash: hash, Key: address}}
	if err := st.Read(st.scope.Now, index); err != nil {
		return nil, err
	}
	var entries []statestore.Entry
	add := func(key []byte) {
		name := functions.AppendMapEntry(nil, address, key)
		entries = append(entries, statestore.Entry{Group: group, State: m.State | functions.MapEntries, Hash: functions.Hash(name), Key: name})
	}
	if m.List {
		first, length := functions.ParseSpan(index[0].Value)
		for n := range length {
			key := functions.MapNumber(first + n)
			add(key[:])
		}
	} else {
		for key, rest, more := functions.NextPart(index[0].Value); more; key, rest, more = functions.NextPart(rest) {
			add(key)
		}
	}
	err := st.Read(st.scope.Now, entries)
	return slices.DeleteFunc(entries, func(e statestore.Entry) bool { return !e.Present }), err
}

// ClearMap returns the writes that empty an address's map or list.
func (st *Store) ClearMap(address []byte, m plan.Collection) ([]statestore.Entry, error) {
	entries, err := st.MapEntries(address, m)
	if err != nil || len(entries) == 0 {
		return nil, err
	}
	for i := range entries {
		entries[i].Present, entries[i].Value = false, nil
	}
	return append(entries, statestore.Entry{Group: entries[0].Group, State: m.State, Hash: functions.Hash(address), Key: address}), nil
}
