package lua

import (
	"unsafe"
)

// inst is one instruction. a, b and c are registers unless the list below says something
// else; d is a constant, the distance of a jump, or a function.
type inst struct {
	op      op
	a, b, c uint8
	d       int32
}

// word is an instruction in the form that the machine reads: it is loaded once, and its
// parts are not read from memory again.
//
//	| d | c | b | a | op |
//	64  32  24  16  8    0
type word uint64

func (i inst) word() word {
	return word(i.op) | word(i.a)<<8 | word(i.b)<<16 | word(i.c)<<24 | word(uint32(i.d))<<32
}

func (w word) op() op   { return op(w) }
func (w word) a() uint8 { return uint8(w >> 8) }
func (w word) b() uint8 { return uint8(w >> 16) }
func (w word) c() uint8 { return uint8(w >> 24) }
func (w word) d() int32 { return int32(w >> 32) }

type op uint8

const (
	opMove      op = iota // a = b
	opLoadK               // a = K[d]
	opNil                 // a .. a+b = nil
	opBool                // a = (b != 0), and skip the next if c
	opUp                  // a = *up[d]
	opSetUp               // *up[d] = a
	opCell                // a = new cell with a
	opGetCell             // a = *b
	opSetCell             // *a = b
	opGlobal              // a = G[K[d]]
	opSetGlobal           // G[K[d]] = a
	opIndex               // a = b[c]
	opIndexK              // a = b[K[d]], a string
	opIndexI              // a = b[d]
	opSet                 // a[b] = c
	opSetK                // a[K[d]] = c, a string
	opSelf                // a+1 = b, a = b[K[d]]
	opAdd                 // a = b + c; the next six have the same order as their K forms
	opSub
	opMul
	opDiv
	opMod
	opPow
	opAddK // a = b + K[d]
	opSubK
	opMulK
	opDivK
	opModK
	opPowK
	opUnm    // a = -b
	opNot    // a = not b
	opLen    // a = #b
	opConcat // a = b .. ... .. c
	opJump   // by d
	opLoop   // by d, backwards; a script can be stopped here
	opTest   // jump by d if the truth of a is b
	opEq     // jump by d if (a == b) is c; the next ones likewise
	opLt
	opLe
	opEqK // b is a constant here
	opLtK
	opLeK
	opGtK
	opGeK
	opForPrep // of a = index, a+1 = limit, a+2 = step: jump by d to its opForLoop
	opForLoop // add the step, a+3 = index, and jump by d if there is another round
	opForEach // a+3 .. a+2+b = a(a+1, a+2)
	opForNext // if a+3 is not nil: a+2 = a+3, and jump by d
	opCall    // a .. a+c-2 = a(a+1 .. a+b and, if d, all values in multi); c 0: all results go to multi
	opTailCall
	opReturn   // a .. a+b-1 and, if c, all values in multi
	opVararg   // a .. a+b-1 = ...; if c, all go to multi
	opClosure  // a = function d
	opNewTable // a = {}, with room for d items and 2^(b-1) pairs
	opSetList  // a[d+1 ..] = a+1 .. a+b and, if c, all values in multi
)

// open stands for a number of values that is known only at run time.
const open = -1

// Proto is the code of a function.
type Proto struct {
	code   []inst // while it is being generated
	words  []word
	lines  []int32
	consts []constant
	protos []*Proto
	upvals []int16 // where a new function takes its upvalues from: a register of its creator, or -1 - the number of one of the creator's upvalues
	params int
	vararg bool
	arg    bool // it wants the table "arg" behind the parameters
	size   int  // registers
	names  map[int32]string
	chunk  string
	line   int // its first line; 0: the chunk itself
	bytes  int // its size, if a script has created it

	prologue prologue // zero unless it is a chunk
}

// Bytes returns about how much memory the code takes, with that of the functions in it. p
// may be nil.
func (p *Proto) Bytes() int {
	if p == nil {
		return 0
	}
	n := p.ownBytes()
	for _, in := range p.protos {
		n += in.Bytes()
	}
	return n
}

func (p *Proto) ownBytes() int {
	const perName = 100 // an entry of a map that is partly empty, and its text
	return 100 + int(unsafe.Sizeof(word(0)))*len(p.words) + 4*cap(p.lines) + int(unsafe.Sizeof(constant{}))*cap(p.consts) + perName*len(p.names)
}

// sized records how much memory the code takes.
func (p *Proto) sized() {
	p.bytes = p.ownBytes()
	for _, in := range p.protos {
		in.sized()
	}
}

// constant is a constant with what makes its use fast. For a string that is its hash. For
// a whole number above 1 of up to 32 bits it is the number, and 2^64 divided by it,
// rounded up, with which a remainder takes two multiplications (Lemire, Kaser, Kurz:
// "Faster remainder by direct computation").
type constant struct {
	v       Value
	hash    uint32
	inverse uint64
}

func newConstant(v Value) constant {
	if f, ok := v.Number(); ok {
		if n := int64(f); n > 1 && n < 1<<32 && float64(n) == f {
			return constant{v, uint32(n), ^uint64(0)/uint64(n) + 1}
		}
		return constant{v: v}
	}
	return constant{v: v, hash: v.hash()}
}
