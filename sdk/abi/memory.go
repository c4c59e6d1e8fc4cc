package abi

import "unsafe"

// A module reads its batch and writes its result through these: fixed offsets from a place that was checked once per block.
// A slice per header costs it three times as much (BenchmarkRecordsOfTheGoSDK in functions/wasm), and the host that writes a batch twice. They are for machines that
// are little-endian and take unaligned words, as are a module and all that Weir runs on.

func load64(p unsafe.Pointer, at int) uint64 { return *(*uint64)(unsafe.Add(p, at)) }

// load32 and load16 are wide enough for sums of lengths that nobody has checked yet.
func load32(p unsafe.Pointer, at int) uint64 { return uint64(*(*uint32)(unsafe.Add(p, at))) }

func load16(p unsafe.Pointer, at int) uint64 { return uint64(*(*uint16)(unsafe.Add(p, at))) }

func store64(p unsafe.Pointer, at int, v uint64) { *(*uint64)(unsafe.Add(p, at)) = v }

// storeBytes copies b to a place, and returns where it ends.
func storeBytes(p unsafe.Pointer, at int, b []byte) int {
	if len(b) > 0 {
		copy((*[MaxBytes]byte)(unsafe.Add(p, at))[:len(b):len(b)], b)
	}
	return at + len(b)
}

// storeShort is storeBytes for what is mostly one or two words long, as keys and numbers are: these are not worth a call. It is
// Copy of internal/base/short, which the SDK cannot import.
func storeShort(p unsafe.Pointer, b []byte) {
	last := len(b) - 8
	if uint(last) > 8 {
		copy((*[MaxBytes]byte)(p)[:len(b):len(b)], b)
		return
	}
	*(*uint64)(p), *(*uint64)(unsafe.Add(p, last)) = *(*uint64)(start(b)), *(*uint64)(unsafe.Add(start(b), last))
}

// view is the n bytes at p, which may be nil when n is 0.
func view(p unsafe.Pointer, n int) []byte {
	if n == 0 {
		return nil
	}
	return (*[MaxBytes]byte)(p)[:n:n]
}

// start is where b lies.
func start(b []byte) unsafe.Pointer { return unsafe.Pointer(unsafe.SliceData(b)) }
