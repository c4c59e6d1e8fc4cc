package recordbatch

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// inflation is the assumed compression ratio of a batch.
	inflation = 4
	// plainBytes is the retained arena size: several polls of small batches, or one large batch.
	plainBytes = 1 << 20
	// MaxPlainBytes limits the decompressed size of a batch. Real batches have a few megabytes at
	// most and shrink less than a hundredfold, so a larger one is a decompression bomb.
	MaxPlainBytes = 256 << 20
	// slack is the spare capacity that decompressors need to avoid reallocating their output.
	slack = 512
)

// Arena holds decompressed batches until Reset. It implements kgo.PoolDecompressBytes and is not
// safe for concurrent use.
type Arena struct {
	b     []byte // its length is the part in use
	lent  []byte // the last result of GetDecompressBytes
	ratio int    // compression ratio of the last batch
}

// estimate predicts the decompressed size of a batch, assuming that it resembles the last.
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

// Decompress returns the decompressed bytes, which are valid until Reset.
func (p *Arena) Decompress(d kgo.Decompressor, packed []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	out, err := d.Decompress(packed, codec)
	if err != nil {
		return nil, fmt.Errorf("decompress: %w", err)
	}
	if len(out) == 0 {
		return out, nil
	}
	p.ratio = len(out)/len(packed) + 1
	if lent := p.lent[:1]; &out[:1][0] == &lent[0] {
		p.b = p.b[:len(p.b)+len(out)]
	} else {
		p.b = out // it was reallocated; views into the old buffer stay valid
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

// PutDecompressBytes implements kgo.PoolDecompressBytes. It is called if decompression fails.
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
