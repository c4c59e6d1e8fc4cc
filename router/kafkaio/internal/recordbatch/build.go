package recordbatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/router"
)

const (
	// TargetSize is the size at which a batch is cut even if its topic allows more. It fits Kafka's
	// default limits, and the 1,046,528 bytes that Azure Event Hubs allows in a request.
	TargetSize = 1_000_000
	// recordOverhead bounds a record's framing: seven 5-byte varints, attributes and time delta.
	recordOverhead = 7*5 + 1 + 10
	// headerOverhead bounds the two lengths of a header.
	headerOverhead = 2 * 5
)

// Builder is one record batch under construction:
//
//	 0 i64 base offset      23 i32 last offset delta   53 i32 base sequence
//	 8 i32 length after it  27 i64 first timestamp     57 i32 records
//	12 i32 leader epoch     35 i64 max timestamp       61 records: varint length, attributes, timestamp delta,
//	16 i8  magic, 2         43 i64 producer id            offset delta, key, value, headers
//	17 u32 crc32c from 21   51 i16 producer epoch
//	21 i16 attributes
type Builder struct {
	plain  []byte       // header and records
	packed bytes.Buffer // compressed records
	Bytes  []byte       // the batch to send: plain, or header and packed
	wire   []byte       // backs Bytes if compressed
	Index  []int32      // of each record in the outbox
	Count  int32
	Shared bool  // a connection may still read Bytes, so never modify or reuse them
	first  int64 // timestamp of the first record, unix ms
	latest int64 // largest timestamp
}

// Reset empties b and keeps its memory. It must be called before the first Add.
func (b *Builder) Reset() {
	b.plain = append(b.plain[:0], make([]byte, HeaderSize)...)
	b.Index, b.Count, b.Bytes = b.Index[:0], 0, nil
}

// RecordBound returns an upper bound on the encoded size of r, in bytes.
func RecordBound(r *router.EgressRecord) int {
	n := recordOverhead + len(r.Key) + len(r.Value)
	for k, v := range router.Headers(r.Ext) {
		n += headerOverhead + len(k) + len(v)
	}
	return n
}

// Add appends r, whose position in its outbox is index, and reports whether it fit within limit
// bytes. The first record always fits. The common case (key, value, no headers, short varints) is
// inlined, which saves a third of the instructions in BenchmarkOutboxIntoBatches.
func (b *Builder) Add(r *router.EgressRecord, index int32, limit int) bool {
	time, count, key, value := uint(zigzag(r.Time-b.first)), 2*uint(b.Count), uint(len(r.Key)), uint(len(r.Value))
	// The 2 bytes are the attributes and the header count.
	size := 2 + shortSize(time) + shortSize(count) + shortSize(2*key) + key + shortSize(2*value) + value
	from := len(b.plain)
	whole := from + int(shortSize(2*size)+size)
	if time|count|2*size >= shortLimit || count == 0 || r.Key == nil || r.Value == nil || len(r.Ext) > 0 || whole > limit || whole+len(shortHead{}) > cap(b.plain) {
		return b.addAny(r, index, limit)
	}
	b.plain = b.plain[:whole]
	p := b.plain[from:cap(b.plain)]
	h := (*shortHead)(p)
	at := h.put(h.put(0, 2*size), 0)
	at = h.put(h.put(h.put(at, time), count), 2*key)
	copy(p[at:at+key], r.Key)
	p = p[at+key:]
	p = p[(*shortHead)(p).put(0, 2*value):]
	p[value] = 0
	copy(p[:value], r.Value)
	b.took(r.Time, index)
	return true
}

// addAny is the general case of Add.
func (b *Builder) addAny(r *router.EgressRecord, index int32, limit int) bool {
	if b.Count == 0 {
		b.first, b.latest = r.Time, r.Time
	}
	delta, headers := r.Time-b.first, int64(0)
	size := 1 + varintSize(delta) + varintSize(int64(b.Count)) + bytesSize(r.Key) + bytesSize(r.Value)
	if len(r.Ext) > 0 {
		for k, v := range router.Headers(r.Ext) {
			headers++
			size += varintSize(int64(len(k))) + len(k) + bytesSize(v)
		}
	}
	size += varintSize(headers)
	whole := len(b.plain) + varintSize(int64(size)) + size
	if whole > limit && b.Count > 0 {
		return false
	}
	at := len(b.plain)
	p := slices.Grow(b.plain, whole-at)[:whole]
	at = putVarint(p, at, int64(size))
	p[at] = 0 // no attributes
	at = putVarint(p, at+1, delta)
	at = putVarint(p, at, int64(b.Count))
	at = putVarint(p, at, nullable(r.Key))
	at += copy(p[at:], r.Key)
	at = putVarint(p, at, nullable(r.Value))
	at += copy(p[at:], r.Value)
	at = putVarint(p, at, headers)
	if headers > 0 {
		for k, v := range router.Headers(r.Ext) {
			at = putVarint(p, at, int64(len(k)))
			at += copy(p[at:], k)
			at = putVarint(p, at, nullable(v))
			at += copy(p[at:], v)
		}
	}
	b.plain = p
	b.took(r.Time, index)
	return true
}

// addBody is Add for a record whose key, value and headers are already encoded.
func (b *Builder) addBody(at int64, body []byte, index int32, limit int) bool {
	if b.Count == 0 {
		b.first, b.latest = at, at
	}
	size := 1 + varintSize(at-b.first) + varintSize(int64(b.Count)) + len(body)
	if len(b.plain)+varintSize(int64(size))+size > limit && b.Count > 0 {
		return false
	}
	b.plain = append(binary.AppendVarint(b.plain, int64(size)), 0) // no attributes
	b.plain = binary.AppendVarint(b.plain, at-b.first)
	b.plain = binary.AppendVarint(b.plain, int64(b.Count))
	b.plain = append(b.plain, body...)
	b.took(at, index)
	return true
}

func (b *Builder) took(at int64, index int32) {
	b.latest = max(b.latest, at)
	b.Index = append(b.Index, index)
	b.Count++
}

// zigzag maps a signed number to the unsigned one that a varint stores.
func zigzag(v int64) uint64 { return uint64(v<<1) ^ uint64(v>>63) }

// varintSize returns the encoded length of v. 9/64 approximates 1/7.
func varintSize(v int64) int { return (9*bits.Len64(zigzag(v)) + 64) >> 6 }

// putVarint writes v at b[at:], and returns the end index.
func putVarint(b []byte, at int, v int64) int {
	u := zigzag(v)
	for ; u >= 0x80; u >>= 7 {
		b[at] = byte(u) | 0x80
		at++
	}
	b[at] = byte(u)
	return at + 1
}

// nullable returns the length prefix of a nullable byte string.
func nullable(v []byte) int64 {
	if v == nil {
		return -1
	}
	return int64(len(v))
}

// bytesSize returns the encoded size of a nullable byte string.
func bytesSize(v []byte) int { return varintSize(nullable(v)) + len(v) }

// Finish sets Bytes. It compresses the records if c is not nil and that saves space, and writes the
// header fields that do not depend on the producer.
func (b *Builder) Finish(c kgo.Compressor, attributes uint16) {
	b.Bytes = b.plain
	if c != nil {
		b.packed.Reset()
		if packed, codec := c.Compress(&b.packed, b.plain[HeaderSize:]); codec != kgo.CodecNone && len(packed) < len(b.plain)-HeaderSize {
			b.wire = append(append(b.wire[:0], b.plain[:HeaderSize]...), packed...)
			b.Bytes, attributes = b.wire, attributes|uint16(codec)
		}
	}
	be := binary.BigEndian
	be.PutUint64(b.Bytes, 0)
	be.PutUint32(b.Bytes[8:], uint32(len(b.Bytes)-12))
	be.PutUint32(b.Bytes[12:], 0xffffffff)
	b.Bytes[16] = 2
	be.PutUint16(b.Bytes[21:], attributes)
	be.PutUint32(b.Bytes[23:], uint32(b.Count-1))
	be.PutUint64(b.Bytes[27:], uint64(b.first))
	be.PutUint64(b.Bytes[35:], uint64(b.latest))
	be.PutUint32(b.Bytes[57:], uint32(b.Count))
}

// Seal writes the producer, the sequence and the checksum. It may be called again for a retry.
func (b *Builder) Seal(p Producer, sequence int32) {
	be := binary.BigEndian
	be.PutUint64(b.Bytes[43:], uint64(p.ID))
	be.PutUint16(b.Bytes[51:], uint16(p.Epoch))
	be.PutUint32(b.Bytes[53:], uint32(sequence))
	be.PutUint32(b.Bytes[17:], Checksum(b.Bytes[21:]))
}

// Detach must be called after a request with this batch got no response. The connection may still
// read the old bytes, so the retry gets a copy.
func (b *Builder) Detach() {
	b.Bytes, b.Shared = slices.Clone(b.Bytes), true
}

// HandleResponse returns the error for a produce response code. After INVALID_TIMESTAMP it gives
// all records the current time for the retry.
func (b *Builder) HandleResponse(code int16) error {
	err := kerr.ErrorForCode(code)
	if errors.Is(err, kerr.InvalidTimestamp) {
		b.date(time.Now().UnixMilli())
	}
	return err
}

// date gives all records one timestamp, since their spread may exceed what the topic accepts. It
// uses new memory, which no connection can be reading, and no compression, which the limit allows.
func (b *Builder) date(at int64) {
	attributes := binary.BigEndian.Uint16(b.Bytes[21:]) &^ attrCodec
	anew := Builder{plain: make([]byte, HeaderSize, len(b.plain))}
	for rest := b.plain[HeaderSize:]; len(rest) > 0; {
		var body []byte
		_, body, rest = takeOwn(rest)
		anew.addBody(at, body, b.Index[anew.Count], math.MaxInt)
	}
	b.plain, b.first, b.latest = anew.plain, at, at
	b.Finish(nil, attributes)
}

// takeOwn parses a Builder's first record into its timestamp delta and the body that addBody takes.
func takeOwn(records []byte) (delta int64, body, rest []byte) {
	size, n := binary.Varint(records)
	body, rest = records[n+1:n+int(size)], records[n+int(size):] // without the attributes
	delta, n = binary.Varint(body)
	_, m := binary.Varint(body[n:])
	if n <= 0 || m <= 0 {
		panic(fmt.Sprintf("kafkaio: record %x in a batch under construction is corrupt", body))
	}
	return delta, body[n+m:], rest
}

// Size returns the uncompressed size of the batch in bytes.
func (b *Builder) Size() int { return len(b.plain) }

// Encoded is a view of one record in a Builder.
type Encoded struct {
	time  int64
	body  []byte
	index int32
}

// Encoded returns the records, so that they can be moved to smaller batches.
func (b *Builder) Encoded() []Encoded {
	records, rest := make([]Encoded, b.Count), b.plain[HeaderSize:]
	for n := range records {
		delta, body, after := takeOwn(rest)
		records[n], rest = Encoded{b.first + delta, body, b.Index[n]}, after
	}
	return records
}

// AddEncoded is Add for a record of another Builder.
func (b *Builder) AddEncoded(r Encoded, limit int) bool {
	return b.addBody(r.time, r.body, r.index, limit)
}
