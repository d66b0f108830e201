package collection

import (
	"math"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// BlockTimeout reads the timeout of a blocking command from argument i, in seconds with a
// fraction, 0 for ever. It returns milliseconds.
func BlockTimeout(c *command.Ctx, i int) (ms int64, ok bool) {
	f, ok := command.ParseFloat(c.Argv[i])
	f = math.Ceil(f * 1000)
	switch {
	case !ok:
		c.Error(command.ErrTimeout)
	case f >= math.MaxInt64:
		c.Error("ERR timeout is out of range")
	case f < 0:
		c.Error(command.ErrTimeoutNeg)
	case int64(f) > math.MaxInt64-c.Now:
		c.Error("ERR timeout is out of range")
	default:
		return int64(f), true
	}
	return 0, false
}

// PopArgs are the arguments "numkeys key [key ...] <end> [COUNT count]" of the
// commands that pop from the first of several keys.
type PopArgs struct {
	first, keys int  // position of the first key, and number of keys
	Low         bool // from the end that is named first: LEFT or MIN
	Count       int64
}

// readPopArgs reads these arguments from position at on. low and high are the names of the
// two ends, in lower case. If ok is false, it has replied with an error.
func readPopArgs(c *command.Ctx, at int, low, high string) (p PopArgs, ok bool) {
	a := c.ArgsFrom(at)
	const atLeastOne = "ERR numkeys should be greater than 0"
	n := a.IntOr(atLeastOne)
	switch {
	case n < 1:
		a.Fail(atLeastOne)
	case n >= int64(a.Left()):
		a.Syntax()
	}
	p = PopArgs{first: at + 1, keys: int(n), Count: -1}
	a.Skip(int(max(min(n, int64(a.Left())), 0)))
	switch {
	case a.Is(low):
		p.Low = true
	case a.Is(high):
	default:
		a.Syntax()
	}
	const countText = "ERR count should be greater than 0"
	for a.More() {
		if p.Count >= 0 || a.Left() < 2 || !a.Is("count") {
			a.Syntax()
		} else if p.Count = a.IntOr(countText); p.Count < 1 {
			a.Fail(countText)
		}
	}
	if p.Count < 0 {
		p.Count = 1
	}
	return p, a.Done()
}

// Positions returns the positions of n keys from first on, for Block.
func Positions(first, n int) []int {
	at := make([]int, n)
	for i := range at {
		at[i] = first + i
	}
	return at
}

// PopKey finds the first of n keys, from position first on, that exists, and prepares it
// for a change. It returns its position, or 0 if none exists. If the key is of another
// type, it replies with an error and returns false.
func PopKey(c *command.Ctx, o *store.Obj, t store.TypeID, first, n int) (i int, ok bool) {
	for i := first; i < first+n; i++ {
		if !c.FindWrite(i, o) || c.Retry && o.Type() != t {
			continue
		}
		return i, c.Typed(o, t)
	}
	return 0, true
}

// MultiPop runs LMPOP, ZMPOP and, if block is set, their blocking forms, whose timeout
// comes first. pop takes elements from the first key that has any.
func MultiPop(c *command.Ctx, t store.TypeID, block bool, low, high string, pop func(c *command.Ctx, i int, o *store.Obj, p *PopArgs)) {
	at, ms := 1, int64(0)
	if block {
		at = 2
	}
	p, ok := readPopArgs(c, at, low, high)
	if !ok {
		return
	}
	if block {
		if ms, ok = BlockTimeout(c, 1); !ok {
			return
		}
	}
	o := c.Obj(0)
	switch i, ok := PopKey(c, o, t, p.first, p.keys); {
	case !ok:
	case i == 0:
		if !block || !c.Block(ms, true, Positions(p.first, p.keys)...) {
			c.NullArray()
		}
	default:
		pop(c, i, o, &p)
	}
}
