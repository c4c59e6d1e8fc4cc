package recordbatch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router"
)

const (
	// HeaderSize is the size of a record batch's header (magic 2), in bytes.
	HeaderSize = 61
	// MagicAt is where every message format keeps its version.
	MagicAt = 16
	// batchMagic is the only message format that brokers write since Kafka 0.11.
	batchMagic = 2
	// AttrAppendTime marks a batch with LogAppendTime timestamps, which the broker sets.
	AttrAppendTime = 0x08

	attrCodec         = 0x07
	AttrTransactional = 0x10
	AttrControl       = 0x20
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	ErrCorrupt   = errors.New("corrupt record batch")
	ErrOldFormat = errors.New("message format is older than Kafka 0.11: rewrite the topic with a current producer")
)

// View is a parsed batch that refers to the fetched bytes. Builder documents the layout.
type View struct {
	Base, Next int64 // offsets of the first record and after the last
	first      int64 // timestamp of the first record, unix ms
	latest     int64 // largest timestamp
	Producer   Producer
	Epoch      int32 // of the leader that appended it
	Count      int32
	Attributes uint16
	Records    []byte // still compressed
}

// MaxTime returns the largest timestamp in the batch, in Unix milliseconds.
func (v *View) MaxTime() int64 { return v.latest }

// Control reports whether the batch holds a commit or abort record.
func (v *View) Control() bool { return v.Attributes&AttrControl != 0 }

// Transactional reports whether the batch is part of a transaction.
func (v *View) Transactional() bool { return v.Attributes&AttrTransactional != 0 }

// Codec returns the compression of the records.
func (v *View) Codec() kgo.CompressionCodecType {
	return kgo.CompressionCodecType(v.Attributes & attrCodec)
}

// Parse reads the first batch of b into v, which aliases b, and verifies its checksum. It returns
// the batch's length, or 0 if it is truncated, as the last one of a fetch may be.
func Parse(b []byte, v *View) (int, error) {
	be := binary.BigEndian
	if len(b) <= MagicAt {
		return 0, nil
	}
	if b[MagicAt] < batchMagic {
		return 0, fmt.Errorf("%w (version %d)", ErrOldFormat, b[MagicAt])
	}
	n := int64(int32(be.Uint32(b[8:]))) + 12
	if n < HeaderSize {
		return 0, ErrCorrupt
	}
	if n > int64(len(b)) {
		return 0, nil
	}
	b = b[:n:n]
	delta := int32(be.Uint32(b[23:]))
	v.Base, v.Count = int64(be.Uint64(b)), int32(be.Uint32(b[57:]))
	if b[MagicAt] != batchMagic || delta < 0 || v.Base < 0 || v.Base > maxOffset || v.Count < 0 || Checksum(b[21:]) != be.Uint32(b[17:]) {
		return 0, ErrCorrupt
	}
	v.Next = v.Base + int64(delta) + 1
	v.first, v.latest = int64(be.Uint64(b[27:])), int64(be.Uint64(b[35:]))
	v.Producer = Producer{int64(be.Uint64(b[43:])), int16(be.Uint16(b[51:]))}
	v.Epoch = int32(be.Uint32(b[12:]))
	v.Attributes, v.Records = be.Uint16(b[21:]), b[HeaderSize:]
	return int(n), nil
}

// maxOffset keeps a base offset plus any delta from overflowing.
const maxOffset = 1<<63 - 1 - 1<<32

// EachRecord visits a batch's records in order. Keys and values are valid only during the visit.
func (v *View) EachRecord(d kgo.Decompressor, visit func(offset int64, key, value []byte)) error {
	plain := v.Records
	if v.Codec() != kgo.CodecNone {
		var err error
		if plain, err = d.Decompress(plain, v.Codec()); err != nil {
			return err
		}
	}
	var w Iterator
	w.Start(v, plain)
	for w.Left > 0 {
		var r router.Record
		if _, err := w.Next(&r); err != nil {
			return err
		}
		visit(r.Offset, r.Key, r.Value)
	}
	return nil
}

// Iterator reads the records of one batch in place, and validates every length.
type Iterator struct {
	All   []byte
	at    int   // index in All of the next record
	Left  int32 // records not read yet
	base  int64 // offset of delta 0
	least int64 // smallest valid next delta, because offsets increase
	most  int64 // largest valid delta
	time  int64 // base timestamp, or that of all records if fixed
	fixed bool  // the batch uses LogAppendTime
}

// Start begins reading v. plain holds its decompressed records.
func (w *Iterator) Start(v *View, plain []byte) {
	*w = Iterator{All: plain, Left: v.Count, base: v.Base, most: v.Next - 1 - v.Base, time: v.first}
	if v.Attributes&AttrAppendTime != 0 {
		w.time, w.fixed = v.latest, true
	}
}

// Next reads one record into r without copying, and returns its encoded headers, starting with
// their count. The common case is inlined, which halves the instructions in BenchmarkPoll.
func (w *Iterator) Next(r *router.Record) (headers []byte, err error) {
	b := w.All[w.at:]
	if len(b) < len(shortHead{}) {
		return w.nextAny(r)
	}
	h := (*shortHead)(b)
	size, at := h.take(0)
	end := at + size>>1
	time, at := h.take(at + 1)
	delta, at := h.take(at)
	keyBytes, key := h.take(at)
	at = key + keyBytes>>1
	if end > uint(len(b)) || at+2 > end {
		return w.nextAny(r)
	}
	valueBytes, value := takeShort(b[at], b[at+1], at)
	last, offset := value+valueBytes>>1, int64(delta>>1)
	if all := size | delta | keyBytes | valueBytes; all|time >= shortLimit || all&1 != 0 || last >= end || offset < w.least || offset > w.most || w.Left == 1 {
		return w.nextAny(r)
	}
	if r.Time = w.time; !w.fixed {
		r.Time += int64(time>>1) ^ -int64(time&1)
	}
	r.Offset, r.Key, r.Value = w.base+offset, b[key:at:at], b[value:last:last]
	w.at, w.least, w.Left = w.at+int(end), offset+1, w.Left-1
	return b[last:end], nil
}

// nextAny is the general case of Next.
func (w *Iterator) nextAny(r *router.Record) (headers []byte, err error) {
	size, at := VarintAt(w.All, w.at, 32)
	if at < 0 || size < 1 || size > int64(len(w.All)-at) {
		return nil, ErrCorrupt
	}
	w.at = at + int(size)
	b := w.All[:w.at]
	r.Time, at = VarintAt(b, at+1, 64) // skip the attributes, which are unused
	if r.Time += w.time; w.fixed {
		r.Time = w.time
	}
	delta, at := VarintAt(b, at, 32)
	if delta < w.least || delta > w.most {
		return nil, ErrCorrupt
	}
	r.Offset, w.least = w.base+delta, delta+1
	size, at = VarintAt(b, at, 32)
	r.Key, at = bytesAt(b, at, size)
	size, at = VarintAt(b, at, 32)
	r.Value, at = bytesAt(b, at, size)
	if w.Left--; at < 0 || w.Left == 0 && w.at < len(w.All) {
		return nil, ErrCorrupt
	}
	return b[at:], nil
}

// TakeHeader parses the first header in b, which starts after the header count.
func TakeHeader(b []byte) (key, value, rest []byte, ok bool) {
	size, at := VarintAt(b, 0, 32)
	key, at = bytesAt(b, at, size)
	size, at = VarintAt(b, at, 32)
	if value, at = bytesAt(b, at, size); at < 0 || key == nil {
		return nil, nil, nil, false
	}
	return key, value, b[at:], true
}

// VarintAt decodes a varint of at most bits bits at b[at:] and returns its end. The end is negative
// for corrupt input or a negative at, so a caller can check once after several fields.
func VarintAt(b []byte, at int, bits uint) (v int64, end int) {
	for u, shift := uint64(0), uint(0); uint(at) < uint(len(b)) && shift < bits; shift += 7 {
		c := uint64(b[at])
		at++
		u |= c & 0x7f << (shift & 63)
		if c>>min(7, bits-shift) == 0 {
			return int64(u>>1) ^ -int64(u&1), at
		}
	}
	return 0, -1
}

// bytesAt is like VarintAt for a string of size bytes. A negative size yields nil.
func bytesAt(b []byte, at int, size int64) (v []byte, end int) {
	if size < 0 {
		return nil, at
	}
	if at < 0 || size > int64(len(b)-at) {
		return nil, -1
	}
	end = at + int(size)
	return b[at:end:end], end
}

// Aborts filters out the batches of aborted transactions, as read_committed requires.
type Aborts struct {
	ahead []kmsg.FetchResponseTopicPartitionAbortedTransaction // by first offset
	void  map[int64]bool                                       // producers inside of an aborted transaction
}

// NewAborts takes the aborted transactions of a fetch response, in any order.
func NewAborts(list []kmsg.FetchResponseTopicPartitionAbortedTransaction) Aborts {
	if len(list) == 0 {
		return Aborts{}
	}
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return int(min(max(a.FirstOffset-b.FirstOffset, -1), 1))
	})
	return Aborts{list, map[int64]bool{}}
}

// Hides reports whether v is a control batch or part of an aborted transaction. It must be called
// once for each batch, in order.
func (a *Aborts) Hides(v *View) bool {
	for len(a.ahead) > 0 && a.ahead[0].FirstOffset < v.Next {
		a.void[a.ahead[0].ProducerID] = true
		a.ahead = a.ahead[1:]
	}
	if v.Control() {
		delete(a.void, v.Producer.ID)
		return true
	}
	return v.Transactional() && a.void[v.Producer.ID]
}

// Checksum returns the CRC-32C of b.
func Checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// Producer is the identity under which a transaction is written.
type Producer struct {
	ID    int64
	Epoch int16
}

// NoProducer is the identity of a producer that has no ID yet.
var NoProducer = Producer{-1, -1}

// Walk visits the batches that skip does not reject, and returns the offset after the last one.
func Walk(b []byte, at, end int64, skip func(*View) bool, visit func(*View) error) (int64, error) {
	var v View
	for at < end {
		n, err := Parse(b, &v)
		if err != nil {
			return at, err
		}
		if n == 0 {
			break
		}
		b = b[n:]
		if !skip(&v) && v.Base < end && v.Next > at {
			if err := visit(&v); err != nil {
				return at, err
			}
		}
		at = max(at, v.Next)
	}
	return at, nil
}
