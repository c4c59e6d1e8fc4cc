package wasm

import (
	"slices"
	"testing"
)

func constants(values ...int64) (code []byte) {
	for _, v := range values {
		code = appendSigned(append(code, opI32Const), v)
	}
	return code
}

// copyProgram writes a pattern to the last 128 bytes of memory, runs code, and hashes those bytes.
func copyProgram(code []byte) []byte {
	const opI32Mul = 0x6C
	var before, after []byte
	for at := int64(memoryEnd - 128); at < memoryEnd; at += 4 {
		before = slices.Concat(before, constants(at, 0x01020305*(1+at%128/4)), []byte{opI32Store, 0, 0})
		after = slices.Concat(after, constants(16777619), []byte{opI32Mul}, constants(at), []byte{opI32Load, 0, 0, opI32Add})
	}
	return programModule([][]byte{slices.Concat(before, code, constants(0), after, []byte{opEnd})})
}

func TestShortCopiesBehaveAsTheBulkInstructions(t *testing.T) {
	for _, size := range []int64{8, 13, 48, maxShortCopy} {
		last := memoryEnd - size
		for _, c := range []struct {
			op              string
			target, operand int64
			replaced, traps bool
		}{
			{memoryCopy, last, last - 3, true, false},
			{memoryCopy, last - 9, last, true, false},
			{memoryFill, last - 1, 0, true, false},
			{memoryFill, last, 7, false, false},
			{memoryCopy, last + 1, last, true, true},
			{memoryCopy, last, last + 1, true, true},
			{memoryFill, -4, 0, true, true},
		} {
			b := copyProgram(append(constants(c.target, c.operand, size), c.op...))
			if replaced := !lastPlan(t, b).bulk; replaced != c.replaced {
				t.Errorf("%d bytes, %+v: replaced is %v", size, c, replaced)
			}
			if !c.traps {
				newTwins(t, b).compare(t, make([]byte, 8))
			} else if _, err := newMetered(t, b, pieceCost).Call(make([]byte, 8)); err == nil {
				t.Errorf("%d bytes, %+v: no trap", size, c)
			}
		}
	}
}
