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
	"sync/atomic"
)

const (
	minShift, maxShift = 11, 20
	// MinBytes is the smallest buffer: what is smaller costs the heap little.
	MinBytes = 1 << minShift
	// MaxBytes is the largest that is used again, about what a broker takes as one record by default. With new memory for each, one
	// of 64 KiB costs more than its bytes (BenchmarkSweep).
	MaxBytes = 1 << maxShift
)

// MaxFreeBytes limits each size's free list. It is the pending output at which a task pauses its
// ingresses, so a steady load reuses its buffers and the surplus of a burst is freed.
const MaxFreeBytes = 32 << 20

// free holds the buffers of each size.
var free [maxShift - minShift + 1]struct {
	pool sync.Pool // of *[]byte
	// bytes counts the pool's contents. The garbage collector empties pools without notice, so a
	// Take that finds nothing resets it.
	bytes atomic.Int64
}

// Take returns an empty buffer with room for size bytes at least: a power of two from MinBytes up to MaxBytes, and beyond that size itself.
func Take(size int) []byte {
	if size > MaxBytes {
		return make([]byte, 0, size)
	}
	shift := bits.Len(uint(max(size, MinBytes) - 1))
	list := &free[shift-minShift]
	if b, ok := list.pool.Get().(*[]byte); ok {
		list.bytes.Add(-1 << shift)
		return *b
	}
	list.bytes.Store(0)
	return make([]byte, 0, 1<<shift)
}

// Put takes back all of b's capacity, wherever it is from, if Take has buffers of that size.
func Put(b []byte) {
	size := cap(b)
	if size < MinBytes || size > MaxBytes || size&(size-1) != 0 {
		return
	}
	Spoil(b[:size])
	if list := &free[bits.Len(uint(size-1))-minShift]; list.bytes.Load() < MaxFreeBytes {
		empty := b[:0]
		list.bytes.Add(int64(size))
		list.pool.Put(&empty)
	}
}
