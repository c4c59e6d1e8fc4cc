package taskmanager

import (
	"encoding/binary"

	"github.com/weir-run/weir/statestore"
)

// dueEntries finds the entries that alarms stand for. It is room that is used again, and keeps nothing from one time to the next.
type dueEntries struct {
	named  []statestore.Entry
	tags   []statestore.Tag
	tagged []statestore.Entry
	found  []dueEntry
	sent   []statestore.Entry
}

// dueEntry is an entry that is there, and may be due at another time than its alarm says.
type dueEntry struct {
	entry *statestore.Entry
	alarm int
}

// find reads the entries of alarms, in their order: none, one, or for a tag several. They are valid until the next call or write.
func (d *dueEntries) find(t *task, alarms []rung) ([]dueEntry, error) {
	d.named, d.tags, d.found = d.named[:0], d.tags[:0], d.found[:0]
	for _, a := range alarms {
		if len(a.name) == tagBytes {
			d.tags = append(d.tags, statestore.Tag{Group: a.group, Tag: binary.LittleEndian.Uint32(a.name), Due: a.due})
		} else {
			d.named = append(d.named, delayedAt(a.group, a.name))
		}
	}
	if err := t.state.Read(t.now, d.named); err != nil {
		return nil, err
	}
	if len(d.tags) > 0 {
		d.tagged = t.alarms.tags.ReadTagged(d.tags, d.tagged[:0])
	}
	named, tags, tagged := d.named, d.tags, d.tagged
	for i, a := range alarms {
		if len(a.name) != tagBytes {
			if named[0].Present {
				d.found = append(d.found, dueEntry{&named[0], i})
			}
			named = named[1:]
			continue
		}
		for k := range tags[0].Found {
			d.found = append(d.found, dueEntry{&tagged[k], i})
		}
		tags, tagged = tags[1:], tagged[tags[0].Found:]
	}
	return d.found, nil
}
