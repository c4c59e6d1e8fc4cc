package disk

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/statestore/internal/pages"
)

const (
	// chunkBytes is the unit of allocation and eviction. It is small because the task waits during
	// an eviction: a few hundred entries take 0.1 ms.
	chunkBytes = 16 << 10
	// firstChunkBytes is small, because an idle job has a chunk in each of 128 key groups.
	firstChunkBytes = 512
	// regionBytes is what is mapped at once: one huge page.
	regionBytes = 2 << 20
	// minTaskBytes is what a task may keep even if memory is full, so that its latest reads stay.
	minTaskBytes = 256 << 10
	minTaskPart  = 64 // or 1/minTaskPart of a small budget
	// Tasks below their share may exceed the limit by 1/unevenness. Tasks above it evict at their
	// next write, for which idle ones are woken.
	unevenness = 8
	// Entries get at least 1/entriesPart of the memory, however large the indexes are. Indexes
	// cannot shrink, and a task needs its working set.
	entriesPart = 4
)

// budget limits the memory of one backend with a reserved slot, or of all the others together.
type budget struct {
	limit int64
	least int64        // what a task may keep
	used  atomic.Int64 // by entries
	index atomic.Int64 // by indexes
	tasks atomic.Int64 // backends that are open

	process *membudget.Budget // shrinks the room for entries; nil for a slot, whose memory is reserved
}

func newBudget(limit int64) *budget {
	return &budget{limit: limit, least: min(minTaskBytes, limit/minTaskPart)}
}

// pool allocates chunks for backends that may adopt key groups from each other. Its mutex guards
// all but the counters, and is never held while blocking.
type pool struct {
	job   string        // whose slots it serves; empty for the process's shared pool
	tasks atomic.Int64  // backends that are open
	taken atomic.Uint64 // chunks allocated so far, which orders them by age

	mu      sync.Mutex
	free    [][]byte // of chunkBytes
	unused  int      // how many chunks at the start of free have been discarded
	regions [][]byte
}

// account is one backend's use of a budget. Key groups that load concurrently share it.
type account struct {
	pool        *pool
	budget      *budget
	used, index atomic.Int64
}

func (a *account) charge(bytes int) {
	a.used.Add(int64(bytes))
	a.budget.used.Add(int64(bytes))
}

func (a *account) chargeIndex(bytes int) {
	a.index.Add(int64(bytes))
	a.budget.index.Add(int64(bytes))
}

// room returns the bytes available to entries.
func (b *budget) room() int64 {
	return b.process.Cache(max(b.limit-b.index.Load(), b.limit/entriesPart))
}

// over reports whether the backend should evict.
func (a *account) over() bool {
	limit, used, mine := a.budget.room(), a.budget.used.Load(), a.used.Load()
	if used <= limit || mine <= a.budget.least {
		return false
	}
	return mine > limit/max(a.budget.tasks.Load(), 1) || used > limit+limit/unevenness
}

// fits reports whether the backend can allocate bytes without evicting.
func (a *account) fits(bytes int64) bool {
	return a.budget.used.Load()+bytes <= a.budget.room()
}

// chunk holds contiguous entries of one key group.
type chunk struct {
	bytes []byte
	end   int    // of the last entry
	born  uint64 // allocation order within its pool
}

func (a *account) take(size int) (chunk, error) {
	c := chunk{end: chunkHead, born: a.pool.taken.Add(1)}
	if size == chunkBytes {
		var err error
		if c.bytes, err = a.pool.chunk(); err != nil {
			return c, err
		}
	} else {
		c.bytes = make([]byte, size)
	}
	a.charge(size)
	return c, nil
}

// give returns a chunk to the pool. Other sizes are garbage collected.
func (a *account) give(c chunk) {
	a.charge(-len(c.bytes))
	if len(c.bytes) == chunkBytes {
		a.pool.mu.Lock()
		defer a.pool.mu.Unlock()
		a.pool.free = append(a.pool.free, c.bytes)
	}
}

func (p *pool) chunk() ([]byte, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.free) == 0 {
		region, err := pages.Take(regionBytes)
		if err != nil {
			return nil, err
		}
		p.regions = append(p.regions, region)
		for ; len(region) > 0; region = region[chunkBytes:] {
			p.free = append(p.free, region[:chunkBytes:chunkBytes])
		}
	}
	last := len(p.free) - 1
	c := p.free[last]
	p.free, p.unused = p.free[:last], min(p.unused, last)
	return c, nil
}

// discard returns the memory of free chunks to the operating system.
func (p *pool) discard() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.free[p.unused:] {
		pages.Discard(c)
	}
	p.unused = len(p.free)
}

// leave unregisters a backend that has returned its chunks. The last one unmaps the memory.
func (p *pool) leave() error {
	if p.tasks.Add(-1) > 0 {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.free) != len(p.regions)*(regionBytes/chunkBytes) {
		return nil // a backend has joined meanwhile
	}
	var errs []error
	for _, region := range p.regions {
		errs = append(errs, pages.Return(region))
	}
	p.regions, p.free, p.unused = nil, nil, 0
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("release state memory: %w", err)
	}
	return nil
}
