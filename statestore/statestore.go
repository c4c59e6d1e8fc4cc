// Package statestore is the contract of keyed state, and the block format in which every backend hands its changes to a
// checkpoint. Values cross it once per batch of invocations; entries of maps and lists, and sums, when a guest asks for them.
//
// A backend belongs to one task. It hides where values live; its invariant is that Read sees every earlier Write, and
// that loading a base block and then all delta blocks of a key group, in order, gives the state as of the last Seal.
// It is not the checkpoint itself (statestore/checkpoint) and knows nothing of functions but key groups and hashes.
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
	Expires int64  // unix ms after which the value is gone; 0 is never, as it is for every delayed message
}

// Tag stands for the entries of delayed messages in a key group that are due at one time, and whose keys a backend has given one
// number: seldom more than one.
type Tag struct {
	Group functions.KeyGroup
	Tag   uint32
	Due   int64 // the first eight bytes of the value, little endian
	Found int   // how many a read has found
}

const (
	// MaxKeyBytes bounds a key, so that its length fits two bytes everywhere.
	MaxKeyBytes = 1 << 15
	// MaxValueBytes bounds one value; larger data belongs into several keys.
	MaxValueBytes = 16 << 20
	// LookBack is how many ms the time of a Read may lie before that of another though no clock was set back: a task also looks
	// at what was there a minute ago.
	LookBack = 60_000
)

// ErrBlock reports a block that is damaged or of an unknown version.
var ErrBlock = errors.New("corrupt state block")

// ErrFull reports that a backend has reached its limit of bytes.
var ErrFull = errors.New("state is full")

// Backend holds the keyed state of one task. It is used from one goroutine, the task's, but for Sealed, which is read
// by the goroutine that writes the snapshot. Any error ends the attempt.
type Backend interface {
	// Load applies one block to a key group: the base first, then deltas in the order of their epochs. It may be called
	// for several groups at once from several goroutines, before any Read or Write, and behind the last Seal with blocks of
	// Sealed.Undo. A standby also calls it after Read and after Write without entries. It keeps nothing of the block.
	Load(group functions.KeyGroup, block []byte) error
	// Adopt takes a key group as it is over from another backend, in place of loading it, and copies nothing. It is called
	// before any Load, Read or Write, and behind the other's last Seal, or its last Load if it was never written; that from then on is only adopted from and
	// closed. Later deltas of the group may be loaded. False, and the other still has the group, when this backend cannot.
	Adopt(group functions.KeyGroup, from Backend) bool
	// Read fills Value, Present and Expires of every entry. An entry expired at now (unix ms) is absent. What it takes is given back in
	// the background, some of it in each epoch, and never stands in a delta. That is only what has expired at the last now: a
	// clock may have been ahead before.
	Read(now int64, entries []Entry) error
	// Write applies every entry in order, and keeps nothing of their bytes. The last write of a key wins. Without entries it is a chance
	// to give memory back, what has expired too, though no epoch follows.
	Write(entries []Entry) error
	// Seal ends the epoch: it returns what was written since the last Seal, without copying state, and starts a new
	// delta. An epoch without writes has no blocks.
	Seal() Sealed
	// Changed says whether an entry of this task has changed since the last Seal. It waits for nothing.
	Changed(e *Entry) bool
	// ReadSealed reads what there was at the last Seal, otherwise as Read does. False when the backend does not know that at once, of entries
	// that have changed since: who is told so may ask again in a later epoch, and then it may know.
	ReadSealed(now int64, entries []Entry) (known bool, err error)
	// Each calls yield for every live entry of a key group until it returns false; for queries and tests, not the
	// message path. Views as in Read.
	Each(group functions.KeyGroup, now int64, yield func(Entry) bool) error
	// Stats is cheap.
	Stats() Stats
	// State is what is kept under one state id; cheap.
	State(state uint16) Kept
	// Close frees everything. Sealed deltas stay readable until released.
	Close() error
}

// Remote is a Backend whose Read asks another process, once for all entries that it does not have at hand, and then has them for a while.
type Remote interface {
	// Cached says whether a Read of the entry would ask nobody. It changes nothing, and waits for nothing.
	Cached(e *Entry) bool
	// Largest is at least the bytes of every value of a state: what a Read of one may bring. It waits for nothing.
	Largest(state uint16) int
}

// Sealed is one epoch's delta, immutable.
type Sealed struct {
	Blocks []Block
	// Committed is for backends that keep state where it outlives them, and nil in others and when there is nothing to keep. It is told the number of the
	// checkpoint that has this delta, with all that were sealed before it: those of checkpoints that have failed join the next.
	// Calls come in order, from one goroutine, each ahead of Release; it must not block. A crash may come before it.
	Committed func(checkpoint uint64)
	// Undo makes blocks of what the entries of Blocks were before the epoch. Behind the last Seal they take the backend back, when it
	// loads those of the newest epoch first. What had expired may be missing. It is called before Release, and nil where a
	// backend cannot go back.
	Undo func() []Block
	// Before gives an entry that Blocks has what it had before the epoch, which may have expired since. The value is a view until Release. It is nil,
	// and false, where the backend does not know.
	Before func(e *Entry) bool
	// Release gives the memory back, from any goroutine, once.
	Release func()
}

// Point is a place in the history of a job's state, at which a backend has kept a key group.
type Point struct {
	Origin     int64  // names the attempt
	Checkpoint uint64 // the state has all changes of those before, any of this one, and none of a later one
}

// Block is the encoded changes of one key group: one per key and epoch, the last write.
type Block struct {
	Group functions.KeyGroup
	Bytes []byte
}

// Kept is what a backend holds of one state.
type Kept struct {
	Keys  int64
	Bytes int64 // of keys and values, without overhead
}

// Stats is what a backend holds.
type Stats struct {
	Keys       int64
	Bytes      int64 // memory taken, overhead included
	DeltaBytes int64 // of the epoch not yet sealed
}
