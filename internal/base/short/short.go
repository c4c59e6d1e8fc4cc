// Package short copies and compares bytes that are mostly one or two words long, as keys and numbers are. For these the calls of
// the runtime take longer than the work: without them BenchmarkEngine of runtime/taskmanager takes a thirtieth less. Both functions are
// small enough to be inlined.
package short

import "unsafe"

// Copy copies src to dst from at on, and panics when that has no room. They do not overlap, unless they are the same.
func Copy(dst []byte, at int, src []byte) {
	last := len(src) - 8
	if uint(last) > 8 {
		copy(dst[at:at+len(src):len(dst)], src)
		return
	}
	_ = dst[at+last+7]
	to, from := unsafe.Pointer(&dst[at]), unsafe.Pointer(unsafe.SliceData(src))
	*(*uint64)(to), *(*uint64)(unsafe.Add(to, last)) = *(*uint64)(from), *(*uint64)(unsafe.Add(from, last))
}

// Equal says that a has the bytes of b from at on, and panics when it has not as many.
func Equal(a []byte, at int, b []byte) bool {
	last := len(b) - 8
	if uint(last) > 8 {
		return string(a[at:at+len(b):len(a)]) == string(b)
	}
	_ = a[at+last+7]
	p, q := unsafe.Pointer(&a[at]), unsafe.Pointer(unsafe.SliceData(b))
	return *(*uint64)(p) == *(*uint64)(q) && *(*uint64)(unsafe.Add(p, last)) == *(*uint64)(unsafe.Add(q, last))
}
