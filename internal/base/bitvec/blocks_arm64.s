#include "textflag.h"

// func countBlocks(b []byte) (ones, done int)
TEXT ·countBlocks(SB), NOSPLIT, $0-40
	MOVD    b_base+0(FP), R0
	MOVD    b_len+8(FP), R1
	AND     $~63, R1
	MOVD    R1, done+32(FP)
	VEOR    V4.B16, V4.B16, V4.B16
	CBZ     R1, end

next:
	VLD1.P  64(R0), [V0.B16, V1.B16, V2.B16, V3.B16]
	VCNT    V0.B16, V0.B16
	VCNT    V1.B16, V1.B16
	VCNT    V2.B16, V2.B16
	VCNT    V3.B16, V3.B16
	VADD    V1.B16, V0.B16, V0.B16
	VADD    V3.B16, V2.B16, V2.B16
	VADD    V2.B16, V0.B16, V0.B16 // at most 32 in each byte
	VUADDLV V0.B16, V0
	VADD    V0.D2, V4.D2, V4.D2
	SUB     $64, R1
	CBNZ    R1, next

end:
	VMOV    V4.D[0], R0
	MOVD    R0, ones+24(FP)
	RET

// func runBlocks(b []byte, x byte) (done int)
TEXT ·runBlocks(SB), NOSPLIT, $0-40
	MOVD    b_base+0(FP), R0
	MOVD    b_len+8(FP), R1
	MOVBU   x+24(FP), R2
	VDUP    R2, V4.B16
	AND     $~63, R1
	MOVD    ZR, R3
	CBZ     R1, end

next:
	VLD1.P  64(R0), [V0.B16, V1.B16, V2.B16, V3.B16]
	VEOR    V4.B16, V0.B16, V0.B16
	VEOR    V4.B16, V1.B16, V1.B16
	VEOR    V4.B16, V2.B16, V2.B16
	VEOR    V4.B16, V3.B16, V3.B16
	VORR    V1.B16, V0.B16, V0.B16
	VORR    V3.B16, V2.B16, V2.B16
	VORR    V2.B16, V0.B16, V0.B16
	VMOV    V0.D[0], R4
	VMOV    V0.D[1], R5
	ORR     R5, R4
	CBNZ    R4, end
	ADD     $64, R3
	CMP     R1, R3
	BNE     next

end:
	MOVD    R3, done+32(FP)
	RET

// func andBlocks(dst, src []byte) (done int)
TEXT ·andBlocks(SB), NOSPLIT, $0-56
	MOVD    dst_base+0(FP), R0
	MOVD    src_base+24(FP), R2
	MOVD    src_len+32(FP), R1
	AND     $~63, R1
	MOVD    R1, done+48(FP)
	CBZ     R1, end

next:
	VLD1    (R0), [V0.B16, V1.B16, V2.B16, V3.B16]
	VLD1.P  64(R2), [V4.B16, V5.B16, V6.B16, V7.B16]
	VAND    V4.B16, V0.B16, V0.B16
	VAND    V5.B16, V1.B16, V1.B16
	VAND    V6.B16, V2.B16, V2.B16
	VAND    V7.B16, V3.B16, V3.B16
	VST1.P  [V0.B16, V1.B16, V2.B16, V3.B16], 64(R0)
	SUB     $64, R1
	CBNZ    R1, next

end:
	RET

// func orBlocks(dst, src []byte) (done int)
TEXT ·orBlocks(SB), NOSPLIT, $0-56
	MOVD    dst_base+0(FP), R0
	MOVD    src_base+24(FP), R2
	MOVD    src_len+32(FP), R1
	AND     $~63, R1
	MOVD    R1, done+48(FP)
	CBZ     R1, end

next:
	VLD1    (R0), [V0.B16, V1.B16, V2.B16, V3.B16]
	VLD1.P  64(R2), [V4.B16, V5.B16, V6.B16, V7.B16]
	VORR    V4.B16, V0.B16, V0.B16
	VORR    V5.B16, V1.B16, V1.B16
	VORR    V6.B16, V2.B16, V2.B16
	VORR    V7.B16, V3.B16, V3.B16
	VST1.P  [V0.B16, V1.B16, V2.B16, V3.B16], 64(R0)
	SUB     $64, R1
	CBNZ    R1, next

end:
	RET

// func notBlocks(b []byte) (done int)
TEXT ·notBlocks(SB), NOSPLIT, $0-32
	MOVD    b_base+0(FP), R0
	MOVD    b_len+8(FP), R1
	AND     $~63, R1
	MOVD    R1, done+24(FP)
	VMOVI   $255, V4.B16
	CBZ     R1, end

next:
	VLD1    (R0), [V0.B16, V1.B16, V2.B16, V3.B16]
	VEOR    V4.B16, V0.B16, V0.B16
	VEOR    V4.B16, V1.B16, V1.B16
	VEOR    V4.B16, V2.B16, V2.B16
	VEOR    V4.B16, V3.B16, V3.B16
	VST1.P  [V0.B16, V1.B16, V2.B16, V3.B16], 64(R0)
	SUB     $64, R1
	CBNZ    R1, next

end:
	RET
