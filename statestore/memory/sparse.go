package memory

import (
	"encoding/binary"
	"os"

	"github.com/weir-run/weir/statestore/internal/pages"
)

const (
	// maxSparseBytes is the most that an arena maps without huge pages. Those would make the unused
	// end of each key group's blocks resident, which multiplies the memory of a small state.
	maxSparseBytes = 24 << 20
	// minSlackBytes is the freed memory from which a trim is worth its system calls.
	minSlackBytes = 256 << 10
	// trimMillis is the least time between trims, because a busy task needs the pages again.
	trimMillis = 5000
)

// sparseness keeps the resident memory of a small arena close to its content.
type sparseness struct {
	dense bool // it has outgrown maxSparseBytes
	slack int  // bytes that were freed since the last trim, and not allocated again

	discarded int // at least so many mapped bytes are not resident after trimIfSparse
}

// takePages maps the memory of a new region.
func (a *arena) takePages(size int) ([]byte, error) {
	if !a.dense {
		if a.mapped+a.borrowed+int64(size) <= maxSparseBytes {
			return pages.TakeSparse(size)
		}
		a.dense = true
		for _, id := range a.byAddr {
			pages.Densify(a.regions[id].mem)
		}
	}
	return pages.Take(size)
}

// trim returns the pages of free blocks to the operating system, except the first, which has the links.
func (a *arena) trim() {
	a.mu.Lock()
	defer a.mu.Unlock()
	page := os.Getpagesize()
	for order := orderOf(2 * page); order <= maxOrder; order++ {
		for ref := a.free[order]; ref != noBlock; {
			block := a.regions[ref>>32].links(ref)
			pages.Discard(block[page : minBlockBytes<<order])
			ref = binary.LittleEndian.Uint64(block)
		}
	}
	a.slack = 0
}

// trimIfSparse trims even a dense arena if most of it is free, which takes a mass deletion.
func (a *arena) trimIfSparse() {
	a.mu.Lock()
	free, page := 0, os.Getpagesize()
	for order := orderOf(2 * page); order <= maxOrder; order++ {
		for ref := a.free[order]; ref != noBlock; ref = binary.LittleEndian.Uint64(a.regions[ref>>32].links(ref)) {
			free += minBlockBytes<<order - page
		}
	}
	sparse := free > maxRegionBytes && int64(free) > a.mapped/2
	if sparse {
		a.discarded = free
	}
	a.mu.Unlock()
	if sparse {
		a.trim()
	}
}

// used is bytes without the memory that trimIfSparse has returned.
func (a *arena) used() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mapped + a.borrowed - int64(a.discarded)
}

// Crowds reports whether the backend has free memory, mostly of released deltas, that an empty Write
// would return to the operating system. It does so at most every 5 s, by the time of the last Read.
// Any goroutine may call it.
func (b *Backend) Crowds() bool {
	b.arena.mu.Lock()
	defer b.arena.mu.Unlock()
	return !b.arena.dense && b.arena.slack >= minSlackBytes
}
