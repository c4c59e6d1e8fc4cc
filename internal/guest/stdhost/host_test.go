package stdhost

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
)

// memoryOf returns a memory that starts with the slice headers of the buffers.
func memoryOf(buffers ...[]byte) []byte {
	memory := make([]byte, len(buffers)*sliceBytes)
	for i, b := range buffers {
		le.PutUint64(memory[i*sliceBytes:], uint64(len(memory)))
		le.PutUint64(memory[i*sliceBytes+8:], uint64(len(b)))
		memory = append(memory, b...)
	}
	return memory
}

func TestBuffersMustBeInMemory(t *testing.T) {
	for _, c := range [][3]uint64{{1, 0, 0}, {1<<32 - 1, 0, 0}, {0, 25, 0}, {0, 1, 24}, {0, 1, 1<<64 - 1}, {0, 1 << 32, 1}} {
		memory := memoryOf(nil)
		le.PutUint64(memory, c[1])
		le.PutUint64(memory[8:], c[2])
		if _, err := new(Host).Call(memory, 10, 0, uint32(c[0]), 1); !errors.Is(err, ErrBounds) {
			t.Errorf("list, address and length %d: got %v", c, err)
		}
	}
}

func TestUnknownOperationIsDeclined(t *testing.T) {
	if result, err := new(Host).Call(nil, uint32(len(operations)), 0, 0, 9); result != Declined || err != nil {
		t.Errorf("got %d, %v", result, err)
	}
}

func TestEndlessProgramsStop(t *testing.T) {
	for kind, runsOut := range map[byte]bool{kindAssert: true, kindCapture: false} { // captures fill the stack first
		header, loop := instruction{4: 1}, instruction{0: kind, 4: 1}
		h := Host{Fuel: 10_000_000}
		result, err := h.Call(memoryOf(nil, slices.Concat(header[:], loop[:]), nil, nil), 0, 0, 0, 4)
		if result != Declined || err != nil || h.Fuel < 0 != runsOut || cap(h.matcher.choices) > maxKept {
			t.Errorf("kind %d: got %d, %v, with %d units left and %d choices kept", kind, result, err, h.Fuel, cap(h.matcher.choices))
		}
	}
}

// FuzzCall passes arbitrary, overlapping buffers. A used Host must respond exactly like a new one.
func FuzzCall(f *testing.F) {
	f.Add(uint64(1), []byte(`{"a":["\"]"]} é`))
	f.Add(uint64(2), []byte("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"))
	f.Add(uint64(3), []byte{})
	f.Fuzz(func(t *testing.T, seed uint64, data []byte) {
		const head, budget = 128, 400_000
		r, used := rand.New(rand.NewPCG(seed, 0)), Host{}
		sizes, numbers := []uint64{0, 4, 8, 12, 16, 20, 32, 64, 65, 256, maxInflated}, []int32{0, 1, -1, 6, 16, '=', 'f', r.Int32(), -r.Int32()}
		memory := make([]byte, 2*maxInflated)
		for range 1000 {
			for i := head; i < 512; i += 4 {
				le.PutUint32(memory[i:], r.Uint32N(7)) // small numbers make plausible programs
			}
			copy(memory[head:], data)
			op, n := r.IntN(len(operations))*r.IntN(2), numbers[r.IntN(len(numbers))]
			count := operations[op].buffers
			for i := range count {
				le.PutUint64(memory[i*sliceBytes:], head+32*r.Uint64N(4))
				le.PutUint64(memory[i*sliceBytes+8:], sizes[r.IntN(len(sizes))])
			}
			fresh, other := Host{Fuel: budget}, slices.Clone(memory)
			used.Fuel = budget
			got, err := used.Call(memory, uint32(op), n, 0, uint32(count))
			want, _ := fresh.Call(other, uint32(op), n, 0, uint32(count))
			if err != nil || got != want || used.Fuel != fresh.Fuel || used.Fuel > budget || string(memory) != string(other) {
				t.Fatalf("operation %d: got %d and %d, fuel %d and %d, %v", op, got, want, used.Fuel, fresh.Fuel, err)
			}
		}
	})
}
