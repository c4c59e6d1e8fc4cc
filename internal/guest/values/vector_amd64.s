//go:build !purego

#include "go_asm.h"
#include "textflag.h"

// These functions use only SSE2, which every amd64 processor has.

#define REPEAT(name, word) \
	DATA  name+0(SB)/8, $word \
	DATA  name+8(SB)/8, $word \
	GLOBL name(SB), RODATA|NOPTR, $16

REPEAT(twos<>, 0x0202020202020202)
REPEAT(exclamations<>, 0x2121212121212121)
REPEAT(ampersands<>, 0x2626262626262626)
REPEAT(greaters<>, 0x3e3e3e3e3e3e3e3e)
REPEAT(backslashes<>, 0x5c5c5c5c5c5c5c5c)
REPEAT(digitShifts<>, 0x5050505050505050) // moves '0' to -128
REPEAT(shiftedNines<>, 0x8989898989898989)

#define LOAD_SPECIAL \
	MOVOU twos<>(SB), X8         \
	MOVOU exclamations<>(SB), X9 \
	MOVOU backslashes<>(SB), X10

// SPECIAL sets the bytes of X1 at which X0 has a quote, a backslash, a control character or no
// ASCII. Flipping bit 1 turns a quote into a space, and bytes that are not ASCII are negative.
#define SPECIAL \
	MOVO    X0, X2  \
	MOVO    X9, X1  \
	PXOR    X8, X2  \
	PCMPGTB X2, X1  \
	PCMPEQB X10, X0 \
	POR     X0, X1

// func copyPlain(to, from *byte, n int) int
TEXT ·copyPlain(SB), NOSPLIT, $0-32
	MOVQ to+0(FP), DI
	MOVQ from+8(FP), SI
	MOVQ n+16(FP), CX
	XORL AX, AX
	LOAD_SPECIAL

block:
	MOVOU    (SI)(AX*1), X0
	MOVOU    X0, (DI)(AX*1)
	SPECIAL
	PMOVMSKB X1, DX
	BSFL     DX, DX
	JNZ      done
	ADDQ     $16, AX
	CMPQ     AX, CX
	JLT      block
	XORL     DX, DX

done:
	ADDQ DX, AX
	MOVQ AX, ret+24(FP)
	RET

// func copyVerbatim(to, from *byte, n int) int
TEXT ·copyVerbatim(SB), NOSPLIT, $0-32
	MOVQ  to+0(FP), DI
	MOVQ  from+8(FP), SI
	MOVQ  n+16(FP), CX
	XORL  AX, AX
	MOVOU ampersands<>(SB), X11
	MOVOU greaters<>(SB), X12
	LOAD_SPECIAL

block:
	MOVOU    (SI)(AX*1), X0
	MOVOU    X0, (DI)(AX*1)
	MOVO     X0, X3
	SPECIAL
	POR      X8, X2         // turns '<' into '>'
	PCMPEQB  X12, X2
	PCMPEQB  X11, X3
	POR      X2, X1
	POR      X3, X1
	PMOVMSKB X1, DX
	BSFL     DX, DX
	JNZ      done
	ADDQ     $16, AX
	CMPQ     AX, CX
	JLT      block
	XORL     DX, DX

done:
	ADDQ DX, AX
	MOVQ AX, ret+24(FP)
	RET

// func matchSimple(steps []gapStep, s *byte, i, limit int) (done, end int)
TEXT ·matchSimple(SB), NOSPLIT, $0-64
	MOVQ steps_base+0(FP), DI
	MOVQ s+24(FP), SI
	MOVQ i+32(FP), AX
	MOVQ limit+40(FP), R8
	XORL R9, R9               // completed steps
	LOAD_SPECIAL
	JMP  step

completed:
	INCQ R9
	ADDQ $gapStep__size, DI

step:
	MOVQ     AX, R10                                  // the end of the completed steps
	CMPQ     R9, steps_len+8(FP)
	JGE      stop
	CMPQ     AX, R8
	JGE      stop
	MOVOU    (SI)(AX*1), X0
	MOVOU    (gapStep_shortText+shortText_mask)(DI), X1
	MOVOU    (gapStep_shortText+shortText_words)(DI), X2
	PAND     X1, X0
	PCMPEQB  X2, X0
	PMOVMSKB X0, DX
	CMPL     DX, $0xffff
	JNE      stop
	MOVBLZX  gapStep_length(DI), DX
	ADDQ     DX, AX
	CMPB     gapStep_value(DI), $0
	JEQ      completed
	CMPQ     AX, R8
	JGE      stop
	MOVL     (SI)(AX*1), BX
	CMPB     BX, $0x22                                // a quote
	JNE      scalar

string:
	MOVOU    1(SI)(AX*1), X0
	SPECIAL
	PMOVMSKB X1, DX
	BSFL     DX, DX
	JNZ      quote
	ADDQ     $16, AX
	CMPQ     AX, R8
	JLT      string
	JMP      stop

quote:
	LEAQ 2(AX)(DX*1), AX
	CMPB -1(SI)(AX*1), $0x22
	JEQ  completed
	JMP  stop

scalar:
	LEAL     -0x31(BX), DX
	CMPB     DX, $9                 // a digit from 1 to 9?
	JCC      word
	MOVOU    (SI)(AX*1), X0
	MOVOU    digitShifts<>(SB), X1
	MOVOU    shiftedNines<>(SB), X2
	PADDB    X1, X0
	PCMPGTB  X2, X0
	PMOVMSKB X0, BX                 // the bytes that are not digits
	BSFL     BX, DX
	JZ       stop
	ADDQ     AX, DX
	CMPB     (SI)(DX*1), $'.'
	JNE      exponent
	LEAL     -1(BX), CX
	ANDL     CX, BX
	JZ       stop
	LEAQ     1(DX), CX
	BSFL     BX, DX
	ADDQ     AX, DX
	CMPQ     DX, CX                 // no digit after the point?
	JEQ      stop

exponent:
	MOVQ    DX, AX
	MOVBLZX (SI)(AX*1), DX
	ORL     $0x20, DX
	CMPL    DX, $'e'
	JNE     completed
	JMP     stop

word:
	ADDQ $4, AX
	CMPL BX, $0x65757274    // true
	JEQ  completed
	CMPL BX, $0x6c6c756e    // null
	JEQ  completed
	CMPL BX, $0x736c6166    // fals
	JNE  stop
	INCQ AX
	CMPB -1(SI)(AX*1), $'e'
	JEQ  completed

stop:
	MOVQ R9, done+48(FP)
	MOVQ R10, end+56(FP)
	RET
