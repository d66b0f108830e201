#include "textflag.h"

// func Prefetch(addrs []uintptr)
TEXT ·Prefetch(SB), NOSPLIT, $0-24
	MOVQ addrs_base+0(FP), AX
	MOVQ addrs_len+8(FP), CX

next:
	TESTQ CX, CX
	JZ    done
	MOVQ  (AX), BX
	PREFETCHT0 (BX)
	ADDQ  $8, AX
	DECQ  CX
	JMP   next

done:
	RET

// func PrefetchRange(addr uintptr, n int)
TEXT ·PrefetchRange(SB), NOSPLIT, $0-16
	MOVQ addr+0(FP), AX
	MOVQ n+8(FP), CX
	ADDQ AX, CX
	ANDQ $-64, AX

next:
	PREFETCHT0 (AX)
	ADDQ $64, AX
	CMPQ AX, CX
	JB   next
	RET

// func PrefetchForWrite(addr uintptr)
TEXT ·PrefetchForWrite(SB), NOSPLIT, $0-8
	MOVQ addr+0(FP), BX
	BYTE $0x0F; BYTE $0x0D; BYTE $0x0B // PREFETCHW (BX), which the assembler lacks; older processors ignore it
	RET
