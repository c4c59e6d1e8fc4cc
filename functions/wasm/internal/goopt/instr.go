package goopt

import (
	"encoding/binary"
	"math"
)

// instr is an instruction and its immediate. For a load or store, that is the offset.
type instr struct {
	op  opcode
	arg int64
}

type opcode uint16

const (
	opUnreachable  opcode = 0x00
	opNop          opcode = 0x01
	opBlock        opcode = 0x02
	opLoop         opcode = 0x03
	opIf           opcode = 0x04
	opEnd          opcode = 0x0B
	opBr           opcode = 0x0C
	opBrIf         opcode = 0x0D
	opBrTable      opcode = 0x0E // followed by arg+1 opLabel
	opReturn       opcode = 0x0F
	opCall         opcode = 0x10
	opCallIndirect opcode = 0x11
	opDrop         opcode = 0x1A
	opSelect       opcode = 0x1B
	opLocalGet     opcode = 0x20
	opLocalSet     opcode = 0x21
	opLocalTee     opcode = 0x22
	opGlobalGet    opcode = 0x23
	opGlobalSet    opcode = 0x24
	opI32Load      opcode = 0x28
	opI64Load      opcode = 0x29
	opI32Load8U    opcode = 0x2D
	opI32Store     opcode = 0x36
	opI64Store     opcode = 0x37
	opI64Store32   opcode = 0x3E
	opMemorySize   opcode = 0x3F
	opMemoryGrow   opcode = 0x40
	opI32Const     opcode = 0x41
	opI64Const     opcode = 0x42
	opF32Const     opcode = 0x43
	opF64Const     opcode = 0x44
	opI32Eqz       opcode = 0x45
	opI32Eq        opcode = 0x46
	opI32Ne        opcode = 0x47
	opI32LtU       opcode = 0x49
	opI32GeU       opcode = 0x4F
	opI64Eqz       opcode = 0x50
	opI64Eq        opcode = 0x51
	opI64Ne        opcode = 0x52
	opI64GeU       opcode = 0x5A
	opI32Add       opcode = 0x6A
	opI32Sub       opcode = 0x6B
	opI32And       opcode = 0x71
	opI32Or        opcode = 0x72
	opI32ShrS      opcode = 0x75
	opI64Add       opcode = 0x7C
	opWrap         opcode = 0xA7
	opExtend       opcode = 0xAD // unsigned
	opLastNumeric  opcode = 0xC4
	opMisc         opcode = 0xFC // arg selects the instruction
)

// Pseudo-instructions.
const (
	opLabel   opcode = 0x100 + iota // an entry of a br_table
	opFrame                         // pushes the frame's address plus arg, as an i32
	opFrame64                       // the same as an i64
	opJump                          // to block arg
	opJumpIf
)

const (
	noResult   = 0x40 // a block type
	memoryCopy = 10   // after opMisc
	memoryFill = 11
	// anyArg matches every immediate in a pattern.
	anyArg = math.MinInt64
)

func (op opcode) within(first, last opcode) bool { return first <= op && op <= last }
func (op opcode) accessesMemory() bool           { return op.within(opI32Load, opI64Store32) }
func (op opcode) calls() bool                    { return op.within(opCall, opCallIndirect) }

// hasIndex reports whether the only immediate is an unsigned number.
func (op opcode) hasIndex() bool {
	return op.within(opBlock, opIf) || op.within(opBr, opBrTable) || op == opCall ||
		op.within(opLocalGet, opGlobalSet) || op.within(opMemorySize, opMemoryGrow)
}

// end returns the offset after the last byte that a load or store accesses.
func (in instr) end() int64 {
	return in.arg + int64("48481122112244484812124"[in.op-opI32Load]-'0')
}

// hasPrefix reports whether code starts with the pattern.
func hasPrefix(code []instr, pattern ...instr) bool {
	for i, p := range pattern {
		if i >= len(code) || code[i].op != p.op || p.arg != anyArg && p.arg != code[i].arg {
			return false
		}
	}
	return true
}

// parse decodes a function body without its nops. It returns nil if the body has an instruction
// that the Go compiler does not use.
func parse(reuse []instr, b []byte) []instr {
	code := reuse[:0]
	number := func(signed bool) (v int64) {
		for shift := 0; len(b) > 0; shift += 7 {
			c := b[0]
			b, v = b[1:], v|int64(c&0x7F)<<shift
			if c < 0x80 {
				if signed && c&0x40 != 0 {
					v |= -1 << (shift + 7)
				}
				break
			}
		}
		return v
	}
	for len(b) > 0 {
		in := instr{op: opcode(b[0])}
		b = b[1:]
		switch op := in.op; {
		case op == opNop:
			continue
		case op == opBrTable:
			n := number(false)
			code = append(code, instr{op, n})
			for range n + 1 {
				code = append(code, instr{opLabel, number(false)})
			}
			continue
		case op.hasIndex(), op == opI32Const, op == opI64Const:
			in.arg = number(!op.hasIndex())
		case op == opCallIndirect:
			in.arg, _ = number(false), number(false)
		case op.accessesMemory():
			_, in.arg = number(false), number(false)
		case op == opF32Const:
			in.arg, b = int64(binary.LittleEndian.Uint32(b)), b[4:]
		case op == opF64Const:
			in.arg, b = int64(binary.LittleEndian.Uint64(b)), b[8:]
		case op == opMisc:
			if in.arg = number(false); in.arg > 7 && in.memories() == 0 {
				return nil
			}
			for range in.memories() {
				number(false)
			}
		case op > opSelect && !op.within(opI32Eqz, opLastNumeric):
			return nil
		}
		code = append(code, in)
	}
	return code
}

// memories returns how many memory indices follow the instruction.
func (in instr) memories() int {
	switch in {
	case instr{opMisc, memoryCopy}:
		return 2
	case instr{opMisc, memoryFill}:
		return 1
	}
	return 0
}

func encode(out []byte, code ...instr) []byte {
	for _, in := range code {
		if in.op != opLabel {
			out = append(out, byte(in.op))
		}
		switch op, v := in.op, in.arg; {
		case op.hasIndex(), op == opLabel, op == opMisc:
			out = append(binary.AppendUvarint(out, uint64(v)), make([]byte, in.memories())...)
		case op == opCallIndirect:
			out = append(binary.AppendUvarint(out, uint64(v)), 0)
		case op.accessesMemory():
			out = binary.AppendUvarint(append(out, 0), uint64(v))
		case op == opI32Const, op == opI64Const:
			for ; v < -0x40 || v >= 0x40; v >>= 7 {
				out = append(out, byte(v)|0x80)
			}
			out = append(out, byte(v)&0x7F)
		case op == opF32Const:
			out = binary.LittleEndian.AppendUint32(out, uint32(v))
		case op == opF64Const:
			out = binary.LittleEndian.AppendUint64(out, uint64(v))
		}
	}
	return out
}
