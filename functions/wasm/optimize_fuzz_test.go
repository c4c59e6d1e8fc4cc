package wasm

import "testing"

// goShaped has a frame, a loop and a resumable call, as the Go compiler writes them.
const goShaped = "\x23\x00\x21\x01\x02\x40\x03\x40\x02\x40\x02\x40\x02\x40\x20\x00\x0e\x02\x00\x01\x02\x0b" +
	"\x20\x01\x41\x10\x6b\x22\x01\x24\x00\x20\x01\x41\x00\x41\x10\xfc\x0b\x00\x0b" + // block 0
	// Block 1.
	"\x20\x01\x41\x08\x6b\x22\x01\x24\x00\x20\x01\x42\x02\x37\x03\x00\x41\x00\x10\x00\x23\x00\x21\x01\x0d\x02\x0b" +
	"\x20\x01\x29\x03\x08\x50\xad\x22\x02\x50\x04\x40\x41\x01\x21\x00\x0c\x01\x0b" + // block 2
	"\x20\x01\x41\x18\x6a\x22\x01\x24\x00\x41\x00\x0f\x0b\x00\x0b\x41\x01\x0b"

// Any module can claim to be from the Go compiler.
func FuzzOptimize(f *testing.F) {
	f.Add([]byte(goShaped))
	f.Fuzz(func(t *testing.T, code []byte) {
		m := &module{
			types: []funcType{{[]byte{typeI32}, []byte{typeI32}}}, funcs: []uint32{0}, start: -1,
			globals: []global{{typeI32, true, []byte{opI32Const, 0, opEnd}}},
			bodies:  []body{{localGroups: 2, locals: []byte{1, typeI32, 1, typeI64}, localCount: 2, code: code}},
			memory:  limitsPair{min: 1}, producers: []byte("\x02Go\x08go1.26.0"),
		}
		plans, refusal := m.plan(pieceCost)
		if refusal == nil {
			m, plans = m.optimize(plans)
		}
		if string(code) != goShaped {
			return // other code only must not crash the optimizer
		}
		if b := m.bodies[0]; b.freeLocals == 0 || b.code[0] != opGlobalGet {
			t.Fatalf("the function was not optimized (%v)", refusal)
		}
		if err := validate(rewrite(m, plans).encode()); err != nil {
			t.Error(err)
		}
	})
}
