package wasm

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/tetratelabs/wazero"
)

// A compiler fuses an instruction with those that produce its operands, which the WebAssembly suite
// hardly tests. These tests compare small expressions with wazero's interpreter.

var edgeValues = []int64{0, 0, 0, 1, -1, 2, 3, 8, 31, 32, 63, 64, 255, 4095, 4096, -4096, math.MaxInt32, math.MinInt32, math.MaxUint32, 1 << 32, math.MinInt64}

func constantOf(typ byte, v int64) []byte {
	if typ == typeI32 {
		return appendSigned([]byte{opI32Const}, int64(int32(v)))
	}
	return appendSigned([]byte{opI64Const}, v)
}

// localOf returns one of three locals of a type: two hold inputs, and the last is never set.
func localOf(typ byte, n int) []byte { return []byte{opLocalGet, 3*(typeI32-typ) + byte(n)} }

// inputBytes is the size of the inputs at the start of the memory. The result follows.
const inputBytes = 64

// bodyOf returns a function that stores the value of an expression.
func bodyOf(typ byte, expression []byte) []byte {
	b := []byte{4, 3, typeI32, 3, typeI64, 3, typeF32, 3, typeF64}
	for k := range byte(8) {
		b = append(append(append(b, opI32Const, 0), accessOf[typeI32-k/2][0]...), 8*k, opLocalSet, k/2*3+k%2)
	}
	return slices.Concat(b, []byte{opI32Const, 0}, expression, []byte(accessOf[typ][1]), []byte{inputBytes, opEnd})
}

// choices returns the ways to choose between two expressions by a condition.
func choices(typ byte, condition, a, b []byte) [][]byte {
	return [][]byte{
		slices.Concat(a, b, condition, []byte{opSelect}),
		slices.Concat(condition, []byte{opIf, typ}, a, []byte{opElse}, b, []byte{opEnd}),
		slices.Concat([]byte{opBlock, typ}, a, condition, []byte{opBrIf, 0, opDrop}, b, []byte{opEnd}),
	}
}

func compareWithInterpreter(t *testing.T, typ byte, expressions [][]byte) {
	var bodies [][]byte
	for _, e := range expressions {
		bodies = append(bodies, bodyOf(typ, e))
	}
	module := moduleOfBodies(bodies...)
	rt := wazero.NewRuntimeWithConfig(unbounded, runtimeConfig(wazero.NewRuntimeConfigInterpreter()))
	defer rt.Close(unbounded)
	reference, err := rt.Instantiate(unbounded, module)
	noError(t, err)
	i, err := startAny(t, module, *specUntrusted, maxMemory)
	noError(t, err)
	got, _ := i.memory.Read(0, inputBytes+vectorBytes)
	want, _ := reference.Memory().Read(0, inputBytes+vectorBytes)
	r := rand.New(rand.NewPCG(1, 1))
	for n, e := range expressions {
		compiled, interpreted := i.guest.ExportedFunction(fmt.Sprint(n)), reference.ExportedFunction(fmt.Sprint(n))
		for range 24 {
			for at := 0; at < len(want); at += 8 {
				le.PutUint64(want[at:], []uint64{r.Uint64(), uint64(edgeValues[r.IntN(len(edgeValues))])}[r.IntN(2)])
			}
			copy(got, want)
			i.begin()
			gotErr, wantErr := compiled.CallWithStack(i.ctx, nil), interpreted.CallWithStack(unbounded, nil)
			if !slices.Equal(got, want) || (gotErr == nil) != (wantErr == nil) {
				t.Errorf("% x: got %x (%.40v), want %x (%.40v), for %x", e, got[inputBytes:], gotErr, want[inputBytes:], wantErr, want[:inputBytes])
				break
			}
		}
	}
}

func TestExpressionsThatCompareMaskedValues(t *testing.T) {
	var all [][]byte
	for _, c := range []struct{ typ, and, first, last byte }{{typeI32, opI32And, opI32Ne - 1, opI32GeU}, {typeI64, opI64And, opI64Ne - 1, opI64GeU}} {
		direct, kept := slices.Concat(localOf(c.typ, 0), localOf(c.typ, 1), []byte{c.and}), localOf(c.typ, 0)
		for op := c.first; op <= c.last; op++ {
			for _, zero := range [][]byte{constantOf(c.typ, 0), localOf(c.typ, 2)} {
				for _, operands := range [][]byte{
					slices.Concat(zero, direct), slices.Concat(direct, zero), slices.Concat(direct, []byte{opLocalSet, kept[1]}, zero, kept),
				} {
					all = append(all, choices(typeI32, append(operands, op), constantOf(typeI32, 7), constantOf(typeI32, 9))...)
				}
			}
		}
	}
	compareWithInterpreter(t, typeI32, all)
}

// An instruction that takes an i32 must ignore what a signed load leaves in the rest of its register.
func TestExpressionsOfSignedLoads(t *testing.T) {
	load, byResult := []byte{opI32Const, 0, 0x2C, 0, 0}, map[byte][][]byte{}
	for _, o := range allOperators() {
		var e []byte
		for _, param := range o.params {
			if param == typeI32 {
				e = append(e, load...)
			} else {
				e = append(append(append(e, opI32Const, 0), accessOf[param][0]...), 8)
			}
		}
		if slices.Contains(o.params, typeI32) {
			byResult[o.result] = append(byResult[o.result], append(e, o.code...))
		}
	}
	for typ, all := range byResult {
		compareWithInterpreter(t, typ, all)
	}
}

// expressionMaker generates integer expressions. Floats are only inputs, because the bits of a
// computed NaN are not specified.
type expressionMaker struct {
	*rand.Rand
	operators map[byte][]operator // by result
}

func newExpressionMaker(seed int) expressionMaker {
	operators := map[byte][]operator{}
	for _, o := range allOperators() {
		if o.code[0] != opSIMD {
			operators[o.result] = append(operators[o.result], o)
		}
	}
	return expressionMaker{rand.New(rand.NewPCG(uint64(seed), 1)), operators}
}

var loadsOf = map[byte][]byte{typeI32: {opI32Load, 0x2C, 0x2D, 0x2E, 0x2F}, typeI64: {opI64Load, 0x30, 0x31, 0x32, 0x33, 0x34, 0x35}}

func (m expressionMaker) make(typ byte, depth int) (code []byte) {
	loads, kind := loadsOf[typ], m.IntN(12)
	switch {
	case loads == nil, depth <= 0 && kind < 5:
		return localOf(typ, m.IntN(5)/2)
	case depth <= 0 && kind < 10:
		return constantOf(typ, edgeValues[m.IntN(len(edgeValues))])
	case depth <= 0:
		return []byte{opI32Const, byte(m.IntN(32)), loads[m.IntN(len(loads))], 0, byte(m.IntN(32))}
	case kind == 0:
		return append(m.make(typeI32, depth-1), loads[m.IntN(len(loads))], 0, byte(m.IntN(32)))
	case kind == 1:
		return append(m.make(typ, depth), opLocalTee, localOf(typ, m.IntN(2))[1])
	case kind < 5:
		return choices(typ, m.make(typeI32, depth-1), m.make(typ, depth-2), m.make(typ, 0))[m.IntN(3)]
	}
	o := m.operators[typ][m.IntN(len(m.operators[typ]))]
	for _, param := range o.params {
		code = append(code, m.make(param, (depth-1)*min(m.IntN(3), 1))...)
	}
	return append(code, o.code...)
}

var expressionRounds = flag.Int("expressions", 2, "thousands of random expressions")

func TestExpressionsAtRandom(t *testing.T) {
	for seed := range *expressionRounds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m, typ := newExpressionMaker(seed), byte(typeI32-seed%2)
			all := make([][]byte, 1000)
			for k := range all {
				all[k] = m.make(typ, 2+k%4)
			}
			compareWithInterpreter(t, typ, all)
		})
	}
}
