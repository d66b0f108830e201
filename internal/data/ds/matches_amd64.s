#include "textflag.h"

// func matchTags(b *bucket, tag uint32) uint8
TEXT ·matchTags(SB), NOSPLIT, $0-17
	MOVQ   b+0(FP), AX
	MOVSS  tag+8(FP), X4
	PSHUFL $0, X4, X4
	MOVOU  (AX), X0
	MOVOU  16(AX), X1
	MOVOU  32(AX), X2
	MOVOU  48(AX), X3
	SHUFPS $0xdd, X1, X0 // the high halves of entries 0 to 3
	SHUFPS $0xdd, X3, X2 // and of 4 to 7
	PSRLL  $8, X0
	PSRLL  $8, X2
	PCMPEQL X4, X0
	PCMPEQL X4, X2
	PACKSSLW X2, X0
	PACKSSWB X0, X0
	PMOVMSKB X0, AX
	MOVB   AX, ret+16(FP)
	RET
