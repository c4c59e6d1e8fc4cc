package output

import "github.com/weir-run/weir/internal/base/buffers"

// Chunks double from firstChunkBytes to ChunkBytes, so that an epoch with one record stays small.
const (
	firstChunkBytes = 4 << 10
	ChunkBytes      = 64 << 10
)

// roomIn extends the last chunk, or a new one, by size bytes and returns them. Chunks never move.
func roomIn(chunks *[][]byte, size int) []byte {
	n := len(*chunks)
	if n == 0 || cap((*chunks)[n-1])-len((*chunks)[n-1]) < size {
		*chunks = append(*chunks, buffers.Take(max(nextChunk(*chunks), size)))
		n++
	}
	last := &(*chunks)[n-1]
	from := len(*last)
	*last = (*last)[:from+size]
	return (*last)[from:]
}

// nextChunk returns the capacity of the next chunk.
func nextChunk(chunks [][]byte) int {
	if len(chunks) == 0 {
		return firstChunkBytes
	}
	return min(2*cap(chunks[len(chunks)-1]), ChunkBytes)
}

// Size returns the total length of chunks.
func Size(chunks [][]byte) (size int) {
	for _, chunk := range chunks {
		size += len(chunk)
	}
	return size
}

// Recycle returns chunks to the pool once the broker has their records.
func Recycle(chunks [][]byte) {
	for _, chunk := range chunks {
		buffers.Put(chunk)
	}
}
