//go:build wasip1 && !tinygo

package hostjson

import "unsafe"

const inModule = true

// Available reports whether the host converts values.
func Available() bool { return testedRelease }

//go:wasmimport weir value_decode
//go:noescape
func hostDecode(layout unsafe.Pointer, src *byte, size int32, dst unsafe.Pointer) int32

//go:wasmimport weir value_encode
//go:noescape
func hostEncode(layout unsafe.Pointer, entries int32, src unsafe.Pointer, out *byte, size int32) int32
