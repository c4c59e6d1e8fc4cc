package abi

import (
	"math/bits"
	"unsafe"
)

// Single is the commonest kind of group in a result, as a view: one message that has succeeded, has set at most one state, and has at most one op, a Send or an
// Egress of nothing but a target, a key and a value. No value is empty, nor the key of a Send. It tells what NextState and NextOp do, in less than half their instructions
// (BenchmarkEngine of runtime/taskmanager).
type Single struct{ group unsafe.Pointer }

// checkSingle is the length of the group at byte at when that is a Single and good, and else 0: checkGroup then looks at it.
func checkSingle(out []byte, at int) int {
	if at > len(out)-groupResult {
		return 0
	}
	h := unsafe.Add(start(out), at)
	size, counts, ops := load32(h, 0), load64(h, 8), load32(h, 16)
	const oneWrite, oneOp = 1 << 16, 1 << 32
	if size > uint64(len(out)-at) || load32(h, 4) != 1 || counts&^(oneWrite|oneOp) != 0 || load64(h, 20) != 0 {
		return 0
	}
	end := uint64(groupResult)
	if counts&oneOp != 0 {
		if size < groupResult+opHeader {
			return 0
		}
		op := unsafe.Add(h, groupResult)
		kind, value := load16(op, 4), load32(op, 16) // the first with its flags
		n := (opHeader + load16(op, 6) + load32(op, 12) + value + 7) &^ 7
		if kind != uint64(Egress) && (kind != uint64(Send) || load32(op, 12) == 0) || value == 0 || load32(op, 0) != n || load32(op, 8)|load64(op, 20) != 0 {
			return 0
		}
		end += n
	}
	if end != groupResult+ops {
		return 0
	}
	if counts&oneWrite != 0 {
		if size < end+writeHeader {
			return 0
		}
		write := unsafe.Add(h, end)
		value := load32(write, 4)
		if load16(write, 2) != 0 || value == 0 {
			return 0
		}
		end += (writeHeader + value + 7) &^ 7
	}
	if end != size {
		return 0
	}
	return int(size)
}

// Single is the group that Next would go to, when that is such and among the first 64.
func (r *Result) Single() (s Single, ok bool) {
	if r.single&1 == 0 {
		return Single{}, false
	}
	return Single{unsafe.Add(start(r.out), r.next)}, true
}

// Run fills into with the group that Single gives and those behind it, as long as they are such too, set the same state or none, have an op of the same kind and target or none,
// and that has a Payload of at most so many bytes. Several together have at most size bytes.
func (r *Result) Run(into []Single, payload, size int) []Single {
	into = into[:min(len(into), bits.TrailingZeros64(^r.single))]
	first, at := Single{unsafe.Add(start(r.out), r.next)}, 0
	for i := range into {
		s := Single{unsafe.Add(first.group, at)}
		if at += int(load32(s.group, 0)); i > 0 && at > size || s.shape() != first.shape() || s.Payload() > payload {
			return into[:i]
		}
		if s.Kind() != 0 && !sameTarget(s.group, first.group) {
			return into[:i]
		}
		into[i] = s
	}
	return into
}

// shape tells how many writes and ops there are, and which state is set.
func (s Single) shape() uint64 {
	counts := load64(s.group, 8)
	if !s.Sets() {
		return counts
	}
	return counts | load16(s.group, groupResult+int(load32(s.group, 16)))
}

// sameTarget says that the ops of two groups have the same kind and target.
func sameTarget(a, b unsafe.Pointer) bool {
	differs := load32(a, groupResult+4) ^ load32(b, groupResult+4)
	for at, left := groupResult+opHeader, int(load16(a, groupResult+6)); left > 0 && differs == 0; at, left = at+8, left-8 {
		if differs = load64(a, at) ^ load64(b, at); left < 8 { // an op is padded
			differs <<= -left * 8 & 63
		}
	}
	return differs == 0
}

// Pass takes the place of Next for the first groups of a run. No group is at hand behind it.
func (r *Result) Pass(run []Single) {
	if len(run) > 0 {
		last := run[len(run)-1].group
		r.groups, r.single = r.groups-len(run), r.single>>len(run)
		r.next = int(uintptr(last)-uintptr(start(r.out))) + int(load32(last, 0))
	}
}

// Sets says that a state is set.
func (s Single) Sets() bool { return load16(s.group, 10) != 0 }

// State is the index of that state, which the caller checks, and its value.
func (s Single) State() (index int, value []byte) {
	write := unsafe.Add(s.group, groupResult+load32(s.group, 16))
	return int(load16(write, 0)), within(write, writeHeader, load32(write, 4))
}

// Kind is that of the op, or 0 without one.
func (s Single) Kind() OpKind {
	if load32(s.group, 12) == 0 {
		return 0
	}
	return OpKind(load16(s.group, groupResult+4))
}

// Target is that of an op that there is.
func (s Single) Target() []byte {
	return within(s.group, groupResult+opHeader, load16(s.group, groupResult+6))
}

// Payload is the bytes of key and value of the op, or 0 without one.
func (s Single) Payload() int {
	if load32(s.group, 12) == 0 {
		return 0
	}
	return int(load32(s.group, groupResult+12) + load32(s.group, groupResult+16))
}

// KeyValue is the key of the op and, behind that many bytes, its value.
func (s Single) KeyValue() (both []byte, key int) {
	n := load32(s.group, groupResult+12)
	return within(s.group, groupResult+opHeader+load16(s.group, groupResult+6), n+load32(s.group, groupResult+16)), int(n)
}

// within is n bytes of a block from at on, where the block has not ended yet.
func within(block unsafe.Pointer, at, n uint64) []byte {
	return (*[MaxBytes]byte)(unsafe.Add(block, at))[:n:n]
}
