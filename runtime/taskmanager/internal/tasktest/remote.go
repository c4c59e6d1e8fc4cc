package tasktest

import "github.com/weir-run/weir/statestore"

// Remote imitates a remote backend that caches the entries read since the last Write.
type Remote struct {
	statestore.Backend
	Cache        map[EntryName]bool
	Trips        int
	Reads        int   // entries read
	Forgets      bool  // cache nothing
	MeanBytes    int64 // entry size to report; 0 reports the real size
	LargestBytes int
}

// NewRemote wraps a local backend.
func NewRemote(backend statestore.Backend) *Remote {
	return &Remote{Backend: backend, Cache: map[EntryName]bool{}}
}

// EntryName identifies an entry.
type EntryName struct {
	State uint16
	Key   string
}

// Cached implements statestore.Remote.
func (a *Remote) Cached(e *statestore.Entry) bool {
	return !a.Forgets && a.Cache[EntryName{e.State, string(e.Key)}]
}

// Largest implements statestore.Remote.
func (a *Remote) Largest(uint16) int { return a.LargestBytes }

// State reports MeanBytes if it is set.
func (a *Remote) State(state uint16) statestore.Kept {
	if a.MeanBytes > 0 {
		return statestore.Kept{Keys: 1, Bytes: a.MeanBytes}
	}
	return a.Backend.State(state)
}

// Read counts a round trip if any entry is uncached.
func (a *Remote) Read(now int64, entries []statestore.Entry) error {
	before := len(a.Cache)
	a.Reads += len(entries)
	for i := range entries {
		a.Cache[EntryName{entries[i].State, string(entries[i].Key)}] = true
	}
	if len(a.Cache) > before {
		a.Trips++
	}
	return a.Backend.Read(now, entries)
}

// Write empties the cache.
func (a *Remote) Write(entries []statestore.Entry) error {
	clear(a.Cache)
	return a.Backend.Write(entries)
}
