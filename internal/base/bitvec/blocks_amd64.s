#include "textflag.h"

// AX is the offset of a block. CX, the length, becomes the end of the last whole one.
#define BEGIN \
	XORQ AX, AX           \
	CMPB ·hasAVX2(SB), $0 \
	JEQ  end              \
	ANDQ $-64, CX         \
	JZ   end

#define NEXT \
	ADDQ $64, AX \
	CMPQ AX, CX  \
	JB   block

// COMBINE changes the halves of the block at DI by op with a and b.
#define COMBINE(op, a, b) \
	op      (DI)(AX*1), a, Y2   \
	op      32(DI)(AX*1), b, Y3 \
	VMOVDQU Y2, (DI)(AX*1)      \
	VMOVDQU Y3, 32(DI)(AX*1)

// ONES replaces each byte of y by the number of its bits: Y4 has that of each nibble, Y5 masks one.
#define ONES(y) \
	VPSRLW  $4, y, Y2  \
	VPAND   Y5, y, y   \
	VPAND   Y5, Y2, Y2 \
	VPSHUFB y, Y4, y   \
	VPSHUFB Y2, Y4, Y2 \
	VPADDB  Y2, y, y

DATA nibbles<>+0(SB)/8, $0x0302020102010100
DATA nibbles<>+8(SB)/8, $0x0403030203020201
DATA nibbles<>+16(SB)/1, $0x0f
GLOBL nibbles<>(SB), RODATA|NOPTR, $17

// func countBlocks(b []byte) (ones, done int)
TEXT ·countBlocks(SB), NOSPLIT, $0-40
	MOVQ b_base+0(FP), SI
	MOVQ b_len+8(FP), CX
	XORQ DX, DX
	BEGIN
	CMPB ·countsBlocks(SB), $0
	JEQ  byNibbles
	VPXORQ Z7, Z7, Z7 // eight sums

wide:
	VPOPCNTQ (SI)(AX*1), Z0
	VPADDQ   Z0, Z7, Z7
	ADDQ     $64, AX
	CMPQ     AX, CX
	JB       wide

	VEXTRACTI64X4 $1, Z7, Y0
	VPADDQ        Y0, Y7, Y7
	JMP           sum

byNibbles:
	VBROADCASTI128 nibbles<>+0(SB), Y4
	VPBROADCASTB   nibbles<>+16(SB), Y5
	VPXOR          Y6, Y6, Y6
	VPXOR          Y7, Y7, Y7 // four sums

block:
	VMOVDQU (SI)(AX*1), Y0
	VMOVDQU 32(SI)(AX*1), Y1
	ONES(Y0)
	ONES(Y1)
	VPADDB  Y1, Y0, Y0
	VPSADBW Y6, Y0, Y0
	VPADDQ  Y0, Y7, Y7
	NEXT

sum:
	VEXTRACTI128 $1, Y7, X0
	VPADDQ       X0, X7, X0
	VPEXTRQ      $1, X0, BX
	VMOVQ        X0, DX
	ADDQ         BX, DX
	VZEROUPPER

end:
	MOVQ DX, ones+24(FP)
	MOVQ AX, done+32(FP)
	RET

// func runBlocks(b []byte, x byte) (done int)
TEXT ·runBlocks(SB), NOSPLIT, $0-40
	MOVQ    b_base+0(FP), SI
	MOVQ    b_len+8(FP), CX
	MOVBLZX x+24(FP), DX
	BEGIN
	VMOVQ        DX, X4
	VPBROADCASTB X4, Y4

block:
	VPXOR  (SI)(AX*1), Y4, Y0
	VPXOR  32(SI)(AX*1), Y4, Y1
	VPOR   Y0, Y1, Y0
	VPTEST Y0, Y0
	JNZ    differs
	NEXT

differs:
	VZEROUPPER

end:
	MOVQ AX, done+32(FP)
	RET

// func andBlocks(dst, src []byte) (done int)
TEXT ·andBlocks(SB), NOSPLIT, $0-56
	MOVQ dst_base+0(FP), DI
	MOVQ src_base+24(FP), SI
	MOVQ src_len+32(FP), CX
	BEGIN

block:
	VMOVDQU (SI)(AX*1), Y0
	VMOVDQU 32(SI)(AX*1), Y1
	COMBINE(VPAND, Y0, Y1)
	NEXT
	VZEROUPPER

end:
	MOVQ AX, done+48(FP)
	RET

// func orBlocks(dst, src []byte) (done int)
TEXT ·orBlocks(SB), NOSPLIT, $0-56
	MOVQ dst_base+0(FP), DI
	MOVQ src_base+24(FP), SI
	MOVQ src_len+32(FP), CX
	BEGIN

block:
	VMOVDQU (SI)(AX*1), Y0
	VMOVDQU 32(SI)(AX*1), Y1
	COMBINE(VPOR, Y0, Y1)
	NEXT
	VZEROUPPER

end:
	MOVQ AX, done+48(FP)
	RET

// func notBlocks(b []byte) (done int)
TEXT ·notBlocks(SB), NOSPLIT, $0-32
	MOVQ b_base+0(FP), DI
	MOVQ b_len+8(FP), CX
	BEGIN
	VPCMPEQB Y0, Y0, Y0

block:
	COMBINE(VPXOR, Y0, Y0)
	NEXT
	VZEROUPPER

end:
	MOVQ AX, done+24(FP)
	RET
