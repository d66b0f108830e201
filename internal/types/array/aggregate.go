package array

import (
	"bytes"
	"math"
	"math/big"

	"github.com/skeindb/skein/internal/command"
)

// AROP. Elements that are not numbers are left out of the arithmetic.

func arop(c *command.Ctx) {
	if !validIndexes(c, c.Argv[2:4], 1) {
		return
	}
	args, op := c.ArgsFrom(4), ""
	for _, name := range [...]string{"sum", "min", "max", "and", "or", "xor", "match", "used"} {
		if op == "" && args.Is(name) {
			op = name
		}
	}
	switch {
	case op == "":
		args.Fail("ERR unknown operation")
	case op == "match" && args.Left() != 1:
		args.Fail("ERR MATCH requires a value argument")
	case op != "match" && args.Left() != 0:
		args.Fail(command.WrongArity(c.Spec.Full))
	}
	if !args.Done() {
		return
	}
	a, ok := find(c)
	if !ok {
		return
	}
	lo, hi := min(indexAt(c, 2), indexAt(c, 3)), max(indexAt(c, 2), indexAt(c, 3))
	switch op {
	case "used", "match":
		var s scratch
		n, all := int64(0), op == "used"
		a.each(lo, hi, func(_ uint64, e cell) bool {
			n += command.BoolInt(all || bytes.Equal(a.text(e, &s), c.Argv[5]))
			return true
		})
		c.Int(n)
	case "sum":
		a.replySum(c, lo, hi)
	case "min", "max":
		a.replyExtreme(c, lo, hi, op == "max")
	default:
		a.replyBitwise(c, lo, hi, op[0])
	}
}

// precision is the mantissa of Redis's long double on x86, in bits.
const precision = 64

// number is an integer, or else a long double.
type number struct {
	n int64
	f *big.Float // nil for an integer
}

func (a *array) number(e cell) (x number, ok bool) {
	if e.kind() == cellInt {
		return number{n: e.int()}, true
	}
	var s scratch
	x.f, ok = command.ParseLongDouble(a.text(e, &s))
	return x, ok
}

func (x number) float() *big.Float {
	if x.f == nil {
		return new(big.Float).SetPrec(precision).SetInt64(x.n)
	}
	return x.f
}

func (x number) less(y number) bool {
	if x.f == nil && y.f == nil {
		return x.n < y.n
	}
	return x.float().Cmp(y.float()) < 0
}

// reply writes the number as printf's "%.17Lg" does.
func (x number) reply(c *command.Ctx) {
	switch {
	case x.f == nil && -1e17 < x.n && x.n < 1e17:
		c.BulkInt(x.n)
	case x.f != nil && x.f.IsInf() && x.f.Signbit():
		c.BulkString("-inf")
	case x.f != nil && x.f.IsInf():
		c.BulkString("inf")
	default:
		c.Bulk(x.float().Append(nil, 'g', 17))
	}
}

func (a *array) replySum(c *command.Ctx, lo, hi uint64) {
	var sum number
	found, undefined := false, false
	a.each(lo, hi, func(_ uint64, e cell) bool {
		x, ok := a.number(e)
		switch {
		case !ok:
		case !found:
			sum, found = x, true
		case sum.f == nil && x.f == nil && (sum.n+x.n > sum.n) == (x.n > 0): // no overflow
			sum.n += x.n
		default:
			f, g := sum.float(), x.float()
			if undefined = f.IsInf() && g.IsInf() && f.Signbit() != g.Signbit(); !undefined {
				sum.f = f.SetPrec(precision).Add(f, g)
			}
		}
		return !undefined
	})
	switch {
	case undefined:
		c.BulkString("nan")
	case found:
		sum.reply(c)
	default:
		c.Null()
	}
}

func (a *array) replyExtreme(c *command.Ctx, lo, hi uint64, greatest bool) {
	var best number
	found := false
	a.each(lo, hi, func(_ uint64, e cell) bool {
		if x, ok := a.number(e); ok && (!found || greatest && best.less(x) || !greatest && x.less(best)) {
			best, found = x, true
		}
		return true
	})
	if found {
		best.reply(c)
	} else {
		c.Null()
	}
}

// integer returns an element as a 64-bit integer, without its fraction.
func (a *array) integer(e cell) (int64, bool) {
	x, ok := a.number(e)
	if !ok || x.f == nil {
		return x.n, ok
	}
	n, accuracy := x.f.Int64()
	return n, accuracy == big.Exact || n != math.MaxInt64 && n != math.MinInt64
}

// replyBitwise combines the elements with AND, OR or XOR; op is the first letter of that.
func (a *array) replyBitwise(c *command.Ctx, lo, hi uint64, op byte) {
	result, found := int64(0), false
	a.each(lo, hi, func(_ uint64, e cell) bool {
		switch n, ok := a.integer(e); {
		case !ok:
		case !found:
			result, found = n, true
		case op == 'a':
			result &= n
		case op == 'o':
			result |= n
		default:
			result ^= n
		}
		return true
	})
	if found {
		c.Int(result)
	} else {
		c.Null()
	}
}
