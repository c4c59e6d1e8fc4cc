package values

import (
	"hash/maphash"
	"runtime"
	"sync/atomic"
)

const (
	// Texts within these lengths may get a memo of their own, or use the shared one of a flatType.
	minMemoText, maxMemoText = 768, 1 << 20
	minFlatText, maxFlatText = 48, 8 << 10
	// unsharedTexts is the number of texts that prefer their own memos once the credit is used up.
	unsharedTexts, maxCredit = 4096, 256 << 10
	// The memos of one instance, and of all instances, take about this many bytes at most.
	maxCacheBytes   = 24 << 20
	maxProcessBytes = 32 << 20
	// memoOverhead is counted for each memo and each image.
	memoOverhead = 320
	maxImages    = 16 // in a memo
	// maxEncodes limits the uses of a memo after each decoding, because comparisons cost no fuel.
	maxEncodes = 4
	// admitPause is the number of texts that get no memo after one was evicted or proved useless.
	// It keeps the cost of recording low if states do not fit, or change completely in each call.
	admitPause = 32
)

// processBytes is the size of all caches. It changes only when a memo is added, removed or resized.
var processBytes atomic.Int64

// cache holds the memos of an instance: one for each large state, and one that the small states of
// a layout share.
//
// A function typically decodes a state, changes a few elements of its slices and maps, and encodes
// it. A memo has an image of each of those collections as it was last decoded. Decoding copies the
// elements whose text is in the image, and encoding copies the text of the elements whose memory is
// in the image. Both compare every byte that they rely on. So a memo is only a hint: if it is stale
// or belongs to another key, the result is the same, and failed invocations need no handling.
type cache struct {
	seed  maphash.Seed
	memos map[uint64]*memo // by the hash of the text that is expected next
	bytes *atomic.Int64    // separate, so that it outlives the cache

	// Scratch space for one collection.
	runs  []run
	moves []move
	next  image
	slots []uint32 // the slot number of each entry
	kept  []uint64 // the address of each entry's slot if it is unchanged, or 0
}

type memo struct {
	hash   uint64
	length int // of the text that was last decoded
	bytes  int
	images []image
	shared bool // by all keys; see flatType
}

// recentMemo is the memo of the value that a layout decoded last.
type recentMemo struct {
	possible   bool // the layout has a shape
	flat       bool // and a flatType
	memo       *memo
	shared     *memo
	encodes    int  // that may still use memo
	unfinished bool // the last text had patches, so the final one comes from splice
	pause      int  // see admitPause
	unshared   int  // see unsharedTexts
	credit     int  // see earn
}

// earn adds what the shared memo saved on a text that could have its own. The balance keeps a few
// slow texts from changing the choice for all keys.
func (r *recentMemo) earn(bytes int) {
	r.credit = min(r.credit+bytes, maxCredit)
	if r.credit < 0 {
		r.credit, r.unshared = 0, unsharedTexts
	}
}

func newCache() *cache {
	c := &cache{seed: maphash.MakeSeed(), memos: map[uint64]*memo{}, bytes: new(atomic.Int64)}
	runtime.AddCleanup(c, func(bytes *atomic.Int64) { processBytes.Add(-bytes.Load()) }, c.bytes)
	return c
}

// Close returns the cache's share of the process's limit, which otherwise waits for the garbage
// collector.
func (c *Converter) Close() {
	if c.cache != nil {
		processBytes.Add(-c.cache.bytes.Swap(0))
	}
	*c = Converter{}
}

func (c *cache) full() bool {
	return c.bytes.Load() > maxCacheBytes || processBytes.Load() > maxProcessBytes
}

func (c *cache) resize(m *memo, bytes int) {
	if change := int64(bytes - m.bytes); change != 0 {
		c.bytes.Add(change)
		processBytes.Add(change)
		m.bytes = bytes
	}
}

func (c *cache) remove(m *memo) {
	if m != nil && c.memos[m.hash] == m {
		delete(c.memos, m.hash)
		c.resize(m, 0)
		m.images = nil
	}
}

// evict removes random memos until the cache is within its limits.
func (c *cache) evict() {
	for _, m := range c.memos {
		if !c.full() {
			return
		}
		c.remove(m)
	}
}

// hashOf avoids maphash.Bytes, which hashes long input in small pieces (BenchmarkMix).
func (c *Converter) hashOf(s []byte) uint64 {
	return maphash.Comparable(c.cache.seed, view(s)) ^ c.layout.table
}

// recall returns the memo with which to decode a state, or nil.
func (c *Converter) recall(s text) *memo {
	r := &c.layout.recent
	if r.memo, r.encodes = nil, 0; !r.possible || len(s) < minFlatText || len(s) > maxMemoText {
		return nil
	}
	if c.cache == nil {
		c.cache = newCache()
	}
	if len(s) < minMemoText {
		return c.sharedMemo()
	}
	if r.flat && len(s) <= maxFlatText && r.unshared == 0 {
		if r.credit < maxCredit/2 { // the text may still have a memo, which would never be used again
			c.cache.remove(c.cache.memos[c.hashOf(s)])
		}
		return c.sharedMemo()
	}
	r.unshared = max(r.unshared-1, 0)
	hash := c.hashOf(s)
	m := c.cache.memos[hash]
	if m == nil {
		if r.pause > 0 {
			r.pause--
			return nil
		}
		m = &memo{hash: hash}
		c.cache.memos[hash] = m
	}
	if len(s) < m.length/2 {
		m.images = nil
	}
	m.length = len(s)
	return m
}

// sharedMemo returns the layout's memo for states that have none of their own, or nil.
func (c *Converter) sharedMemo() *memo {
	r := &c.layout.recent
	if !r.flat {
		return nil
	}
	if r.shared == nil || r.shared.bytes == 0 { // it was removed
		if r.pause > 0 {
			r.pause--
			return nil
		}
		r.shared = &memo{hash: c.layout.table, shared: true}
		c.cache.memos[r.shared.hash] = r.shared
	}
	return r.shared
}

// decoded accounts for a memo after decoding, and offers it to the next encodings.
func (c *Converter) decoded(m *memo, ok bool) {
	bytes, r := memoOverhead, &c.layout.recent
	for i := range m.images {
		bytes += memoOverhead + m.images[i].bytes()
	}
	grew := bytes > m.bytes
	c.cache.resize(m, bytes)
	if r.memo, r.encodes = m, maxEncodes; !ok && !m.shared {
		c.cache.remove(m)
	}
	if grew && c.cache.full() {
		c.cache.evict()
		r.pause = admitPause
	}
}

// state encodes a value with the recent memo, which is kept if it has a third of the text.
func (e *encoder) state(at uint64) {
	r := &e.layout.recent
	e.memo, r.unfinished = r.memo, false
	e.value(&e.layout.types[0], at, false)
	switch r.encodes--; {
	case e.failure != 0 || e.short:
	case e.matched > e.n/3:
		e.refile()
		r.unfinished = e.layout.patches && e.patchCount() > 0
	case r.encodes == maxEncodes-1 && !r.memo.shared:
		e.cache.remove(r.memo)
		r.pause = admitPause
	}
}

// refile files the recent memo under the text that was just encoded.
func (e *encoder) refile() {
	if m := e.layout.recent.memo; m != nil && m.images != nil && !m.shared {
		delete(e.cache.memos, m.hash)
		m.hash = e.hashOf(e.out[:e.n])
		e.cache.remove(e.cache.memos[m.hash])
		e.cache.memos[m.hash] = m
	}
}

// follow returns the origin for the target of the pointer at an address. The place of a collection
// is its address minus the origin, and is the same in every value of a type.
func follow(origin, at, target uint64) uint64 { return target - (at-origin+1)*0x9E3779B97F4A7C15 }

// image returns the image of a collection, or nil. Only if create is set can it be empty.
func (m *memo) image(t *valueType, place uint64, depth int, create bool) *image {
	if m == nil || t.shape == nil || m.shared && t.flat == nil {
		return nil
	}
	for i := range m.images {
		if im := &m.images[i]; im.typ == t && im.place == place && im.depth == depth && (create || im.length() > 0) {
			return im
		}
	}
	if !create || len(m.images) == maxImages {
		return nil
	}
	heaps := len(t.shape.pools)
	if m.shared {
		heaps = 1 // for strings, even if there are none
	}
	m.images = append(m.images, image{typ: t, place: place, depth: depth, heaps: make([]heap, heaps)})
	return &m.images[len(m.images)-1]
}
