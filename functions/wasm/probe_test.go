package wasm

import (
	"slices"
	"testing"
)

// nearEnd points local 2 that many bytes before the end of the memory.
func nearEnd(bytes int64) []byte {
	return append(appendSigned([]byte{opI32Const}, memoryEnd-bytes), opLocalSet, 2)
}

func loadAt(offset byte) []byte { return []byte{opLocalGet, 2, opI32Load, 0, offset, opDrop} }

// Each case has a low access and a high one. The high one would be out of bounds, except that
// something in between skips or changes it.
func TestAProbeReadsNoFurtherThanTheGuestWill(t *testing.T) {
	for name, c := range map[string]struct {
		between []byte
		high    byte
		want    []uint64
	}{
		"nothing":             {nil, 12, []uint64{16}},
		"arithmetic":          {[]byte{opLocalGet, 0, opLocalGet, 1, opI32Add, opLocalSet, 1}, 12, []uint64{16}},
		"a higher one":        {loadAt(12), 4, []uint64{16}},
		"a branch":            {[]byte{opLocalGet, 2, opBrIf, 0}, 100, nil},
		"a return":            {[]byte{opLocalGet, 2, opReturn}, 100, nil},
		"another value":       {nearEnd(104), 100, nil},
		"a memory that grows": {[]byte{opI32Const, 1, opMemoryGrow, 0, opDrop}, 100, nil},
		"a call":              {[]byte{opI32Const, 0, opI32Const, 0, opCall, firstProgram, opDrop}, 100, nil},
	} {
		t.Run(name, func(t *testing.T) {
			grows := []byte{opI32Const, 1, opMemoryGrow, 0, opEnd}
			code := slices.Concat(nearEnd(16), []byte{opBlock, blockEmpty}, loadAt(0), c.between, loadAt(c.high), []byte{opEnd, opLocalGet, 2, opEnd})
			b := programModule([][]byte{grows, code})
			var got []uint64
			for _, p := range lastPlan(t, b).probes {
				if p.end > p.first {
					got = append(got, p.end)
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("probes end at %v, want %v", got, c.want)
			}
			newTwins(t, b).compare(t, make([]byte, 8))
		})
	}
}

func TestAnAccessBehindAProbeStillTraps(t *testing.T) {
	b := programModule([][]byte{slices.Concat(nearEnd(16), loadAt(0), loadAt(13), []byte{opLocalGet, 2, opEnd})})
	if out, err := newMetered(t, b, pieceCost).Call(make([]byte, 8)); err == nil {
		t.Errorf("a load of the byte behind the memory answers %x", out)
	}
}

// The test finds operands for which each instruction has the table's stack effect. It also runs
// each load and store on the last byte of memory, and on the byte after it.
func TestEffectsAreThoseThatWazeroKnows(t *testing.T) {
	constants := [][]byte{{opI32Const, 0}, {opI64Const, 0}, {opF32Const, 0, 0, 0, 0}, {opF64Const, 0, 0, 0, 0, 0, 0, 0, 0}}
	follows := map[immediate][]byte{immIndex: {0}, immPair: {0, 0}, immTypes: {1, typeI32}, imm32: {0}, imm64: {0}, immF32: make([]byte, 4), immF64: make([]byte, 8)}
	for op, e := range effects {
		if !e.known {
			continue
		}
		found := slices.ContainsFunc(constants, func(operand []byte) bool {
			module := func(room uint8) []byte {
				code, operands := nearEnd(int64(room)), int(e.pops)
				if e.bytes > 0 {
					code, operands = append(code, opLocalGet, 2), operands-1
				}
				code = slices.Concat(code, slices.Repeat(operand, operands), []byte{byte(op)}, follows[immediates[op]])
				if e.pushes {
					code = append(code, opDrop)
				}
				return programModule([][]byte{append(code, opLocalGet, 2, opEnd)})
			}
			runs := func(room uint8) bool {
				_, ok := newStock(t, module(room)).call(make([]byte, 8))
				return ok
			}
			return validate(module(0)) == nil && (e.bytes == 0 || runs(e.bytes) && !runs(e.bytes-1))
		})
		if !found {
			t.Errorf("%s does not do %+v", hex(byte(op)), e)
		}
	}
}
