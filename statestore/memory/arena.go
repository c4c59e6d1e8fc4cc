package memory

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"sort"
	"sync"
	"unsafe"

	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/internal/pages"
)

const (
	// minBlockBytes is an arena's smallest block. An idle job has up to 3 in each of its 128 key
	// groups, and must stay below 100 KiB.
	minBlockBytes = 256
	// firstRegionBytes is what an arena maps first, for the same reason.
	firstRegionBytes = 64 << 10
	// maxRegionBytes limits mapping ahead, yet 256 GiB fit Linux's default of 65,530 mappings.
	maxRegionBytes = 4 << 20

	maxOrder = 14 // of a block in a region: minBlockBytes << maxOrder == maxRegionBytes
	blockTag = 0x80
	noBlock  = ^uint64(0)
)

// arena is a buddy allocator of power-of-two blocks outside the Go heap. A block above
// maxRegionBytes gets its own region. Sealed deltas and adopted key groups (loan.go) keep it alive
// after its backend closes, and the last user unmaps it. The mutex guards all fields, and is never
// held while blocking.
type arena struct {
	mu       sync.Mutex
	limit    int64 // on mapped + borrowed
	mapped   int64
	borrowed int64 // of all loans
	loans    []loan
	users    int // the backend, unreleased deltas, and arenas that borrow from this one
	regions  []*region
	byAddr   []uint32             // indexes of regions, sorted by address
	spare    []uint32             // unused indexes of regions
	free     [maxOrder + 1]uint64 // first free block by order: region index << 32 | unit; noBlock is none
	nextSize int
	sparseness
	err error // the first error from unmapping
}

// region is one mapping. Free blocks are linked through their own first 16 bytes.
type region struct {
	mem   []byte
	units []byte // at each block's first unit: blockTag | order if free, order + 1 if taken
}

func newArena(limit int64) *arena {
	a := &arena{limit: limit, users: 1, nextSize: firstRegionBytes}
	for i := range a.free {
		a.free[i] = noBlock
	}
	return a
}

// take returns an uninitialized block whose size is a power of two, and at least size.
func (a *arena) take(size int) ([]byte, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if size > maxRegionBytes {
		size = 1 << bits.Len(uint(size-1))
		r, _, err := a.mapRegion(size, false)
		if err != nil {
			return nil, err
		}
		return r.mem, nil
	}
	order := orderOf(size)
	if block := a.fit(order); block != nil {
		return block, nil
	}
	if block := a.borrow(order); block != nil {
		return block, nil
	}
	if err := a.addRegion(order); err != nil {
		return nil, err
	}
	return a.fit(order), nil
}

// fit allocates from the mapped regions. It returns nil if no free block is large enough.
func (a *arena) fit(order int) []byte {
	from := order
	for from <= maxOrder && a.free[from] == noBlock {
		from++
	}
	if from > maxOrder {
		return nil
	}
	ref := a.free[from]
	a.unlink(ref, from)
	for ; from > order; from-- {
		a.link(ref+1<<(from-1), from-1)
	}
	r, unit := a.regions[ref>>32], int(uint32(ref))
	r.units[unit] = byte(order + 1)
	at, n := unit*minBlockBytes, minBlockBytes<<order
	a.slack, a.discarded = max(a.slack-n, 0), max(a.discarded-n, 0)
	return r.mem[at : at+n : at+n]
}

// put frees a block that came from take, or with an adopted key group.
func (a *arena) put(block []byte) {
	if block == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	id, ours := a.find(block)
	if !ours {
		a.giveBack(block)
		return
	}
	r := a.regions[id]
	if r.units == nil {
		a.unmap(id)
		return
	}
	unit := int(uintptr(unsafe.Pointer(unsafe.SliceData(block)))-r.addr()) / minBlockBytes
	order := int(r.units[unit]) - 1
	if order < 0 || order > maxOrder || minBlockBytes<<order != cap(block) {
		panic(fmt.Sprintf("memory: freed block of %d bytes was not allocated: unit %d, order %d", cap(block), unit, order))
	}
	a.slack += cap(block)
	last := orderOf(len(r.mem))
	for order < last {
		buddy := unit ^ 1<<order
		if r.units[buddy] != blockTag|byte(order) {
			break
		}
		a.unlink(uint64(id)<<32|uint64(buddy), order)
		r.units[max(unit, buddy)] = 0
		unit = min(unit, buddy)
		order++
	}
	if order == last && a.free[last] != noBlock {
		a.unmap(id) // one whole free region is kept, so that a steady load maps nothing
		return
	}
	a.link(uint64(id)<<32|uint64(unit), order)
}

func orderOf(size int) int {
	if size <= minBlockBytes {
		return 0
	}
	return bits.Len(uint((size - 1) / minBlockBytes))
}

func (a *arena) link(ref uint64, order int) {
	r := a.regions[ref>>32]
	r.units[uint32(ref)] = blockTag | byte(order)
	links := r.links(ref)
	head := a.free[order]
	binary.LittleEndian.PutUint64(links, head)
	binary.LittleEndian.PutUint64(links[8:], noBlock)
	if head != noBlock {
		binary.LittleEndian.PutUint64(a.regions[head>>32].links(head)[8:], ref)
	}
	a.free[order] = ref
}

func (a *arena) unlink(ref uint64, order int) {
	links := a.regions[ref>>32].links(ref)
	next, last := binary.LittleEndian.Uint64(links), binary.LittleEndian.Uint64(links[8:])
	if next != noBlock {
		binary.LittleEndian.PutUint64(a.regions[next>>32].links(next)[8:], last)
	}
	if last != noBlock {
		binary.LittleEndian.PutUint64(a.regions[last>>32].links(last), next)
		return
	}
	a.free[order] = next
}

func (r *region) links(ref uint64) []byte { return r.mem[int(uint32(ref))*minBlockBytes:] }

func (r *region) addr() uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(r.mem))) }

// addRegion maps a region that fits a block of this order. Regions grow up to maxRegionBytes.
func (a *arena) addRegion(order int) error {
	size := max(a.nextSize, minBlockBytes<<order)
	if !a.hasRoom(size) {
		size = minBlockBytes << order
	}
	r, id, err := a.mapRegion(size, true)
	if err != nil {
		return err
	}
	a.nextSize = min(2*size, maxRegionBytes)
	a.link(uint64(id)<<32, orderOf(len(r.mem)))
	return nil
}

func (a *arena) hasRoom(size int) bool { return a.mapped+a.borrowed+int64(size) <= a.limit }

func (a *arena) mapRegion(size int, shared bool) (*region, uint32, error) {
	if !a.hasRoom(size) {
		return nil, 0, fmt.Errorf("%w: %d bytes in use, limit %d", statestore.ErrFull, a.mapped+a.borrowed, a.limit)
	}
	mem, err := a.takePages(size)
	if err != nil {
		return nil, 0, err
	}
	a.mapped += int64(size)
	r := &region{mem: mem}
	if shared {
		r.units = make([]byte, size/minBlockBytes)
	}
	id := uint32(len(a.regions))
	if n := len(a.spare); n > 0 {
		id, a.spare = a.spare[n-1], a.spare[:n-1]
		a.regions[id] = r
	} else {
		a.regions = append(a.regions, r)
	}
	at := sort.Search(len(a.byAddr), func(i int) bool { return a.regions[a.byAddr[i]].addr() > r.addr() })
	a.byAddr = append(a.byAddr, 0)
	copy(a.byAddr[at+1:], a.byAddr[at:])
	a.byAddr[at] = id
	return r, id, nil
}

// find returns the region that contains a block, or false if it is another arena's.
func (a *arena) find(block []byte) (id uint32, ours bool) {
	addr := uintptr(unsafe.Pointer(unsafe.SliceData(block)))
	behind := sort.Search(len(a.byAddr), func(i int) bool { return a.regions[a.byAddr[i]].addr() > addr })
	if behind == 0 {
		return 0, false
	}
	id = a.byAddr[behind-1]
	r := a.regions[id]
	return id, addr < r.addr()+uintptr(len(r.mem))
}

func (a *arena) unmap(id uint32) {
	r := a.regions[id]
	at := sort.Search(len(a.byAddr), func(i int) bool { return a.regions[a.byAddr[i]].addr() >= r.addr() })
	a.byAddr = append(a.byAddr[:at], a.byAddr[at+1:]...)
	a.regions[id] = nil
	a.spare = append(a.spare, id)
	a.mapped -= int64(len(r.mem))
	a.discarded = max(a.discarded-len(r.mem), 0)
	if err := pages.Return(r.mem); err != nil && a.err == nil {
		a.err = err
	}
}

// hold adds a user. release removes one, and the last unmaps everything.
func (a *arena) hold() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.users++
}

func (a *arena) release() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.users--
	if a.users == 0 {
		for id, r := range a.regions {
			if r != nil {
				a.unmap(uint32(id))
			}
		}
		for _, l := range a.loans { // left over if a table operation failed midway
			if err := l.from.release(); err != nil && a.err == nil {
				a.err = err
			}
		}
		a.loans = nil
	}
	return a.err
}

func (a *arena) bytes() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mapped + a.borrowed
}
