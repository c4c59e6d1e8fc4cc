//go:build !wasip1 && !tinygo

package hostjson

import "unsafe"

// inModule disables Direct here, where the calls below would move its values to the heap.
const inModule = false

// Only the tests of this package connect a host outside a module.
var (
	hostDecode func(layout unsafe.Pointer, src *byte, size int32, dst unsafe.Pointer) int32
	hostEncode func(layout unsafe.Pointer, entries int32, src unsafe.Pointer, out *byte, size int32) int32
)

// Available reports whether there is a host to convert values.
func Available() bool { return testedRelease && hostDecode != nil }
