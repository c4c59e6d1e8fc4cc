package kafkaio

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
	// batchHeader is the size of a record batch's header (magic 2), in bytes.
	batchHeader = 61
	// batchMagicAt is where every message format keeps its version.
	batchMagicAt = 16
	// batchMagic is the only message format that brokers write since Kafka 0.11.
	batchMagic = 2
	// attrAppendTime says that the broker's clock, and not the producer's, gave the records their time.
	attrAppendTime = 0x08

	attrCodec         = 0x07
	attrTransactional = 0x10
	attrControl       = 0x20
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	errBatch  = errors.New("damaged record batch")
	errFormat = errors.New("message format is older than Kafka 0.11: write the topic again with a producer of today")
)

// batchView is a record batch as the broker holds it; the layout stands at batch.
type batchView struct {
	base, next int64 // offsets of the first record and after the last
	first      int64 // timestamp of the first record, unix ms
	latest     int64 // largest timestamp
	producer   producer
	epoch      int32 // of the leader that appended it
	count      int32
	attributes uint16
	records    []byte // still compressed
}

func (v *batchView) control() bool       { return v.attributes&attrControl != 0 }
func (v *batchView) transactional() bool { return v.attributes&attrTransactional != 0 }
func (v *batchView) codec() kgo.CompressionCodecType {
	return kgo.CompressionCodecType(v.attributes & attrCodec)
}

// parseBatch reads the batch at the head of b into v, as views of b, checks its checksum, and returns its length; 0 for
// one that is cut off, as the last of a fetch may be.
func parseBatch(b []byte, v *batchView) (int, error) {
	be := binary.BigEndian
	if len(b) <= batchMagicAt {
		return 0, nil
	}
	if b[batchMagicAt] < batchMagic {
		return 0, fmt.Errorf("%w (version %d)", errFormat, b[batchMagicAt])
	}
	n := int64(int32(be.Uint32(b[8:]))) + 12
	if n < batchHeader {
		return 0, errBatch
	}
	if n > int64(len(b)) {
		return 0, nil
	}
	b = b[:n:n]
	delta := int32(be.Uint32(b[23:]))
	v.base, v.count = int64(be.Uint64(b)), int32(be.Uint32(b[57:]))
	if b[batchMagicAt] != batchMagic || delta < 0 || v.base < 0 || v.base > maxOffset || v.count < 0 || crc32c(b[21:]) != be.Uint32(b[17:]) {
		return 0, errBatch
	}
	v.next = v.base + int64(delta) + 1
	v.first, v.latest = int64(be.Uint64(b[27:])), int64(be.Uint64(b[35:]))
	v.producer = producer{int64(be.Uint64(b[43:])), int16(be.Uint16(b[51:]))}
	v.epoch = int32(be.Uint32(b[12:]))
	v.attributes, v.records = be.Uint16(b[21:]), b[batchHeader:]
	return int(n), nil
}

// maxOffset leaves room for the largest delta of a batch below the largest integer.
const maxOffset = 1<<63 - 1 - 1<<32

// eachRecord walks the records of a batch in order. Keys and values are views that end with the call.
func (v *batchView) eachRecord(d kgo.Decompressor, visit func(offset int64, key, value []byte)) error {
	plain := v.records
	if v.codec() != kgo.CodecNone {
		var err error
		if plain, err = d.Decompress(plain, v.codec()); err != nil {
			return err
		}
	}
	var w walker
	w.start(v, plain)
	for w.left > 0 {
		var r router.Record
		if _, err := w.next(&r); err != nil {
			return err
		}
		visit(r.Offset, r.Key, r.Value)
	}
	return nil
}

// walker goes through the records of one batch in place. It trusts no length.
type walker struct {
	all   []byte
	at    int   // of all, where the next record begins
	left  int32 // records not read yet
	base  int64 // offset of delta 0
	least int64 // the smallest delta that may come next: offsets rise
	most  int64 // the largest
	time  int64 // of delta 0, or of all records
	fixed bool  // the broker's time stands for all records
}

// start begins with the records of v, which are plain when uncompressed.
func (w *walker) start(v *batchView, plain []byte) {
	*w = walker{all: plain, left: v.count, base: v.base, most: v.next - 1 - v.base, time: v.first}
	if v.attributes&attrAppendTime != 0 {
		w.time, w.fixed = v.latest, true
	}
}

// next reads one record into r, as views, all but its headers: those come back as the bytes of their number and of what
// follows. One with key and value whose numbers are all short is read here, in half the instructions (BenchmarkPoll); any other, and
// what is damaged, by nextAny.
func (w *walker) next(r *router.Record) (headers []byte, err error) {
	b := w.all[w.at:]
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
	if all := size | delta | keyBytes | valueBytes; all|time >= shortLimit || all&1 != 0 || last >= end || offset < w.least || offset > w.most || w.left == 1 {
		return w.nextAny(r)
	}
	if r.Time = w.time; !w.fixed {
		r.Time += int64(time>>1) ^ -int64(time&1)
	}
	r.Offset, r.Key, r.Value = w.base+offset, b[key:at:at], b[value:last:last]
	w.at, w.least, w.left = w.at+int(end), offset+1, w.left-1
	return b[last:end], nil
}

// nextAny is next for a record of any kind.
func (w *walker) nextAny(r *router.Record) (headers []byte, err error) {
	size, at := varintAt(w.all, w.at, 32)
	if at < 0 || size < 1 || size > int64(len(w.all)-at) {
		return nil, errBatch
	}
	w.at = at + int(size)
	b := w.all[:w.at]
	r.Time, at = varintAt(b, at+1, 64) // behind the attributes, of which no bit is used
	if r.Time += w.time; w.fixed {
		r.Time = w.time
	}
	delta, at := varintAt(b, at, 32)
	if delta < w.least || delta > w.most {
		return nil, errBatch
	}
	r.Offset, w.least = w.base+delta, delta+1
	size, at = varintAt(b, at, 32)
	r.Key, at = bytesAt(b, at, size)
	size, at = varintAt(b, at, 32)
	r.Value, at = bytesAt(b, at, size)
	if w.left--; at < 0 || w.left == 0 && w.at < len(w.all) {
		return nil, errBatch
	}
	return b[at:], nil
}

// takeHeader splits a header off the bytes that follow the number of headers.
func takeHeader(b []byte) (key, value, rest []byte, ok bool) {
	size, at := varintAt(b, 0, 32)
	key, at = bytesAt(b, at, size)
	size, at = varintAt(b, at, 32)
	if value, at = bytesAt(b, at, size); at < 0 || key == nil {
		return nil, nil, nil, false
	}
	return key, value, b[at:], true
}

// varintAt reads the varint of up to so many bits at a place of b, and says where it ends. That is negative when it is damaged, and stays
// so through this and bytesAt: a record is checked once, behind all of its fields.
func varintAt(b []byte, at int, bits uint) (v int64, end int) {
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

// bytesAt is varintAt for a run of size bytes, which is nil when size is negative.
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

// aborts leaves out what read_committed does not show: the batches of transactions that were aborted.
type aborts struct {
	ahead []kmsg.FetchResponseTopicPartitionAbortedTransaction // by first offset
	void  map[int64]bool                                       // producers inside of an aborted transaction
}

// newAborts takes the list that a fetch brought, in any order.
func newAborts(list []kmsg.FetchResponseTopicPartitionAbortedTransaction) aborts {
	if len(list) == 0 {
		return aborts{}
	}
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return int(min(max(a.FirstOffset-b.FirstOffset, -1), 1))
	})
	return aborts{list, map[int64]bool{}}
}

// hides says whether v is no committed data: a marker, or a batch of an aborted transaction. It is asked once for each
// batch, in order.
func (a *aborts) hides(v *batchView) bool {
	for len(a.ahead) > 0 && a.ahead[0].FirstOffset < v.next {
		a.void[a.ahead[0].ProducerID] = true
		a.ahead = a.ahead[1:]
	}
	if v.control() {
		delete(a.void, v.producer.id)
		return true
	}
	return v.transactional() && a.void[v.producer.id]
}

func crc32c(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }
