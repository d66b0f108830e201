#include "textflag.h"

// VPMADDUBSW multiplies unsigned by signed bytes, so b is negated where a is negative. No component is -128.
TEXT ·dotInt8Wide(SB), NOSPLIT, $0-28
	MOVQ         a+0(FP), SI
	MOVQ         b+8(FP), DI
	MOVQ         n+16(FP), CX
	VPXORD       Z0, Z0, Z0
	VPXORD       Z3, Z3, Z3
	MOVL         $0x00010001, AX
	VPBROADCASTD AX, Z4 // ones
	MOVQ         CX, DX
	ANDQ         $63, DX
	JZ           loop

	// A partial block comes first. The bytes of a beyond it count as zero.
	MOVQ       $1, AX
	SHLQ       CX, AX
	DECQ       AX
	KMOVQ      AX, K1
	VMOVDQU8.Z (SI), K1, Z1
	VMOVDQU64  (DI), Z2
	SUBQ       $64, DX
	ADDQ       DX, SI
	ADDQ       DX, DI
	SUBQ       DX, CX
	JMP        multiply

loop:
	VMOVDQU64  (SI), Z1
	VMOVDQU64  (DI), Z2

multiply:
	VPMOVB2M   Z1, K1
	VPSUBB     Z2, Z3, K1, Z2
	VPABSB     Z1, Z1
	VPMADDUBSW Z2, Z1, Z1
	VPMADDWD   Z4, Z1, Z1
	VPADDD     Z1, Z0, Z0
	ADDQ       $64, SI
	ADDQ       $64, DI
	SUBQ       $64, CX
	JNZ        loop

	VEXTRACTI64X4 $1, Z0, Y1
	VPADDD        Y1, Y0, Y0
	VEXTRACTI128  $1, Y0, X1
	VPADDD        X1, X0, X0
	VPHADDD       X0, X0, X0
	VPHADDD       X0, X0, X0
	VMOVD         X0, AX
	VZEROUPPER
	MOVL          AX, ret+24(FP)
	RET

TEXT ·dotFloatWide(SB), NOSPLIT, $0-28
	MOVQ   a+0(FP), SI
	MOVQ   b+8(FP), DI
	MOVQ   n+16(FP), CX
	VPXORD Z0, Z0, Z0
	VPXORD Z1, Z1, Z1

loop:
	VMOVUPS     (SI), Z2
	VMOVUPS     64(SI), Z3
	VFMADD231PS (DI), Z2, Z0
	VFMADD231PS 64(DI), Z3, Z1
	ADDQ        $128, SI
	ADDQ        $128, DI
	SUBQ        $128, CX
	JNZ         loop

	VADDPS        Z1, Z0, Z0
	VEXTRACTF64X4 $1, Z0, Y1
	VADDPS        Y1, Y0, Y0
	VEXTRACTF128  $1, Y0, X1
	VADDPS        X1, X0, X0
	VHADDPS       X0, X0, X0
	VHADDPS       X0, X0, X0
	VZEROUPPER
	MOVSS         X0, ret+24(FP)
	RET
