#include "go_asm.h"
#include "textflag.h"

// Three bytes hold four registers. The interleaving loads and stores give each of them a vector of its own.

// func mergeBlocks(registers *[Registers]uint8, packed []byte) (done int)
TEXT ·mergeBlocks(SB), NOSPLIT, $0-40
	MOVD    registers+0(FP), R0
	MOVD    packed_base+8(FP), R2
	MOVD    $const_Registers, R1
	MOVD    R1, done+32(FP)
	VMOVI   $63, V19.B16

next:
	VLD3.P  48(R2), [V16.B16, V17.B16, V18.B16]
	VLD4    (R0), [V0.B16, V1.B16, V2.B16, V3.B16]
	VUSHR   $6, V16.B16, V5.B16
	VUSHR   $4, V17.B16, V6.B16
	VUSHR   $2, V18.B16, V7.B16
	VSLI    $2, V17.B16, V5.B16
	VSLI    $4, V18.B16, V6.B16
	VAND    V19.B16, V16.B16, V4.B16
	VAND    V19.B16, V5.B16, V5.B16
	VAND    V19.B16, V6.B16, V6.B16
	VUMAX   V4.B16, V0.B16, V0.B16
	VUMAX   V5.B16, V1.B16, V1.B16
	VUMAX   V6.B16, V2.B16, V2.B16
	VUMAX   V7.B16, V3.B16, V3.B16
	VST4.P  [V0.B16, V1.B16, V2.B16, V3.B16], 64(R0)
	SUB     $64, R1
	CBNZ    R1, next
	RET

// func packBlocks(packed []byte, registers *[Registers]uint8) (done int)
TEXT ·packBlocks(SB), NOSPLIT, $0-40
	MOVD    packed_base+0(FP), R2
	MOVD    registers+24(FP), R0
	MOVD    $const_Registers, R1
	MOVD    R1, done+32(FP)

next:
	VLD4.P  64(R0), [V0.B16, V1.B16, V2.B16, V3.B16]
	VSLI    $6, V1.B16, V0.B16
	VUSHR   $2, V1.B16, V1.B16
	VSLI    $4, V2.B16, V1.B16
	VUSHR   $4, V2.B16, V2.B16
	VSLI    $2, V3.B16, V2.B16
	VST3.P  [V0.B16, V1.B16, V2.B16], 48(R2)
	SUB     $64, R1
	CBNZ    R1, next
	RET
