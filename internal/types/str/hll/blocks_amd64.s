#include "textflag.h"

#define ALL_BUT_LAST $16352

// SPLAT fills a vector with a 32-bit constant.
#define SPLAT(value, x, y) MOVL value, BX; VMOVD BX, x; VPBROADCASTD x, y

// spread gives each three bytes a 32-bit word, and gather undoes that.
DATA spread<>+0(SB)/8, $0x8005040380020100
DATA spread<>+8(SB)/8, $0x800b0a0980080706
GLOBL spread<>(SB), RODATA|NOPTR, $16
DATA gather<>+0(SB)/8, $0x0908060504020100
DATA gather<>+8(SB)/8, $0x808080800e0d0c0a
GLOBL gather<>(SB), RODATA|NOPTR, $16

// func mergeBlocks(registers *[Registers]uint8, packed []byte) (done int)
TEXT ·mergeBlocks(SB), NOSPLIT, $0-40
	XORQ AX, AX
	CMPB ·hasAVX2(SB), $0
	JEQ  end
	MOVQ registers+0(FP), DI
	MOVQ packed_base+8(FP), SI
	VBROADCASTI128 spread<>(SB), Y4
	SPLAT($0x003f003f, X5, Y5)
	SPLAT($0x3f003f00, X6, Y6)

next:
	VMOVDQU     (SI), X0
	VINSERTI128 $1, 12(SI), Y0, Y0
	VPSHUFB     Y4, Y0, Y0
	VPSLLD      $4, Y0, Y1
	VPBLENDW    $0xaa, Y1, Y0, Y0  // two registers at the bottom of each 16 bits
	VPSLLW      $2, Y0, Y1
	VPAND       Y5, Y0, Y0
	VPAND       Y6, Y1, Y1
	VPOR        Y1, Y0, Y0
	VPMAXUB     (DI)(AX*1), Y0, Y0
	VMOVDQU     Y0, (DI)(AX*1)
	ADDQ        $24, SI
	ADDQ        $32, AX
	CMPQ        AX, ALL_BUT_LAST
	JLT         next
	VZEROUPPER

end:
	MOVQ AX, done+32(FP)
	RET

// func packBlocks(packed []byte, registers *[Registers]uint8) (done int)
TEXT ·packBlocks(SB), NOSPLIT, $0-40
	XORQ AX, AX
	CMPB ·hasAVX2(SB), $0
	JEQ  end
	MOVQ packed_base+0(FP), DI
	MOVQ registers+24(FP), SI
	VBROADCASTI128 gather<>(SB), Y4
	SPLAT($0x40014001, X5, Y5)
	SPLAT($0x10000001, X6, Y6)

next:
	VMOVDQU      (SI)(AX*1), Y0
	VPMADDUBSW   Y5, Y0, Y0     // a + 64b for each two bytes
	VPMADDWD     Y6, Y0, Y0     // a + 4096b for each two of those
	VPSHUFB      Y4, Y0, Y0
	VMOVDQU      X0, (DI)
	VEXTRACTI128 $1, Y0, 12(DI)
	ADDQ         $24, DI
	ADDQ         $32, AX
	CMPQ         AX, ALL_BUT_LAST
	JLT          next
	VZEROUPPER

end:
	MOVQ AX, done+32(FP)
	RET
