package router

import (
	"encoding/binary"
	"errors"
	"iter"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/short"
	"github.com/weir-run/weir/internal/base/tags"
)

// EgressRecord is one record on its way out. Headers are functions.TagHeader extensions in Ext.
//
// In an outbox, little-endian, not padded:
//
//	 0 u32 length of all, header included     12 u32 value length, or 0xFFFFFFFF for a tombstone
//	 4 u16 topic length   6 u16 invocation    16 i64 timestamp, unix ms
//	 8 u32 key length, or 0xFFFFFFFF: no key  24 u32 extensions length    28 u32 source
//	32 topic | key | value | extensions
type EgressRecord struct {
	Topic []byte
	Key   []byte // nil: no key
	Value []byte // nil: a tombstone
	Time  int64
	Ext   []byte

	// Source is a hash of the function key that wrote the record, or 0 if that is unknown. Adjacent
	// records with the same Source and Invocation are from one invocation. Tasks set both only for a
	// kind with functions.ConnectorKind.Transaction.
	Source     uint32
	Invocation uint16
}

const egressHeader = 32

// none is the length that stands for an absent key or value.
const none = 0xFFFFFFFF

// ErrOutbox reports bytes that are not an outbox.
var ErrOutbox = errors.New("damaged outbox")

// AppendEgress appends r in bytes.
func AppendEgress(b []byte, r *EgressRecord) []byte {
	size, from := r.Size(), len(b)
	b = slices.Grow(b, size)[:from+size]
	PutEgress(b[from:], r)
	return b
}

// PutEgress writes r into b, whose length is exactly its Size.
func PutEgress(b []byte, r *EgressRecord) {
	putEgressHeader((*[egressHeader]byte)(b), len(b), len(r.Topic), uint64(optional(r.Key))|uint64(optional(r.Value))<<32, r.Time, len(r.Ext))
	binary.LittleEndian.PutUint16(b[6:], r.Invocation)
	binary.LittleEndian.PutUint32(b[28:], r.Source)
	at := egressHeader + copy(b[egressHeader:], r.Topic)
	at += copy(b[at:], r.Key)
	if at += copy(b[at:], r.Value); len(r.Ext) > 0 {
		copy(b[at:], r.Ext)
	}
}

// PlainEgress writes records of one topic and time that have key and value and no extensions. It spares PutEgress a copy: with abi.Batch.Single that takes a tenth of the
// instructions off BenchmarkEngine of runtime/taskmanager.
type PlainEgress struct {
	topic []byte
	time  int64
}

// NewPlainEgress is that for a topic, which it keeps, and a time in unix ms.
func NewPlainEgress(topic []byte, time int64) PlainEgress { return PlainEgress{topic, time} }

// Size is that of so many records, whose keys and values have payload bytes together.
func (p *PlainEgress) Size(records, payload int) int {
	return records*(egressHeader+len(p.topic)) + payload
}

// Put writes a record at a place in b, and returns where it ends. Its key is so many bytes of keyValue, and its value the rest.
func (p *PlainEgress) Put(b []byte, at int, keyValue []byte, key int) int {
	size := p.Size(1, len(keyValue))
	putEgressHeader((*[egressHeader]byte)(b[at:at+egressHeader:at+egressHeader]), size, len(p.topic), uint64(key)|uint64(len(keyValue)-key)<<32, p.time, 0)
	short.Copy(b, at+egressHeader, p.topic)
	copy(b[at+size-len(keyValue):at+size], keyValue)
	return at + size
}

func putEgressHeader(h *[egressHeader]byte, size, topic int, lengths uint64, time int64, ext int) {
	le := binary.LittleEndian
	le.PutUint64(h[:], uint64(size)|uint64(topic)<<32)
	le.PutUint64(h[8:], lengths)
	le.PutUint64(h[16:], uint64(time))
	le.PutUint64(h[24:], uint64(ext))
}

func optional(b []byte) uint32 {
	if b == nil {
		return none
	}
	return uint32(len(b))
}

// ParseEgress reads the record at the head of b into r, as views of b, and returns its length in bytes.
func ParseEgress(b []byte, r *EgressRecord) (int, error) {
	le := binary.LittleEndian
	if len(b) < egressHeader {
		return 0, ErrOutbox
	}
	h := (*[egressHeader]byte)(b)
	keyBytes, valueBytes := le.Uint32(h[8:]), le.Uint32(h[12:])
	key := egressHeader + uint64(le.Uint16(h[4:])) // where it begins, as the next ones
	value := key + taken(keyBytes)
	ext := value + taken(valueBytes)
	n := ext + uint64(le.Uint32(h[24:]))
	if n != uint64(le.Uint32(h[:])) || n > uint64(len(b)) {
		return 0, ErrOutbox
	}
	r.Topic, r.Key, r.Value, r.Ext = b[egressHeader:key:key], b[key:value:value], b[value:ext:ext], b[ext:n:n]
	if keyBytes == none {
		r.Key = nil
	}
	if valueBytes == none {
		r.Value = nil
	}
	r.Time, r.Source, r.Invocation = int64(le.Uint64(h[16:])), le.Uint32(h[28:]), le.Uint16(h[6:])
	return int(n), nil
}

// taken is how many bytes a key or value takes that has this length.
func taken(length uint32) uint64 {
	if length == none {
		return 0
	}
	return uint64(length)
}

// EgressRecords walks the records of an outbox; after a damaged one it yields ErrOutbox and ends. The record is reused.
func EgressRecords(b []byte) iter.Seq2[*EgressRecord, error] {
	return func(yield func(*EgressRecord, error) bool) {
		var r EgressRecord
		for len(b) > 0 {
			n, err := ParseEgress(b, &r)
			if !yield(&r, err) || err != nil {
				return
			}
			b = b[n:]
		}
	}
}

// Headers walks the headers in the extensions of a record.
func Headers(ext []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for tag, v := range functions.Exts(ext) {
			if tag != functions.TagHeader {
				continue
			}
			key, value, ok := functions.SplitHeader(v)
			if !ok || !yield(key, value) {
				return
			}
		}
	}
}

// Size is the number of bytes that PutEgress writes.
func (r *EgressRecord) Size() int {
	return egressHeader + len(r.Topic) + len(r.Key) + len(r.Value) + len(r.Ext)
}

// Repeated reports whether the record comes from a replay that must append nothing. An egress writes it
// only if it overwrites or deletes a row.
func (r *EgressRecord) Repeated() bool { return functions.Ext(r.Ext, tags.Quiet) != nil }
