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

func (a *array) replySum(c *command.Ctx, lo, hi uint64) {
	var sum number
	var rooms *[3]big.Float // for an element, and by turns for the sum
	found, undefined, turn := false, false, 0
	a.each(lo, hi, func(_ uint64, e cell) bool {
		if n := e.int(); e.kind() == cellInt && sum.f == nil && (sum.n+n > sum.n) == (n > 0) { // no overflow
			sum.n, found = sum.n+n, true
			return true
		}
		if rooms == nil {
			rooms = new([3]big.Float)
		}
		x, ok := a.number(e, &rooms[2])
		if !ok {
			return true
		}
		f, g := sum.float(), x.float()
		if undefined = f.IsInf() && g.IsInf() && f.Signbit() != g.Signbit(); undefined {
			return false
		}
		turn = 1 - turn
		if sum.f = rooms[turn].SetPrec(precision); found {
			sum.f.Add(f, g)
		} else {
			sum.f.Set(g) // which keeps the sign of -0
		}
		found = true
		return true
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
	var rooms [2]big.Float // by turns for the best and for an element
	found, turn := false, 0
	a.each(lo, hi, func(_ uint64, e cell) bool {
		if x, ok := a.number(e, &rooms[turn]); ok && (!found || greatest && best.less(x) || !greatest && x.less(best)) {
			best, found, turn = x, true, 1-turn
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
func (a *array) integer(e cell, room *big.Float) (int64, bool) {
	x, ok := a.number(e, room)
	if !ok || x.f == nil {
		return x.n, ok
	}
	n, accuracy := x.f.Int64()
	return n, accuracy == big.Exact || n != math.MaxInt64 && n != math.MinInt64
}

// replyBitwise combines the elements with AND, OR or XOR; op is the first letter of that.
func (a *array) replyBitwise(c *command.Ctx, lo, hi uint64, op byte) {
	var room big.Float
	result, found := int64(0), false
	a.each(lo, hi, func(_ uint64, e cell) bool {
		switch n, ok := a.integer(e, &room); {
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
