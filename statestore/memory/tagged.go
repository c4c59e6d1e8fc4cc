package memory

import (
	"unsafe"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/internal/prefetch"
)

// maxViewBytes is the largest buffer for unpacked keys and values that is kept for reuse.
const maxViewBytes = 64 << 10

// Tag returns the hash by which ReadTagged finds a delayed message, or false if it has no token. It
// is valid in all backends of this process, even before the entry exists. Any goroutine may call
// it.
func (b *Backend) Tag(key []byte) (tag uint32, ok bool) {
	if !hasToken(key) {
		return 0, false
	}
	return timerTag(key), true
}

// ReadTagged appends the entries that match each tag, in order, and sets Found. Keys are views,
// like the values of Read.
func (b *Backend) ReadTagged(tags []statestore.Tag, found []statestore.Entry) []statestore.Entry {
	first := len(found)
	for i := range tags {
		if i%window == 0 {
			b.warmTags(tags[i:min(i+window, len(tags))])
		}
		tag, before := &tags[i], len(found)
		if t := b.withTimers(tag.Group); t != nil {
			found = b.appendTagged(found, t, tag)
		}
		tag.Found = len(found) - before
	}
	b.seen = b.seen[:0] // so that a Write of these entries does not prefetch them again
	for i := first; i < min(len(found), first+maxSeen); i++ {
		b.seen = append(b.seen, candidate{hash: found[i].Hash, group: found[i].Group, state: functions.DelayedState})
	}
	return found
}

func (b *Backend) appendTagged(found []statestore.Entry, t *table, tag *statestore.Tag) []statestore.Entry {
	x := t.timers
	for ref := *x.bucket(tag.Tag); ref != 0; {
		p := x.at(ref)
		if ref = *link(p); !t.isDue(p, tag.Due) {
			continue
		}
		at := b.view()
		b.views = x.appendKey(b.views, p)
		key := b.views[at:len(b.views):len(b.views)]
		if timerTag(key) != tag.Tag {
			b.views = b.views[:at]
			continue
		}
		found = append(found, statestore.Entry{})
		e := &found[len(found)-1]
		e.Group, e.State, e.Hash, e.Key, e.Present = t.group, functions.DelayedState, functions.Hash(key), key, true
		e.Value, b.views = t.timerValue(b.views, p)
	}
	return found
}

// readTimer fills e, which the caller has reset to absent.
func (b *Backend) readTimer(e *statestore.Entry) {
	if t := b.withTimers(e.Group); t != nil {
		if p := t.timer(e.Key); p != nil {
			b.view()
			e.Value, b.views = t.timerValue(b.views, p)
			e.Present = true
		}
	}
}

func (t *table) eachTimer(yield func(statestore.Entry) bool) {
	for _, ref := range t.timers.all {
		p := t.timers.at(ref)
		key := t.timers.appendKey(nil, p)
		value, _ := t.timerValue(nil, p)
		if !yield(statestore.Entry{Group: t.group, State: functions.DelayedState, Hash: functions.Hash(key), Key: key, Value: value, Present: true}) {
			return
		}
	}
}

// view returns the offset of the next view, after dropping an oversized buffer.
func (b *Backend) view() int {
	if len(b.views) > maxViewBytes {
		b.views = nil
	}
	return len(b.views)
}

// withTimers returns a group's table, or nil if it has no timers or is another task's.
func (b *Backend) withTimers(group functions.KeyGroup) *table {
	if at := int(group) - int(b.from); at >= 0 && at < len(b.tables) && b.tables[at] != nil && b.tables[at].timers != nil {
		return b.tables[at]
	}
	return nil
}

// warmTimers is look for the timers among a window of entries.
func (b *Backend) warmTimers(entries []statestore.Entry) {
	var tags [window]statestore.Tag
	n := 0
	for i := range entries {
		if e := &entries[i]; isTimer(e) {
			tags[n] = statestore.Tag{Group: e.Group, Tag: timerTag(e.Key)}
			n++
		}
	}
	b.warmTags(tags[:n])
}

// warmTags prefetches the buckets and deletion slots of a window of tags.
func (b *Backend) warmTags(tags []statestore.Tag) {
	var chains [window]chain
	var cold [2 * window]*byte
	n, loads := 0, 0
	for _, tag := range tags {
		t := b.withTimers(tag.Group)
		if t == nil {
			continue
		}
		chains[n] = chain{t.timers, t.timers.bucket(tag.Tag)}
		cold[loads] = (*byte)(unsafe.Pointer(chains[n].link))
		n, loads = n+1, loads+1
		if slots := t.timers.deleted.slots; len(slots) > 0 {
			cold[loads] = (*byte)(unsafe.Pointer(&slots[int(tag.Tag)&(len(slots)-1)]))
			loads++
		}
	}
	prefetch.All(cold[:loads])
	warmChains(chains[:n])
}
