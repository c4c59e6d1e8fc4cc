package wasm

// Compilers copy and clear structs with memory.copy and memory.fill of a constant size. wazero
// compiles these to calls of memmove, so the rewriter replaces short ones with loads and stores
// (BenchmarkOrders). An access outside the memory still traps.

const (
	wordBytes = 8
	// maxShortCopy keeps the words of one copy in registers.
	maxShortCopy = 96
	// maxShortCopies limits how much one function can grow.
	maxShortCopies = 64

	memoryCopy = "\xfc\x0a\x00\x00"
	memoryFill = "\xfc\x0b\x00"
)

// shortCopy plans the replacement of the bulk instruction at an offset, and reports whether it did.
func (w *planner) shortCopy(at int) bool {
	size, code := w.last[1].arg, string(w.c.b[at:w.c.at])
	if w.last[1].op != opI32Const || size < wordBytes || size > maxShortCopy || w.shortCopies == maxShortCopies {
		return false
	}
	kind := editCopy
	if code == memoryFill && w.last[0].op == opI32Const && w.last[0].arg == 0 {
		kind = editClear
	} else if code != memoryCopy {
		return false
	}
	w.shortCopies++
	w.spend(size>>bulkShift, at)
	w.edits = append(w.edits, edit{at: int32(at), drop: int32(len(code)), kind: kind, arg: size})
	return true
}

// appendShortCopy writes the replacement. All loads precede all stores, because the ranges may
// overlap. The highest bytes are accessed first, so that wazero checks each address only once.
func appendShortCopy(out []byte, e edit, locals scratchLocals) []byte {
	source, target, last := locals.short, locals.target, uint64(e.arg-wordBytes)
	access := func(op byte, offset uint64) { out = appendUint(append(out, op, 0), offset) }
	out = appendIndexed(append(out, opDrop), opLocalSet, source)
	out = appendIndexed(out, opLocalSet, target)
	if e.kind == editCopy {
		out = appendIndexed(out, opLocalGet, source)
		access(opI64Load, last)
		out = append(out, opDrop)
	}
	words := (uint64(e.arg) + wordBytes - 1) / wordBytes
	for i := range words {
		if out = appendIndexed(out, opLocalGet, target); e.kind == editClear {
			out = append(out, opI64Const, 0)
			continue
		}
		out = appendIndexed(out, opLocalGet, source)
		access(opI64Load, min(i*wordBytes, last))
	}
	for i := range words {
		access(opI64Store, min((words-1-i)*wordBytes, last))
	}
	return out
}
