package wasm

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
)

// operator is an instruction with its immediates and its type.
type operator struct {
	code   []byte
	params []byte
	result byte
}

// accessOf has the load and the store of each type, with their alignment.
var accessOf = map[byte][2]string{
	typeI32: {"\x28\x00", "\x36\x00"}, typeI64: {"\x29\x00", "\x37\x00"}, typeF32: {"\x2a\x00", "\x38\x00"},
	typeF64: {"\x2b\x00", "\x39\x00"}, typeV128: {"\xfd\x00\x00", "\xfd\x0b\x00"},
}

// pressureBytes is the size of a function's input, and of its output, which follows.
const pressureBytes = 2048

// body returns a function that applies the operator while so many integers, and as many vectors,
// are in use. The result is needed last, which makes it the first choice for a spill.
func (o operator) body(live int) []byte {
	values := slices.Concat(o.params, bytes.Repeat([]byte{typeI64, typeV128}, live), []byte{o.result})
	last := uint64(len(values) - 1)
	b := appendUint(nil, last+1)
	for _, t := range values {
		b = append(b, 1, t)
	}
	for k, t := range values[:last] {
		b = appendUint(append(append(b, opI32Const, 0), accessOf[t][0]...), uint64(k*vectorBytes))
		b = appendIndexed(b, opLocalSet, uint64(k))
	}
	for k := range o.params {
		b = append(b, opLocalGet, byte(k))
	}
	b = appendIndexed(append(b, o.code...), opLocalSet, last)
	for k, t := range values {
		b = appendIndexed(append(b, opI32Const, 0), opLocalGet, uint64(k))
		b = appendUint(append(b, accessOf[t][1]...), uint64(pressureBytes+k*vectorBytes))
	}
	return append(b, opEnd)
}

// moduleOfBodies exports each function under its index.
func moduleOfBodies(bodies ...[]byte) []byte {
	code := appendUint(nil, uint64(len(bodies)))
	var exports []export
	for k, b := range bodies {
		code = appendName(code, string(b))
		exports = append(exports, export{fmt.Sprint(k), kindFunc, uint32(k)})
	}
	out := appendSection(slices.Clone(header), secType, []byte{1, 0x60, 0, 0})
	out = appendSection(out, secFunction, appendIndices(nil, make([]uint32, len(bodies))))
	out = appendSection(out, secMemory, []byte{1, 0, 1})
	return appendSection(appendSection(out, secExport, appendExports(nil, exports)), secCode, code)
}

// allOperators returns the numeric and vector instructions, with the types that pass validation.
var allOperators = sync.OnceValue(func() (all []operator) {
	codes := [][]byte{{opSelect}}
	for op := byte(opI32Eqz); op <= 0xC4; op++ {
		codes = append(codes, []byte{op})
	}
	for op := range byte(miscMemoryInit) {
		codes = append(codes, []byte{opMisc, op})
	}
	for op := uint64(simdConst + 1); op < 256; op++ {
		code := appendIndexed(nil, opSIMD, op)
		switch {
		case op == 13: // shuffle
			code = append(code, 31, 2, 17, 4, 9, 0, 25, 7, 8, 30, 10, 3, 12, 19, 14, 1)
		case op >= 21 && op <= 34: // a lane
			code = append(code, 1)
		case op >= 84 && op <= 93: // loads and stores
			continue
		}
		codes = append(codes, code)
	}
	types := []byte{typeI32, typeI64, typeF32, typeF64, typeV128}
	lists := [][]byte{{typeV128, typeV128, typeV128}}
	for _, t := range types {
		lists = append(lists, []byte{t}, []byte{t, t, typeI32}, []byte{t, t})
		if t != typeV128 {
			lists = append(lists, []byte{typeV128, t})
		}
	}
	for _, code := range codes {
		for _, params := range lists {
			for _, result := range types {
				if o := (operator{code, params, result}); validate(moduleOfBodies(o.body(0))) == nil {
					all = append(all, o)
				}
			}
		}
	}
	return all
})

// The WebAssembly suite has small functions, so it misses faults that need a shortage of registers.
func TestOperatorsWhenRegistersAreScarce(t *testing.T) {
	operators, lives := allOperators(), []int{0, 12, 26, 40}
	if len(operators) < 350 {
		t.Fatalf("found only %d operators", len(operators))
	}
	var bodies [][]byte
	for _, o := range operators {
		for _, live := range lives {
			bodies = append(bodies, o.body(live))
		}
	}
	i, err := startAny(t, moduleOfBodies(bodies...), *specUntrusted, maxMemory)
	noError(t, err)
	r := rand.New(rand.NewPCG(1, 1))
	memory, _ := i.memory.Read(0, 2*pressureBytes)
operators:
	for n, o := range operators {
		for round := range 40 {
			for at := 0; at < pressureBytes; at += 8 {
				// Besides random bits, these are floats that convert to integers, and zeros.
				x := math.Ldexp(1+r.Float64(), []int{3, 20, 31, 63}[r.IntN(4)])
				le.PutUint64(memory[at:], []uint64{r.Uint64(), r.Uint64() >> r.IntN(90), math.Float64bits(x), uint64(math.Float32bits(float32(x)))}[round%4])
			}
			var want string
			for k, live := range lives {
				out, kept := memory[pressureBytes:], len(o.params)+2*live
				copy(out, memory[:kept*vectorBytes])
				clear(out[kept*vectorBytes:])
				_, err := callAny(i, fmt.Sprint(n*len(lives)+k))
				got := fmt.Sprintf("%x, trap: %v", out[kept*vectorBytes:][:vectorBytes], err != nil)
				if live == 0 {
					want = got
				}
				if intact := bytes.HasPrefix(out, memory[:kept*vectorBytes]); got != want || !intact {
					t.Errorf("instruction %x (%x) with %d values in use (intact: %v): got %s; want %s", o.code, o.params, live, intact, got, want)
					continue operators
				}
			}
		}
	}
}
