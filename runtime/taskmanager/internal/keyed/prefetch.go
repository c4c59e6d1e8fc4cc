package keyed

import (
	"bytes"
	"iter"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored/history"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/statestore"
)

// MaxPrefetchBytes limits the estimated size of the values that are fetched together.
const MaxPrefetchBytes = 16 << 20

// If the states of the first sampledMessages are cached, the rest are assumed to be. Looking each
// one up twice would slow jobs whose state is cached.
const sampledMessages = 16

// Prefetch makes a remote backend load the states of several batches in one round trip. Redis needs
// one command per key group, and a single batch has about one entry per group (benchmark scenario
// "stores"). Correctness does not depend on it, because each batch still reads its own states.
func (st *Store) Prefetch(addresses iter.Seq2[uint16, []byte]) error {
	remote, ok := st.Backend.(statestore.Remote)
	if !ok || st.scope.Trigger < st.prefetchFrom {
		return nil
	}
	entries, messages, size, missing := st.prefetched[:0], 0, 0, false
	for target, key := range addresses {
		hash := functions.Hash(key)
		group := functions.GroupOf(hash, st.scope.Groups)
		if functions.Owner(group, st.scope.Groups, st.scope.Tasks) != st.scope.ID {
			continue
		}
		reads := st.scope.Plan.Functions[target].Reads
		for _, id := range reads {
			size += len(key) + remote.Largest(id)
		}
		if size > MaxPrefetchBytes || !missing && messages == sampledMessages {
			break
		}
		messages++
		for _, id := range reads {
			entries = append(entries, statestore.Entry{Group: group, State: id, Hash: hash, Key: key})
			missing = missing || !remote.Cached(&entries[len(entries)-1])
		}
		if st.scope.Plan.Functions[target].HistoryOf(key) != nil && len(key) <= MaxKeyBytes {
			ring := history.Ring{Group: group, Function: target, Owner: key}
			entries = append(entries, ring.HeadKey())
			missing = missing || !remote.Cached(&entries[len(entries)-1])
		}
	}
	st.prefetched = entries
	defer clear(entries) // drop references to the keys
	if !missing || messages <= batch.MaxMessages {
		return nil
	}
	if err := st.Read(st.scope.Now, entries); err != nil {
		return err
	}
	if !remote.Cached(&entries[0]) && !remote.Cached(&entries[len(entries)-1]) { // the cache is full of uncommitted changes
		st.prefetchFrom = st.scope.Trigger + 1
	}
	return nil
}

// fetcher is a backend whose values are not all in memory. It also fetches those that a write replaces.
type fetcher interface{ FetchBytes([]statestore.Entry) int }

// FetchBytes omits values of up to 64 KiB. So many of those always fit, and at most maxFetchEntries
// are fetched together.
const fittingEntries, maxFetchEntries = MaxPrefetchBytes / (64 << 10), 2 * ScanEntries

// FetchBytes estimates the size of the large values that reading entries would bring into memory.
func (st *Store) FetchBytes(entries []statestore.Entry) int {
	if b, ok := st.Backend.(fetcher); ok {
		return b.FetchBytes(entries)
	}
	return 0
}

// Fitting returns leading entries that may be fetched together, and at least the first.
func (st *Store) Fitting(entries []statestore.Entry) []statestore.Entry {
	if _, ok := st.Backend.(fetcher); !ok {
		return entries
	}
	if len(entries) > fittingEntries {
		kept := st.State(entries[0].State)
		byMean := int(MaxPrefetchBytes / (1 + kept.Bytes/max(kept.Keys, 1)))
		entries = entries[:min(len(entries), max(byMean, fittingEntries), maxFetchEntries)]
	}
	for len(entries) > 1 && st.FetchBytes(entries) > MaxPrefetchBytes {
		entries = entries[:len(entries)/2]
	}
	return entries
}

// writeFitting is Backend.Write in pieces, between which the backend can evict the old values.
func (st *Store) writeFitting(entries []statestore.Entry) error {
	if len(st.Fitting(entries)) == len(entries) {
		return st.Backend.Write(entries)
	}
	entries = slices.Clone(entries)
	for i := range entries { // the first write invalidates views
		entries[i].Key, entries[i].Value = bytes.Clone(entries[i].Key), bytes.Clone(entries[i].Value)
	}
	for len(entries) > 0 {
		piece := st.Fitting(entries)
		if err := st.Backend.Write(piece); err != nil {
			return err
		}
		entries = entries[len(piece):]
	}
	return nil
}

// Probe is Read for callers that need no values, so that entries of any total size fit in memory. It
// passes each present entry to visit, which may be nil, before it drops the value.
func (st *Store) Probe(now int64, entries []statestore.Entry, visit func(*statestore.Entry)) error {
	for len(entries) > 0 {
		piece := st.Fitting(entries)
		if err := st.Read(now, piece); err != nil {
			return err
		}
		for i := range piece {
			if visit != nil && piece[i].Present {
				visit(&piece[i])
			}
			piece[i].Value = nil
		}
		entries = entries[len(piece):]
	}
	return nil
}
