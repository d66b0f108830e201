package datatypes

import (
	"math"
	"math/rand/v2"

	"github.com/skeindb/skein/internal/base/glob"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// What the collection types share: replies of elements, the options of HSCAN, SSCAN and
// ZSCAN, and the choice of random elements.

// replyElem replies with an element's text.
func replyElem(c *command.Ctx, e ds.Elem) {
	if e.IsInt {
		c.BulkInt(e.Int)
	} else {
		c.Bulk(e.Str)
	}
}

// appendElem appends an element's text as a bulk string.
func appendElem(buf []byte, e ds.Elem) []byte {
	if e.IsInt {
		return resp.AppendBulkInt(buf, e.Int)
	}
	return resp.AppendBulk(buf, e.Str)
}

// elemText returns an element's text: either a view of it, or digits written to tmp.
func elemText(e ds.Elem, tmp []byte) []byte {
	if e.IsInt {
		return e.Append(tmp[:0])
	}
	return e.Str
}

// elementScan is a call of HSCAN, SSCAN or ZSCAN.
type elementScan struct {
	cursor  uint64
	count   int
	pattern []byte // nil: any element
	alone   bool   // without values or scores
}

// parseElementScan points o at the key in argument 1, which must hold a value of type t,
// and reads the options. It returns false if that ends the command (an error, or no such
// key); then it has replied.
func parseElementScan(c *command.Ctx, t store.Type, o *store.Obj) (s elementScan, ok bool) {
	if s.cursor, ok = parseCursor(c.Argv[2]); !ok {
		c.Error("ERR invalid cursor")
		return s, false
	}
	if !c.Find(1, o) { // the options are then not checked
		c.Array(2)
		c.BulkString("0")
		c.Array(0)
		return s, false
	}
	if !c.Typed(o, t) {
		return s, false
	}
	count := int64(10)
	a := c.ArgsFrom(3)
	for a.More() {
		switch {
		case a.Left() > 1 && a.Is("count"):
			if count = a.Int(); count < 1 {
				a.Syntax()
			}
		case a.Left() > 1 && a.Is("match"):
			if s.pattern = a.Next(); len(s.pattern) == 1 && s.pattern[0] == '*' {
				s.pattern = nil
			}
		case a.Is("novalues"):
			if s.alone = true; t != store.Hash_ {
				a.Fail("ERR NOVALUES option can only be used in HSCAN")
			}
		case a.Is("noscores"):
			if s.alone = true; t != store.ZSet {
				a.Fail("ERR NOSCORES option can only be used in ZSCAN")
			}
		default:
			a.Syntax()
		}
	}
	s.count = int(count)
	return s, a.Done()
}

// takes reports whether an element matches the pattern.
func (s *elementScan) takes(text []byte) bool {
	return s.pattern == nil || glob.Match(s.pattern, text, false)
}

// walk calls step until it has seen about count elements, and returns the cursor to
// continue from. step visits some elements from cursor on, adds their number to seen and
// returns the next cursor. walk limits the number of steps, because a dictionary may be
// sparse.
func (s *elementScan) walk(step func(cursor uint64) uint64, seen *int) uint64 {
	cursor := s.cursor
	if cursor >= ds.CursorEnd {
		return 0
	}
	steps := int64(math.MaxInt64)
	if int64(s.count) < steps/10 {
		steps = int64(s.count) * 10
	}
	for ; steps > 0; steps-- {
		if cursor = step(cursor); cursor == 0 || *seen >= s.count {
			break
		}
	}
	return cursor
}

// randomCount reads the count of HRANDFIELD, SRANDMEMBER and ZRANDMEMBER; a negative one
// allows repetition. If ok is false, it has replied with an error.
func randomCount(c *command.Ctx, arg []byte) (n int64, ok bool) {
	n, ok = command.ParseInt(arg)
	switch {
	case !ok:
		c.Error(command.ErrNotInteger)
	case n == math.MinInt64:
		c.Error("ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
		ok = false
	}
	return n, ok
}

// sampler chooses want of n elements while the caller passes over them in order. Each
// subset has the same chance.
type sampler struct{ want, n int }

// take reports whether the next element is chosen.
func (s *sampler) take() bool {
	chosen := rand.IntN(s.n) < s.want
	s.n--
	if chosen {
		s.want--
	}
	return chosen
}

// sparse reports whether so few elements are wanted that it is less work to draw them one
// by one, until they are all different, than to pass over all of them.
func (s *sampler) sparse() bool { return s.want*8 < s.n }
