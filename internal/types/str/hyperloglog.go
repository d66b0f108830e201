package str

import (
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/str/hll"
)

// A HyperLogLog is a string with the bytes of a hll.Sketch.

const (
	errNotHLL     = "WRONGTYPE Key is not a valid HyperLogLog string value."
	errBrokenHLL  = "INVALIDOBJ Corrupted HLL object detected"
	errNoDebugKey = "ERR The specified key does not exist"
)

func hyperLogLogSpecs() []*command.Spec {
	return []*command.Spec{
		{Name: "pfadd", Group: hyperLogLogGroup, Since: "2.8.9", Arity: -2, Complexity: "O(1) for each element.",
			Summary: "Adds elements to a HyperLogLog; creates the key if there is none.", Syntax: "key [element...]",
			Flags: command.Write | command.DenyOOM | command.Fast, Keys: command.OneKey(command.RW | command.Insert), Run: pfadd},
		{Name: "pfcount", Group: hyperLogLogGroup, Since: "2.8.9", Arity: -2,
			Complexity: "O(1) for one key whose estimate is known, else O(N), N being the number of keys, with a large constant.",
			Summary:    "Estimates how many different elements one or several HyperLogLogs were given.", Syntax: "key...",
			Flags: command.ReadOnly | command.WritesCache, Keys: command.KeyRange(1, -1, 1, command.RW|command.Access), Run: pfcount},
		{Name: "pfmerge", Group: hyperLogLogGroup, Since: "2.8.9", Arity: -2,
			Complexity: "O(N), N being the number of keys, with a large constant.",
			Summary:    "Merges HyperLogLogs into one.", Syntax: "destkey [sourcekey...]",
			Flags: command.Write | command.DenyOOM,
			Keys: append([]command.KeySpec{command.KeyAt(1, command.RW|command.Access|command.Insert)},
				command.KeyRange(2, -1, 1, command.RO|command.Access)...), Run: pfmerge},
		{Name: "pfdebug", Group: hyperLogLogGroup, Since: "2.8.9", Arity: 3, Complexity: "O(1), with a large constant.",
			Summary: "Shows the internal state of a HyperLogLog.", Syntax: "subcommand key",
			Flags: command.Write | command.DenyOOM | command.Admin | command.Internal,
			Keys:  []command.KeySpec{command.KeyAt(2, command.RW|command.Access)}, Run: pfdebug},
		{Name: "pfselftest", Group: hyperLogLogGroup, Since: "2.8.9", Arity: 1, Complexity: "O(1), with a large constant.",
			Summary: "Tests registers and estimates of HyperLogLogs.", Flags: command.Admin | command.Internal, Run: pfselftest},
	}
}

// checkHLL reports whether o, which exists, is a HyperLogLog that commands can rely on. If
// not, it has replied with an error.
func checkHLL(c *command.Ctx, o *store.Obj) bool {
	if !c.Typed(o, store.String) {
		return false
	}
	h := hll.Sketch(o.Bytes())
	switch {
	case !h.Valid():
		c.Mismatch(errNotHLL)
	case !h.Sound():
		c.Mismatch(errBrokenHLL)
	default:
		return true
	}
	return false
}

// hllToWrite points o at the HyperLogLog in argument 1 to be changed. If there is none it
// makes one, and created is true. ok is false, after an error reply, if the key holds
// something else.
func hllToWrite(c *command.Ctx, o *store.Obj) (created, ok bool) {
	if !c.FindWrite(1, o) {
		c.Create(1, o, store.Raw, 0)
		hll.Init(o)
		return true, true
	}
	if !checkHLL(c, o) {
		return false, false
	}
	o.SetLayout(store.Raw)
	return false, true
}

func pfadd(c *command.Ctx) {
	o := c.Obj(0)
	changed, ok := hllToWrite(c, o)
	if !ok {
		return
	}
	limit := c.Limits().HLLSparse
	n := command.BoolInt(changed)
	for _, elem := range c.Argv[2:] {
		n += command.BoolInt(hll.Add(o, elem, limit))
	}
	if n == 0 {
		c.Int(0)
		return
	}
	hll.Sketch(o.Bytes()).Invalidate()
	c.Changed(1, "pfadd")
	c.Dirty += n - 1
	c.Int(1)
}

func pfcount(c *command.Ctx) {
	o := c.Obj(0)
	if len(c.Argv) > 2 {
		var max [hll.Registers]uint8
		for i := 1; i < len(c.Argv); i++ {
			if !c.Find(i, o) {
				continue
			}
			if !checkHLL(c, o) {
				return
			}
			hll.Sketch(o.Bytes()).MergeInto(&max)
		}
		c.Int(int64(hll.Count(&max)))
		return
	}
	if !c.Find(1, o) {
		c.Int(0)
		return
	}
	if !c.Typed(o, store.String) {
		return
	}
	h, n, ok := hll.Sketch(o.Bytes()), uint64(0), false
	if h.Valid() {
		n, ok = h.Cached() // which needs no check of the registers
	}
	if !ok {
		if !checkHLL(c, o) {
			return
		}
		n = h.Count()
		// The estimate is stored in the value, also by a replica. A primary replicates that change.
		c.DB.Write(o)
		hll.Sketch(o.Bytes()).SetCached(n)
		if c.Expire != command.ExpireHide {
			c.Changed(1, "")
			c.Propagate(c.Argv...)
		}
	}
	c.Int(int64(n))
}

func pfmerge(c *command.Ctx) {
	o := c.Obj(0)
	var max [hll.Registers]uint8
	dense := false
	for i := 1; i < len(c.Argv); i++ {
		if !c.Find(i, o) {
			continue
		}
		if !checkHLL(c, o) {
			return
		}
		h := hll.Sketch(o.Bytes())
		dense = dense || h.Dense()
		h.MergeInto(&max)
	}
	if _, ok := hllToWrite(c, o); !ok {
		return
	}
	if dense {
		hll.ToDense(o)
		hll.Sketch(o.Bytes()).SetRegisters(&max)
	} else {
		limit := c.Limits().HLLSparse
		for i, v := range &max {
			if v != 0 {
				hll.Raise(o, i, v, limit)
			}
		}
	}
	hll.Sketch(o.Bytes()).Invalidate()
	c.Changed(1, "pfadd")
	c.OK()
}

func pfdebug(c *command.Ctx) {
	if command.Word(c.Argv[1], "simd") { // there is one way to merge registers, so nothing to choose
		switch {
		case command.Word(c.Argv[2], "on"):
			c.Simple("enabled")
		case command.Word(c.Argv[2], "off"):
			c.Simple("disabled")
		default:
			c.Error("ERR Argument must be ON or OFF")
		}
		return
	}
	o := c.Obj(0)
	if !c.FindWrite(2, o) {
		c.Error(errNoDebugKey)
		return
	}
	if !checkHLL(c, o) {
		return
	}
	h, what := hll.Sketch(o.Bytes()), c.Argv[1]
	sparse := !h.Dense()
	toDense := func() {
		if sparse {
			hll.ToDense(o)
			o.SetLayout(store.Raw)
			c.Changed(2, "")
		}
	}
	switch {
	case command.Word(what, "getreg"):
		toDense()
		c.Array(hll.Registers)
		hll.Sketch(o.Bytes()).Each(func(_, _ int, value uint8) { c.Int(int64(value)) })
	case command.Word(what, "decode"):
		if !sparse {
			c.Error("ERR HLL encoding is not sparse")
			return
		}
		c.Bulk(h.AppendRuns(nil))
	case command.Word(what, "encoding"):
		if sparse {
			c.Simple("sparse")
		} else {
			c.Simple("dense")
		}
	case command.Word(what, "todense"):
		toDense()
		c.Int(command.BoolInt(sparse))
	default:
		c.Error("ERR Unknown PFDEBUG subcommand '" + string(what) + "'")
	}
}

// pfselftest checks, in both encodings, that dense registers do not disturb each other and
// that estimates are within six times their standard error.
func pfselftest(c *command.Ctx) {
	var b ds.SliceBuf
	hll.Init(&b)
	var want, got [hll.Registers]uint8
	for i := range want {
		want[i] = uint8(i*7919%51 + 1)
		hll.Raise(&b, i, want[i], 0)
	}
	if hll.Sketch(b.B).MergeInto(&got); got != want {
		c.Error("TESTFAILED HyperLogLog registers do not hold their values")
		return
	}
	hll.Init(&b)
	limit := c.Limits().HLLSparse
	var elem [8]byte
	for n, next := 1, 10; n <= 100000; n++ {
		for i := range elem {
			elem[i] = byte(n >> (8 * i))
		}
		hll.Add(&b, elem[:], limit)
		if n == next {
			next *= 10
			const bound = 6 * 104 // of 12800 elements: the standard error is 1.04/sqrt(registers)
			off := int(hll.Sketch(b.B).Count()) - n
			if max(off, -off) > n*bound/12800+1 {
				c.Error("TESTFAILED HyperLogLog estimate is too far off")
				return
			}
		}
	}
	c.OK()
}
