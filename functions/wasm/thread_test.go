package wasm

import (
	"slices"
	"testing"
)

// The cases are the patterns of thread.go and narrow.go, and near misses that differ in one detail.
func TestShortCutsAreTakenWhereTheyChangeNothing(t *testing.T) {
	note := []byte{opLocalGet, 2, opI32Const, 3, 0x6C, opI32Const, 1, opI32Add, opLocalSet, 2} // i32.mul
	loop, blocks := []byte{opI32Const, 0, opLocalSet, 1, opLoop, blockEmpty}, []byte{opBlock, blockEmpty, opBlock, blockEmpty, opBlock, blockEmpty}
	pc, table := []byte{opLocalGet, 1}, []byte{opBrTable, 2, 0, 1, 2, opEnd}
	rest := slices.Concat([]byte{opI32Const, 2, opLocalSet, 1, opBr, 2, opEnd}, note, []byte{opEnd, opEnd})
	add := []byte{opLocalGet, 2, opLocalGet, 3, opI32WrapI64, opI32Add, opLocalSet, 2}
	change := []byte{opLocalGet, 2, opI32Const, 7, opI32Add, opI64ExtendU, opLocalSet, 3}
	for name, c := range map[string]struct {
		code []byte
		want []editKind
	}{
		"a jump ahead":                 {slices.Concat(loop, blocks, pc, table, rest), []editKind{editEntry, editBranch}},
		"work at the head of the loop": {slices.Concat(loop, note, blocks, pc, table, rest), nil},
		"work among the blocks":        {slices.Concat(loop, blocks, note, pc, table, rest), nil},
		// 0x76 is i32.shr_u.
		"a table of something else":   {slices.Concat(loop, blocks, pc, []byte{opI32Const, 1, 0x76}, table[:3], []byte{2, 2, opEnd}, rest), nil},
		"an address that stays":       {slices.Concat(change, add, add), []editKind{editNarrow, editNarrowed}},
		"one that changes":            {slices.Concat(add, change, add), []editKind{editNarrow, editNarrow}},
		"one that is set on its way":  {slices.Concat([]byte{opI64Const, 5, opLocalTee, 3, opI32WrapI64, opDrop}, add), []editKind{editNarrow, editNarrowed}},
		"one that changes in one arm": {slices.Concat(add, []byte{opLocalGet, 0, opIf, blockEmpty}, change, []byte{opEnd}, add), []editKind{editNarrow, editNarrow}},
		"one that changes in another round": {
			slices.Concat(add, []byte{opLoop, blockEmpty}, add, change, []byte{opLocalGet, 0, opI32Const, 0, opLocalSet, 0, opBrIf, 0, opEnd}),
			[]editKind{editNarrow, editNarrow},
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := programModule([][]byte{slices.Concat(c.code, []byte{opLocalGet, 2, opEnd})})
			if got := shortCuts(t, b); !slices.Equal(got, c.want) {
				t.Errorf("short cuts are %v, want %v", got, c.want)
			}
			w := newTwins(t, b)
			for _, first := range []byte{0, 1} {
				w.compare(t, []byte{first, 0, 0, 0, 0, 0, 0, 0})
			}
		})
	}
}

// lastPlan is that of the last function of a module.
func lastPlan(t *testing.T, b []byte) plan {
	t.Helper()
	m, refusal := decode(b)
	if refusal != nil {
		t.Fatal(refusal)
	}
	p, refusal := m.planFunction(len(m.bodies)-1, pieceCost)
	if refusal != nil {
		t.Fatal(refusal)
	}
	return p
}

// shortCuts are those in the last function of a module.
func shortCuts(t *testing.T, b []byte) (kinds []editKind) {
	t.Helper()
	for _, e := range lastPlan(t, b).edits {
		if slices.Contains([]editKind{editBranch, editEntry, editNarrow, editNarrowed}, e.kind) {
			kinds = append(kinds, e.kind)
		}
	}
	return kinds
}
