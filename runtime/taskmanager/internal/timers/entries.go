package timers

import (
	"encoding/binary"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// Schedule sets an alarm for d and returns the entry that the caller must write to the state. group
// is the sender's key group. The entry is valid until Recycle.
func (a *Index) Schedule(group functions.KeyGroup, d *Delayed) statestore.Entry {
	if len(d.Token) == 0 {
		g := a.group(group)
		g.number++
		d.Number = g.number
	}
	a.makeRoom(d)
	entry := a.entry(group, d)
	start := len(a.encoded)
	a.encoded = d.AppendValue(a.encoded)
	entry.Value, entry.Present = a.encoded[start:], true
	var tag [tagBytes]byte
	index := a.IndexOf(d)
	index.add(group, d.Due, a.nameOf(entry.Key, &tag))
	if d.IsWaiting() {
		index.group(group).noteWaiting(d)
		index.anyWaiting = max(index.anyWaiting, d.Due)
	}
	return entry
}

// makeRoom starts a new buffer if d may not fit. Growing the old one would keep each of its copies alive,
// because earlier entries point into them, and so take 5 times the size of a batch's timers.
func (a *Index) makeRoom(d *Delayed) {
	const headerBytes, maxShared, maxBuffer = 256, 128 << 10, 1 << 20
	m := &d.Message
	size := headerBytes + len(m.Key) + len(m.SenderKey) + len(d.Token) + len(m.Ext) + len(m.Value)
	if size <= cap(a.encoded)-len(a.encoded) {
		return
	}
	if size <= maxShared {
		size = max(size, min(2*cap(a.encoded), maxBuffer))
	}
	a.encoded = make([]byte, 0, size)
}

// Cancel returns the state write that deletes an address's message with the given token. The entry
// is valid until Recycle.
func (a *Index) Cancel(group functions.KeyGroup, function uint16, key, token []byte) statestore.Entry {
	return a.entry(group, &Delayed{Message: functions.Message{Sender: function, SenderKey: key}, Token: token})
}

// Recycle reuses the memory of the entries returned by Schedule and Cancel.
func (a *Index) Recycle() { a.encoded = a.encoded[:0] }

func (a *Index) entry(group functions.KeyGroup, d *Delayed) statestore.Entry {
	start := len(a.encoded)
	a.encoded = d.AppendKey(a.encoded)
	return entryAt(group, slices.Clip(a.encoded[start:]))
}

// entryAt returns an empty entry with the given key.
func entryAt(group functions.KeyGroup, name []byte) statestore.Entry {
	return statestore.Entry{Group: group, State: functions.DelayedState, Hash: functions.Hash(name), Key: name}
}

// lookup holds the scratch buffers of Find.
type lookup struct {
	named  []statestore.Entry
	tags   []statestore.Tag
	tagged []statestore.Entry
	found  []Match
}

// Match is an entry that an alarm refers to. If their due times differ, the alarm is stale.
type Match struct {
	Entry *statestore.Entry
	Alarm int // index into the alarms passed to Find
}

// Find reads the entries of alarms, in order. An alarm matches at most one entry, or several if its
// name is a tag. The result is valid until the next call or state write.
func (a *Index) Find(state statestore.Backend, now int64, alarms []Alarm) ([]Match, error) {
	d := &a.lookup
	d.named, d.tags, d.found = d.named[:0], d.tags[:0], d.found[:0]
	for _, alarm := range alarms {
		if len(alarm.Name) == tagBytes {
			d.tags = append(d.tags, statestore.Tag{Group: alarm.Group, Tag: binary.LittleEndian.Uint32(alarm.Name), Due: alarm.Due})
		} else {
			d.named = append(d.named, entryAt(alarm.Group, alarm.Name))
		}
	}
	if err := state.Read(now, d.named); err != nil {
		return nil, err
	}
	if len(d.tags) > 0 {
		d.tagged = a.tags.ReadTagged(d.tags, d.tagged[:0])
	}
	named, tags, tagged := d.named, d.tags, d.tagged
	for i, alarm := range alarms {
		if len(alarm.Name) != tagBytes {
			if named[0].Present {
				d.found = append(d.found, Match{&named[0], i})
			}
			named = named[1:]
			continue
		}
		for k := range tags[0].Found {
			d.found = append(d.found, Match{&tagged[k], i})
		}
		tags, tagged = tags[1:], tagged[tags[0].Found:]
	}
	return d.found, nil
}
