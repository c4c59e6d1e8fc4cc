package wasm

import "slices"

// Standard Go keeps addresses in 64-bit locals, and narrows one with i32.wrap_i64 for each access.
// wazero treats every result as a new address, and repeats its bounds check. So the first result is
// cached in a local, and reused wherever it is valid on all paths (available expressions: Cocke,
// 1970). This saves 10% on a batch of the SDK's counter; see docs/decisions/057.

// maxNarrowed limits the cached locals per function to the number of Go's registers.
const maxNarrowed = 16

// narrowedSet is a bit set of indices in plan.narrowed.
type narrowedSet uint16

const allNarrowed = ^narrowedSet(0)

func (w *planner) narrow(at int) {
	if !w.last[1].leavesLocal() {
		return
	}
	kind, place := editNarrow, slices.Index(w.narrowed, w.last[1].arg)
	switch {
	case place < 0 && len(w.narrowed) == maxNarrowed:
		return
	case place < 0: // keep the first wrap, so that validation still refuses a local of the wrong type
		place, w.narrowed = len(w.narrowed), append(w.narrowed, w.last[1].arg)
	case w.fresh&(1<<place) != 0:
		kind = editNarrowed
	}
	w.fresh |= 1 << place
	w.edits = append(w.edits, edit{at: int32(at), drop: 1, kind: kind, arg: uint32(place)})
}

// overwrite invalidates the cached value of a local that is assigned.
func (w *planner) overwrite(local uint32) {
	if place := slices.Index(w.narrowed, local); place >= 0 {
		w.fresh &^= 1 << place
	}
}
