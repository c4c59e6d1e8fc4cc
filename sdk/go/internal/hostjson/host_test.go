package hostjson

import (
	"math"
	"os"
	"reflect"
	"runtime"
	"runtime/debug"
	"testing"
	"unsafe"

	"github.com/weir-run/weir/internal/guest/values"
	"github.com/weir-run/weir/sdk/abi"
)

// Counts of the host's results.
var converted, declined int

// fuel is the cost of the host's successful calls.
var fuel int64

// TestMain connects the real converter, with the address space of the test as the guest's memory.
// A guest's garbage collector never runs during a host call, so this one runs only between calls.
func TestMain(m *testing.M) {
	debug.SetGCPercent(-1)
	// The host reads a few bytes past a text, so the heap must not end there.
	runtime.KeepAlive(make([]byte, 1<<30))
	whole := [3]uintptr{0, 1 << 56, 1 << 56}
	calls := 0
	call := func(convert func() (int, error)) int32 {
		if calls++; calls%gcPeriod == 1 {
			runtime.GC()
		}
		if calls == 1 || forget {
			host, forget = values.Converter{Fuel: math.MaxInt64, NativeHash: nativeHash}, false
		}
		host.Memory = *(*[]byte)(unsafe.Pointer(&whole))
		before := host.Fuel
		n, err := convert()
		switch {
		case err != nil:
			panic(err)
		case n >= 0:
			converted++
			fuel += before - host.Fuel
		case n == abi.ValueDeclined:
			declined++
		}
		return int32(n)
	}
	address := func(p unsafe.Pointer) uint64 { return uint64(uintptr(p)) }
	hostDecode = func(layout unsafe.Pointer, src *byte, size int32, dst unsafe.Pointer) int32 {
		return call(func() (int, error) {
			return host.Decode(address(layout), address(unsafe.Pointer(src)), uint64(size), address(dst))
		})
	}
	hostEncode = func(layout unsafe.Pointer, entries int32, src unsafe.Pointer, out *byte, size int32) int32 {
		return call(func() (int, error) {
			return host.Encode(address(layout), uint64(entries), address(src), address(unsafe.Pointer(out)), uint64(size))
		})
	}
	if !hostBuildsMaps() {
		panic("the host does not know the maps of " + runtime.Version())
	}
	os.Exit(m.Run())
}

// forget makes the host drop its layouts, of which it keeps a limited number.
var forget bool

var host values.Converter

// gcPeriod is the number of calls between garbage collections.
var gcPeriod = 500

// nativeHash calls the hash function in the descriptor of a map type with such keys.
func nativeHash(key []byte, integer bool, seed uint64) uint64 {
	t, p := reflect.TypeFor[map[string]int](), unsafe.Pointer(&key)
	if integer {
		t, p = integerMaps[len(key)], unsafe.Pointer(&key[0])
	}
	return hasherOf(t)(p, seed)
}

var integerMaps = [...]reflect.Type{1: reflect.TypeFor[map[int8]int](), 2: reflect.TypeFor[map[int16]int](),
	4: reflect.TypeFor[map[int32]int](), 8: reflect.TypeFor[map[int64]int]()}
