package stdhost

import (
	"bytes"
	"compress/flate"
	"io"
	"sync"
)

const (
	maxDeflated = 64 << 10
	// maxDeflatedSlowly applies above the default level, where the time per byte grows with the input.
	maxDeflatedSlowly      = 4 << 10
	maxPacked, maxInflated = 8 << 10, 32 << 10

	costDeflateReset, costDeflateByte = 120_000, 24
	costInflate, costPackedByte       = 2000, 100
)

// Instances share these, because a compressor takes 1 MB.
var (
	compressors   [flate.BestCompression + 1]sync.Pool
	decompressors = sync.Pool{New: func() any { return flate.NewReader(nil) }}
)

// deflate compresses a whole stream. Buffers: output, input.
func (h *Host) deflate(level int32, b *buffers) int {
	const defaultLevel = 6
	if level == flate.DefaultCompression {
		level = defaultLevel
	}
	size := len(b[1])
	if level < flate.BestSpeed || level > flate.BestCompression || size > maxDeflated || level > defaultLevel && size > maxDeflatedSlowly {
		return Declined
	}
	if !h.spend(costDeflateReset*boolean(level != flate.BestSpeed) + costDeflateByte*(size+32)) {
		return Declined
	}
	w, ok := compressors[level].Get().(*flate.Writer)
	if !ok {
		w, _ = flate.NewWriter(nil, int(level)) // the level is valid
	}
	defer compressors[level].Put(w)
	var packed bytes.Buffer
	w.Reset(&packed)
	if _, err := w.Write(b[1]); err != nil || w.Close() != nil {
		return Declined
	}
	return deliver(b[0], packed.Bytes())
}

// inflate decompresses a whole stream, and returns read<<16 | written. Buffers: output, input.
func (h *Host) inflate(_ int32, b *buffers) int {
	if len(b[0]) != maxInflated || len(b[1]) > maxPacked {
		return Declined
	}
	h.scratch = append(h.scratch[:0], b[1]...) // the pool must not keep a view of guest memory
	packed, r := bytes.NewReader(h.scratch), decompressors.Get().(io.Reader)
	defer decompressors.Put(r)
	written, err := 0, r.(flate.Resetter).Reset(packed, nil)
	for n := 0; err == nil && written < len(b[0]); written += n {
		n, err = r.Read(b[0][written:])
	}
	read := len(b[1]) - packed.Len()
	if !h.spend(costInflate+costPackedByte*read+written/4) || err != io.EOF {
		return Declined
	}
	return read<<16 | written
}
