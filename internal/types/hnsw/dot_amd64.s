#include "textflag.h"

// VPMADDUBSW multiplies unsigned by signed bytes, so the sign of a moves to b. No component is -128.
TEXT ·dotInt8Blocks(SB), NOSPLIT, $0-28
	MOVQ     a+0(FP), SI
	MOVQ     b+8(FP), DI
	MOVQ     n+16(FP), CX
	VPXOR    Y0, Y0, Y0
	VPCMPEQW Y4, Y4, Y4
	VPSRLW   $15, Y4, Y4 // ones
	TESTQ    $16, CX
	JZ       loop

	// Half a block comes first. Loading it clears the upper halves of the registers.
	VMOVDQU (SI), X1
	VMOVDQU (DI), X2
	SUBQ    $16, SI
	SUBQ    $16, DI
	ADDQ    $16, CX
	JMP     multiply

loop:
	VMOVDQU    (SI), Y1
	VMOVDQU    (DI), Y2

multiply:
	VPSIGNB    Y1, Y2, Y2
	VPABSB     Y1, Y1
	VPMADDUBSW Y2, Y1, Y1
	VPMADDWD   Y4, Y1, Y1
	VPADDD     Y1, Y0, Y0
	ADDQ       $32, SI
	ADDQ       $32, DI
	SUBQ       $32, CX
	JNZ        loop

	VEXTRACTI128 $1, Y0, X1
	VPADDD       X1, X0, X0
	VPHADDD      X0, X0, X0
	VPHADDD      X0, X0, X0
	VMOVD        X0, AX
	VZEROUPPER
	MOVL         AX, ret+24(FP)
	RET

TEXT ·dotFloatBlocks(SB), NOSPLIT, $0-28
	MOVQ   a+0(FP), SI
	MOVQ   b+8(FP), DI
	MOVQ   n+16(FP), CX
	VXORPS Y0, Y0, Y0
	VXORPS Y1, Y1, Y1

pairs:
	CMPQ        CX, $64
	JLT         last
	VMOVUPS     (SI), Y2
	VMOVUPS     32(SI), Y3
	VFMADD231PS (DI), Y2, Y0
	VFMADD231PS 32(DI), Y3, Y1
	ADDQ        $64, SI
	ADDQ        $64, DI
	SUBQ        $64, CX
	JMP         pairs

last:
	TESTQ       CX, CX
	JZ          sum
	VMOVUPS     (SI), Y2
	VFMADD231PS (DI), Y2, Y0

sum:
	VADDPS       Y1, Y0, Y0
	VEXTRACTF128 $1, Y0, X1
	VADDPS       X1, X0, X0
	VHADDPS      X0, X0, X0
	VHADDPS      X0, X0, X0
	VZEROUPPER
	MOVSS        X0, ret+24(FP)
	RET

TEXT ·squaredBlocks(SB), NOSPLIT, $0-28
	MOVQ   a+0(FP), SI
	MOVQ   b+8(FP), DI
	MOVQ   n+16(FP), CX
	VXORPS Y0, Y0, Y0
	VXORPS Y1, Y1, Y1
	VXORPS Y2, Y2, Y2
	VXORPS Y3, Y3, Y3

four:
	CMPQ        CX, $128
	JLT         one
	VMOVUPS     (SI), Y4
	VSUBPS      (DI), Y4, Y4
	VFMADD231PS Y4, Y4, Y0
	VMOVUPS     32(SI), Y5
	VSUBPS      32(DI), Y5, Y5
	VFMADD231PS Y5, Y5, Y1
	VMOVUPS     64(SI), Y6
	VSUBPS      64(DI), Y6, Y6
	VFMADD231PS Y6, Y6, Y2
	VMOVUPS     96(SI), Y7
	VSUBPS      96(DI), Y7, Y7
	VFMADD231PS Y7, Y7, Y3
	ADDQ        $128, SI
	ADDQ        $128, DI
	SUBQ        $128, CX
	JMP         four

one:
	CMPQ        CX, $32
	JLT         sum
	VMOVUPS     (SI), Y4
	VSUBPS      (DI), Y4, Y4
	VFMADD231PS Y4, Y4, Y0
	ADDQ        $32, SI
	ADDQ        $32, DI
	SUBQ        $32, CX
	JMP         one

sum:
	VADDPS       Y2, Y0, Y0
	VADDPS       Y3, Y1, Y1
	VADDPS       Y1, Y0, Y0
	VEXTRACTF128 $1, Y0, X1
	VADDPS       X1, X0, X0
	VHADDPS      X0, X0, X0
	VHADDPS      X0, X0, X0
	VZEROUPPER
	MOVSS        X0, ret+24(FP)
	RET
