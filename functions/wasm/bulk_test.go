package wasm

import (
	"bytes"
	"testing"
)

func TestBulkHelpersBehaveAsTheInstructions(t *testing.T) {
	const arguments, window = 8192, 4096
	for _, op := range []string{memoryCopy, memoryFill} {
		var code []byte
		for n := range int64(3) {
			code = append(append(code, constants(arguments+4*n)...), opI32Load, 0, 0)
		}
		module := programModule([][]byte{append(append(code, op...), opI32Const, 0, opEnd)})
		run := func(i *Instance, target, operand, count int) error {
			for n, v := range []int{target, operand, count} {
				i.memory.WriteUint32Le(uint32(arguments+4*n), uint32(v))
			}
			_, err := i.Call(make([]byte, 8))
			return err
		}
		i := newMetered(t, module, pieceCost)
		memory, _ := i.memory.Read(0, memoryEnd)
		want := make([]byte, memoryEnd)
		for count := range maxHelperFill + 3 {
			for _, c := range []struct{ target, source, fill int }{{0, 1, 0}, {17, 0, 0}, {3, 2000, 7}} {
				for at := memoryEnd - window; at < memoryEnd; at++ {
					memory[at], want[at] = byte(1+at%251), byte(1+at%251)
				}
				target, operand := memoryEnd-count-c.target, memoryEnd-count-c.source
				if copy(want[target:], want[operand:][:count]); op == memoryFill {
					operand = c.fill
					copy(want[target:], bytes.Repeat([]byte{byte(operand)}, count))
				}
				if err := run(i, target, operand, count); err != nil || !bytes.Equal(memory[memoryEnd-window:], want[memoryEnd-window:]) {
					t.Fatalf("%x of %d bytes, %+v: wrong memory, or error %v", op, count, c, err)
				}
			}
		}
		for _, count := range []int{0, 3, 100, 2000} {
			for _, target := range []int{memoryEnd - count + 1, -1} {
				if run(newMetered(t, module, pieceCost), target, 0, count) == nil {
					t.Errorf("%x of %d bytes at %d: no trap", op, count, target)
				}
			}
		}
	}
}
