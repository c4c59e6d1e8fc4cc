package wasm

import "slices"

// wazero checks the bounds of an access unless it has checked the same address with at least that
// offset, and each check is a taken branch around 40 bytes of trap code. Fields are mostly accessed
// in ascending order, so every access is checked. If a run of code without branches or calls
// accesses one address several times, a probe first reads the last byte of the highest access. That
// check covers them all, and wazero drops the load (range check hoisting: Markstein, Cocke and
// Markstein, 1982). An out-of-bounds trap thus moves ahead of any division by zero or fuel
// exhaustion in the run. The skipped stores do not matter, because the instance is discarded. This
// saves 20% in BenchmarkRecordsOfTheGoSDK; see docs/decisions/057.

const (
	// maxOperands limits the tracked stack. Compilers push only a few values above an address.
	maxOperands = 32
	// maxProbes limits the tracked addresses per run to a processor's number of registers.
	maxProbes = 16
)

// address is an operand that still equals a local. The zero value is any other operand.
type address struct {
	local    uint32
	known    bool
	narrowed bool // it is the local's low 32 bits
}

// probe is a read before the first access to an address in a run.
type probe struct {
	address
	first, end uint64 // end offsets of the first access and of the highest
}

// run is the planner's state since the last possible branch or call.
type run struct {
	operands []address // the top of the stack
	open     []int     // indices in plan.probes
}

func (r *run) push(a address) {
	if len(r.operands) == maxOperands {
		r.operands = r.operands[:0]
	}
	r.operands = append(r.operands, a)
}

// pop removes n operands, and returns the deepest.
func (r *run) pop(n int) (a address) {
	left := len(r.operands) - n
	if n > 0 && left >= 0 {
		a = r.operands[left]
	}
	r.operands = r.operands[:max(left, 0)]
	return a
}

// follow applies the current instruction's stack effect to the run.
func (w *planner) follow(at int) {
	r := &w.run
	switch op := w.now.op; {
	case op == opLocalGet:
		r.push(address{local: w.now.arg, known: true})
	case op == opLocalSet, op == opLocalTee:
		w.forget(w.now.arg)
		if r.pop(1); op == opLocalTee {
			r.push(address{local: w.now.arg, known: true})
		}
	case op == opI32WrapI64 && w.last[1].leavesLocal() && slices.Contains(w.narrowed, w.last[1].arg):
		r.pop(1)
		r.push(address{local: w.last[1].arg, known: true, narrowed: true})
	case effects[op].known:
		e := effects[op]
		if a := r.pop(int(e.pops)); a.known && e.bytes > 0 {
			w.access(at, a, uint64(w.now.arg)+uint64(e.bytes))
		}
		if e.pushes {
			r.push(address{})
		}
	default:
		r.operands, r.open = r.operands[:0], r.open[:0]
	}
}

// forget invalidates the addresses that come from a local that is assigned.
func (w *planner) forget(local uint32) {
	for i, a := range w.run.operands {
		if a.local == local {
			w.run.operands[i] = address{}
		}
	}
	w.run.open = slices.DeleteFunc(w.run.open, func(p int) bool { return w.probes[p].local == local })
}

// access records a load or store that ends at offset end from an address.
func (w *planner) access(at int, a address, end uint64) {
	if end > 1<<32 { // no 32-bit offset can reach its last byte
		return
	}
	for _, p := range w.run.open {
		if p := &w.probes[p]; p.address == a {
			p.end = max(p.end, end)
			return
		}
	}
	if len(w.run.open) < maxProbes {
		w.run.open = append(w.run.open, len(w.probes))
		w.edits = append(w.edits, edit{at: int32(at), kind: editProbe, arg: uint32(len(w.probes))})
		w.probes = append(w.probes, probe{a, end, end})
	}
}

// probe emits a probe, unless the first access is already the highest.
func (p *plan) probe(out []byte, place uint32, locals scratchLocals) []byte {
	read := p.probes[place]
	if read.end == read.first {
		return out
	}
	local := uint64(read.local)
	if read.narrowed {
		local = locals.narrowed + uint64(slices.Index(p.narrowed, read.local))
	}
	out = append(appendIndexed(out, opLocalGet, local), opI32Load8U, 0)
	return append(appendUint(out, read.end-1), opDrop)
}

// effect is the stack effect of an instruction that does not branch, call or resize the memory.
type effect struct {
	known  bool
	pops   uint8
	pushes bool
	bytes  uint8 // size of its load or store, whose address is the lowest operand
}

// effects is indexed by opcode (WebAssembly specification, 5.4), and omits prefixed instructions.
var effects = func() (t [256]effect) {
	set := func(from, to int, pops uint8, pushes bool) {
		for op := from; op <= to; op++ {
			t[op] = effect{known: true, pops: pops, pushes: pushes}
		}
	}
	set(opNop, opNop, 0, false)
	set(opDrop, opDrop, 1, false)
	set(opSelect, opSelectTyped, 3, true)
	set(opGlobalGet, opGlobalGet, 0, true)
	set(opGlobalSet, opGlobalSet, 1, false)
	set(opI32Load, opI32Store-1, 1, true)
	set(opI32Store, opI64Store32, 2, false)
	for i, bytes := range []uint8{4, 8, 4, 8, 1, 1, 2, 2, 1, 1, 2, 2, 4, 4, 4, 8, 4, 8, 1, 2, 1, 2, 4} {
		t[opI32Load+i].bytes = bytes
	}
	set(opI32Const, opF64Const, 0, true)
	set(opI32Eqz, opI32WrapI64-1, 2, true)
	for _, unary := range [][2]int{{opI32Eqz, opI32Eqz}, {0x50, 0x50}, {0x67, 0x69}, {0x79, 0x7B}, {0x8B, 0x91}, {0x99, 0x9F}, {opI32WrapI64, 0xC4}} {
		set(unary[0], unary[1], 1, true)
	}
	return t
}()
