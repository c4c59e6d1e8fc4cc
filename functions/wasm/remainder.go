package wasm

import "runtime"

// On arm64, wazero 1.12.0 loses the quotient within a remainder instruction if it has to spill it
// (https://github.com/wazero/wazero/pull/2508). So the rewriter replaces a % b with a - a/b*b, which
// is what the processor computes anyway. Fuel and traps stay the same.
//
// This is a variable so that the replacement is tested on every platform.
var expandRemainders = runtime.GOARCH == "arm64"

// appendRemainder writes the replacement of a remainder instruction.
func appendRemainder(out []byte, op byte, locals scratchLocals) []byte {
	a, b := locals.short, locals.target
	var constant, differs, multiply, subtract byte = opI32Const, opI32Ne, opI32Mul, opI32Sub
	if op >= opI64RemS {
		a, b = locals.operands, locals.operands+1
		constant, differs, multiply, subtract = opI64Const, opI64Ne, opI64Mul, opI64Sub
	}
	if op == opI32RemS || op == opI64RemS {
		// Dividing the lowest number by -1 traps. Dividing by 1 instead leaves the same remainder.
		out = append(appendIndexed(out, opLocalTee, b), constant, 1)
		out = append(appendSigned(append(appendIndexed(out, opLocalGet, b), constant), -1), differs, opSelect)
	}
	divide := op - 2
	out = appendIndexed(appendIndexed(out, opLocalSet, b), opLocalTee, a)
	out = append(appendIndexed(appendIndexed(out, opLocalGet, a), opLocalGet, b), divide)
	return append(appendIndexed(out, opLocalGet, b), multiply, subtract)
}
