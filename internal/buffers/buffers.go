// Package buffers is memory for runs of messages and records that is used again: frames, chunks of mailboxes, output.
//
// It hides sizes and free lists. Its invariant is the caller's: who puts a buffer back is the only one who has any view of it.
// Nobody has to: what is not put back is garbage, so who shares a buffer, as with a snapshot, forgets it instead. The lists are
// the process's, as the heap is, since a frame is made by one part and done with in another; the collector empties them.
//
// Without it a drain of Kafka spends a seventh of its time on clearing and collecting memory (docs/decisions/056).
package buffers

import (
	"math/bits"
	"sync"
)

const (
	minShift, maxShift = 11, 20
	// MinBytes is the smallest buffer: what is smaller costs the heap little.
	MinBytes = 1 << minShift
	// MaxBytes is the largest that is used again, about what a broker takes as one record by default. With new memory for each, one
	// of 64 KiB costs more than its bytes (BenchmarkSweep).
	MaxBytes = 1 << maxShift
)

// free are the buffers of each size, as *[]byte.
var free [maxShift - minShift + 1]sync.Pool

// Take returns an empty buffer with room for size bytes at least: a power of two from MinBytes up to MaxBytes, and beyond that size itself.
func Take(size int) []byte {
	if size > MaxBytes {
		return make([]byte, 0, size)
	}
	shift := bits.Len(uint(max(size, MinBytes) - 1))
	if b, ok := free[shift-minShift].Get().(*[]byte); ok {
		return *b
	}
	return make([]byte, 0, 1<<shift)
}

// Put takes back all of b's capacity, wherever it is from, if Take has buffers of that size.
func Put(b []byte) {
	size := cap(b)
	if size < MinBytes || size > MaxBytes || size&(size-1) != 0 {
		return
	}
	Spoil(b[:size])
	empty := b[:0]
	free[bits.Len(uint(size-1))-minShift].Put(&empty)
}
