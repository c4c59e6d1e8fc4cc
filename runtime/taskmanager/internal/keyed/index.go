package keyed

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/mapindex"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore"
)

// ErrIndexFull fails a message that adds too many keys to a map whose index must stay flat.
var ErrIndexFull = fmt.Errorf("the keys of a map exceed %d bytes in total; upgrade the JobManager to lift this limit", functions.MaxMapIndex)

// Indexer maintains the index of each map; see mapindex.Index. It rewrites a flat index itself.
type Indexer struct {
	tree  mapindex.Index
	index [1]statestore.Entry
	full  fullMap // the last full map that was scanned for expired keys
	left  int     // size of its index after that scan
}

// fullMap identifies a full map during one second, to limit futile scans for expired keys.
type fullMap struct {
	state  uint16
	hash   uint64 // of its address
	second int64
}

// Update appends the writes for changes to one map and its index. Each entry appears in changes once.
// If cleared is true, the stored index is ignored. New bytes are appended to memory.
func (c *Indexer) Update(st *Store, writes []statestore.Entry, address []byte, changes []mapindex.Change, cleared bool, memory *[]byte) ([]statestore.Entry, error) {
	moves, latest := false, int64(0)
	for i := range changes {
		if e := &changes[i]; e.Present || e.Existed {
			writes, moves, latest = append(writes, e.Entry), moves || e.Present != e.Existed, max(latest, e.Expires)
		}
	}
	if !moves && latest == 0 {
		return writes, nil
	}
	index := &c.index[0]
	if *index = st.root(address, changes[0].State&^functions.MapEntries); !cleared {
		if err := st.Read(st.scope.Now, c.index[:]); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(changes, func(a, b mapindex.Change) int { return bytes.Compare(a.Key, b.Key) })
	if mapindex.Paged(index.Value) || moves && !st.scope.FlatMaps.Load() && outgrows(index.Value, changes) {
		st.scope.PagedMaps = true
		c.tree.Open(st.Backend, st.scope.Cutoff(), index)
		writes = c.tree.Update(writes, changes, memory)
		return writes, c.tree.Err()
	}
	if !moves && latest <= index.Expires { // the index outlives the entries
		return writes, nil
	}
	err := c.rebuild(st, changes, latest, memory)
	return append(writes, *index), err
}

// outgrows reports whether a flat index is too large after changes.
func outgrows(index []byte, changes []mapindex.Change) bool {
	size := len(index)
	for i := range changes {
		if _, key, _ := functions.SplitMapEntry(changes[i].Key); changes[i].Present && !changes[i].Existed {
			size += 1 + len(key)
		}
	}
	return size > mapindex.FlatBytes
}

// rebuild applies sorted changes to the flat index. latest is their latest expiry time, or 0.
func (c *Indexer) rebuild(st *Store, changes []mapindex.Change, latest int64, memory *[]byte) error {
	index, at := &c.index[0], len(*memory)
	fits := func() bool {
		*memory = appendIndex((*memory)[:at], index.Value, changes)
		return len(*memory)-at <= functions.MaxMapIndex
	}
	if latest > index.Expires {
		if err := st.renewIndex(index, latest, st.scope.Cutoff()-mapindex.ClockGrace); err != nil {
			return err
		}
	}
	if !fits() {
		grows := len(*memory) - at - len(index.Value)
		full := fullMap{index.State, index.Hash, st.scope.Now / 1000}
		if latest == 0 || c.full == full && c.left+grows > functions.MaxMapIndex {
			return ErrIndexFull
		}
		if err := st.renewIndex(index, latest, st.scope.Cutoff()); err != nil {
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

// appendIndex merges sorted changes into a flat index, appending to b.
func appendIndex(b, index []byte, changes []mapindex.Change) []byte {
	for i := range changes {
		if !changes[i].Present && !changes[i].Existed {
			continue
		}
		_, name, _ := functions.SplitMapEntry(changes[i].Key)
		tail := index
		key, rest, more := functions.NextPart(tail)
		for more && bytes.Compare(key, name) < 0 {
			tail = rest
			key, rest, more = functions.NextPart(tail)
		}
		if b, index = append(b, index[:len(index)-len(tail)]...), tail; more && bytes.Equal(key, name) {
			index = rest
		}
		if changes[i].Present {
			b = functions.AppendPart(b, name)
		}
	}
	return append(b, index...)
}

// ScanEntries is the number of map entries read at once, enough to amortize a remote round trip.
const ScanEntries = 1024

// latestOf returns the latest expiry time among entries, or 0.
func latestOf(entries []statestore.Entry) (latest int64) {
	for i := range entries {
		latest = max(latest, entries[i].Expires)
	}
	return latest
}

// indexSlack returns how long an index outlives an entry with the given TTL.
func indexSlack(millis int64) int64 { return max(millis/plan.SlackDivisor, mapindex.ClockGrace) }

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
		if err := st.Probe(at, entries, nil); err != nil {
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
