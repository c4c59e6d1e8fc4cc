package wasm

import "slices"

// wazero checks the bounds of an access unless it has checked the same address with as high an offset, and each check is a branch that
// is taken, around 40 bytes that leave the guest. Fields are mostly touched in rising order, so that none is spared. Where several
// accesses of one address follow each other with no branch or call between, the last byte of the highest is read ahead of the first:
// that check covers them all, and wazero drops the load (a range check is hoisted: Markstein, Cocke and Markstein, 1982). A guest that
// would trap in the run does so at its beginning, and so ahead of a division by zero or the end of its fuel there; what it has not stored
// nobody misses, for its instance is not used again. BenchmarkRecordsOfTheGoSDK pays for it, which takes a fifth less: docs/decisions/057.

const (
	// maxOperands is how much of the top of the stack is known: compilers leave an address below a handful of values.
	maxOperands = 32
	// maxProbes is how many addresses of a run are followed; as many as a processor has registers.
	maxProbes = 16
)

// address is a value that a local still has. The zero value is any other.
type address struct {
	local    uint32
	known    bool
	narrowed bool // it is the local's lower half
}

// probe is a read ahead of the first access of an address in a run.
type probe struct {
	address
	first, end uint64 // offsets behind that access, and behind the highest
}

// run is what the planner knows of the instructions since the last that may have branched or called.
type run struct {
	operands []address // the top of the stack
	open     []int     // places in plan.probes
}

func (r *run) push(a address) {
	if len(r.operands) == maxOperands {
		r.operands = r.operands[:0]
	}
	r.operands = append(r.operands, a)
}

// pop takes n operands, and returns the lowest.
func (r *run) pop(n int) (a address) {
	left := len(r.operands) - n
	if n > 0 && left >= 0 {
		a = r.operands[left]
	}
	r.operands = r.operands[:max(left, 0)]
	return a
}

// follow does to the run what the instruction at hand does to the stack.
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

// forget ends what is known of a local that gets another value.
func (w *planner) forget(local uint32) {
	for i, a := range w.run.operands {
		if a.local == local {
			w.run.operands[i] = address{}
		}
	}
	w.run.open = slices.DeleteFunc(w.run.open, func(p int) bool { return w.probes[p].local == local })
}

// access notes a load or store that ends so far behind an address.
func (w *planner) access(at int, a address, end uint64) {
	if end > 1<<32 { // no offset reaches its last byte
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

// probe writes one, unless the first access is the highest.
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

// effect is what an instruction that does not branch, call or change the size of the memory does to the stack.
type effect struct {
	known  bool
	pops   uint8
	pushes bool
	bytes  uint8 // that it loads or stores, at its lowest operand
}

// effects follow the order of opcodes in section 5.4 of the WebAssembly Core Specification. Those behind a prefix are not known.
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
