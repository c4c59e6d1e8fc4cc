package wasm

import (
	"encoding/binary"
	"slices"

	"github.com/weir-run/weir/functions"
)

// A workflow's turn can start thousands of steps, so it gets more time than a function's call: this
// multiple of the module's limit, up to defaultFuel.
const workflowFuelFactor = 20

// workflowLimit is nil for a module without workflows.
type workflowLimit struct {
	functions []functions.FunctionSpec
	plain     Limits
	fuel      int64 // of the module
}

func (m *Module) workflowLimit() *workflowLimit {
	if !slices.ContainsFunc(m.Functions(), func(f functions.FunctionSpec) bool { return f.Workflow != nil }) {
		return nil
	}
	return &workflowLimit{m.Functions(), m.callLimits(), m.limits.Fuel}
}

// apply sets the limits for a batch, and reports whether it is for workflows. A batch does not mix
// them with functions.
func (w *workflowLimit) apply(limits *Limits, batch []byte) bool {
	const at = 36 // the function of the first group
	if w == nil || len(batch) < at+2 {
		return false
	}
	*limits = w.plain
	i := int(binary.LittleEndian.Uint16(batch[at:]))
	if i >= len(w.functions) || w.functions[i].Workflow == nil {
		return false
	}
	if limits.Fuel < defaultFuel {
		limits.Fuel = min(w.fuel*workflowFuelFactor, defaultFuel)
		limits.belt = max(limits.belt, beltFor(limits.Fuel))
	}
	return true
}
