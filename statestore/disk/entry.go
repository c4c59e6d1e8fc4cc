package disk

import (
	"bytes"
	"encoding/binary"

	"github.com/weir-run/weir/statestore"
)

// Layout of an entry, little endian and 8-byte aligned:
//
//	 0  4  mark: locates its record in the delta (delta.go); 0 is none
//	 4  2  total size in memory, in units of 8 bytes; 0 is the rest of the chunk
//	 6  1  flags
//	 8  2  state id
//	10  2  key length K
//	12  4  value length V
//	16  K  key
//	    V  value
//	    8  expiry in Unix ms; only with flagExpires
//	    4  in memory, with flagStored: reference to its disk record; on disk: CRC-32C of the above
//
// An absent entry is a tombstone, which stays in memory until its chunk is evicted.
const (
	entryHead = 16
	entryTail = 4
	unit      = 8
	// chunkHead keeps references to entries above zero.
	chunkHead = unit
	// maxPacked is the largest entry that shares a chunk.
	maxPacked = chunkBytes / 4

	flagAbsent  = 1 << 0
	flagExpires = 1 << 1
	flagStored  = 1 << 2 // an identical record is on disk
	flagTouched = 1 << 3 // read again since it was loaded or inserted
	flagDead    = 1 << 4 // replaced by another entry
)

// packed is an entry, followed by the rest of its chunk.
type packed []byte

func sizeOf(e *statestore.Entry) int {
	n := entryHead + len(e.Key) + len(e.Value)
	if e.Expires != 0 {
		n += 8
	}
	return rounded(n)
}

func rounded(n int) int { return (n + unit - 1) &^ (unit - 1) }

func (p packed) mark() uint32        { return binary.LittleEndian.Uint32(p) }
func (p packed) setMark(mark uint32) { binary.LittleEndian.PutUint32(p, mark) }
func (p packed) has(flags byte) bool { return p[6]&flags != 0 }
func (p packed) state() uint16       { return binary.LittleEndian.Uint16(p[8:]) }
func (p packed) key() []byte         { return p[entryHead : entryHead+p.keyLen()] }
func (p packed) keyLen() int         { return int(binary.LittleEndian.Uint16(p[10:])) }
func (p packed) valueLen() int       { return int(binary.LittleEndian.Uint32(p[12:])) }
func (p packed) is(state uint16, key []byte) bool {
	return p.state() == state && bytes.Equal(p.key(), key)
}

// size returns the entry's size in memory.
func (p packed) size() int {
	if n := int(binary.LittleEndian.Uint16(p[4:])); n != 0 {
		return n * unit
	}
	return len(p)
}

// length returns the entry's length without the tail.
func (p packed) length() int {
	n := entryHead + p.keyLen() + p.valueLen()
	if p.has(flagExpires) {
		n += 8
	}
	return n
}

func (p packed) tail() uint32        { return binary.LittleEndian.Uint32(p[p.length():]) }
func (p packed) setTail(tail uint32) { binary.LittleEndian.PutUint32(p[p.length():], tail) }

func (p packed) value() []byte {
	from := entryHead + p.keyLen()
	to := from + p.valueLen()
	return p[from:to:to]
}

func (p packed) expires() int64 {
	if !p.has(flagExpires) {
		return 0
	}
	return int64(binary.LittleEndian.Uint64(p[entryHead+p.keyLen()+p.valueLen():]))
}

// expired reports whether the entry has expired at a time, in Unix ms.
func (p packed) expired(at int64) bool {
	expires := p.expires()
	return expires != 0 && expires <= at
}

func (p packed) init(size int) {
	units := size / unit
	if size > maxPacked {
		units = 0
	}
	binary.LittleEndian.PutUint32(p, 0)
	binary.LittleEndian.PutUint16(p[4:], uint16(units))
	p[6], p[7] = 0, 0
}

// set stores e, which must fit. It preserves the mark, the size and the flags in keep.
func (p packed) set(e *statestore.Entry, keep byte) {
	flags := p[6] & keep
	binary.LittleEndian.PutUint16(p[8:], e.State)
	binary.LittleEndian.PutUint16(p[10:], uint16(len(e.Key)))
	at := entryHead + copy(p[entryHead:], e.Key)
	n := 0
	if e.Present {
		n = copy(p[at:], e.Value)
		if e.Expires != 0 {
			flags |= flagExpires
			binary.LittleEndian.PutUint64(p[at+n:], uint64(e.Expires))
		}
	} else {
		flags |= flagAbsent
	}
	binary.LittleEndian.PutUint32(p[12:], uint32(n))
	p[6] = flags
}

// entry returns an Entry that aliases p. Hash is not set.
func (p packed) entry() statestore.Entry {
	e := statestore.Entry{State: p.state(), Key: p.key()}
	if !p.has(flagAbsent) {
		e.Present, e.Value, e.Expires = true, p.value(), p.expires()
	}
	return e
}
