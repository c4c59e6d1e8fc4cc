package wasm

import (
	"slices"

	"github.com/weir-run/weir/functions/wasm/internal/goopt"
	"github.com/weir-run/weir/internal/guest/gorelease"
)

// optimize returns the module with faster code if a supported Go compiler built it, and the plans
// for that code. If the new code would exceed a static limit, it returns its arguments.
func (m *module) optimize(plans []plan) (*module, []plan) {
	if !gorelease.Tested(m.goToolchain()) {
		return m, plans
	}
	functions := make([]goopt.Function, len(m.imports)+len(m.bodies))
	for i, b := range m.bodies {
		if t := m.types[m.funcs[i]]; slices.Equal(t.params, []byte{typeI32}) && slices.Equal(t.results, t.params) {
			functions[len(m.imports)+i] = goopt.Function{Code: b.code, Locals: 1 + uint32(b.localCount)}
		}
	}
	optimized := *m
	optimized.bodies = slices.Clone(m.bodies)
	for i, code := range goopt.Optimize(functions, int64(m.memory.min)*wasmPage)[len(m.imports):] {
		if b := &optimized.bodies[i]; code != nil {
			b.code, b.locals = code, append(slices.Clip(b.locals), goopt.AddedLocals, typeI32)
			b.localGroups++
			b.localCount += goopt.AddedLocals
			b.freeLocals = goopt.AddedLocals
		}
	}
	if plans, refusal := optimized.plan(pieceCost); refusal == nil {
		return &optimized, plans
	}
	return m, plans
}

func (w *planner) optimized() bool { return w.free < w.locals }

// isFree reports whether the current instruction costs no fuel. In optimized code, the first of a
// series of local.get is free too. This outweighs what goopt charges in advance, so that a call
// needs no more fuel than the original code would.
func (w *planner) isFree(op byte) bool {
	if op < opLocalGet || op > opLocalTee || !w.optimized() {
		return false
	}
	if uint64(w.now.arg) >= w.free {
		return true
	}
	if op != opLocalGet || w.last[1].op == opLocalGet {
		return false
	}
	w.instructions++
	return true
}
