// Package short copies and compares bytes that are mostly one or two words long, as keys and numbers are. For these the calls of
// the runtime take longer than the work: without them BenchmarkEngine of runtime/taskmanager takes a thirtieth less. Both functions are
// small enough to be inlined.
package short

import "unsafe"

type word = [8]byte

// Copy copies src to the beginning of dst, and panics when that is shorter. They do not overlap, unless they are the same.
func Copy(dst, src []byte) {
	last, to, from := len(src)-8, unsafe.Pointer(unsafe.SliceData(dst)), unsafe.Pointer(unsafe.SliceData(src))
	if uint(last) > 8 || len(dst) < len(src) {
		copy(dst[:len(src):len(dst)], src)
		return
	}
	*(*word)(to), *(*word)(unsafe.Add(to, last)) = *(*word)(from), *(*word)(unsafe.Add(from, last))
}

// Equal says that a and b have the same bytes.
func Equal(a, b []byte) bool {
	last, p, q := len(b)-8, unsafe.Pointer(unsafe.SliceData(a)), unsafe.Pointer(unsafe.SliceData(b))
	if uint(last) > 8 || len(a) != len(b) {
		return string(a) == string(b)
	}
	return *(*word)(p) == *(*word)(q) && *(*word)(unsafe.Add(p, last)) == *(*word)(unsafe.Add(q, last))
}
