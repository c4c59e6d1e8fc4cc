package wasm

import (
	"fmt"

	"github.com/weir-run/weir/sdk/abi"
)

// costEntry is the fuel for one map lookup, beyond the host call: 0.1 us, mostly memory latency.
const costEntry = 400

// Maps stores the map states of functions.
type Maps interface {
	abi.Maps
	// Begin discards the batch's writes, because the guest is about to run it from the start.
	Begin()
}

// ServeMaps sets the map store for later calls. Without one, every map is unknown.
func (i *Instance) ServeMaps(m Maps) { i.maps = m }

// guestBytes returns a view of guest memory. The caller charges fuel for it.
func (i *Instance) guestBytes(at, size uint64) []byte {
	b, ok := i.memory.Read(uint32(at), uint32(size))
	if !ok {
		panic(fmt.Errorf("%w: a map call passed %d bytes at %d, outside of the memory", ErrTrap, uint32(size), uint32(at)))
	}
	return b
}

// chargeMap charges a map call's whole cost, including the host call, in one step. Each access to
// the guest's fuel costs 2.5% of BenchmarkKinds.
func (i *Instance) chargeMap(entries int64, key, value []byte) {
	i.charge(costHostCall + entries*costEntry + int64(len(key)>>bulkShift+len(value)>>bulkShift))
}

// signed converts a parameter to an index. A negative one matches no group, message or map.
func signed(v uint64) int { return int(int32(v)) }

func (i *Instance) mapGet(stack []uint64) {
	key, out := i.guestBytes(stack[2], stack[3]), i.guestBytes(stack[4], stack[5])
	i.chargeMap(1, key, out)
	i.mapped(stack, func() int { return i.maps.MapGet(signed(stack[0]), signed(stack[1]), key, out) })
}

func (i *Instance) mapSet(stack []uint64) {
	key, value := i.guestBytes(stack[3], stack[4]), i.guestBytes(stack[5], stack[6])
	i.chargeMap(2, key, value) // the entry is written when the batch is done
	i.mapped(stack, func() int { return i.maps.MapSet(signed(stack[0]), signed(stack[1]), signed(stack[2]), key, value) })
}

func (i *Instance) mapSetAll(stack []uint64) {
	sets := i.guestBytes(stack[0], stack[1])
	n, ok := abi.CountSets(sets)
	i.chargeMap(2*int64(n), sets, nil)
	i.mapped(stack, func() int {
		if !ok {
			return abi.MapUnknown
		}
		return abi.SetAll(i.maps, sets)
	})
}

func (i *Instance) mapDelete(stack []uint64) {
	key := i.guestBytes(stack[3], stack[4])
	i.chargeMap(2, key, nil)
	i.mapped(stack, func() int { return i.maps.MapDelete(signed(stack[0]), signed(stack[1]), signed(stack[2]), key) })
}

func (i *Instance) mapNext(stack []uint64) {
	from, out := i.guestBytes(stack[2], stack[3]), i.guestBytes(stack[5], stack[6])
	i.chargeMap(1, from, out)
	var work int64
	i.mapped(stack, func() (n int) {
		n, work = i.maps.MapNext(signed(stack[0]), signed(stack[1]), from, stack[4]&1 != 0, out)
		return n
	})
	i.charge(work)
}

func (i *Instance) mapped(stack []uint64, call func() int) {
	result := abi.MapUnknown
	if i.maps != nil {
		result = call()
	}
	stack[0] = uint64(uint32(int32(result)))
}
