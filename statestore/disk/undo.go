package disk

import (
	"fmt"

	"github.com/weir-run/weir/statestore"
)

// maxUndoBytes bounds the previous values that one epoch keeps. A larger epoch cannot be undone.
const maxUndoBytes = 128 << 20

// undo holds the values that entries had before the open epoch changed them.
type undo struct {
	groups map[*table]*statestore.BlockWriter
	bytes  int
}

// KeepUndo makes every Seal provide statestore.Sealed.Undo, at the cost of copying each value on its
// first change in an epoch. Call it before the first Write.
func (b *Backend) KeepUndo() { b.undo = &undo{groups: map[*table]*statestore.BlockWriter{}} }

// remember must precede table.put with the same arguments.
func (u *undo) remember(t *table, e *statestore.Entry, p packed) {
	if p == nil || p.has(flagDead) {
		p, _ = t.lookup(t.tag(e.State, e.Key), e.State, e.Key)
	}
	if u.bytes > maxUndoBytes || p != nil && t.recorded(p) {
		return
	}
	before := statestore.Entry{State: e.State, Key: e.Key}
	if p != nil && !p.has(flagAbsent) {
		before = p.entry()
	} else if !e.Present {
		return
	}
	if u.bytes += statestore.EntryBytes(&before); u.bytes > maxUndoBytes {
		u.groups = nil
		return
	}
	w := u.groups[t]
	if w == nil {
		w = statestore.NewBlockWriter(t.group, nil)
		u.groups[t] = w
	}
	w.Add(&before)
}

// blocks returns the first remembered value of each entry. An entry that lost its mark on disk was
// remembered again, with a value of this epoch.
func (u *undo) blocks() (blocks []statestore.Block) {
	type name struct {
		state uint16
		key   string
	}
	for t, all := range u.groups {
		first, seen := statestore.NewBlockWriter(t.group, nil), make(map[name]bool, all.Count())
		for e, err := range statestore.Entries(all.Bytes()) {
			if err != nil {
				panic(fmt.Sprintf("disk: undo of key group %d: %v", t.group, err))
			}
			if n := (name{e.State, string(e.Key)}); !seen[n] {
				seen[n] = true
				first.Add(&e)
			}
		}
		blocks = append(blocks, statestore.Block{Group: t.group, Bytes: first.Bytes()})
	}
	return blocks
}

// sealUndo hands the epoch's previous values to s.
func (b *Backend) sealUndo(s *statestore.Sealed) {
	if b.undo == nil {
		return
	}
	if b.undo.bytes <= maxUndoBytes {
		s.Undo = b.undo.blocks
	}
	b.KeepUndo()
}
