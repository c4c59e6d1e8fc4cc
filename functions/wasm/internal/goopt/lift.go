package goopt

import "slices"

// Go's calling convention.
const (
	localPC  = 0 // the parameter: where to enter the function
	localSP  = 1 // a copy of globalSP
	globalSP = 0
	word     = 8 // the size of a return address
	// maxFrame is below the address of any stack, so a frame's address cannot wrap around.
	maxFrame = 64 << 10
)

var (
	reloadSP   = []instr{{opGlobalGet, globalSP}, {opLocalSet, localSP}}
	growSP     = []instr{{opLocalGet, localSP}, {opI32Const, anyArg}, {op: opI32Sub}, {opLocalTee, localSP}, {opGlobalSet, globalSP}}
	shrinkSP   = []instr{{opLocalGet, localSP}, {opI32Const, anyArg}, {op: opI32Add}, {opLocalTee, localSP}, {opGlobalSet, globalSP}}
	jumpToPC   = []instr{{opI32Const, anyArg}, {opLocalSet, localPC}, {opBr, anyArg}}
	trapIfTrue = []instr{{opIf, noResult}, {op: opUnreachable}, {op: opEnd}}
	// plainCall pushes a return address, calls a function without arguments and unwinds if it asks to.
	plainCall = slices.Concat(growSP, []instr{{opLocalGet, localSP}, {opI64Const, anyArg}, {opI64Store, 0},
		{opI32Const, 0}, {opCall, anyArg}}, reloadSP, []instr{{opBrIf, anyArg}, {op: opEnd}})
)

// graph is the control flow graph of a function. Block 0 is the entry.
type graph struct {
	blocks []*block
	// frame is the distance from the stack pointer at the entry down to the frame's address. In
	// every block but the entry, the stack pointer starts one word above the frame's address.
	frame        int64
	unwind, trap int64 // blocks
}

// block is straight-line code with conditional exits. It ends with a jump, a return or a trap.
type block struct {
	code      []instr
	pc, pcs   int64 // the first value of localPC that selects the block, and the number of them
	resumable bool
	cold      bool     // it only panics or unwinds
	extent    [2]int64 // how many bytes of the frame and of static data its accesses span
}

// lifter builds a graph from code of this shape, in which each outer construct is optional:
//
//	block                            a branch here unwinds the stack
//	  loop                           a branch here jumps to localPC
//	    block … block
//	      local.get localPC  br_table
//	    end  block 0  end  block 1  …
//	  end  unreachable
//	end  i32.const 1
type lifter struct {
	graph
	code         []instr // what remains
	table        []instr // the block for each localPC
	neverReturns map[int64]bool
	// The current labels of the loop and the outer block; negative if there is none.
	loopLabel, unwindLabel int64

	current *block
	sp      int64 // the stack pointer at the entry is 0
	failed  bool
}

// lift returns nil if the code has another shape, or sets the stack pointer to a computed value.
func lift(code []instr, neverReturns map[int64]bool) *graph {
	l := &lifter{code: code, neverReturns: neverReturns}
	n := l.header()
	if n == 0 {
		return nil
	}
	l.frame = word + frameSize(l.code)
	l.unwind = l.addCold(instr{opI32Const, 1}, instr{op: opReturn})
	l.trap = l.addCold(instr{op: opUnreachable})
	for i := range n {
		l.block(i, i == n-1)
		l.loopLabel--
		l.unwindLabel--
	}
	if l.failed || len(l.code) > 0 || l.frame < word || l.frame > maxFrame {
		return nil
	}
	for _, b := range l.blocks {
		for i := range b.code {
			if b.code[i].op == opFrame {
				b.code[i].arg += l.frame
			}
		}
	}
	return &l.graph
}

// frameSize returns what the prologue subtracts from the stack pointer. lift fails if it is wrong.
func frameSize(code []instr) int64 {
	if hasPrefix(code, instr{opLocalGet, localSP}, instr{opGlobalGet, anyArg}) { // perhaps the stack check
		code = code[slices.Index(code, instr{op: opEnd})+1:]
	}
	if hasPrefix(code, growSP...) && !hasPrefix(code, plainCall...) {
		return code[1].arg
	}
	return 0
}

// take consumes the pattern and returns what matched it, or nil.
func (l *lifter) take(pattern ...instr) (match []instr) {
	if hasPrefix(l.code, pattern...) {
		match, l.code = l.code[:len(pattern)], l.code[len(pattern):]
	}
	return match
}

func (l *lifter) takeSuffix(pattern ...instr) bool {
	at := len(l.code) - len(pattern)
	if at < 0 || !hasPrefix(l.code[at:], pattern...) {
		return false
	}
	l.code = l.code[:at]
	return true
}

// header removes the outer constructs and creates the blocks. It returns their number, or 0.
func (l *lifter) header() (n int64) {
	end, open := instr{op: opEnd}, instr{opBlock, noResult}
	if l.take(reloadSP...) == nil || !l.takeSuffix(end) {
		return 0
	}
	unwinds := l.takeSuffix(end, instr{opI32Const, 1})
	if unwinds && l.take(open) == nil || !l.takeSuffix(instr{op: opUnreachable}) {
		return 0
	}
	loops := l.take(instr{opLoop, noResult}) != nil
	if loops && !l.takeSuffix(end) {
		return 0
	}
	for ; l.take(open) != nil; n++ {
		l.blocks = append(l.blocks, &block{})
	}
	m := l.take(instr{opLocalGet, localPC}, instr{opBrTable, anyArg})
	if m == nil && n == 0 && !loops && !unwinds { // straight-line assembly
		l.blocks, l.table, l.loopLabel, l.unwindLabel = []*block{{pcs: 1 << 16}}, []instr{{opLabel, 0}}, -2, -2
		return 1
	}
	if m == nil {
		return 0
	}
	l.table, l.code = l.code[:m[1].arg+1], l.code[m[1].arg+1:]
	previous := int64(-1)
	for pc, entry := range l.table {
		if entry.arg == previous+1 && entry.arg < n {
			previous++
			l.blocks[previous].pc = int64(pc)
		} else if entry.arg != previous {
			return 0
		}
		l.blocks[previous].pcs++
	}
	if l.take(end) == nil || previous != n-1 {
		return 0
	}
	l.blocks[n-1].pcs = 1 << 16 // the table's default
	l.loopLabel, l.unwindLabel = -2, -2
	if loops {
		l.loopLabel = n - 1
	}
	if unwinds {
		l.unwindLabel = max(n-1, l.loopLabel+1)
	}
	return n
}

func (l *lifter) addCold(code ...instr) int64 {
	l.blocks = append(l.blocks, &block{code: code, cold: true})
	return int64(len(l.blocks) - 1)
}

func (l *lifter) add(code ...instr) { l.current.code = append(l.current.code, code...) }
func (l *lifter) require(ok bool)   { l.failed = l.failed || !ok }

// ended reports whether control cannot reach the end of the block's code.
func (b *block) ended() bool {
	return len(b.code) > 0 && slices.Contains([]opcode{opJump, opReturn, opUnreachable}, b.code[len(b.code)-1].op)
}

func (l *lifter) block(i int64, last bool) {
	l.current = l.blocks[i]
	if i > 0 {
		l.sp = word - l.frame
		l.current.resumable = l.current.resumable || hasPrefix(l.code, plainCall...) // perhaps deferreturn
	}
	for len(l.code) > 0 && !l.failed && l.take(instr{op: opEnd}) == nil {
		l.require(!l.current.ended())
		l.next()
	}
	switch code := l.current.code; {
	case l.current.ended():
	case last:
		l.add(instr{op: opUnreachable})
	default:
		l.blocks[i+1].resumable = len(code) > 0 && code[len(code)-1] == instr{opJumpIf, l.unwind}
		l.jump(opJump, i+1)
	}
}

// jump adds an edge, and checks that all edges to a block agree on the stack pointer.
func (l *lifter) jump(op opcode, to int64) {
	if to == 0 {
		l.require(l.sp == 0)
	} else {
		l.require(l.sp == word-l.frame)
	}
	l.add(instr{op, to})
}

// jumpToPC lifts a match of that pattern, which is nested in depth ifs.
func (l *lifter) jumpToPC(op opcode, m []instr, depth int64) {
	l.require(m[2].arg == l.loopLabel+depth)
	l.jump(op, l.table[min(uint64(m[0].arg), uint64(len(l.table)-1))].arg)
}

// storeSP updates the global, which is needed only before a call or return.
func storeSP(sp int64) []instr { return []instr{{opFrame, sp}, {opGlobalSet, globalSP}} }

// next lifts one instruction or pattern.
func (l *lifter) next() {
	if m := l.take(growSP...); m != nil {
		l.sp -= m[1].arg
	} else if m := l.take(shrinkSP...); m != nil {
		l.sp += m[1].arg
	} else if m := l.take(jumpToPC...); m != nil {
		l.jumpToPC(opJump, m, 0)
	} else if l.take(instr{opIf, noResult}) != nil {
		l.conditional()
	} else if l.take(instr{opLocalSet, localPC}, instr{opI32Const, 0}, instr{opLocalGet, localPC}) != nil {
		l.add(instr{opLocalSet, localPC}, instr{opI32Const, 0}, instr{opLocalGet, localPC}) // an indirect call
	} else {
		in := l.code[0]
		l.code = l.code[1:]
		l.single(in)
	}
}

func (l *lifter) single(in instr) {
	switch {
	case in == instr{opLocalGet, localSP}:
		in = instr{opFrame, l.sp}
	case in.op.calls():
		l.call(in)
		return
	case in.op == opReturn:
		l.require(l.sp == word)
		l.add(storeSP(l.sp)...)
	case in.op.within(opBlock, opBrTable), in.op.within(opLocalGet, opLocalTee) && in.arg <= localSP,
		in.op.within(opGlobalGet, opGlobalSet) && in.arg == globalSP:
		l.failed = true
	}
	l.add(in)
}

// conditional lifts the body of an if: a jump, or the call for a failed stack check or nil check.
func (l *lifter) conditional() {
	if m := l.take(jumpToPC...); m != nil {
		l.jumpToPC(opJumpIf, m, 1)
		l.require(l.take(instr{op: opEnd}) != nil)
		return
	}
	m := l.take(plainCall...)
	if l.require(m != nil && m[1].arg == word && m[12].arg == l.unwindLabel+1); l.failed {
		return
	}
	sp := l.sp - word
	code := slices.Concat(storeSP(sp), []instr{{opFrame, sp}}, m[6:10], []instr{{op: opDrop}, {opJump, l.unwind}})
	l.add(instr{opJumpIf, l.addCold(code...)})
}

func (l *lifter) call(in instr) {
	l.require(l.take(reloadSP...) != nil)
	l.add(append(storeSP(l.sp), in)...)
	switch {
	case l.take(instr{op: opReturn}) != nil: // a tail call
		l.require(l.sp == 0)
		l.add(instr{op: opReturn})
	case l.take(trapIfTrue...) != nil:
		l.sp += word
		l.add(instr{opJumpIf, l.trap})
	case l.take(instr{opBrIf, l.unwindLabel}) != nil:
		l.sp += word
		l.require(hasPrefix(l.code, instr{op: opEnd}))
		if in.op == opCall && l.neverReturns[in.arg] {
			l.current.cold = true
			l.add(instr{op: opDrop}, instr{opJump, l.unwind})
		} else {
			l.add(instr{opJumpIf, l.unwind})
		}
	} // Otherwise the callee has the WebAssembly calling convention.
}
