package wasm

import "reflect"

// The rewriter charges each frame the most that its function could need. For an interpreter's loop
// that is many times too much, so a script gets more depth, in steps, while its real stack is small.
// Any module can claim to be a script, so the bound of defaultDepth must hold for these too.
const (
	// scriptDepth is the most that is added. QuickJS uses it up before it reaches smallStack, so its
	// limit does not depend on the machine code.
	scriptDepth = 3 * defaultDepth
	// depthStep takes at most 6 MB, and is more than the largest frame.
	depthStep = defaultDepth / 8
	// smallStack is in bytes, and leaves room for a step within the bound.
	smallStack = 32 << 20
)

// deepen adds a step to the depth of the current call, and reports whether it could.
func (i *Instance) deepen() bool {
	if i.deepened >= i.limits.extraDepth || i.limits.draft {
		return false
	}
	// wazero has no API for this. TestTheStackOfAScriptIsBounded fails if its fields change.
	call := reflect.ValueOf(i.running).Elem()
	top, pointer := call.FieldByName("stackTop"), call.FieldByName("execCtx").FieldByName("stackPointerBeforeGoCall")
	if top.Uint()-uint64(pointer.Pointer()) > smallStack {
		return false
	}
	i.deepened += depthStep
	i.depth.Set(uint64(uint32(i.depth.Get()) + depthStep))
	return true
}
