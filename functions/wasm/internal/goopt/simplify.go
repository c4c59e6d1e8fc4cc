package goopt

import "slices"

// maxShortCopy keeps the words of one copy in registers.
const maxShortCopy = 96

// simplifier rewrites the code of one block. It moves constants from addresses into the offsets of
// loads and stores, so that wazero sees one base address and checks it once. It also folds
// conditions, which wazero would otherwise compute into a register and then test.
type simplifier struct {
	out    []instr
	stack  []int           // for the known top of the operand stack, the index of each producer in out
	known  map[int64]instr // locals that hold a constant or an address in the frame
	locals added
	memory int64
	extent [2]int64
}

func simplify(b *block, locals added, memory int64) {
	s := simplifier{out: make([]instr, 0, len(b.code)), known: map[int64]instr{}, locals: locals, memory: memory}
	for code := b.code; len(code) > 0; code = code[1:] {
		if code = s.keptCondition(code); !s.fold(code[0]) {
			s.add(code[0])
		}
	}
	b.code, b.extent = slices.DeleteFunc(s.out, func(in instr) bool { return in.op == opNop }), s.extent
}

// operand returns the producer of the nth operand from the top, or a nop if it is unknown.
func (s *simplifier) operand(n int) *instr {
	if n >= len(s.stack) {
		return &instr{op: opNop}
	}
	return &s.out[s.stack[len(s.stack)-1-n]]
}

func (s *simplifier) pop(n int) { s.stack = s.stack[:max(len(s.stack)-n, 0)] }

// discard removes the top operand, whose producer must have no operands or effects.
func (s *simplifier) discard() {
	*s.operand(0) = instr{op: opNop}
	s.pop(1)
}

func (s *simplifier) add(code ...instr) {
	for _, in := range code {
		pops, pushes := in.effect()
		if in.op.accessesMemory() {
			in.arg += s.rebase(s.operand(pops-1), in.end())
		}
		if s.pop(pops); pushes {
			s.stack = append(s.stack, len(s.out))
		}
		s.out = append(s.out, in)
	}
}

// rebase replaces a constant address with its base, and returns the difference.
func (s *simplifier) rebase(address *instr, size int64) (offset int64) {
	switch offset = address.arg; {
	case offset < 0 || offset+size > s.memory:
		return 0
	case address.op == opFrame:
		*address = instr{opLocalGet, s.locals.frame}
		s.extent[0] = max(s.extent[0], offset+size)
	case address.op == opI32Const:
		*address = instr{opLocalGet, s.locals.static}
		s.extent[1] = max(s.extent[1], offset+size)
	default:
		return 0
	}
	return offset
}

// fold combines an instruction with the producers of its operands, and reports whether it did.
func (s *simplifier) fold(in instr) bool {
	top, below := s.operand(0), s.operand(1)
	switch op := in.op; {
	case op == opLocalSet || op == opLocalTee:
		value := *top
		if delete(s.known, in.arg); value.op != opFrame64 && value.op != opI64Const {
			return false
		}
		s.known[in.arg] = value
		if s.add(instr{opLocalSet, in.arg}); op == opLocalTee {
			s.add(value)
		}
	case op == opLocalGet && s.known[in.arg] != instr{}:
		s.add(s.known[in.arg])
	case op == opExtend && top.op == opFrame:
		top.op = opFrame64
	case op == opI64Add && below.op == opFrame64 && top.op == opI64Const && top.arg >= 0 && below.arg < maxFrame-top.arg:
		below.arg += top.arg
		s.discard()
	case op == opWrap && top.op == opFrame64:
		top.op = opFrame
	case op == opWrap && top.op == opI64Const:
		*top = instr{opI32Const, int64(int32(top.arg))}
	case op == opWrap && top.op == opExtend:
		s.unextend()
	case op == opI64Eqz && top.op == opExtend:
		if s.unextend(); !s.fold(instr{op: opI32Eqz}) {
			s.add(instr{op: opI32Eqz})
		}
	case op == opI64Eqz: // a comparison can be negated
		s.add(instr{opI64Const, 0}, instr{op: opI64Eq})
	case op == opI32Eqz && top.op.within(opI64Eq, opI64GeU):
		top.op = opI64Eq + [...]opcode{1, 0, 8, 9, 6, 7, 4, 5, 2, 3}[top.op-opI64Eq]
	case op == opJumpIf && top.op == opI32Eqz && s.input().op == opI32Eqz:
		*s.input(), *top = instr{op: opNop}, instr{op: opNop}
		return false
	case in.memories() > 0 && top.op == opI32Const && top.arg >= word && top.arg <= maxShortCopy:
		return s.shortCopy(in.arg == memoryFill)
	default:
		return false
	}
	return true
}

// keptCondition handles a comparison that is stored in a local on its way to a jump. The jump gets
// the comparison itself, and wazero drops the local if nothing else reads it. It returns the code
// that remains.
func (s *simplifier) keptCondition(code []instr) []instr {
	if code[0].op != opExtend || !s.operand(0).op.within(opI64Eq, opI64GeU) {
		return code
	}
	rest, negated := code[2:], false
	if code[1].op == opLocalSet && rest[0] == (instr{opLocalGet, code[1].arg}) {
		rest = rest[1:]
	} else if code[1].op != opLocalTee {
		return code
	}
	for ; slices.Contains([]opcode{opI32Eqz, opI64Eqz, opWrap, opExtend}, rest[0].op); rest = rest[1:] {
		negated = negated != (rest[0].op == opI32Eqz || rest[0].op == opI64Eqz)
	}
	if rest[0].op != opJumpIf {
		return code
	}
	if negated {
		s.fold(instr{op: opI32Eqz})
	}
	if s.add(instr{opLocalTee, s.locals.source}); negated {
		s.add(instr{op: opI32Eqz})
	}
	delete(s.known, code[1].arg)
	s.add(instr{op: opExtend}, instr{opLocalSet, code[1].arg}, instr{opLocalGet, s.locals.source})
	return rest
}

// input returns the instruction before the producer of the top operand. If it pushes a value, that
// is the producer's last operand.
func (s *simplifier) input() *instr {
	for i := s.stack[len(s.stack)-1] - 1; i >= 0; i-- {
		if s.out[i].op != opNop {
			return &s.out[i]
		}
	}
	return &instr{op: opNop}
}

// unextend removes the extension that produced the top operand.
func (s *simplifier) unextend() {
	top, input := s.operand(0), s.input()
	if *top = (instr{op: opNop}); input.op.within(opI32Eqz, opI64GeU) {
		*top, *input = *input, *top
	}
}

// shortCopy replaces a memory.copy or a memory.fill with 0 by loads and stores. All loads precede
// all stores, because the ranges may overlap.
func (s *simplifier) shortCopy(fill bool) bool {
	size := s.operand(0).arg
	if fill && *s.operand(1) != (instr{opI32Const, 0}) {
		return false
	}
	s.discard()
	source := s.takeAddress(s.locals.source)
	target := s.takeAddress(s.locals.target)
	words := (size + word - 1) / word
	for i := range words {
		if s.add(target); fill {
			s.add(instr{opI64Const, 0})
		} else {
			s.add(source, instr{opI64Load, min(i*word, size-word)})
		}
	}
	for i := words - 1; i >= 0; i-- {
		s.add(instr{opI64Store, min(i*word, size-word)})
	}
	return true
}

// takeAddress pops an address, and returns an instruction that pushes it again.
func (s *simplifier) takeAddress(local int64) instr {
	if address := *s.operand(0); address.op == opFrame || address.op == opI32Const {
		s.discard()
		return address
	}
	s.add(instr{opLocalSet, local})
	return instr{opLocalGet, local}
}

// effect returns how many operands an instruction pops, and whether it pushes one. An instruction
// with an unknown effect pops all.
func (in instr) effect() (pops int, pushes bool) {
	switch op := in.op; {
	case op == opNop:
		return 0, false
	case op == opLocalGet, op == opGlobalGet, op == opFrame, op == opFrame64, op.within(opI32Const, opF64Const):
		return 0, true
	case op == opLocalSet, op == opGlobalSet, op == opDrop, op == opJumpIf:
		return 1, false
	case op == opSelect:
		return 3, true
	case op.within(opI32Store, opI64Store32):
		return 2, false
	case op == opLocalTee, op.accessesMemory(), op == opI32Eqz, op == opI64Eqz, op.within(opWrap, opLastNumeric),
		op.within(0x67, 0x69), op.within(0x79, 0x7B), op.within(0x8B, 0x91), op.within(0x99, 0x9F): // unary operators
		return 1, true
	case op.within(opI32Eq, opLastNumeric):
		return 2, true
	}
	return 1 << 30, false
}
