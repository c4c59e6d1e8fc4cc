package wasm_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/sdk/abi"
)

// countedSets are maps that count what is set in them.
type countedSets struct {
	abi.Maps
	n int
}

func (c *countedSets) Begin() {}

func (c *countedSets) MapSet(int, int, int, []byte, []byte) int {
	c.n++
	return 0
}

func TestSetsAreCheckedAndPaidForBeforeAnyIsMade(t *testing.T) {
	const zeros = 3 << 16 // where the memory has sets of 8 bytes each
	for _, c := range []struct {
		bytes        int
		fuel         int64
		made, result int
		err          error
	}{
		{bytes: abi.MaxSets, fuel: 1_000_000, made: abi.MaxSets / 8},
		{bytes: abi.MaxSets, fuel: 100_000, err: wasm.ErrFuel},
		{bytes: 12, fuel: 1_000_000, result: abi.MapUnknown},
		{bytes: 1 << 20, fuel: 1_000_000, err: wasm.ErrTrap},
	} {
		m := hostileGuest(fmt.Sprintf("i32.const %d i32.const %d i32.const %d call 0 i32.store 2 0 %s", outAt, zeros, c.bytes, answer), "weir.map_set_all")
		i, maps := instance(t, load(t, newEngine(t), m.bytes(), wasm.Limits{Fuel: c.fuel}), nil), new(countedSets)
		i.ServeMaps(maps)
		out, err := i.Call([]byte("hello"))
		if !errors.Is(err, c.err) || maps.n != c.made || err == nil && int(int32(binary.LittleEndian.Uint32(out))) != c.result {
			t.Errorf("%+v: %d sets were made, with result %x and error %v", c, maps.n, out, err)
		}
	}
}
