package redis

import (
	"hash/maphash"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

const (
	// inlineBytes of key and value fit in an item, which then fills one CPU cache line.
	inlineBytes = 24
	// itemBytes is the size of an item and its share of the index at the lowest load.
	itemBytes = 96
	// apartBytes is the overhead of a separate key and value: a slice header and rounding.
	apartBytes = 40
	// chunkItems are allocated together, which suits a small job and still spares the GC.
	chunkItems = 256
	// trimSteps limits the scan of one trim, to several times what a batch adds.
	trimSteps = 1024
	// viewBytes is the allocation size for copies of small values.
	viewBytes = 4 << 10
)

// item is a cached entry, or the knowledge that an entry is absent.
type item struct {
	apart    *[]byte // key and value, or nil if they are inline
	expires  int64
	seal     uint64 // of the last change; 0 if unchanged since it was read from Redis
	tag      uint32
	group    functions.KeyGroup
	state    uint16
	keyBytes uint16
	length   uint8 // bytes used in inline
	taken    bool  // false for a free slot
	present  bool
	used     bool // accessed since the clock hand passed
	dirty    bool // changed in this epoch
	inline   [inlineBytes]byte
}

func (it *item) bytes() []byte {
	if it.apart != nil {
		return *it.apart
	}
	return it.inline[:it.length]
}

func (it *item) key() []byte { return it.bytes()[:it.keyBytes:it.keyBytes] }

func (it *item) value() []byte { return it.bytes()[it.keyBytes:] }

// entry returns an Entry whose slices are valid until the cache next changes.
func (it *item) entry() statestore.Entry {
	return statestore.Entry{Group: it.group, State: it.state, Key: it.key(), Value: it.value(), Present: it.present, Expires: it.expires}
}

func (it *item) size() int64 {
	if it.apart != nil {
		return int64(itemBytes + apartBytes + cap(*it.apart))
	}
	return itemBytes
}

// hold stores an entry in the item. It reuses the old buffer, unless that is far too large.
func (it *item) hold(e *statestore.Entry) {
	it.expires, it.present, it.keyBytes = e.Expires, e.Present, uint16(len(e.Key))
	size := len(e.Key) + len(e.Value)
	if size <= inlineBytes {
		copy(it.inline[copy(it.inline[:], e.Key):], e.Value)
		it.apart, it.length = nil, uint8(size)
		return
	}
	if it.apart == nil || cap(*it.apart) < size || cap(*it.apart) > 2*size+itemBytes {
		room := make([]byte, 0, size)
		it.apart = &room
	}
	*it.apart = append(append((*it.apart)[:0], e.Key...), e.Value...)
}

// cache holds recently used entries, and all changes that are not yet in Redis. Only the task's
// goroutine uses it. Items do not move until they are trimmed or packed.
//
// With a Go map of separate objects, the map and the GC took a third of the time of a job whose
// state exceeds the cache (scenario stores).
type cache struct {
	chunks []*[chunkItems]item
	gaps   []uint32 // numbers of free items
	index  []uint64 // tag<<32 | item number + 1; linear probing, power-of-two size, at most half full
	count  int
	seed   maphash.Seed // random, because keys are untrusted
	hand   uint32
	views  []byte
	bytes  int64
	limit  int64
	whole  []bool // by key group: it is fully cached, so a miss means absent
	from   functions.KeyGroup
	sink   uint64 // keeps the compiler from removing the loads in warm
}

func newCache(limit int64, from, to functions.KeyGroup) cache {
	c := cache{index: make([]uint64, 2), seed: maphash.MakeSeed(), limit: limit, whole: make([]bool, to-from), from: from}
	for i := range c.whole {
		c.whole[i] = true
	}
	return c
}

func (c *cache) at(number uint32) *item { return &c.chunks[number/chunkItems][number%chunkItems] }

func (c *cache) tag(e *statestore.Entry) uint32 {
	return uint32(maphash.Bytes(c.seed, e.Key)) + (uint32(e.Group)<<16|uint32(e.State))*0x9E3779B1
}

func (c *cache) mask() uint32 { return uint32(len(c.index) - 1) }

func (c *cache) find(e *statestore.Entry) *item { return c.findTagged(e, c.tag(e)) }

func (c *cache) findTagged(e *statestore.Entry, tag uint32) *item {
	for at := tag & c.mask(); c.index[at] != 0; at = (at + 1) & c.mask() {
		if slot := c.index[at]; uint32(slot>>32) == tag {
			if it := c.at(uint32(slot) - 1); it.group == e.Group && it.state == e.State && string(it.key()) == string(e.Key) {
				return it
			}
		}
	}
	return nil
}

// warm touches the slots and items of tags, so that their cache misses overlap.
func (c *cache) warm(tags []uint32) {
	sum := c.sink
	for _, tag := range tags {
		sum += c.index[tag&c.mask()]
	}
	for _, tag := range tags {
		if slot := c.index[tag&c.mask()]; uint32(slot>>32) == tag && slot != 0 {
			sum += c.at(uint32(slot) - 1).seal
		}
	}
	c.sink = sum
}

// view returns an item's value, valid until the item is set. It copies an inline value, because
// trim may free the item for reuse before then.
func (c *cache) view(it *item) []byte {
	value := it.value()
	if it.apart == nil {
		if c.views == nil || len(value) > cap(c.views) {
			c.views = make([]byte, 0, viewBytes)
		}
		value = append(c.views, value...)
		c.views = value[len(value):]
	}
	return value[:len(value):len(value)]
}

// add caches an entry from Redis. It is marked as used, because a write usually follows.
func (c *cache) add(e *statestore.Entry) *item {
	it := item{tag: c.tag(e), group: e.Group, state: e.State, taken: true, used: true}
	it.hold(e)
	c.bytes += it.size()
	return c.place(&it)
}

// place copies an item into a free slot.
func (c *cache) place(it *item) *item {
	if len(c.gaps) == 0 {
		c.chunks = append(c.chunks, new([chunkItems]item))
		for i := range chunkItems {
			c.gaps = append(c.gaps, uint32(len(c.chunks)*chunkItems-1-i))
		}
	}
	if c.count++; 2*c.count > len(c.index) {
		slots := c.index
		c.index = make([]uint64, 2*len(slots))
		for _, slot := range slots {
			if slot != 0 {
				c.insert(slot)
			}
		}
	}
	number := c.gaps[len(c.gaps)-1]
	c.gaps = c.gaps[:len(c.gaps)-1]
	c.insert(uint64(it.tag)<<32 | uint64(number+1))
	placed := c.at(number)
	*placed = *it
	return placed
}

func (c *cache) insert(slot uint64) {
	at := uint32(slot>>32) & c.mask()
	for c.index[at] != 0 {
		at = (at + 1) & c.mask()
	}
	c.index[at] = slot
}

// remove frees an item, and its index slot by backward-shift deletion.
func (c *cache) remove(number uint32) {
	it, mask := c.at(number), c.mask()
	hole := it.tag & mask
	for uint32(c.index[hole]) != number+1 {
		hole = (hole + 1) & mask
	}
	for next := (hole + 1) & mask; c.index[next] != 0; next = (next + 1) & mask {
		if (next-uint32(c.index[next]>>32))&mask >= (next-hole)&mask {
			c.index[hole], hole = c.index[next], next
		}
	}
	c.index[hole] = 0
	c.count, c.bytes, c.gaps = c.count-1, c.bytes-it.size(), append(c.gaps, number)
	*it = item{}
}

func (c *cache) set(it *item, e *statestore.Entry, seal uint64) {
	before := it.size()
	it.hold(e)
	it.seal = seal
	c.bytes += it.size() - before
}

// trim evicts with the CLOCK algorithm, but keeps changes after the seal there, which Redis lacks.
// It scans more items than a call can add, because the hand passes each twice before evicting it.
func (c *cache) trim(there uint64, added int) {
	for steps := min(trimSteps+4*added, 2*c.count); c.bytes > c.limit && steps > 0; c.hand++ {
		if int(c.hand) >= len(c.chunks)*chunkItems {
			c.hand = 0
		}
		it := c.at(c.hand)
		if !it.taken {
			continue
		}
		if steps--; it.used || it.seal > there {
			it.used = false
			continue
		}
		c.whole[it.group-c.from] = c.whole[it.group-c.from] && !it.present
		c.remove(c.hand)
	}
}

// pack frees the unused slots if they are the majority, as after a large epoch. It moves all items.
func (c *cache) pack() {
	if len(c.gaps) <= c.count+chunkItems {
		return
	}
	before := *c
	c.chunks, c.gaps, c.index, c.count, c.hand = nil, nil, make([]uint64, 2), 0, 0
	for it := range before.all {
		c.place(it)
	}
}

func (c *cache) all(yield func(*item) bool) {
	for _, chunk := range c.chunks {
		for i := range chunk {
			if chunk[i].taken && !yield(&chunk[i]) {
				return
			}
		}
	}
}
