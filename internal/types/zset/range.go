package zset

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/zset/zpack"
)

func zsetRangeSpecs() []*command.Spec {
	const (
		span    = "O(log(N)+M), N being the number of members, M the number of those returned."
		count   = "O(log(N)), N being the number of members."
		removal = "O(M*log(N)), N being the number of members, M the number of those removed."
	)
	read := func() []command.KeySpec { return command.OneKey(command.RO | command.Access) }
	remove := func() []command.KeySpec { return command.OneKey(command.RW | command.Delete) }
	ranging := func(form zform, back bool) func(*command.Ctx) {
		return func(c *command.Ctx) { zrangeFrom(c, 1, zrangeOptions{form: form, back: back}) }
	}
	return []*command.Spec{
		{Name: "zrange", Group: zsetGroup, Since: "1.2.0", Arity: -4, Complexity: span,
			Summary: "Returns the members of a sorted set in a range of ranks, scores or names.",
			Syntax:  "key start:string stop:string [sortby@6.2.0: BYSCORE | BYLEX] [REV@6.2.0] [LIMIT {limit@6.2.0: offset count}] [WITHSCORES] [XX]",
			Flags:   command.ReadOnly, Keys: read(), Run: func(c *command.Ctx) { zrangeFrom(c, 1, zrangeOptions{free: true}) }},
		{Name: "zrangestore", Group: zsetGroup, Since: "6.2.0", Arity: -5,
			Complexity: "O(log(N)+M*log(M)), N being the number of members, M the number of those stored.",
			Summary:    "Stores the members of a sorted set in a range of ranks, scores or names.",
			Syntax:     "dst:key src:key min max [sortby: BYSCORE | BYLEX] [REV] [LIMIT {limit: offset count}]",
			Flags:      command.Write | command.DenyOOM,
			Keys: []command.KeySpec{command.KeyAt(1, command.OW|command.Update),
				command.KeyAt(2, command.RO|command.Access)},
			Run: func(c *command.Ctx) { zrangeFrom(c, 2, zrangeOptions{free: true, store: true}) }},
		{Name: "zrangebyscore", Group: zsetGroup, Since: "1.0.5", Deprecated: "6.2.0 ZRANGE", Arity: -4, Complexity: span,
			Summary: "Returns the members of a sorted set in a range of scores.",
			Syntax:  "key min:double max:double [WITHSCORES@2.0.0] [LIMIT {limit: offset count}] [XX]",
			Flags:   command.ReadOnly, Keys: read(), Run: ranging(zbyScore, false)},
		{Name: "zrevrangebyscore", Group: zsetGroup, Since: "2.2.0", Deprecated: "6.2.0 ZRANGE", Arity: -4, Complexity: span,
			Summary: "Returns the members of a sorted set in a range of scores, highest first.",
			Syntax:  "key max:double min:double [WITHSCORES] [LIMIT {limit: offset count}] [XX]",
			Flags:   command.ReadOnly, Keys: read(), Run: ranging(zbyScore, true)},
		{Name: "zrangebylex", Group: zsetGroup, Since: "2.8.9", Deprecated: "6.2.0 ZRANGE", Arity: -4, Complexity: span,
			Summary: "Returns the members of a sorted set of equal scores in a range of names.",
			Syntax:  "key min max [LIMIT {limit: offset count}] [XX]",
			Flags:   command.ReadOnly, Keys: read(), Run: ranging(zbyLex, false)},
		{Name: "zrevrangebylex", Group: zsetGroup, Since: "2.8.9", Deprecated: "6.2.0 ZRANGE", Arity: -4, Complexity: span,
			Summary: "Returns the members of a sorted set of equal scores in a range of names, highest first.",
			Syntax:  "key max min [LIMIT {limit: offset count}] [XX]",
			Flags:   command.ReadOnly, Keys: read(), Run: ranging(zbyLex, true)},
		{Name: "zrevrange", Group: zsetGroup, Since: "1.2.0", Deprecated: "6.2.0 ZRANGE", Arity: -4, Complexity: span,
			Summary: "Returns the members of a sorted set in a range of ranks, highest score first.",
			Syntax:  "key start stop [WITHSCORES] [XX]",
			Flags:   command.ReadOnly, Keys: read(), Run: ranging(zbyRank, true)},
		{Name: "zcount", Group: zsetGroup, Since: "2.0.0", Arity: 4, Complexity: count,
			Summary: "Counts the members of a sorted set in a range of scores.", Syntax: "key min:double max:double",
			Flags: command.ReadOnly | command.Fast, Keys: read(), Run: func(c *command.Ctx) { zcount(c, zbyScore) }},
		{Name: "zlexcount", Group: zsetGroup, Since: "2.8.9", Arity: 4, Complexity: count,
			Summary: "Counts the members of a sorted set of equal scores in a range of names.", Syntax: "key min max",
			Flags: command.ReadOnly | command.Fast, Keys: read(), Run: func(c *command.Ctx) { zcount(c, zbyLex) }},
		{Name: "zremrangebyrank", Group: zsetGroup, Since: "2.0.0", Arity: 4, Complexity: removal,
			Summary: "Removes the members of a sorted set in a range of ranks.", Syntax: "key start stop",
			Flags: command.Write, Keys: remove(), Run: func(c *command.Ctx) { zremrange(c, zbyRank) }},
		{Name: "zremrangebyscore", Group: zsetGroup, Since: "1.2.0", Arity: 4, Complexity: removal,
			Summary: "Removes the members of a sorted set in a range of scores.", Syntax: "key min:double max:double",
			Flags: command.Write, Keys: remove(), Run: func(c *command.Ctx) { zremrange(c, zbyScore) }},
		{Name: "zremrangebylex", Group: zsetGroup, Since: "2.8.9", Arity: 4, Complexity: removal,
			Summary: "Removes the members of a sorted set of equal scores in a range of names.", Syntax: "key min max",
			Flags: command.Write, Keys: remove(), Run: func(c *command.Ctx) { zremrange(c, zbyLex) }},
	}
}

// zform says what kind of ends a range has.
type zform uint8

const (
	zbyRank zform = iota
	zbyScore
	zbyLex
)

// zspan is a range of a sorted set. Whatever its form, its members have consecutive ranks,
// so every command on a range begins by calling in.
type zspan struct {
	form             zform
	start, stop      int64 // by rank
	min, max         float64
	minLex, maxLex   []byte
	minEnd, maxEnd   int8 // by lex: -1 for "-", 1 for "+", then the text is not used
	minOpen, maxOpen bool // the end itself is excluded
}

// parseSpan reads the ends of a range. If they are wrong, it replies with an error and
// returns false.
func parseSpan(c *command.Ctx, form zform, low, high []byte) (s zspan, ok bool) {
	s.form = form
	ok1, ok2 := false, false
	switch form {
	case zbyRank:
		s.start, ok1 = command.ParseInt(low)
		s.stop, ok2 = command.ParseInt(high)
		if !ok1 || !ok2 {
			c.Error(command.ErrNotInteger)
		}
	case zbyScore:
		s.min, s.minOpen, ok1 = scoreEnd(low)
		s.max, s.maxOpen, ok2 = scoreEnd(high)
		if !ok1 || !ok2 {
			c.Error("ERR min or max is not a float")
		}
	case zbyLex:
		s.minLex, s.minEnd, s.minOpen, ok1 = lexEnd(low)
		s.maxLex, s.maxEnd, s.maxOpen, ok2 = lexEnd(high)
		if !ok1 || !ok2 {
			c.Error("ERR min or max not valid string range item")
		}
	}
	return s, ok1 && ok2
}

// scoreEnd reads one end of a range of scores: a number as strtod reads it, so that no
// digits mean 0 and 1e999 is infinite. A "(" before it excludes the number itself.
func scoreEnd(b []byte) (f float64, open, ok bool) {
	if open = len(b) > 0 && b[0] == '('; open {
		b = b[1:]
	}
	if n, isInt := command.ParseInt(b); isInt {
		return float64(n), open, true
	}
	text := strings.TrimLeft(string(b), " \t\n\v\f\r")
	if len(b) == 0 {
		return 0, open, true
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) || math.IsNaN(f) || strings.Contains(text, "_") {
		return 0, false, false
	}
	return f, open, true
}

// lexEnd reads one end of a range of names: "-", "+", "[name" or "(name".
func lexEnd(b []byte) (name []byte, end int8, open, ok bool) {
	switch {
	case len(b) == 1 && b[0] == '-':
		return nil, -1, false, true
	case len(b) == 1 && b[0] == '+':
		return nil, 1, false, true
	case len(b) > 0 && (b[0] == '[' || b[0] == '('):
		return b[1:], 0, b[0] == '(', true
	}
	return nil, 0, false, false
}

// in returns the rank of the first member of o in the range, and the number of members in
// it.
func (s *zspan) in(o *store.Obj) (first, n int) {
	if s.form == zbyRank {
		return collection.ClampRange(s.start, s.stop, zsetLen(o))
	}
	var end int
	if o.Layout() == listpack {
		p, rank := ds.LP(o.Bytes()), 0
		first = -1
		for off := p.First(); off >= 0; rank++ {
			scoreOff := p.After(off)
			if first < 0 && s.aboveMin(p, off, scoreOff) {
				first = rank
			}
			if first >= 0 && !s.belowMax(p, off, scoreOff) {
				break
			}
			off = p.Next(scoreOff)
		}
		end = rank
		if first < 0 {
			first = end
		}
	} else {
		z := zsetTree(o)
		switch {
		case s.form == zbyScore:
			first, end = z.CountBelow(s.min, s.minOpen), z.CountBelow(s.max, !s.maxOpen)
		default:
			first, end = lexRank(z, s.minLex, s.minEnd, s.minOpen), lexRank(z, s.maxLex, s.maxEnd, !s.maxOpen)
		}
	}
	return first, max(end-first, 0)
}

// lexRank returns the number of members below one end of a range of names; with orEqual it
// includes name itself.
func lexRank(z ds.ZSet, name []byte, end int8, orEqual bool) int {
	switch end {
	case -1:
		return 0
	case 1:
		return z.Len()
	}
	return z.CountBelowLex(name, orEqual)
}

// aboveMin reports whether the member of a listpack at off is not below the
// range.
func (s *zspan) aboveMin(p ds.LP, off, scoreOff int) bool {
	if s.form == zbyScore {
		f := zpack.Score(p, scoreOff)
		return f > s.min || f == s.min && !s.minOpen
	}
	if s.minEnd != 0 {
		return s.minEnd < 0
	}
	cmp := zpack.CompareElem(p.Get(off), s.minLex)
	return cmp > 0 || cmp == 0 && !s.minOpen
}

// belowMax reports whether the member of a listpack at off is not above the
// range.
func (s *zspan) belowMax(p ds.LP, off, scoreOff int) bool {
	if s.form == zbyScore {
		f := zpack.Score(p, scoreOff)
		return f < s.max || f == s.max && !s.maxOpen
	}
	if s.maxEnd != 0 {
		return s.maxEnd > 0
	}
	cmp := zpack.CompareElem(p.Get(off), s.maxLex)
	return cmp < 0 || cmp == 0 && !s.maxOpen
}

// zrangeOptions are the options that a command of the ZRANGE family has by its name or, if
// free is set, takes from its arguments.
type zrangeOptions struct {
	form  zform
	back  bool
	free  bool // BYSCORE, BYLEX and REV are options
	store bool // store the result in the key in argument 1
}

// zrangeFrom runs a command of the ZRANGE family whose source is argument at.
func zrangeFrom(c *command.Ctx, at int, opt zrangeOptions) {
	scores, offset, limit := false, int64(0), int64(-1)
	formGiven, backGiven := !opt.free, !opt.free
	mustExist := false
	a := c.ArgsFrom(at + 3)
	for a.More() {
		switch {
		case !opt.store && a.Is("withscores"):
			scores = true
		case !opt.store && a.Is("xx"):
			mustExist = true
		case a.Left() > 2 && a.Is("limit"):
			offset, limit = a.Int(), a.Int()
		case !backGiven && a.Is("rev"):
			opt.back, backGiven = true, true
		case !formGiven && a.Is("bylex"):
			opt.form, formGiven = zbyLex, true
		case !formGiven && a.Is("byscore"):
			opt.form, formGiven = zbyScore, true
		default:
			a.Syntax()
		}
	}
	if limit != -1 && opt.form == zbyRank {
		a.Fail("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	}
	if scores && opt.form == zbyLex {
		a.Fail("ERR syntax error, WITHSCORES not supported in combination with BYLEX")
	}
	if !a.Done() {
		return
	}
	low, high := c.Argv[at+1], c.Argv[at+2]
	if opt.back && opt.form != zbyRank {
		low, high = high, low
	}
	s, ok := parseSpan(c, opt.form, low, high)
	if !ok {
		return
	}
	o := c.Obj(0)
	if !findZSet(c, at, o) {
		return
	}
	if mustExist && !o.Exists() {
		c.NullArray()
		return
	}
	first, n := 0, 0
	if o.Exists() {
		first, n = s.in(o)
		if opt.back && opt.form == zbyRank {
			first = zsetLen(o) - first - n
		}
	}
	if opt.form != zbyRank {
		switch l := int64(n); {
		case offset < 0 || offset >= l:
			n = 0
		default:
			n -= int(offset)
			if !opt.back {
				first += int(offset)
			}
			if limit >= 0 && limit < int64(n) {
				if opt.back {
					first += n - int(limit)
				}
				n = int(limit)
			}
		}
	}
	if !opt.store {
		zsetReply(c, o, first, n, opt.back, scores, c.RESP3())
		return
	}
	var r zsetResult
	if n > 0 {
		for z := zsetAt(o, first, false); n > 0; n-- {
			r.add(z.member(), z.score())
			z.next()
		}
	}
	r.store(c, 1, "zrangestore")
}

func zcount(c *command.Ctx, form zform) {
	s, ok := parseSpan(c, form, c.Argv[2], c.Argv[3])
	o := c.Obj(0)
	if !ok || !findZSet(c, 1, o) {
		return
	}
	n := 0
	if o.Exists() {
		_, n = s.in(o)
	}
	c.Int(int64(n))
}

func zremrange(c *command.Ctx, form zform) {
	s, ok := parseSpan(c, form, c.Argv[2], c.Argv[3])
	o := c.Obj(0)
	if !ok || !writeZSet(c, 1, o) {
		return
	}
	n := 0
	if o.Exists() {
		var first int
		if first, n = s.in(o); n > 0 {
			zsetCut(o, first, n)
			zsetRemoved(c, 1, o, c.Spec.Name, n)
		}
	}
	c.Int(int64(n))
}
