package wasm

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// After a call, wazero computes an address again without checking it again. In the largest memory,
// nearly every address is valid, so any bit that it adds to one shows.
func TestExpressionsAsAddressesInTheLargestMemory(t *testing.T) {
	const marker, store8, hugePage = 42, 0x3A, 2 << 20
	m, offsets := newExpressionMaker(1), []uint64{0, 0, 128, math.MaxInt32, 1 << 31}
	bodies := [][]byte{{0, opEnd}}
	for n := 1; n < min(250**expressionRounds, maxExports); n++ {
		address, offset := localOf(typeI32, 0), appendUint(nil, offsets[n%len(offsets)])
		bodies = append(bodies, bodyOf(typeI32, slices.Concat(
			m.make(typeI32, n%3), []byte{opLocalTee, address[1], opI32Load8U, 0}, offset, []byte{opDrop, opCall, 0},
			address, []byte{opI32Const, marker, store8, 0}, offset, address)))
	}
	i, err := startAny(t, moduleOfBodies(bodies...), *specUntrusted, maxMemory)
	noError(t, err)
	noError(t, i.growTo(maxMemory))
	memory, high := i.linear.reserved, 0
	for n := 1; n < len(bodies); n++ {
		for at := 0; at < inputBytes; at += 8 {
			le.PutUint64(memory[at:], m.Uint64())
		}
		if _, err := callAny(i, fmt.Sprint(n)); err != nil {
			continue // TestExpressionsAtRandom compares traps
		}
		at := uint64(le.Uint32(memory[inputBytes:])) + offsets[n%len(offsets)]
		if at < wasmPage {
			continue
		}
		if memory[at] != marker {
			t.Errorf("% x did not write to %#x", bodies[n], at)
		}
		memory[at], high = 0, high+int(at>>31)
		noError(t, unix.Madvise(memory[max(at&^(hugePage-1), hugePage)-hugePage:min(at+hugePage, maxMemory)], unix.MADV_DONTNEED))
	}
	if high < len(bodies)/10 {
		t.Errorf("only %d addresses were above 2 GiB", high)
	}
}
