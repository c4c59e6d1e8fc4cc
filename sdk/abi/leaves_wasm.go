//go:build wasm && !purego && !go1.28 && !tinygo

package abi

//go:noescape
func put(w *Writer, op PutOp, target, key string, value *byte, size int)

//go:noescape
func step(p *Pass) int
