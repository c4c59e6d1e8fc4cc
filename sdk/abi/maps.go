package abi

// Maps is the host's interface to maps, lists and aggregates during a batch. Calls take the index
// of the group, of the message within the group, and of the state among the function's maps, lists
// and aggregates, in description order. A message's writes are visible to later messages of its
// group, and are discarded if it fails.
type Maps interface {
	// MapGet copies a key's value into out and returns its length. If out is too short, it copies
	// nothing but still returns the length.
	MapGet(group, index int, key, out []byte) int
	// MapSet writes an entry, and MapDelete removes one if it exists. Both return 0 on success.
	MapSet(group, message, index int, key, value []byte) int
	MapDelete(group, message, index int, key []byte) int
	// MapNext copies as many entries as fit into out, in key order, starting at or after a key.
	// Each is u32 key length, u32 value length, key, value. It returns their total length, or 0 if
	// there are none. If the first does not fit, it returns MapShort minus that entry's size. work
	// is the cost in fuel.
	MapNext(group, index int, from []byte, behind bool, out []byte) (n int, work int64)
}

// MaxMapKey is the maximum length of a map key in bytes. It matches functions.MaxMapKey.
const MaxMapKey = 255

// MapWhole, added to an index, addresses a collection as a whole. MapNext then copies one entry whose
// value is a map's length as an int64. MapDelete clears a map, or drops as many entries of a list as
// its int64 key says. If the host returns MapUnknown, the guest must work entry by entry.
const MapWhole = 1 << 16

// Error codes that the methods of Maps return instead of a length.
const (
	MapAbsent  = -1 // there is no such entry
	MapUnknown = -2 // there is no such group or map in the batch
	MapKey     = -3 // the key exceeds 255 bytes, or a list write has a key
	MapValue   = -4 // the value exceeds 16 MiB, or an aggregate's is not an int64
	MapFull    = -5 // the batch's writes exceed 32 MiB (counting 128 extra bytes each)
	MapShared  = -6 // a broadcast state would exceed 1 MiB
	MapShort   = -8 // this value and lower ones: see MapNext
)

// Aggregate returns the value of a sum[int64], min[int64] or max[int64] state after adding n. old
// is the previous value, or nil if it is absent.
func Aggregate(kind string, old []byte, n int64) int64 {
	if len(old) != 8 {
		return n
	}
	had := int64(le.Uint64(old))
	switch kind {
	case "min[int64]":
		return min(had, n)
	case "max[int64]":
		return max(had, n)
	}
	return had + n
}

// Place returns the index of the current group, and of the current message within it.
func (p *Pass) Place() (group, message int) { return p.Writer.groups - 1, p.done }

// EntryHeader is the size of the two lengths before an entry of MapNext.
const EntryHeader = 8

// PutEntry encodes an entry into out in the format of MapNext. It returns the length, or 0 if the
// entry does not fit.
func PutEntry(out, key, value []byte) int {
	n := EntryHeader + len(key) + len(value)
	if n > len(out) {
		return 0
	}
	le.PutUint64(out, uint64(len(key))|uint64(len(value))<<32)
	copy(out[EntryHeader+copy(out[EntryHeader:], key):], value)
	return n
}

// NextEntry splits the first entry off the output of MapNext. The results are views.
func NextEntry(b []byte) (key, value, rest []byte, ok bool) {
	if len(b) < EntryHeader {
		return nil, nil, nil, false
	}
	k, v := uint64(le.Uint32(b)), uint64(le.Uint32(b[4:]))
	if k+v > uint64(len(b)-EntryHeader) {
		return nil, nil, nil, false
	}
	at, end := EntryHeader+int(k), EntryHeader+int(k+v)
	return b[EntryHeader:at:at], b[at:end:end], b[end:], true
}
