package recordbatch

import (
	"bytes"
	"encoding/binary"
	"math"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// built is a batch of three records, as it goes to the broker.
func built(t testing.TB, codec string) []byte { return bytes.Clone(batched(t, codec).Bytes) }

func batched(t testing.TB, codec string) *Builder {
	t.Helper()
	c, err := ParseCodec(codec)
	if err != nil {
		t.Fatal(err)
	}
	compressor, err := kgo.DefaultCompressor(c)
	if err != nil {
		t.Fatal(err)
	}
	var b Builder
	b.Reset()
	b.Add(&router.EgressRecord{Key: []byte("a"), Value: bytes.Repeat([]byte("v"), 500), Time: 50, Ext: functions.AppendHeader(nil, []byte("h"), []byte("1"))}, 0, TargetSize)
	b.Add(&router.EgressRecord{Value: []byte("no key"), Time: 40}, 1, TargetSize)
	b.Add(&router.EgressRecord{Key: []byte("tombstone"), Time: 60}, 2, TargetSize)
	b.Finish(compressor, AttrTransactional)
	b.Seal(Producer{7, 3}, 11)
	return &b
}

func TestBatchesReadAsTheProtocolSays(t *testing.T) {
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		raw := built(t, codec)
		var want kmsg.RecordBatch
		if err := want.ReadFrom(raw); err != nil {
			t.Fatal(err)
		}
		if want.ProducerID != 7 || want.ProducerEpoch != 3 || want.FirstSequence != 11 || want.NumRecords != 3 || want.FirstTimestamp != 50 || want.MaxTimestamp != 60 {
			t.Errorf("%s: batch reads as %+v", codec, want)
		}
		var v View
		n, err := Parse(append(raw, 1, 2, 3), &v)
		if err != nil || n != len(raw) || v.Next != 3 || v.Producer != (Producer{7, 3}) || !v.Transactional() || v.Control() {
			t.Errorf("%s: parsed %d of %d bytes as %+v: %v", codec, n, len(raw), v, err)
		}
		var keys, values []string
		if err := v.EachRecord(kgo.DefaultDecompressor(), func(offset int64, key, value []byte) {
			if offset != int64(len(keys)) {
				t.Errorf("%s: offset %d of record %d", codec, offset, len(keys))
			}
			keys, values = append(keys, string(key)), append(values, string(value))
		}); err != nil {
			t.Fatal(err)
		}
		if len(keys) != 3 || keys[0] != "a" || values[1] != "no key" || keys[2] != "tombstone" {
			t.Errorf("%s: records %q %q", codec, keys, values)
		}
	}
}

func TestABatchThatIsDatedAnewHasOneTimeAndLeavesItsOldBytesAlone(t *testing.T) {
	for _, codec := range []string{"none", "lz4"} {
		b := batched(t, codec)
		old, before := b.Bytes, bytes.Clone(b.Bytes)
		b.date(1 << 40)
		b.Seal(Producer{7, 3}, 11)
		if !bytes.Equal(old, before) {
			t.Errorf("%s: bytes that a connection may still read are written to", codec)
		}
		var v View
		if n, err := Parse(b.Bytes, &v); err != nil || n != len(b.Bytes) || !v.Transactional() || v.Codec() != kgo.CodecNone || v.latest != 1<<40 {
			t.Fatalf("%s: it reads as %+v: %v", codec, v, err)
		}
		var was View
		if _, err := Parse(built(t, "none"), &was); err != nil {
			t.Fatal(err)
		}
		var got, want Iterator
		got.Start(&v, v.Records)
		want.Start(&was, was.Records)
		for want.Left > 0 {
			var is, should router.Record
			ext, err := got.Next(&is)
			wanted, _ := want.Next(&should)
			if should.Time = 1 << 40; err != nil || !reflect.DeepEqual(is, should) || !bytes.Equal(ext, wanted) {
				t.Errorf("%s: record %+v %q, want %+v %q: %v", codec, is, ext, should, wanted, err)
			}
		}
	}
}

func TestRecordBoundIsNeverTooSmall(t *testing.T) {
	for _, r := range []router.EgressRecord{
		{}, {Key: []byte{}, Value: []byte{}}, {Time: 1 << 60, Key: make([]byte, 1<<20), Value: make([]byte, 1<<21)},
		{Ext: functions.AppendHeader(functions.AppendHeader(nil, make([]byte, 300), make([]byte, 70000)), nil, nil)},
	} {
		var b Builder
		b.Reset()
		b.Add(&router.EgressRecord{}, 0, math.MaxInt)
		before := len(b.plain)
		b.Add(&r, 1, math.MaxInt)
		if size := len(b.plain) - before; size > RecordBound(&r) {
			t.Errorf("record takes %d bytes, bound is %d", size, RecordBound(&r))
		}
	}
}

func TestAVarintHasNoMoreBitsThanItsField(t *testing.T) {
	for _, c := range []struct {
		b    []byte
		bits uint
		v    int64
		end  int
	}{
		{binary.AppendVarint(nil, math.MinInt32), 32, math.MinInt32, 5},
		{binary.AppendVarint(nil, math.MinInt32-1), 32, 0, -1},
		{binary.AppendVarint(nil, math.MinInt64), 64, math.MinInt64, 10},
		{append(bytes.Repeat([]byte{0xff}, 9), 2), 64, 0, -1},
		{append(bytes.Repeat([]byte{0x80}, 5), 0), 32, 0, -1},
		{[]byte{0x80}, 32, 0, -1},
	} {
		if v, end := VarintAt(c.b, 0, c.bits); v != c.v || end != c.end {
			t.Errorf("%x in %d bits is %d up to %d, want %d up to %d", c.b, c.bits, v, end, c.v, c.end)
		}
	}
}

func FuzzBatches(f *testing.F) {
	for _, codec := range []string{"none", "lz4"} {
		f.Add(built(f, codec), true)
		f.Add(built(f, codec)[:80], false)
	}
	d := kgo.DefaultDecompressor()
	f.Fuzz(func(t *testing.T, b []byte, fix bool) {
		if fix && len(b) > HeaderSize { // get past the checksum
			binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
			binary.BigEndian.PutUint32(b[17:], Checksum(b[21:]))
		}
		hidden := NewAborts([]kmsg.FetchResponseTopicPartitionAbortedTransaction{{ProducerID: 7}})
		_, _ = Walk(b, 0, 1<<40, hidden.Hides, func(v *View) error {
			return v.EachRecord(d, func(_ int64, key, value []byte) { _ = len(key) + len(value) })
		})
	})
}
