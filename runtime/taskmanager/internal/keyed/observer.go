package keyed

import "github.com/weir-run/weir/statestore"

// Observer sees the entries that pass through a Store. It must not keep or change them.
type Observer interface {
	Read([]statestore.Entry)
	Wrote([]statestore.Entry)
}

// Read is Backend.Read, and notifies the Observer. Nothing expires during a replay.
func (st *Store) Read(now int64, entries []statestore.Entry) error {
	st.cache.setTime(st.scope.Now)
	st.releaseCPU(entries)
	err := st.Backend.Read(st.scope.Held(now), entries)
	if st.Observer != nil && err == nil {
		st.Observer.Read(entries)
	}
	return err
}

// Write is Backend.Write. It also updates the cache and notifies the Observer.
func (st *Store) Write(entries []statestore.Entry) error {
	if st.Observer != nil {
		st.Observer.Wrote(entries) // first, because a write invalidates keys that are views
	}
	if len(st.cache.collections) > 0 {
		st.cache.write(entries)
	}
	bytes := 0
	for i := range entries {
		bytes += len(entries[i].Key) + len(entries[i].Value)
	}
	st.Written += int64(bytes)
	st.releaseCPU(entries)
	return st.writeFitting(entries)
}

// releaseCPU ends the task's turn if the backend must fetch one of the entries from its server.
func (st *Store) releaseCPU(entries []statestore.Entry) {
	if !st.scope.CPU.Holding() {
		return
	}
	remote, ok := st.Backend.(statestore.Remote)
	for i := 0; ok && i < len(entries); i++ {
		if !remote.Cached(&entries[i]) {
			st.scope.CPU.Release()
			return
		}
	}
}
