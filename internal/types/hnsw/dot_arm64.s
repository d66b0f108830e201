#include "textflag.h"

// Go's assembler lacks some instructions, which are written as words.

TEXT ·dotInt8Blocks(SB), NOSPLIT, $0-28
	MOVD a+0(FP), R0
	MOVD b+8(FP), R1
	MOVD n+16(FP), R2
	VEOR V0.B16, V0.B16, V0.B16
	VEOR V1.B16, V1.B16, V1.B16

loop:
	VLD1.P 32(R0), [V2.B16, V3.B16]
	VLD1.P 32(R1), [V4.B16, V5.B16]
	WORD   $0x0e24c046 // smull  v6.8h, v2.8b, v4.8b
	WORD   $0x0e25c067 // smull  v7.8h, v3.8b, v5.8b
	WORD   $0x4e248046 // smlal2 v6.8h, v2.16b, v4.16b
	WORD   $0x4e258067 // smlal2 v7.8h, v3.16b, v5.16b
	WORD   $0x4e6068c0 // sadalp v0.4s, v6.8h
	WORD   $0x4e6068e1 // sadalp v1.4s, v7.8h
	SUBS   $32, R2
	BNE    loop

	VADD  V1.S4, V0.S4, V0.S4
	VADDV V0.S4, V0
	VMOV  V0.S[0], R0
	MOVW  R0, ret+24(FP)
	RET

TEXT ·dotFloatBlocks(SB), NOSPLIT, $0-28
	MOVD a+0(FP), R0
	MOVD b+8(FP), R1
	MOVD n+16(FP), R2
	VEOR V0.B16, V0.B16, V0.B16
	VEOR V1.B16, V1.B16, V1.B16

loop:
	VLD1.P 32(R0), [V2.S4, V3.S4]
	VLD1.P 32(R1), [V4.S4, V5.S4]
	VFMLA  V2.S4, V4.S4, V0.S4
	VFMLA  V3.S4, V5.S4, V1.S4
	SUBS   $32, R2
	BNE    loop

	WORD  $0x4e21d400 // fadd  v0.4s, v0.4s, v1.4s
	WORD  $0x6e20d400 // faddp v0.4s, v0.4s, v0.4s
	WORD  $0x6e20d400 // faddp v0.4s, v0.4s, v0.4s
	FMOVS F0, ret+24(FP)
	RET

TEXT ·squaredBlocks(SB), NOSPLIT, $0-28
	MOVD a+0(FP), R0
	MOVD b+8(FP), R1
	MOVD n+16(FP), R2
	VEOR V0.B16, V0.B16, V0.B16
	VEOR V1.B16, V1.B16, V1.B16

loop:
	VLD1.P 32(R0), [V2.S4, V3.S4]
	VLD1.P 32(R1), [V4.S4, V5.S4]
	WORD   $0x4ea4d442 // fsub v2.4s, v2.4s, v4.4s
	WORD   $0x4ea5d463 // fsub v3.4s, v3.4s, v5.4s
	VFMLA  V2.S4, V2.S4, V0.S4
	VFMLA  V3.S4, V3.S4, V1.S4
	SUBS   $32, R2
	BNE    loop

	WORD  $0x4e21d400 // fadd  v0.4s, v0.4s, v1.4s
	WORD  $0x6e20d400 // faddp v0.4s, v0.4s, v0.4s
	WORD  $0x6e20d400 // faddp v0.4s, v0.4s, v0.4s
	FMOVS F0, ret+24(FP)
	RET
