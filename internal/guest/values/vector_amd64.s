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

// NOT_VERBATIM sets the bits of DX at which X0 is SPECIAL, or has <, > or &. Setting bit 1 turns < into >.
#define NOT_VERBATIM \
	MOVO     X0, X3  \
	SPECIAL          \
	POR      X8, X2  \
	PCMPEQB  X12, X2 \
	PCMPEQB  X11, X3 \
	POR      X2, X1  \
	POR      X3, X1  \
	PMOVMSKB X1, DX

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
	NOT_VERBATIM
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

// DIGITS appends the digits from R11 up to R12 to the number in AX, and advances R11. It leaves the
// next byte minus '0' in DX, and stops parseSimple if the digits reach R12.
#define DIGITS(loop, end) \
loop:                       \
	MOVBLZX (R11), DX       \
	SUBL    $'0', DX        \
	CMPL    DX, $9          \
	JHI     end             \
	LEAQ    (AX)(AX*4), AX  \
	LEAQ    (DX)(AX*2), AX  \
	INCQ    R11             \
	CMPQ    R11, R12        \
	JCS     loop            \
	JMP     stop            \
end:

// func parseSimple(p *flatParser)
TEXT ·parseSimple(SB), NOSPLIT, $0-8
	MOVQ   p+0(FP), R8
	MOVQ   flatParser_text(R8), SI
	MOVQ   flatParser_limit(R8), R9
	ADDQ   SI, R9                    // the limit in the text
	ADDQ   flatParser_i(R8), SI      // the start of the step in the text
	MOVQ   flatParser_step(R8), BX
	IMULQ  $flatStep__size, BX
	ADDQ   flatParser_steps(R8), BX  // the step
	MOVQ   flatParser_n(R8), DI
	IMULQ  flatParser_itemSize(R8), DI
	ADDQ   flatParser_items(R8), DI  // the item
	MOVQ   flatParser_used(R8), R10
	MOVOU  ampersands<>(SB), X11
	MOVOU  greaters<>(SB), X12
	LOAD_SPECIAL
	JMP    step

store:
	MOVQ  AX, (DI)(R13*1)
	TESTQ AX, AX
	JNZ   next

zero:
	CMPB flatStep_omits(BX), $0
	JNE  stop

next:
	MOVQ R11, SI
	ADDQ $flatStep__size, BX

step:
	CMPQ     SI, R9
	JGE      stop
	MOVOU    (SI), X0
	MOVOU    flatStep_text(BX), X1
	PCMPEQB  X1, X0
	PMOVMSKB X0, AX
	NOTL     AX
	ANDL     flatStep_mask(BX), AX
	JNZ      longLabel

value:
	MOVQ flatStep_length(BX), R11
	ADDQ SI, R11                     // the position in the text; AX is 0
	MOVQ flatStep_offset(BX), R13
	MOVQ flatStep_simple(BX), R14
	CMPQ R14, $const_simpleString
	JEQ  string
	JLT  stop
	CMPQ R14, $const_simpleBool
	JGT  end
	JEQ  bool

	// A number has no sign, and up to 15 characters.
	MOVQ R11, CX
	LEAQ 16(R11), R12
	DIGITS(whole, wholeEnd)
	CMPQ R11, CX
	JEQ  stop
	CMPB (CX), $'0'
	JNE  number
	INCQ CX
	CMPQ R11, CX
	JNE  stop

number:
	CMPQ R14, $const_simpleInt
	JEQ  store
	XORL CX, CX
	CMPL DX, $('.'-'0')
	JNE  float
	INCQ R11
	MOVQ R11, R14
	DIGITS(fraction, fractionEnd)
	MOVQ R11, CX
	SUBQ R14, CX
	JZ   stop
	CMPQ CX, $6                      // with more places, it may be below minPlain
	JHI  stop
	CMPB -1(R11), $'0'
	JEQ  stop

float:
	CMPL     DX, $('e'-'0')
	JEQ      stop
	LEAQ     ·powersOf5(SB), DX
	MOVQ     (DX)(CX*8), DX
	SHLQ     CX, DX
	CVTSQ2SD AX, X0
	CVTSQ2SD DX, X1
	DIVSD    X1, X0
	MOVQ     X0, AX
	JMP      store

string:
	CMPB (R11), $'"'
	JNE  stop
	MOVQ flatParser_strings(R8), CX
	ADDQ R10, CX

block:
	LEAQ     16(R10)(AX*1), DX
	CMPQ     DX, (flatParser_strings+8)(R8)
	JHI      stop
	MOVOU    1(R11)(AX*1), X0
	MOVOU    X0, (CX)(AX*1)
	NOT_VERBATIM
	BSFL     DX, DX
	JNZ      quote
	ADDQ     $16, AX
	LEAQ     (R11)(AX*1), DX
	CMPQ     DX, R9
	JLT      block
	JMP      stop

quote:
	ADDQ DX, AX
	JZ   stop
	LEAQ 2(R11)(AX*1), R11
	CMPB -1(R11), $'"'
	JNE  stop
	MOVQ flatParser_stringsAt(R8), DX
	ADDQ R10, DX
	MOVQ DX, (DI)(R13*1)
	MOVQ AX, 8(DI)(R13*1)
	ADDQ AX, R10
	JMP  next

bool:
	ADDQ  $4, R11
	CMPL  -4(R11), $0x65757274       // true
	SETEQ (DI)(R13*1)
	JEQ   next
	CMPL  -4(R11), $0x736c6166       // fals
	JNE   stop
	INCQ  R11
	CMPB  -1(R11), $'e'
	JEQ   zero
	JMP   stop

end:
	CMPB (R11), $','
	JNE  stop
	MOVQ flatParser_n(R8), CX
	INCQ CX
	CMPQ CX, (flatParser_fuel+8)(R8)
	JGE  stop
	MOVQ CX, flatParser_n(R8)
	LEAQ 1(R11), SI
	MOVQ SI, AX
	SUBQ flatParser_text(R8), AX
	MOVQ flatParser_starts(R8), DX
	MOVL AX, (DX)(CX*4)
	MOVQ flatParser_heap(R8), DX
	MOVL R10, (DX)(CX*4)
	MOVL flatParser_usualFuel(R8), AX
	MOVQ flatParser_fuel(R8), DX
	MOVL AX, (DX)(CX*4)
	ADDQ flatParser_itemSize(R8), DI
	MOVQ flatParser_steps(R8), BX
	JMP  step

longLabel:
	MOVOU    16(SI), X0
	MOVOU    (flatStep_text+16)(BX), X1
	PCMPEQB  X1, X0
	PMOVMSKB X0, DX
	SHLL     $16, DX
	NOTL     DX
	ANDL     DX, AX
	JZ       value

stop:
	SUBQ flatParser_text(R8), SI
	MOVQ SI, flatParser_i(R8)
	MOVQ R10, flatParser_used(R8)
	MOVQ flatStep_index(BX), AX
	MOVQ AX, flatParser_step(R8)
	RET
