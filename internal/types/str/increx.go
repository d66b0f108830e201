package str

import (
	"math"
	"math/big"
	"strconv"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// increment holds the options of INCREX.
type increment struct {
	by      int64
	byFloat *big.Float // nil: the value is an integer

	lower, upper       []byte // as given; their type depends on that of the increment
	hasLower, hasUpper bool
	saturate           bool

	expiry       expiry
	expireAt     int64
	persist, enx bool

	nx, xx bool // the key must be missing, or must exist
}

// skips reports whether NX or XX forbids a change of the key that o is on.
func (x *increment) skips(o *store.Obj) bool { return (x.nx && o.Exists()) || (x.xx && !o.Exists()) }

const (
	errBoundsOrder     = "ERR LBOUND can't be greater than UBOUND"
	errAppliedOverflow = "ERR applied increment would overflow"
)

// increx runs INCREX. Its result is propagated as SET or DEL, which every server knows.
func increx(c *command.Ctx) {
	x := increment{by: 1}
	switch {
	case !x.read(c):
	case x.byFloat != nil:
		x.addFloat(c)
	default:
		x.addInt(c)
	}
}

// read reads the options, none of which may be repeated. If it returns false, it has replied with an error.
func (x *increment) read(c *command.Ctx) bool {
	hasBy := false
	a := c.ArgsFrom(2)
	for a.More() {
		switch {
		case !hasBy && a.Is("byint"):
			hasBy, x.by = true, a.IntOr("ERR Increment is not an integer or out of range")
		case !hasBy && a.Is("byfloat"):
			if x.byFloat, hasBy = command.ParseLongDouble(a.Next()); !hasBy {
				a.Fail("ERR Increment is not a valid float")
			} else if x.byFloat.IsInf() {
				a.Fail("ERR BYFLOAT increment cannot be Infinity")
			}
		case !x.hasLower && a.Is("lbound"):
			x.hasLower, x.lower = true, a.Next()
		case !x.hasUpper && a.Is("ubound"):
			x.hasUpper, x.upper = true, a.Next()
		case !x.nx && !x.xx && a.Is("nx"):
			x.nx = true
		case !x.nx && !x.xx && a.Is("xx"):
			x.xx = true
		case !x.saturate && a.Is("saturate"):
			x.saturate = true
		case !x.enx && !x.persist && a.Is("enx"):
			x.enx = true
		case !x.enx && !x.persist && !x.expiry.given && a.Is("persist"):
			x.persist = true
		case !x.persist && !x.expiry.given && x.expiry.read(a):
		default:
			a.Syntax()
		}
	}
	return a.Done()
}

// find checks the expiry and points o at the key. If it returns false, it has replied with an error.
func (x *increment) find(c *command.Ctx, o *store.Obj) (ok bool) {
	if x.enx && !x.expiry.given {
		c.Error("ERR ENX flag requires an expiration")
		return false
	}
	if x.expiry.given {
		if x.expireAt, ok = x.expiry.at(c); !ok {
			return false
		}
	}
	c.FindWrite(1, o)
	return c.Typed(o, store.String)
}

func (x *increment) addInt(c *command.Ctx) {
	lower, upper, ok := int64(math.MinInt64), int64(math.MaxInt64), false
	if x.hasLower {
		if lower, ok = command.ParseInt(x.lower); !ok {
			c.Error("ERR LBOUND is not an integer or out of range")
			return
		}
	}
	if x.hasUpper {
		if upper, ok = command.ParseInt(x.upper); !ok {
			c.Error("ERR UBOUND is not an integer or out of range")
			return
		}
	}
	if lower > upper {
		c.Error(errBoundsOrder)
		return
	}
	o := c.Obj(0)
	if !x.find(c, o) {
		return
	}
	var old int64
	if o.Exists() {
		if old, ok = command.ParseInt(o.Bytes()); !ok {
			c.Mismatch(command.ErrNotInteger)
			return
		}
	}
	sum := old + x.by
	wrapped := sum < old != (x.by < 0)
	n := max(lower, min(sum, upper))
	if wrapped && x.by > 0 {
		n = upper
	} else if wrapped {
		n = lower
	}
	switch {
	case x.skips(o), (wrapped || n != sum) && !x.saturate:
		n = old
	case n-old < 0 != (n < old):
		c.Mismatch(errAppliedOverflow)
		return
	default:
		var tmp [20]byte
		x.store(c, o, strconv.AppendInt(tmp[:0], n, 10), store.Int, "incrby")
	}
	c.Array(2)
	c.Int(n)
	c.Int(n - old)
}

func (x *increment) addFloat(c *command.Ctx) {
	upper, ok := command.MaxLongDouble(), false
	lower := new(big.Float).Neg(upper)
	if x.hasLower {
		if lower, ok = command.ParseLongDouble(x.lower); !ok {
			c.Error("ERR LBOUND is not a valid float")
			return
		}
	}
	if x.hasUpper {
		if upper, ok = command.ParseLongDouble(x.upper); !ok {
			c.Error("ERR UBOUND is not a valid float")
			return
		}
	}
	if lower.Cmp(upper) > 0 {
		c.Error(errBoundsOrder)
		return
	}
	o := c.Obj(0)
	if !x.find(c, o) {
		return
	}
	old := new(big.Float)
	if o.Exists() {
		text, buf := o.Text()
		defer buf.Release()
		if old, ok = command.ParseLongDouble(text); !ok {
			c.Mismatch(command.ErrNotFloat)
			return
		}
		if old.IsInf() {
			c.Mismatch("ERR value cannot be Infinity")
			return
		}
	}
	sum := new(big.Float).Add(old, x.byFloat)
	f := sum
	if sum.Cmp(upper) > 0 {
		f = upper
	} else if sum.Cmp(lower) < 0 {
		f = lower
	}
	refused := x.skips(o) || ((f != sum || command.BeyondLongDouble(sum)) && !x.saturate)
	if refused {
		f = old
	}
	applied := new(big.Float).Sub(f, old)
	if command.BeyondLongDouble(f) || command.BeyondLongDouble(applied) {
		c.Mismatch("ERR applied increment would be Infinity")
		return
	}
	text := command.FormatLongDouble(f)
	if !refused {
		x.store(c, o, text, store.TextLayout(len(text)), "incrbyfloat")
	}
	c.Array(2)
	c.DoubleText(text)
	c.DoubleText(command.FormatLongDouble(applied))
}

// store makes text the value of the key, and applies the options about its expiry.
func (x *increment) store(c *command.Ctx, o *store.Obj, text []byte, layout store.LayoutID, event string) {
	var was int64
	if o.Exists() {
		was = o.ExpireAt()
	}
	expires := x.expiry.given && !(x.enx && was != 0)
	at := was
	if expires || x.persist {
		at = x.expireAt
	}
	switch {
	case expires && c.AlreadyExpired(at):
		if o.Exists() {
			c.DeleteExpired(1, o)
		}
		return
	case o.Exists():
		copy(o.ResetExpire(layout, len(text), at), text)
	default:
		copy(c.CreateExpiring(1, o, layout, len(text), at), text)
	}
	c.Changed(1, event)
	if expires {
		c.Notify(1, "expire")
		c.CountTTL(1)
		propagateSetAt(c, text, at)
		return
	}
	if x.persist && was != 0 {
		c.Notify(1, "persist")
	}
	propagateSet(c, c.Argv[1], text, !x.persist)
}
