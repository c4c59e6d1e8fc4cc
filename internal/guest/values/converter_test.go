package values

import (
	"bytes"
	"errors"
	"testing"

	"github.com/weir-run/weir/sdk/abi"
)

// Addresses in the memory of guestMemory.
const (
	textAt     = 160
	valueAt    = 200
	outAt      = 256
	memorySize = 640
)

const sample = `[{"a":"x","n":-1},{"a":"y","n":2}]`

// guestMemory returns memory with the layout of []struct{A string; N int64} at 0, and the sample.
func guestMemory() []byte {
	types := []byte{
		abi.ValueSlice, 24, 1, 2, 0, 0,
		abi.ValueStruct, 24, 0, 0, 0, 2, 2, 0, 0, 0, 0, 1, 'a', 3, 16, 0, 0, 0, 1, 'n',
		abi.ValueString, 16, 0, 0, 0, 0,
		abi.ValueInt, 8, 0, 0, 0, 0,
	}
	memory := make([]byte, 0, memorySize)
	for _, word := range []uint64{4 << 32, 3 | uint64(len(types))<<32, 0, 320, 400, 0, 400, 520, 0, 520, memorySize, 0} {
		memory = le.AppendUint64(memory, word)
	}
	memory = append(memory, types...)[:memorySize]
	copy(memory[textAt:], sample)
	return memory
}

func TestAddressesAndWorkAreLimited(t *testing.T) {
	for name, c := range map[string]struct {
		at, word uint64 // written to memory after decoding
		fuel     int64
		want     error
	}{
		"intact":               {outAt, 0, 1e6, nil},
		"elements outside":     {valueAt, memorySize - 8, 1e6, errBounds},
		"address wraps around": {valueAt, 1<<64 - 8, 1e6, errBounds},
		"string too long":      {520 + 8, 1 << 63, 1e6, errBounds},
		"no fuel":              {outAt, 0, 200, ErrBudget},
	} {
		host := Converter{Memory: guestMemory(), Fuel: 1e6}
		if n, err := host.Decode(0, textAt, uint64(len(sample)), valueAt); n != 0 || err != nil {
			t.Fatalf("decode: %d, %v", n, err)
		}
		le.PutUint64(host.Memory[c.at:], c.word)
		host.Fuel = c.fuel
		n, err := host.Encode(0, 0, valueAt, outAt, 64)
		if !errors.Is(err, c.want) || err == nil && string(host.Memory[outAt:][:n]) != sample {
			t.Errorf("%s: %d bytes, %v; want %v", name, n, err, c.want)
		}
	}
}

// Whatever the guest's memory holds, a call returns and writes nothing outside that memory.
func FuzzGuestMemory(f *testing.F) {
	for kind := range byte(abi.ValueTime + 1) {
		for _, at := range []int{96, 122, 128} {
			memory := guestMemory()
			memory[at] = kind
			f.Add(memory, kind%2)
		}
	}
	f.Fuzz(func(t *testing.T, memory []byte, entries byte) {
		guard := bytes.Repeat([]byte{0xA5}, memorySize)
		whole := append(bytes.Clone(memory), guard...)
		host := Converter{Memory: whole[:len(memory)], Fuel: 1e6}
		_, _ = host.Decode(0, textAt, uint64(len(sample)), valueAt)
		if n, _ := host.Encode(0, uint64(entries), valueAt, outAt, 64); n > 64 {
			t.Errorf("%d bytes in a buffer of 64", n)
		}
		if !bytes.Equal(whole[len(memory):], guard) {
			t.Error("the host wrote past the guest's memory")
		}
	})
}
