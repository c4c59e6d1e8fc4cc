package wasm

import "slices"

// The standard Go toolchain has addresses in locals of 64 bits, and narrows one for each access: local.get or tee, i32.wrap_i64. To wazero every
// such result is another address, whose bounds it checks anew. So the first is kept in a local of its own, and taken from there wherever
// it is still the same on every way (available expressions: Cocke, 1970). A batch of the SDK's counter pays for it, which takes a
// tenth less: docs/decisions/057.

// maxNarrowed is how many locals of a function are kept so: Go has as many registers.
const maxNarrowed = 16

// narrowedSet is a set of them, by their places in plan.narrowed.
type narrowedSet uint16

const allNarrowed = ^narrowedSet(0)

// narrow plans an i32.wrap_i64.
func (w *planner) narrow(at int) {
	if !w.last[1].leavesLocal() {
		return
	}
	kind, place := editNarrow, slices.Index(w.narrowed, w.last[1].arg)
	switch {
	case place < 0 && len(w.narrowed) == maxNarrowed:
		return
	case place < 0: // narrowed for real, so that a local of another type is refused as before
		place, w.narrowed = len(w.narrowed), append(w.narrowed, w.last[1].arg)
	case w.fresh&(1<<place) != 0:
		kind = editNarrowed
	}
	w.fresh |= 1 << place
	w.edits = append(w.edits, edit{at: int32(at), drop: 1, kind: kind, arg: uint32(place)})
}

// overwrite notes that a local gets another value.
func (w *planner) overwrite(local uint32) {
	if place := slices.Index(w.narrowed, local); place >= 0 {
		w.fresh &^= 1 << place
	}
}
