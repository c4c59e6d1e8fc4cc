package recordbatch

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// inflation is how much larger than its compressed form a batch is taken to be, before it is decompressed.
	inflation = 4
	// plainBytes is the room for decompressed batches that is kept: as much as some polls of small batches take, or one
	// batch of the usual largest size.
	plainBytes = 1 << 20
	// MaxPlainBytes is the most that a batch may decompress to. Producers make batches of at most some megabytes, and no
	// real records shrink a hundredfold: what is larger is meant to fill the memory.
	MaxPlainBytes = 256 << 20
	// slack is what decompressors want to have behind their output, so as not to move it.
	slack = 512
)

// Arena holds decompressed batches until Reset. It implements kgo.PoolDecompressBytes and is not
// safe for concurrent use.
type Arena struct {
	b     []byte // its length is what is in use
	lent  []byte // what the library was given last
	ratio int    // by how much the last batch grew
}

// estimate is the room that a batch is taken to need: the next batch of a topic is much like the last.
func (p *Arena) estimate(packed []byte) int {
	usual := inflation * len(packed)
	return max(usual, min(p.ratio*len(packed), plainBytes)) + slack
}

// Reset invalidates everything that Decompress has returned.
func (p *Arena) Reset() { p.b = p.b[:0] }

// Fits reports whether a batch is likely to fit in the free space.
func (p *Arena) Fits(packed []byte) bool { return cap(p.b)-len(p.b) >= p.estimate(packed) }

// Release is Reset that also frees an unusually large buffer.
func (p *Arena) Release() {
	if p.Reset(); cap(p.b) > plainBytes {
		p.b = nil
	}
}

// Decompress returns the plain form of packed, which stays until reset.
func (p *Arena) Decompress(d kgo.Decompressor, packed []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	out, err := d.Decompress(packed, codec)
	if err != nil {
		return nil, fmt.Errorf("decompress: %w", err)
	}
	if cap(out) == 0 {
		return out, nil
	}
	p.ratio = len(out)/len(packed) + 1
	if lent := p.lent[:1]; &out[:1][0] == &lent[0] {
		p.b = p.b[:len(p.b)+len(out)]
	} else {
		p.b = out // it did not fit, and has been moved; views of the room before stay as they are
	}
	return out[:len(out):len(out)], nil
}

// GetDecompressBytes implements kgo.PoolDecompressBytes.
func (p *Arena) GetDecompressBytes(packed []byte, _ kgo.CompressionCodecType) []byte {
	if !p.Fits(packed) {
		p.b = make([]byte, 0, max(plainBytes, p.estimate(packed)))
	}
	p.lent = p.b[len(p.b):cap(p.b)]
	return p.lent
}

// PutDecompressBytes implements kgo.PoolDecompressBytes: the library gives back what it could not decompress into.
func (p *Arena) PutDecompressBytes([]byte) {}

// lz4Reference is lz4.CCompatFast, the algorithm of liblz4, which Kafka's other clients use. It is
// faster than the Go library's default on the JSON workloads of `make bench-peers`.
const lz4Reference = 1

// ParseCodec returns the compression codec with this name. The empty name means none.
func ParseCodec(name string) (kgo.CompressionCodec, error) {
	switch name {
	case "", "none":
		return kgo.NoCompression(), nil
	case "gzip":
		return kgo.GzipCompression(), nil
	case "snappy":
		return kgo.SnappyCompression(), nil
	case "lz4":
		return kgo.Lz4Compression().WithLevel(lz4Reference), nil
	case "zstd":
		return kgo.ZstdCompression(), nil
	}
	return kgo.CompressionCodec{}, fmt.Errorf("unknown compression %q; use none, gzip, snappy, lz4 or zstd", name)
}
