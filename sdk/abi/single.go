package abi

import (
	"math/bits"
	"unsafe"
)

// Single is a view of the most common result group: one successful message that set at most one
// state and has at most one op. The op is a Send or Egress with only a target, a key and a value.
// Values and the key of a Send are not empty. Reading it takes less than half the instructions of
// NextState and NextOp (BenchmarkEngine in runtime/taskmanager).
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

// Single returns the next group without advancing, if it is a [Single] and among the first 64.
func (r *Result) Single() (s Single, ok bool) {
	if r.single&1 == 0 {
		return Single{}, false
	}
	return Single{unsafe.Add(start(r.out), r.next)}, true
}

// Run fills into with consecutive [Single] groups, starting at the next one. They all set the same
// state (or none), have the same op kind and target (or no op), and stay within the payload limit.
// A run of several groups has at most size bytes.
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

// Pass skips the first groups of a run, instead of Next. There is no current group afterwards.
func (r *Result) Pass(run []Single) {
	if len(run) > 0 {
		last := run[len(run)-1].group
		r.groups, r.single = r.groups-len(run), r.single>>len(run)
		r.next = int(uintptr(last)-uintptr(start(r.out))) + int(load32(last, 0))
	}
}

// Sets reports whether the group sets a state.
func (s Single) Sets() bool { return load16(s.group, 10) != 0 }

// State returns the index and value of the state. The caller must check the index's range.
func (s Single) State() (index int, value []byte) {
	write := unsafe.Add(s.group, groupResult+load32(s.group, 16))
	return int(load16(write, 0)), within(write, writeHeader, load32(write, 4))
}

// Kind returns the op's kind, or 0 if there is no op.
func (s Single) Kind() OpKind {
	if load32(s.group, 12) == 0 {
		return 0
	}
	return OpKind(load16(s.group, groupResult+4))
}

// Target returns the op's target. The group must have an op.
func (s Single) Target() []byte {
	return within(s.group, groupResult+opHeader, load16(s.group, groupResult+6))
}

// Payload returns the combined length of the op's key and value, or 0 if there is no op.
func (s Single) Payload() int {
	if load32(s.group, 12) == 0 {
		return 0
	}
	return int(load32(s.group, groupResult+12) + load32(s.group, groupResult+16))
}

// KeyValue returns the op's key and value as one slice, with the length of the key.
func (s Single) KeyValue() (both []byte, key int) {
	n := load32(s.group, groupResult+12)
	return within(s.group, groupResult+opHeader+load16(s.group, groupResult+6), n+load32(s.group, groupResult+16)), int(n)
}

// within is n bytes of a block from at on, where the block has not ended yet.
func within(block unsafe.Pointer, at, n uint64) []byte {
	return (*[MaxBytes]byte)(unsafe.Add(block, at))[:n:n]
}
