package statequery

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// pageBytes bounds the state scanned for one page, so a page for a rare prefix may be short.
const pageBytes = 64 << 20

// KeyReader lists the keys of one function.
type KeyReader struct {
	KeyRange
	snapshot *Snapshot
	function functions.TypeName
	specs    []functions.StateSpec
	columns  map[uint16]int // index in specs by state ID
	first    functions.KeyGroup

	remotePrefix string // starts the stored keys of a remote function, and is not shown
}

// Keys returns a reader for the keys in r of a function with the given states.
func (c *Snapshot) Keys(function functions.TypeName, specs []functions.StateSpec, r KeyRange) *KeyReader {
	k := &KeyReader{KeyRange: r, snapshot: c, function: function, specs: specs, columns: c.columns(function, specs)}
	if r.After != "" {
		k.first = functions.GroupOf(functions.Hash([]byte(r.After)), c.Manifest.KeyGroups)
	}
	return k
}

// Page returns up to Limit keys.
func (k *KeyReader) Page(ctx context.Context) (KeyPage, error) {
	page := KeyPage{Function: k.function.String(), Checkpoint: k.snapshot.Manifest.Number, Age: AgeMillis(k.snapshot.Manifest.Time), Keys: []KeyView{}}
	looked := 0
	err := k.each(ctx, func(block []byte) (bool, error) {
		found, last, err := k.in(block)
		for _, v := range found {
			if page.More = len(page.Keys) == k.Limit; page.More {
				return false, err
			}
			page.Keys, page.Last = append(page.Keys, v), v.Key
		}
		if looked += len(block); looked > pageBytes && last != "" {
			page.More, page.Last = true, last
		}
		return !page.More, err
	})
	return page, err
}

// All calls yield with each key until it returns false. It ignores Limit.
func (k *KeyReader) All(ctx context.Context, yield func(KeyView) bool) error {
	return k.each(ctx, func(block []byte) (bool, error) {
		found, _, err := k.in(block)
		for _, v := range found {
			if !yield(v) {
				return false, err
			}
		}
		return err == nil, err
	})
}

// each reads the blocks that may have wanted keys, until yield returns false.
func (k *KeyReader) each(ctx context.Context, yield func(block []byte) (more bool, err error)) error {
	return k.snapshot.scan(ctx, k.first, functions.KeyGroup(k.snapshot.Manifest.KeyGroups), nil, yield)
}

// keyRow is one state of a key.
type keyRow struct {
	key    string
	column int
	value  []byte
}

// rows returns the selected states of a block, and the block's last key of any function. It adds
// the entries of collections and windows to maps.
func (k *KeyReader) rows(block []byte, maps mapRows) (rows []keyRow, last string, err error) {
	prefix := []byte(k.Prefix)
	for e, err := range statestore.Entries(block) {
		if err != nil {
			return nil, "", err
		}
		if int(e.State) >= len(k.snapshot.Dictionary.States) {
			id := e.State &^ functions.MapEntries
			column, wanted := k.columns[id]
			if !wanted || !k.Values && !k.foundByEntries(column) {
				continue
			}
			if !k.Values { // only its existence matters
				e.Value = nil
			}
			_, seen := maps[mapRow{id, string(addressOf(&e))}]
			if !maps.add(&e) || seen || k.specs[column].Windows == nil {
				continue
			}
			e.State, e.Key, e.Value = id, addressOf(&e), nil // windows have no key list, so the first pane stands for it
		}
		key, own := bytes.CutPrefix(e.Key, []byte(k.remotePrefix))
		if own && string(key) > last {
			last = string(key)
		}
		column, wanted := k.columns[e.State]
		if !wanted || !bytes.HasPrefix(e.Key, prefix) || k.After != "" && e.Group == k.first && string(e.Key) <= k.After {
			continue
		}
		r := keyRow{key: string(key), column: column}
		if k.Values {
			r.value = bytes.Clone(e.Value)
		}
		rows = append(rows, r)
	}
	return rows, last, nil
}

// foundByEntries reports whether only its entries show that a state is present.
func (k *KeyReader) foundByEntries(column int) bool {
	spec := &k.specs[column]
	return IsCollection(spec.Type) && spec.Expires != nil || spec.Windows != nil
}

// in returns the selected keys of a block in order, and the block's last key of any function.
func (k *KeyReader) in(block []byte) (found []KeyView, last string, err error) {
	maps := mapRows{}
	rows, last, err := k.rows(block, maps)
	if err != nil {
		return nil, "", err
	}
	slices.SortFunc(rows, func(a, b keyRow) int { return strings.Compare(a.key, b.key) })
	for _, r := range rows {
		spec := &k.specs[r.column]
		if IsCollection(spec.Type) && k.Values || k.foundByEntries(r.column) {
			id, _ := k.snapshot.Dictionary.StateID(k.function, spec.Name)
			entries, there := maps[mapRow{id, r.key}]
			if !there {
				continue
			}
			r.value = entries
		}
		if n := len(found); n == 0 || found[n-1].Key != r.key {
			found = append(found, keyView(r.key))
		}
		if !k.Values {
			continue
		}
		v := &found[len(found)-1]
		if k.remotePrefix != "" {
			v.States = readableRemote(r.value)
			continue
		}
		if v.States == nil {
			v.States = map[string]any{}
		}
		v.States[spec.Name] = Value(*spec, true, r.value).Value
	}
	return found, last, nil
}

// columns maps the IDs of a function's unshared states to indexes in specs.
func (c *Snapshot) columns(function functions.TypeName, specs []functions.StateSpec) map[uint16]int {
	at := map[uint16]int{}
	for i, s := range specs {
		if id, known := c.Dictionary.StateID(function, s.Name); known && !s.Shared() {
			at[id] = i
		}
	}
	return at
}

// KeysWith calls yield, once per key group, with the keys that have a value in any of the states.
func (c *Snapshot) KeysWith(ctx context.Context, function functions.TypeName, states []string, yield func(keys [][]byte)) error {
	ids := map[uint16]bool{}
	for _, state := range states {
		if id, known := c.Dictionary.StateID(function, state); known {
			ids[id] = true
		}
	}
	wanted := func(e *statestore.Entry) bool { return ids[e.State] }
	return c.scan(ctx, 0, functions.KeyGroup(c.Manifest.KeyGroups), wanted, func(block []byte) (more bool, err error) {
		seen := map[string]bool{} // a key may have several such states
		var keys [][]byte
		for e, err := range statestore.Entries(block) {
			if err != nil {
				return false, err
			}
			if !seen[string(e.Key)] {
				seen[string(e.Key)] = true
				keys = append(keys, slices.Clone(e.Key))
			}
		}
		yield(keys)
		return true, nil
	})
}
