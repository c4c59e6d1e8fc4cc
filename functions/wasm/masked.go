package wasm

// If a branch compares a&b with the constant 0, wazero 1.12.0 takes the processor's flags from the
// AND. That is wrong for 0 < a&b, and on arm64 also for an unsigned a&b > 0. It sees through locals,
// but not past a branch or call. So if an AND precedes an ordered comparison, the rewriter adds 0 to
// the second operand, which is then neither an AND nor a constant. Fuel stays the same.

// separateMask plans that addition, if the current instruction needs it.
func (w *planner) separateMask(at int) {
	switch op := w.now.op; {
	case op == opI32And, op == opI64And:
		w.masked = true
	case op == opIf, op == opBrIf, op == opBr, op == opLoop, op == opCall:
		w.masked = false
	case w.masked && (op > opI32Ne && op <= opI32GeU || op > opI64Ne && op <= opI64GeU):
		if second := w.last[1]; second.op != opI32Const && second.op != opI64Const || second.arg == 0 {
			w.edits = append(w.edits, edit{at: int32(at), kind: editAddZero})
		}
	}
}

func appendAddZero(out []byte, comparison byte) []byte {
	if comparison <= opI32GeU {
		return append(out, opI32Const, 0, opI32Add)
	}
	return append(out, opI64Const, 0, opI64Add)
}
