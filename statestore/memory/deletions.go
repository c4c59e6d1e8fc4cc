package memory

import "github.com/weir-run/weir/statestore"

const (
	// revived marks a deletion whose timer was set again. Real marks lie past the block header.
	revived = 1
	// minDeletions is the smallest capacity, which even an idle table keeps.
	minDeletions = 8
)

// deletion locates the delete record of a timer in the open epoch. Setting the timer replaces it.
type deletion struct{ tag, mark uint32 }

// deletions is a hash table by tag, with linear probing. Mark 0 is a free slot. It lets a timer be
// removed at once, while in the CPU cache, and not after the epoch like other entries. Revisiting
// timers took an eighth of BenchmarkDelayed of runtime/taskmanager.
type deletions struct {
	slots []deletion
	used  int
}

func (d *deletions) add(n deletion) {
	if 2*d.used >= len(d.slots) {
		old := d.slots
		*d = deletions{slots: make([]deletion, max(2*len(old), minDeletions))}
		for _, o := range old {
			if o.mark > revived {
				d.add(o)
			}
		}
	}
	mask := len(d.slots) - 1
	at := int(n.tag) & mask
	for d.slots[at].mark > revived {
		at = (at + 1) & mask
	}
	if d.slots[at].mark == 0 {
		d.used++
	}
	d.slots[at] = n
}

// deletion returns this epoch's deletion of a timer, or nil.
func (t *table) deletion(key []byte, tag uint32) *deletion {
	d := &t.timers.deleted
	if d.used == 0 {
		return nil
	}
	mask := len(d.slots) - 1
	for at := int(tag) & mask; d.slots[at].mark != 0; at = (at + 1) & mask {
		if s := &d.slots[at]; s.tag == tag && s.mark != revived && string(statestore.DeletedKey(t.block[s.mark-t.base:])) == string(key) {
			return s
		}
	}
	return nil
}

// forgetDeletions clears the deletions when their marks go stale. It keeps a similar capacity.
func (t *table) forgetDeletions() {
	if t.timers == nil {
		return
	}
	d := &t.timers.deleted
	if len(d.slots) > max(8*d.used, minDeletions) {
		d.slots = nil
	}
	clear(d.slots)
	d.used = 0
}
