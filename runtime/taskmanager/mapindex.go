package taskmanager

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore"
)

// errMapKeys fails the message that gives a map too many keys.
var errMapKeys = fmt.Errorf("the keys of a map have more than %d bytes together: keep it in several keys of the function", functions.MaxMapIndex)

// mapChanges makes what is to be written when entries of an address's maps change.
type mapChanges struct {
	writes, moved []statestore.Entry
	index         [1]statestore.Entry
	full          fullMap // that was looked through last
	left          int     // bytes of its list of keys, without those of entries that are gone
}

// fullMap is a map whose list of keys was full in a second. It is looked through once in that for keys that do not fit either way.
type fullMap struct {
	state  uint16
	hash   uint64 // of its address
	second int64
}

// make returns the entries that change, each of which is given once, with whether it is there already, and the lists of those maps that get keys or lose some. It is valid until the next
// call, and memory, which gets the lists, for longer.
func (c *mapChanges) make(t *task, address []byte, changes []statestore.Entry, existed []bool, memory *[]byte) ([]statestore.Entry, error) {
	c.writes, c.moved = c.writes[:0], c.moved[:0]
	var read uint16 // the state whose list was read last, with its bit for entries
	var stays int64 // that list
	for i := range changes {
		if changes[i].Present || existed[i] {
			c.writes = append(c.writes, changes[i])
		}
		moves := changes[i].Present != existed[i]
		if !moves && changes[i].Expires != 0 { // the list has to stay as long
			if read != changes[i].State {
				if err := c.readIndex(t, address, &changes[i]); err != nil {
					return nil, err
				}
				read, stays = changes[i].State, c.index[0].Expires
			}
			moves = changes[i].Expires > stays
		}
		if moves {
			c.moved = append(c.moved, changes[i])
		}
	}
	if len(c.moved) == 0 {
		return c.writes, nil
	}
	slices.SortFunc(c.moved, func(a, b statestore.Entry) int {
		return cmp.Or(int(a.State)-int(b.State), bytes.Compare(a.Key, b.Key))
	})
	for moved := c.moved; len(moved) > 0; {
		n := 1
		for n < len(moved) && moved[n].State == moved[0].State {
			n++
		}
		if err := c.list(t, address, moved[:n], memory); err != nil {
			return nil, err
		}
		c.writes, moved = append(c.writes, c.index[0]), moved[n:]
	}
	return c.writes, nil
}

// readIndex reads the list of the map that an entry is in.
func (c *mapChanges) readIndex(t *task, address []byte, of *statestore.Entry) error {
	c.index[0] = statestore.Entry{Group: of.Group, State: of.State &^ functions.MapEntries, Hash: functions.Hash(address), Key: address}
	return t.state.Read(t.scope.Now, c.index[:])
}

// list makes the list of a map's keys in memory, with those that have moved.
func (c *mapChanges) list(t *task, address []byte, moved []statestore.Entry, memory *[]byte) error {
	if err := c.readIndex(t, address, &moved[0]); err != nil {
		return err
	}
	index, at, latest := &c.index[0], len(*memory), latestOf(moved)
	fits := func() bool {
		*memory = appendIndex((*memory)[:at], index.Value, moved)
		return len(*memory)-at <= functions.MaxMapIndex
	}
	if latest > index.Expires {
		if err := t.renewIndex(index, latest, t.scope.Now-clockGrace); err != nil {
			return err
		}
	}
	if !fits() {
		grows := len(*memory) - at - len(index.Value)
		full := fullMap{index.State, index.Hash, t.scope.Now / 1000}
		if latest == 0 || c.full == full && c.left+grows > functions.MaxMapIndex {
			return errMapKeys
		}
		if err := t.renewIndex(index, latest, t.scope.Now); err != nil {
			return err
		}
		c.full, c.left = full, len(index.Value)
		if !fits() {
			return errMapKeys
		}
	}
	index.Value = (*memory)[at:]
	if index.Present = len(index.Value) > 0; !index.Present {
		index.Expires = 0
	}
	return nil
}

// appendIndex appends the list of a map's keys with those that come, and without those that go: both are in order.
func appendIndex(b, index []byte, moved []statestore.Entry) []byte {
	key, rest, more := functions.NextPart(index)
	for i := range moved {
		_, name, _ := functions.SplitMapEntry(moved[i].Key)
		for more && bytes.Compare(key, name) < 0 {
			b = functions.AppendPart(b, key)
			key, rest, more = functions.NextPart(rest)
		}
		if more && bytes.Equal(key, name) {
			key, rest, more = functions.NextPart(rest)
		}
		if moved[i].Present {
			b = functions.AppendPart(b, name)
		}
	}
	if more {
		b = append(functions.AppendPart(b, key), rest...)
	}
	return b
}

// mapEntries are the entries of an address's map or list that are there, in order.
func (t *task) mapEntries(address []byte, m plan.Collection) ([]statestore.Entry, error) {
	hash := functions.Hash(address)
	group := functions.GroupOf(hash, t.scope.Groups)
	index := []statestore.Entry{{Group: group, State: m.State, Hash: hash, Key: address}}
	if err := t.state.Read(t.scope.Now, index); err != nil {
		return nil, err
	}
	var entries []statestore.Entry
	add := func(key []byte) {
		name := functions.AppendMapEntry(nil, address, key)
		entries = append(entries, statestore.Entry{Group: group, State: m.State | functions.MapEntries, Hash: functions.Hash(name), Key: name})
	}
	if m.List {
		first, length := functions.ParseSpan(index[0].Value)
		for n := range length {
			key := functions.MapNumber(first + n)
			add(key[:])
		}
	} else {
		for key, rest, more := functions.NextPart(index[0].Value); more; key, rest, more = functions.NextPart(rest) {
			add(key)
		}
	}
	err := t.state.Read(t.scope.Now, entries)
	return slices.DeleteFunc(entries, func(e statestore.Entry) bool { return !e.Present }), err
}

// clearMap returns what is to be written so that an address's map or list has no entry.
func (t *task) clearMap(address []byte, m plan.Collection) ([]statestore.Entry, error) {
	entries, err := t.mapEntries(address, m)
	if err != nil || len(entries) == 0 {
		return nil, err
	}
	for i := range entries {
		entries[i].Present, entries[i].Value = false, nil
	}
	return append(entries, statestore.Entry{Group: entries[0].Group, State: m.State, Hash: functions.Hash(address), Key: address}), nil
}
