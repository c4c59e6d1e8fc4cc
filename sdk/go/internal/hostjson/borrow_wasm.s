//go:build wasip1 && !tinygo && !purego && !go1.28

#include "textflag.h"

// func onStack(p unsafe.Pointer) bool
//
// The bounds of the stack are the first two words of a goroutine, which cgo also relies on.
TEXT ·onStack(SB), NOSPLIT, $0-9
	MOVD p+0(FP), R0
	Get R0
	I64Load 0(g)
	I64GeU
	Get R0
	I64Load 8(g)
	I64LtU
	I32And
	I64ExtendI32U
	Set R0
	MOVB R0, ret+8(FP)
	RET
