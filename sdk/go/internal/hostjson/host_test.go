package hostjson

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
	"unsafe"

	"github.com/weir-run/weir/internal/values"
	"github.com/weir-run/weir/sdk/abi"
)

// Counts of the host's results.
var converted, declined int

// TestMain connects the real converter, with the address space of the test as the guest's memory.
// A guest's garbage collector never runs during a host call, so this one runs only between calls.
func TestMain(m *testing.M) {
	debug.SetGCPercent(-1)
	whole := [3]uintptr{0, 1 << 56, 1 << 56}
	var host values.Converter
	calls := 0
	call := func(convert func() (int, error)) int32 {
		if calls++; calls%500 == 1 {
			runtime.GC()
		}
		if calls == 1 || forget {
			host, forget = values.Converter{Fuel: math.MaxInt64}, false
		}
		host.Memory = *(*[]byte)(unsafe.Pointer(&whole))
		n, err := convert()
		switch {
		case err != nil:
			panic(err)
		case n >= 0:
			converted++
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
	os.Exit(m.Run())
}

// forget makes the host drop its layouts, of which it keeps a limited number.
var forget bool
