package memory

import "github.com/weir-run/weir/statestore"

const (
	// revived is the mark of a deletion whose timer was set again. No record has it, since a block begins with its header.
	revived = 1
	// minDeletions have room in a table that ever had one, also when it is idle.
	minDeletions = 8
)

// deletion is what is left of a timer that was deleted in the open epoch: where its record is, which has to give way if the timer is set again.
type deletion struct{ tag, mark uint32 }

// deletions are found by their tags, with linear probing; a free slot has no mark. With them a timer goes at once, while it is in the processor's
// cache, and not behind the epoch as other entries do: coming back for it was an eighth of BenchmarkDelayed of runtime/taskmanager.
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

// deletion is that of a timer's key; nil when the epoch has none.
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

// forgetDeletions is for when their marks are no longer true. It keeps room for about as many as there were.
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
