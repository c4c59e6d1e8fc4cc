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
	// chainNum/chainDen timers are in a bucket on average when their number is doubled: so buckets cost a timer 3 to 5 bytes.
	chainNum, chainDen = 3, 2
	// Timers are compacted when they take half of their slab in a task that has nothing to do, and a fourth in others: there more are about to
	// go, and at a half each would be moved once in the mean, which was a thirteenth of the time that it takes to come.
	idleParts, busyParts = 2, 4
	// usualBytes of a key or value are put together on the stack.
	usualBytes = 96
)

// timerSeed keeps keys from being chosen to collide. It is the process's, since a tag stays good when its key group is adopted.
var timerSeed = maphash.MakeSeed()

var errTimerExpires = errors.New("a delayed message has an expiry")

// timers are the entries of a table that isTimer tells. There are often as many as keys, and they are small, so the index and head of other
// entries would be most of them: apart they take 41 bytes and not 67 (BenchmarkDelayed of runtime/taskmanager). They stand in a slab of
// their own (packed.go), chained in buckets. Delta, undo, large values and what is counted are the table's.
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

// link is where the reference to the timer behind p stands. Entries of a slab are aligned for it.
func link(p []byte) *uint32 { return (*uint32)(unsafe.Pointer((*[4]byte)(p[4:]))) }

// find is the link to the timer of a key, or the empty one at the end of its bucket.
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

// timer is that of a key; nil when there is none.
func (t *table) timer(key []byte) []byte {
	if ref := *t.timers.find(key, timerTag(key)); ref != 0 {
		return t.timers.at(ref)
	}
	return nil
}

// timerChanged tells that the open epoch has a record of a timer.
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
	var gone [4]byte // all that record knows of an entry
	setMark(gone[:], t.removeTimer(to, e))
	if err := t.record(gone[:], e); err != nil {
		return err
	}
	t.timers.deleted.add(deletion{tag, markOf(gone[:])})
	return nil
}

// loadTimer applies an entry of a block.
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

// putTimer writes a present entry and returns where it stands, and whether it has overwritten a value of its size.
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

// rememberTimer is remember for the timer p.
func (t *table) rememberTimer(e *statestore.Entry, p []byte) {
	if !t.undo.lost && t.block != nil && markOf(p) < t.base {
		var room [usualBytes]byte
		value, _ := t.timerValue(room[:0], p)
		t.noteValue(e, 0, 0, value)
	}
}

// removeTimer takes out the timer of e that a link leads to, and returns its mark.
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

// compact copies all timers into fresh chunks, and into fewer buckets if these do, when they take no more than one of so many parts of the slab.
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
		q, to := x.at(moved), x.bucket(bucket) // whose number is as much of the tag as fewer buckets need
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

// all yields bucket and reference of every timer. Its link may be changed then.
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

// chain is what is left of a bucket, from a link on.
type chain struct {
	of   *timers
	link *uint32
}

// warmChains fetches all timers of a window of buckets, as look does: the first of each, then the second. It uses the chains up.
func warmChains(chains []chain) {
	const likelyBytes = 35 // to the end of a timer, whose own size is not known before it is fetched
	var refs [window]uint32
	var cold [2 * window]*byte
	for len(chains) > 0 {
		n := 0
		for _, c := range chains {
			ref := *c.link
			chains[n].of, refs[n] = c.of, ref
			if ref != 0 { // nothing more in here, so that it is no jump, which would be guessed wrongly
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
