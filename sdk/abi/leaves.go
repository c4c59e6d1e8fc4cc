//go:build !wasm || purego || go1.28 || tinygo

package abi

func put(w *Writer, op PutOp, target, key string, value *byte, size int) {
	putInGo(w, op, target, key, value, size)
}

func step(p *Pass) int { return stepInGo(p) }
