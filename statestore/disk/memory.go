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
	// chunkBytes is what a key group takes and gives up at once. It is small, since a task waits while a chunk's entries
	// are written: some hundred, in a tenth of a millisecond.
	chunkBytes = 16 << 10
	// firstChunkBytes is what a key group begins with: an idle job has one in each of 128.
	firstChunkBytes = 512
	// regionBytes is what is mapped at once: one huge page.
	regionBytes = 2 << 20
	// minTaskBytes is what a task may keep though others fill the memory, so that it finds what it has just read.
	minTaskBytes = 256 << 10
	minTaskPart  = 64 // or this part of little memory
	// unevenness is the part of the limit by which tasks that have less than their share may exceed it: those that have more
	// give it up at their next write, for which those at rest are woken.
	unevenness = 8
	// entriesPart of the memory is for entries, at least, however much the indexes take: they cannot be smaller, and a task has to
	// find what it works on.
	entriesPart = 4
)

// budget is how much memory some backends may take together: one whose slot has memory of its own, or all others of the process.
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

// pool is where chunks come from, for backends that may adopt them from one another. Its mutex guards all but the counters and is never held
// while anything waits.
type pool struct {
	job   string        // whose slots it is for; empty: it is the process's
	tasks atomic.Int64  // backends that are open
	taken atomic.Uint64 // chunks so far: their order

	mu      sync.Mutex
	free    [][]byte // of chunkBytes
	unused  int      // the first of free, which take no memory since discard
	regions [][]byte
}

// account is one backend's part of a budget. Key groups that load at once use it together.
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

// room is what entries may take.
func (b *budget) room() int64 {
	return b.process.Cache(max(b.limit-b.index.Load(), b.limit/entriesPart))
}

// over says whether a backend should give memory up.
func (a *account) over() bool {
	limit, used, mine := a.budget.room(), a.budget.used.Load(), a.used.Load()
	if used <= limit || mine <= a.budget.least {
		return false
	}
	return mine > limit/max(a.budget.tasks.Load(), 1) || used > limit+limit/unevenness
}

// fits says whether a backend may take so much at once without giving anything up.
func (a *account) fits(bytes int64) bool {
	return a.budget.used.Load()+bytes <= a.budget.room()
}

// chunk is memory in which entries of one key group stand back to back.
type chunk struct {
	bytes []byte
	end   int    // of the last entry
	born  uint64 // its place among all chunks of its pool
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

// give returns a chunk: those of another size are the garbage collector's.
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

// leave counts a backend out. The last one, which has given all its chunks back, returns the memory.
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
