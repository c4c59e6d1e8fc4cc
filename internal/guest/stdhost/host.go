// Package stdhost does expensive work of Go's standard library for guests that package stdpatch built.
// It also provides the cryptography and time zones of TypeScript guests.
//
// Any operation may be declined, and a Go guest then does the work itself. The result and the fuel of
// an operation depend only on its arguments, so memory images need nothing from the host.
package stdhost

import (
	"crypto/fips140"
	"encoding/binary"
	"errors"
)

// Descriptor selects this package in a call of WASI's sock_send. Earlier releases return EBADF for
// any descriptor, which the guest treats like Declined.
const Descriptor = 0x57454952

// Declined is the result of an operation that the host does not know, or not for these arguments.
const Declined = -1

// HeapRoom is the operation with which the Go runtime asks for its heap goal. The sandbox serves it.
const HeapRoom = 19

// Optional reports whether guests can do an operation themselves. TypeScript depends on the others.
func Optional(op uint32) bool { return op < HeapRoom }

// ErrBounds reports arguments that are not in the guest's memory.
var ErrBounds = errors.New("a standard library call passed a buffer outside of the memory")

var le = binary.LittleEndian

// An operation gets a number and views of guest memory, which may overlap. It writes to the first.
type operation struct {
	buffers int
	run     func(h *Host, n int32, b *buffers) int
}

type buffers [5][]byte

// operations is part of the ABI: built modules contain the indices. HeapRoom takes one too.
var operations = [...]operation{
	0:  {4, (*Host).regexp},
	1:  {2, md5Blocks.run},
	2:  {2, sha1Blocks.run},
	3:  {2, sha256Blocks.run},
	4:  {2, sha512Blocks.run},
	5:  {2, (*Host).sum256},
	6:  {2, (*Host).crc32},
	7:  {3, (*Host).encodeBase64},
	8:  {3, (*Host).decodeBase64},
	9:  {2, (*Host).formatFloat},
	10: {1, (*Host).scanJSON},
	11: {2, (*Host).deflate},
	12: {2, (*Host).inflate},
	13: {5, (*Host).sealGCM},
	14: {5, (*Host).openGCM},
	15: {3, (*Host).signEd25519},
	16: {3, (*Host).verifyEd25519},
	17: {4, (*Host).verifyECDSA},
	18: {4, (*Host).montgomery},

	20:     {2, (*Host).digest},
	21:     {3, (*Host).hmac},
	22:     {2, (*Host).describeKey},
	23:     {3, (*Host).verify},
	opZone: {3, (*Host).zone},
}

const (
	sliceBytes = 24 // a Go slice in a guest: address, length and capacity
	// maxCopied limits an input for which the host allocates memory.
	maxCopied = 1 << 20
	// maxKept limits each buffer that a Host keeps between calls, in bytes.
	maxKept = 16 << 10
)

// Host holds the scratch memory for one instance. The zero value is ready to use.
type Host struct {
	// Fuel is the budget, which Call reduces. If it ends up negative, the work was not completed.
	Fuel int64

	args    buffers
	scratch []byte
	hashes  [4]resumable
	matcher matcher
}

// Call runs an operation on the count slices at an address in memory.
func (h *Host) Call(memory []byte, op uint32, n int32, at, count uint32) (int, error) {
	// In FIPS mode, the host's library may refuse algorithms that the guest's accepts.
	if op >= uint32(len(operations)) || op == HeapRoom || int(count) != operations[op].buffers || fips140.Enabled() && op != opZone {
		return Declined, nil
	}
	size := uint64(len(memory))
	if uint64(at)+uint64(count)*sliceBytes > size {
		return 0, ErrBounds
	}
	for i := range int(count) {
		slice := memory[int(at)+i*sliceBytes:]
		start, length := le.Uint64(slice), le.Uint64(slice[8:])
		if start > size || length > size-start {
			return 0, ErrBounds
		}
		h.args[i] = memory[start : start+length : start+length]
	}
	result := operations[op].run(h, n, &h.args)
	if cap(h.scratch) > maxKept {
		h.scratch = nil
	}
	return result, nil
}

// spend charges fuel, and reports whether there was enough. A nanosecond is about 4 units.
func (h *Host) spend(units int) bool {
	h.Fuel -= int64(units)
	return h.Fuel >= 0
}

// deliver copies a result to the guest and returns its length, or declines if it does not fit.
func deliver(out, result []byte) int {
	if len(result) > len(out) {
		return Declined
	}
	return copy(out, result)
}

func boolean(b bool) int {
	if b {
		return 1
	}
	return 0
}
