package memory

import (
	"encoding/binary"
	"errors"
	"hash/maphash"
	"unsafe"

	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/internal/prefetch"
)

const (
	bucketBytes = 4
	minBuckets  = minBlockBytes / bucketBytes
	// Buckets double at a mean chain length of chainNum/chainDen, and cost 3 to 5 bytes a timer.
	chainNum, chainDen = 3, 2
	// Timers are compacted when they fill 1/2 of the slab in an idle task, or 1/4 in a busy one,
	// where more are about to fire. At 1/2, each moved once on average, which was 1/13 of its cost.
	idleParts, busyParts = 2, 4
	// usualBytes is the size of the stack buffer for unpacking a key or value.
	usualBytes = 96
)

// timerSeed prevents hash flooding. It is per process, so that tags stay valid after Adopt.
var timerSeed = maphash.MakeSeed()

var errTimerExpires = errors.New("a delayed message has an expiry")

// timers holds the entries that isTimer selects, in their own slab (packed.go) with chained
// buckets. They are small and numerous, and this cuts them from 67 to 41 bytes (BenchmarkDelayed of
// runtime/taskmanager). They share the table's delta, undo, large values and counts.
type timers struct {
	slab
	buckets []uint32 // the first timer of each
	memory  []byte   // of buckets
	used    int
	molds   []mold
	deleted deletions
}

func timerTag(key []byte) uint32 { return uint32(maphash.Bytes(timerSeed, key)) }

func (x *timers) bucket(tag uint32) *uint32 { return &x.buckets[int(tag)&(len(x.buckets)-1)] }

// link returns the field of p that refers to the next timer. Slab entries are aligned for it.
func link(p []byte) *uint32 { return (*uint32)(unsafe.Pointer((*[4]byte)(p[4:]))) }

// find returns the link to a key's timer, or the zero link at the end of its bucket.
func (x *timers) find(key []byte, tag uint32) *uint32 {
	to := x.bucket(tag)
	for *to != 0 {
		p := x.at(*to)
		if x.holds(p, key) {
			break
		}
		to = link(p)
	}
	return to
}

func (t *table) timer(key []byte) []byte {
	if ref := *t.timers.find(key, timerTag(key)); ref != 0 {
		return t.timers.at(ref)
	}
	return nil
}

// timerChanged reports whether the open epoch has a record of a timer.
func (t *table) timerChanged(key []byte) bool {
	if t.timers == nil {
		return false
	}
	if p := t.timer(key); p != nil {
		return markOf(p) >= t.base
	}
	return t.deletion(key, timerTag(key)) != nil
}

// writeTimer applies a change in an epoch.
func (t *table) writeTimer(e *statestore.Entry) error {
	if e.Present {
		p, inPlace, err := t.putTimer(e)
		if err != nil || inPlace && t.amend(p, e) {
			return err
		}
		return t.record(p, e)
	}
	if t.timers == nil {
		return nil
	}
	tag := timerTag(e.Key)
	to := t.timers.find(e.Key, tag)
	if *to == 0 {
		return nil
	}
	var gone [4]byte // record needs only the mark
	setMark(gone[:], t.removeTimer(to, e))
	if err := t.record(gone[:], e); err != nil {
		return err
	}
	t.timers.deleted.add(deletion{tag, markOf(gone[:])})
	return nil
}

func (t *table) loadTimer(e *statestore.Entry) error {
	if e.Present {
		_, _, err := t.putTimer(e)
		return err
	}
	if t.timers != nil {
		if to := t.timers.find(e.Key, timerTag(e.Key)); *to != 0 {
			t.removeTimer(to, e)
		}
	}
	return nil
}

// putTimer writes a present entry. It returns the stored form, and whether it was updated in place.
func (t *table) putTimer(e *statestore.Entry) (p []byte, inPlace bool, err error) {
	if e.Expires != 0 {
		return nil, false, errTimerExpires
	}
	if err := t.roomForTimer(); err != nil {
		return nil, false, err
	}
	x, tag, mark := t.timers, timerTag(e.Key), uint32(0)
	to := x.find(e.Key, tag)
	if *to != 0 {
		if p = x.at(*to); t.overwriteTimer(p, e) {
			return p, true, nil
		}
		mark = t.removeTimer(to, e)
	} else if d := t.deletion(e.Key, tag); d != nil {
		mark, d.mark = d.mark, revived
	} else {
		t.remember(e, nil)
	}
	k := x.packingOf(e)
	ref, err := x.take(t.arena, k.size())
	if err != nil {
		return nil, false, err
	}
	p = x.at(ref)
	setMark(p, mark)
	*link(p), *to = *to, ref
	x.used++
	t.keep(0, e.State, len(e.Key), len(e.Value), 1)
	return p, false, t.pack(p, &k, e)
}

func (t *table) roomForTimer() error {
	if x := t.timers; x != nil {
		if x.used*chainDen < len(x.buckets)*chainNum {
			return nil
		}
		return x.spread(t.arena)
	}
	x := &timers{}
	if err := x.spread(t.arena); err != nil {
		return err
	}
	t.timers = x
	return nil
}

func (t *table) rememberTimer(e *statestore.Entry, p []byte) {
	if !t.undo.lost && t.block != nil && markOf(p) < t.base {
		var room [usualBytes]byte
		value, _ := t.timerValue(room[:0], p)
		t.noteValue(e, 0, 0, value)
	}
}

// removeTimer removes e's timer, to which the link to refers, and returns its mark.
func (t *table) removeTimer(to *uint32, e *statestore.Entry) (mark uint32) {
	x, ref := t.timers, *to
	p := x.at(ref)
	mark = markOf(p)
	t.rememberTimer(e, p)
	_, from, end := places(p)
	size := end - from
	if isLarge(p) {
		id := binary.LittleEndian.Uint32(p[from:])
		size = len(t.large[id])
		t.freeLarge(id)
	} else if m := moldOf(p); m != 0 {
		size += restAt - eraAt
		x.molds[m-1].timers--
	}
	t.keep(0, e.State, len(e.Key), size, -1)
	*to = *link(p)
	x.put(ref, end)
	x.used--
	return mark
}

// spread doubles the buckets, or makes the first ones.
func (x *timers) spread(a *arena) error {
	old := *x
	if err := x.makeBuckets(a, max(2*len(x.buckets), minBuckets)); err != nil {
		return err
	}
	var room [usualBytes]byte
	for _, ref := range old.all {
		p := x.at(ref)
		to := x.bucket(timerTag(x.appendKey(room[:0], p)))
		*link(p), *to = *to, ref
	}
	a.put(old.memory)
	return nil
}

// compact copies the timers to new chunks, and shrinks the buckets, if they fill at most 1/parts.
func (x *timers) compact(a *arena, parts int) error {
	if x.bytes < minCompactBytes || (x.bytes-x.freeBytes)*parts > x.bytes {
		return nil
	}
	old, n := *x, len(x.buckets)
	for n > minBuckets && x.used < n/2 {
		n /= 2
	}
	if err := x.makeBuckets(a, n); err != nil {
		return err
	}
	x.slab = slab{}
	for bucket, ref := range old.all {
		p := old.at(ref)
		_, _, size := places(p)
		moved, err := x.take(a, size)
		if err != nil {
			return err
		}
		q, to := x.at(moved), x.bucket(bucket) // the old bucket number has all the tag bits that are needed
		copy(q, p[:size])
		*link(q), *to = *to, moved
	}
	a.put(old.memory)
	old.drop(a)
	return nil
}

func (x *timers) makeBuckets(a *arena, n int) error {
	block, err := a.take(n * bucketBytes)
	if err != nil {
		return err
	}
	clear(block)
	x.memory, x.buckets = block, unsafe.Slice((*uint32)(unsafe.Pointer(unsafe.SliceData(block))), n)
	return nil
}

// all yields the bucket and reference of every timer. yield may change that timer's link.
func (x *timers) all(yield func(bucket, ref uint32) bool) {
	var chains [window]chain
	for at := range x.buckets {
		if at%window == 0 { // of which minBuckets is a multiple
			for i := range chains {
				chains[i] = chain{x, &x.buckets[at+i]}
			}
			warmChains(chains[:])
		}
		for ref := x.buckets[at]; ref != 0; {
			next := *link(x.at(ref))
			if !yield(uint32(at), ref) {
				return
			}
			ref = next
		}
	}
}

// chain is the remainder of a bucket, starting at a link.
type chain struct {
	of   *timers
	link *uint32
}

// warmChains prefetches a window of buckets, one timer of each per round. It overwrites chains.
func warmChains(chains []chain) {
	const likelyBytes = 35 // a guess, as the size is unknown before the fetch
	var refs [window]uint32
	var cold [2 * window]*byte
	for len(chains) > 0 {
		n := 0
		for _, c := range chains {
			ref := *c.link
			chains[n].of, refs[n] = c.of, ref
			if ref != 0 { // keep this branch-free: a jump would be mispredicted
				n++
			}
		}
		chains = chains[:n]
		for i, c := range chains {
			cold[i] = (*byte)(unsafe.Pointer(&c.of.chunks[refs[i]>>chunkUnitBits]))
		}
		prefetch.All(cold[:n])
		for i, c := range chains {
			p := c.of.at(refs[i])
			cold[2*i], cold[2*i+1], chains[i].link = &p[0], &p[min(likelyBytes, len(p)-1)], link(p)
		}
		prefetch.All(cold[:2*n])
	}
}
