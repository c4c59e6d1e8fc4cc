// Package statestore defines the contract of keyed state, and the block format in which backends
// pass their changes to a checkpoint. Values are read and written once per batch of invocations.
// Map entries, list entries and sums are read when a guest asks for them.
//
// A backend belongs to one task, and hides where values are stored. Invariants: Read sees every
// earlier Write, and loading a key group's base and then its deltas in order gives the state as of
// the last Seal. The package does not store checkpoints (see statestore/checkpoint), and knows
// nothing of functions except key groups and hashes.
package statestore

import (
	"errors"

	"github.com/weir-run/weir/functions"
)

// Entry is one value of one key: an argument of Read and Write.
type Entry struct {
	Group   functions.KeyGroup
	State   uint16 // state id of the job's dictionary
	Hash    uint64 // functions.Hash(Key)
	Key     []byte
	Value   []byte // Read: a view, valid until the next Write, Seal or Close
	Present bool   // Read: found; Write: false deletes
	Expires int64  // expiry in Unix ms; 0 is never, as for all delayed messages
}

// Tag selects a key group's delayed messages by due time and by the backend's hash of their key. It
// rarely matches more than one.
type Tag struct {
	Group functions.KeyGroup
	Tag   uint32
	Due   int64 // the first eight bytes of the value, little endian
	Found int   // the number of matches, set by a read
}

const (
	// MaxKeyBytes bounds a key, so that its length fits two bytes everywhere.
	MaxKeyBytes = 1 << 15
	// MaxValueBytes limits one value. Split larger data over several keys.
	MaxValueBytes = 16 << 20
	// LookBack is how many ms a Read's time may precede an earlier one's without the clock having
	// been set back. A task also reads state as of a minute ago.
	LookBack = 60_000
)

// ErrBlock reports a block that is damaged or of an unknown version.
var ErrBlock = errors.New("corrupt state block")

// ErrFull reports that a backend has reached its limit of bytes.
var ErrFull = errors.New("state is full")

// Backend holds the keyed state of one task. Only the task's goroutine uses it, but the snapshot
// writer reads Sealed. Any error ends the attempt.
type Backend interface {
	// Load applies one block to a key group: the base first, then deltas in epoch order. Different
	// groups may load concurrently. Call it before any Read or Write, or after the last Seal with
	// blocks from Sealed.Undo. A standby also calls it after Read and after Write without entries.
	// It does not retain the block.
	Load(group functions.KeyGroup, block []byte) error
	// Adopt takes over a key group from another backend without copying, instead of loading it.
	// Call it before any Load, Read or Write, and after the other's last Seal (or last Load, if it
	// was never written). The other may then only be adopted from and closed. Later deltas may
	// still be loaded. If Adopt returns false, the other backend keeps the group.
	Adopt(group functions.KeyGroup, from Backend) bool
	// Read sets Value, Present and Expires of every entry. An entry expired at now (Unix ms) is
	// absent. Expired entries are reclaimed gradually, and their removal is never in a delta. Only
	// the latest now decides what is reclaimed, because the clock may have been ahead earlier.
	Read(now int64, entries []Entry) error
	// Write applies the entries in order, so the last write of a key wins. It does not retain their
	// bytes. Without entries, it lets an idle backend free memory, including expired entries.
	Write(entries []Entry) error
	// Seal ends the epoch and returns its writes, if any, as blocks. It copies no state.
	Seal() Sealed
	// Changed reports whether an entry of this task changed since the last Seal. It never blocks.
	Changed(e *Entry) bool
	// ReadSealed is like Read, but as of the last Seal. known is false if the backend cannot
	// quickly recover an entry that has changed since. A retry in a later epoch may succeed.
	ReadSealed(now int64, entries []Entry) (known bool, err error)
	// Each calls yield for every live entry of a key group until it returns false. It is for
	// queries and tests, not the message path. Values are views, as in Read.
	Each(group functions.KeyGroup, now int64, yield func(Entry) bool) error
	// Stats is cheap.
	Stats() Stats
	// State returns the counts for one state ID. It is cheap.
	State(state uint16) Kept
	// Close frees everything. Sealed deltas stay readable until released.
	Close() error
}

// Remote is a Backend whose Read fetches all cache misses from another process in one round trip,
// and caches them.
type Remote interface {
	// Cached reports, without blocking or side effects, whether a Read needs no request.
	Cached(e *Entry) bool
	// Largest returns an upper bound on the size of a state's values. It never blocks.
	Largest(state uint16) int
}

// Sealed is one epoch's delta, immutable.
type Sealed struct {
	Blocks []Block
	// Committed reports the checkpoint that contains this delta and all earlier ones, including
	// those of failed checkpoints. It is nil unless the backend has state to keep beyond its own
	// life. Calls come in order from one goroutine, each before Release, and a crash may prevent
	// them. It must not block.
	Committed func(checkpoint uint64)
	// Undo returns the values that the entries of Blocks had before the epoch, possibly without
	// expired ones. Loading them after the last Seal, newest epoch first, rolls the backend back.
	// Call it before Release. It is nil if the backend cannot roll back.
	Undo func() []Block
	// Before sets an entry of Blocks to its value before the epoch, which may have expired, as a
	// view until Release. It is nil, or returns false, if the backend does not know the value.
	Before func(e *Entry) bool
	// Release frees the memory. Call it once, from any goroutine.
	Release func()
}

// Point is the position in a job's history at which a backend has kept a key group.
type Point struct {
	Origin     int64  // names the attempt
	Checkpoint uint64 // the state has all earlier changes, possibly some of this one, and no later ones
}

// Block holds one key group's encoded changes: the last write of each key in the epoch.
type Block struct {
	Group functions.KeyGroup
	Bytes []byte
}

// Kept counts a backend's entries of one state.
type Kept struct {
	Keys  int64
	Bytes int64 // of keys and values, without overhead
}

// Stats counts a backend's entries and memory.
type Stats struct {
	Keys       int64
	Bytes      int64 // memory taken, overhead included
	DeltaBytes int64 // of the epoch not yet sealed
}
