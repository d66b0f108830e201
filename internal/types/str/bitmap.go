package str

import (
	"math"
	"math/bits"

	"github.com/skeindb/skein/internal/base/bitvec"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// A bitmap is a string; bit 0 is the highest bit of byte 0.

func bitmapSpecs() []*command.Spec {
	return []*command.Spec{
		{Name: "setbit", Group: bitmapGroup, Since: "2.2.0", Arity: 4, Complexity: "O(1)",
			Summary: "Sets or clears a bit of a string value; the string grows as needed.", Syntax: "key offset value:integer",
			Flags: command.Write | command.DenyOOM,
			Keys:  command.OneKey(command.RW | command.Access | command.Update), Run: setbit},
		{Name: "getbit", Group: bitmapGroup, Since: "2.2.0", Arity: 3, Complexity: "O(1)",
			Summary: "Returns a bit of a string value.", Syntax: "key offset",
			Flags: command.ReadOnly | command.Fast, Keys: command.OneKey(command.RO | command.Access), Run: getbit},
		{Name: "bitcount", Group: bitmapGroup, Since: "2.6.0", Arity: -2, Complexity: "O(N), N being the length looked at.",
			Summary: "Counts the bits that are set in a string value.", Syntax: "key [range: start [end-unit-block: end [unit@7.0.0: BYTE | BIT]]]",
			Flags: command.ReadOnly, Keys: command.OneKey(command.RO | command.Access), Run: bitcount},
		{Name: "bitpos", Group: bitmapGroup, Since: "2.8.7", Arity: -3, Complexity: "O(N), N being the length looked at.",
			Summary: "Finds the first bit that is set, or clear, in a string value.", Syntax: "key bit [range: start [end-unit-block: end [unit@7.0.0: BYTE | BIT]]]",
			Flags: command.ReadOnly, Keys: command.OneKey(command.RO | command.Access), Run: bitpos},
		{Name: "bitrangeintarray", Group: bitmapGroup, Since: "8.12.0", Arity: -4, Complexity: "O(N), N being the length looked at.",
			Summary: "Returns the offsets of the bits that are set, or clear, in a range of a string value.", Syntax: "key start end [unit: BYTE | BIT] [LIMIT limit] [ZEROS]",
			Flags: command.ReadOnly, Keys: command.OneKey(command.RO | command.Access), Run: bitrangeintarray},
		{Name: "bitop", Group: bitmapGroup, Since: "2.6.0", Arity: -4, Complexity: "O(N), N being the length of all sources.",
			Summary: "Combines string values bit by bit and stores the result.", Syntax: "<operation: AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE> destkey key...",
			Flags: command.Write | command.DenyOOM,
			Keys: []command.KeySpec{{Flags: command.OW | command.Update, Index: 2, Step: 1},
				{Flags: command.RO | command.Access, Index: 3, Last: -1, Step: 1}}, Run: bitop},
		{Name: "bitfield", Group: bitmapGroup, Since: "3.2.0", Arity: -2, Complexity: "O(1) for each operation.",
			Summary: "Reads and changes integers of any width within a string value.",
			Syntax:  "key [operation: GET {get-block: encoding offset} | {write: [OVERFLOW <overflow-block: WRAP | SAT | FAIL>] <write-operation: SET {set-block: encoding offset value:integer} | INCRBY {incrby-block: encoding offset increment:integer}>}]...",
			Flags:   command.Write | command.DenyOOM, KeyUse: bitfieldKeyUse,
			Keys: command.OneKey(command.RW | command.Access | command.Update | command.VariableFlags), Run: bitfield},
		{Name: "bitfield_ro", Group: bitmapGroup, Since: "6.0.0", Arity: -2, Complexity: "O(1) for each operation.",
			Summary: "Reads integers of any width within a string value.", Syntax: "key [GET {get-block: encoding offset}+...]",
			Flags: command.ReadOnly | command.Fast, Keys: command.OneKey(command.RO | command.Access), Run: bitfield},
	}
}

const errBitOffset = "ERR bit offset is not an integer or out of range"

// bitOffset reads a bit's offset. If a width is given, "#n" means the offset of the n-th
// integer of that width.
func bitOffset(c *command.Ctx, arg []byte, width int) (int64, bool) {
	scale := int64(1)
	if width > 0 && len(arg) > 0 && arg[0] == '#' {
		scale, arg = int64(width), arg[1:]
	}
	n, ok := command.ParseInt(arg)
	if !ok || n < 0 || n > math.MaxInt64/scale {
		c.Error(errBitOffset)
		return 0, false
	}
	n *= scale
	if c.Expire != command.ExpireIgnore && n>>3 >= c.Limits().MaxBulk {
		c.Error(errBitOffset)
		return 0, false
	}
	return n, true
}

func setbit(c *command.Ctx) {
	off, ok := bitOffset(c, c.Argv[2], 0)
	if !ok {
		return
	}
	bit, ok := command.ParseInt(c.Argv[3])
	if !ok || bit&^1 != 0 {
		c.Error("ERR bit is not an integer or out of range")
		return
	}
	o := c.Obj(0)
	exists := c.FindWrite(1, o)
	if !c.Typed(o, store.String) {
		return
	}
	had := -1
	if exists {
		had = stringLen(o)
	}
	need, fits := c.ClaimString(o, int(off>>3)+1)
	if !fits {
		return
	}
	defer c.Unclaim(need)
	b := growString(c, 1, o, int(off>>3)+1)
	mask := byte(0x80) >> (off & 7)
	old := b[off>>3]&mask != 0
	if old != (bit == 1) || had != len(b) {
		b[off>>3] &^= mask
		if bit == 1 {
			b[off>>3] |= mask
		}
		c.Changed(1, "setbit")
	}
	c.Int(command.BoolInt(old))
}

func getbit(c *command.Ctx) {
	off, ok := bitOffset(c, c.Argv[2], 0)
	if !ok {
		return
	}
	o := c.Obj(0)
	if !findString(c, 1, o) {
		return
	}
	set := false
	if o.Exists() {
		b, buf := o.Text()
		defer buf.Release()
		set = off>>3 < int64(len(b)) && b[off>>3]&(0x80>>(off&7)) != 0
	}
	c.Int(command.BoolInt(set))
}

// bitUnit reads the optional BYTE or BIT.
func bitUnit(a *command.Args) (inBits bool) {
	if a.More() && !a.Is("byte") {
		if inBits = a.Is("bit"); !inBits {
			a.Syntax()
		}
	}
	return inBits
}

func bitcount(c *command.Ctx) {
	start, end, inBits := int64(0), int64(-1), false
	a := c.ArgsFrom(2)
	if a.Left() == 1 && c.Env.Valkey {
		start = a.Int()
	} else if a.More() {
		if a.Left() < 2 || a.Left() > 3 {
			a.Syntax()
		}
		start, end = a.Int(), a.Int()
		inBits = bitUnit(a)
	}
	if !a.Done() {
		return
	}
	o := c.Obj(0)
	if !findString(c, 1, o) {
		return
	}
	if !o.Exists() {
		c.Int(0)
		return
	}
	b, buf := o.Text()
	defer buf.Release()
	if !inBits {
		first, last, ok := span(start, end, int64(len(b)))
		if !ok {
			c.Int(0)
			return
		}
		c.Int(bitvec.Count(b[first : last+1]))
		return
	}
	first, last, ok := span(start, end, int64(len(b))*8)
	if !ok {
		c.Int(0)
		return
	}
	n := bitvec.Count(b[first>>3 : last>>3+1])
	n -= int64(bits.OnesCount8(b[first>>3] & ^(0xff >> (first & 7))))
	n -= int64(bits.OnesCount8(b[last>>3] & (0x7f >> (last & 7))))
	c.Int(n)
}

func bitpos(c *command.Ctx) {
	a := c.ArgsFrom(2)
	bit := a.Int()
	if a.Done(); c.Failed {
		return
	}
	if bit&^1 != 0 {
		c.Error("ERR The bit argument must be 1 or 0.")
		return
	}
	start, end, inBits, endGiven := int64(0), int64(-1), false, false
	if a.Left() > 3 {
		a.Syntax()
	}
	if a.More() {
		start = a.Int()
		if a.More() {
			text := a.Next()
			inBits = bitUnit(a)
			if end, endGiven = command.ParseInt(text); !endGiven {
				a.Fail(command.ErrNotInteger) // unless the unit is wrong
			}
		}
	}
	if !a.Done() {
		return
	}
	o := c.Obj(0)
	if !findString(c, 1, o) {
		return
	}
	if !o.Exists() {
		c.Int(-bit) // a missing key counts as an endless row of zeros
		return
	}
	b, buf := o.Text()
	defer buf.Release()
	n := int64(len(b)) * 8
	first, last, ok := int64(0), int64(0), false
	if inBits {
		first, last, ok = clip(start, end, n)
	} else {
		first, last, ok = clip(start, end, int64(len(b)))
		first, last = first*8, last*8+7
	}
	if !ok {
		c.Int(-1)
		return
	}
	pos := findBit(b, bit == 1, first, last)
	if pos < 0 && bit == 0 && !endGiven {
		pos = n // the zeros behind the string
	}
	c.Int(pos)
}

// clip is span without its first rule: if both ends are negative and crossed, they are
// resolved like any others.
func clip(start, end, n int64) (first, last int64, ok bool) {
	if start < 0 {
		start = max(start+n, 0)
	}
	if end < 0 {
		end = max(end+n, 0)
	}
	end = min(end, n-1)
	return start, end, start <= end
}

// findBit returns the position of the first bit of the given value from first
// to last, or -1.
func findBit(b []byte, set bool, first, last int64) int64 {
	var skip byte // a byte without the bit
	if !set {
		skip = 0xff
	}
	for i := first >> 3; i <= last>>3; i++ {
		x := b[i] ^ skip
		if i == first>>3 {
			x &= 0xff >> (first & 7)
		} else if x == 0 {
			i += int64(bitvec.Run(b[i:last>>3], skip))
			x = b[i] ^ skip
		}
		if x != 0 {
			if pos := i<<3 + int64(bits.LeadingZeros8(x)); pos <= last {
				return pos
			}
			return -1
		}
	}
	return -1
}

// bitType is the type of an integer in BITFIELD: i1..i64, u1..u63.
type bitType struct {
	signed bool
	width  int
}

type overflow uint8

const (
	overflowWrap overflow = iota
	overflowSat
	overflowFail
)

type bitOpKind uint8

const (
	bitGet bitOpKind = iota
	bitSet
	bitIncr
)

// bitOp is one operation of BITFIELD.
type bitOp struct {
	kind  bitOpKind
	over  overflow
	t     bitType
	off   int64
	value int64
}

func parseBitType(arg []byte) (t bitType, ok bool) {
	if len(arg) < 2 {
		return t, false
	}
	n, ok := command.ParseInt(arg[1:])
	switch {
	case !ok || n < 1:
		return t, false
	case arg[0] == 'i' && n <= 64:
		return bitType{true, int(n)}, true
	case arg[0] == 'u' && n <= 63:
		return bitType{false, int(n)}, true
	}
	return t, false
}

func bitfield(c *command.Ctx) {
	var few [8]bitOp
	ops := few[:0]
	over := overflowWrap
	writes := false
	end := int64(0) // how many bits the writes need
	a := c.ArgsFrom(2)
	for a.More() {
		op := bitOp{over: over}
		switch {
		case a.Left() > 2 && a.Is("get"):
		case a.Left() > 3 && a.Is("set"):
			op.kind = bitSet
		case a.Left() > 3 && a.Is("incrby"):
			op.kind = bitIncr
		case a.Left() > 1 && a.Is("overflow"):
			switch {
			case a.Is("wrap"):
				over = overflowWrap
			case a.Is("sat"):
				over = overflowSat
			case a.Is("fail"):
				over = overflowFail
			default:
				a.Fail("ERR Invalid OVERFLOW type specified")
			}
			continue
		default:
			a.Syntax()
			continue
		}
		var ok bool
		if op.t, ok = parseBitType(a.Next()); !ok {
			a.Fail("ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.")
			continue
		}
		if op.off, ok = bitOffset(c, a.Next(), op.t.width); !ok {
			return
		}
		if op.kind != bitGet {
			writes = true
			end = max(end, op.off+int64(op.t.width))
			op.value = a.Int()
		}
		ops = append(ops, op)
	}
	if !a.Done() {
		return
	}
	if writes && c.Spec.Name == "bitfield_ro" {
		c.Error("ERR BITFIELD_RO only supports the GET subcommand")
		return
	}

	o := c.Obj(0)
	var b []byte
	changes, grown := int64(0), false
	if writes {
		exists := c.FindWrite(1, o)
		if !c.Typed(o, store.String) {
			return
		}
		had := -1
		if exists {
			had = stringLen(o)
		}
		need, fits := c.ClaimString(o, int((end+7)>>3))
		if !fits {
			return
		}
		defer c.Unclaim(need)
		b = growString(c, 1, o, int((end+7)>>3))
		grown = len(b) != had
	} else {
		if !findString(c, 1, o) {
			return
		}
		text, buf := textOf(o)
		defer buf.Release()
		b = text
	}
	c.Array(len(ops))
	for i := range ops {
		op := &ops[i]
		old := getBits(b, op.off, op.t.width)
		if op.kind == bitGet {
			c.Int(op.t.extend(old))
			continue
		}
		val, fits := op.t.apply(op, old)
		if !fits && op.over == overflowFail {
			c.Null()
			continue
		}
		if op.kind == bitSet {
			c.Int(op.t.extend(old))
		} else {
			c.Int(op.t.extend(val))
		}
		if val != old {
			putBits(b, op.off, op.t.width, val)
		}
		if val != old || grown {
			changes++
		}
	}
	if changes > 0 {
		c.Changed(1, "setbit")
		c.Dirty += changes - 1
	} else if grown { // every operation has overflowed, but replicas must grow the string too
		c.ChangedUnwatched(1, "")
	}
}

func (t bitType) mask() uint64 { return ^uint64(0) >> (64 - t.width) }

// extend returns the value of the integer whose bits are v.
func (t bitType) extend(v uint64) int64 {
	if t.signed {
		s := 64 - t.width
		return int64(v<<s) >> s
	}
	return int64(v)
}

// apply returns the bits after a SET or INCRBY, and reports whether the exact result fits.
// If it does not, the bits are wrapped or saturated as op asks.
func (t bitType) apply(op *bitOp, old uint64) (val uint64, fits bool) {
	var low, high bool // the result is below or above the range of the type
	var exact uint64   // modulo 2^64
	switch {
	case t.signed:
		lo, hi := int64(-1)<<(t.width-1), int64(t.mask()>>1)
		sum := op.value
		if op.kind == bitIncr {
			cur := t.extend(old)
			sum = cur + op.value
			// Beyond 64 bits the sum has the wrong sign.
			high = cur > 0 && op.value > 0 && sum < 0
			low = cur < 0 && op.value < 0 && sum >= 0
		}
		high = high || !low && sum > hi
		low = low || !high && sum < lo
		exact = uint64(sum)
		if op.over == overflowSat && high {
			exact = uint64(hi)
		} else if op.over == overflowSat && low {
			exact = uint64(lo)
		}
	case op.kind == bitSet:
		// A negative value counts as a huge one.
		exact = uint64(op.value)
		high = exact > t.mask()
		if op.over == overflowSat && high {
			exact = t.mask()
		}
	default:
		exact = old + uint64(op.value)
		// -MinInt64 is 2^63 as an unsigned number, as it should be.
		low = op.value < 0 && old < uint64(-op.value)
		high = op.value > 0 && exact > t.mask()
		if op.over == overflowSat && high {
			exact = t.mask()
		} else if op.over == overflowSat && low {
			exact = 0
		}
	}
	return exact & t.mask(), !low && !high
}

// getBits returns n bits of b from bit offset off on; bits behind b's end are 0.
func getBits(b []byte, off int64, n int) (v uint64) {
	for n > 0 {
		take := min(8-int(off&7), n)
		var x byte
		if i := off >> 3; i < int64(len(b)) {
			x = b[i]
		}
		x = x << (off & 7) >> (8 - take)
		v = v<<take | uint64(x)
		off += int64(take)
		n -= take
	}
	return v
}

// putBits sets n bits of b at bit offset off.
func putBits(b []byte, off int64, n int, v uint64) {
	for n > 0 {
		take := min(8-int(off&7), n)
		shift := 8 - int(off&7) - take
		mask := byte(0xff>>(8-take)) << shift
		x := byte(v>>(n-take)) << shift & mask
		b[off>>3] = b[off>>3]&^mask | x
		off += int64(take)
		n -= take
	}
}

// bitfieldKeyUse implements command.Spec.KeyUse.
func bitfieldKeyUse(argv [][]byte) command.KeyFlags {
	if command.HasWord(argv, 2, "set", "incrby") {
		return 0
	}
	return command.RO | command.Access
}
