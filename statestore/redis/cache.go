package redis

import (
	"hash/maphash"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

const (
	// inlineBytes of key and value stand in an item itself, which with them is one line of the processor's cache.
	inlineBytes = 24
	// itemBytes is what an item takes: itself, and its part of the index at its emptiest.
	itemBytes = 96
	// apartBytes is what one takes beside key and value when these are not in it: their slice, and rounding.
	apartBytes = 40
	// chunkItems are made at a time: few for a job with little state, and the collector still sees thousands of objects for millions.
	chunkItems = 256
	// trimSteps bounds how far one call looks for what can go: some times what one batch adds.
	trimSteps = 1024
	// viewBytes is the memory that is taken at a time for copies of small values.
	viewBytes = 4 << 10
)

// item is an entry as it is for this task, and also one that is absent.
type item struct {
	apart    *[]byte // key and value; nil: they are in inline
	expires  int64
	seal     uint64 // that the last change belongs to; 0: it is as Redis has it
	tag      uint32
	group    functions.KeyGroup
	state    uint16
	keyBytes uint16
	length   uint8 // of what is in inline
	taken    bool  // it is an entry, and no gap
	present  bool
	used     bool // since the hand has passed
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

// entry has views that end with the next change of the cache.
func (it *item) entry() statestore.Entry {
	return statestore.Entry{Group: it.group, State: it.state, Key: it.key(), Value: it.value(), Present: it.present, Expires: it.expires}
}

func (it *item) size() int64 {
	if it.apart != nil {
		return int64(itemBytes + apartBytes + cap(*it.apart))
	}
	return itemBytes
}

// hold makes an item that of an entry. The memory of its old value is used again, unless it is far too large.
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

// cache holds entries: those that were used last, and whatever Redis does not have yet. It is of the task's goroutine. Items stay where they
// are until they are trimmed, or all are packed.
//
// With a Go map of items that are objects of their own, map and collector took a third of the time of a job whose state is not all here: the scenario stores pays for it.
type cache struct {
	chunks []*[chunkItems]item
	gaps   []uint32 // numbers of items that are no entries
	index  []uint64 // tag<<32 | number of an item plus one; linear probing, a power of two long and at most half full
	count  int
	seed   maphash.Seed // keys come from outside
	hand   uint32
	views  []byte
	bytes  int64
	limit  int64
	whole  []bool // of each key group: everything in it is here, so that what is not here is not there
	from   functions.KeyGroup
	sink   uint64 // keeps the loads of warm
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

// warm loads what is read to find entries, so that the processor waits for many at once.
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

// view is the value of an item, which stays as it is until the item is set: the place of one that is trimmed is another's before that.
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

// add takes what Redis has of an entry that is not here. It counts as used, so that it is still here for the write that most reads are for.
func (c *cache) add(e *statestore.Entry) *item {
	it := item{tag: c.tag(e), group: e.Group, state: e.State, taken: true, used: true}
	it.hold(e)
	c.bytes += it.size()
	return c.place(&it)
}

// place puts an item into a gap.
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

// remove leaves a gap, and moves later slots of the item's run up, each no further than to where it belongs.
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

// set changes an item.
func (c *cache) set(it *item, e *statestore.Entry, seal uint64) {
	before := it.size()
	it.hold(e)
	it.seal = seal
	c.bytes += it.size() - before
}

// trim lets entries go that Redis has: those that no call has used since the hand came by last. Changes up to a seal are there.
// It goes further than a call can add: each entry is passed twice before it goes.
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

// pack gives back the memory of gaps when they are most of it: one large epoch has left them. No item stays where it was.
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

// all yields the entries.
func (c *cache) all(yield func(*item) bool) {
	for _, chunk := range c.chunks {
		for i := range chunk {
			if chunk[i].taken && !yield(&chunk[i]) {
				return
			}
		}
	}
}
