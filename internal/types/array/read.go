package array

import (
	"math"

	"github.com/skeindb/skein/internal/command"
)

// The commands that return elements of an array, or its size.

func (a *array) replyAt(c *command.Ctx, index uint64) {
	var s scratch
	if e, ok := a.get(index); ok {
		c.Bulk(a.text(e, &s))
	} else {
		c.Null()
	}
}

func arget(c *command.Ctx) {
	if a, ok := find(c); ok && validIndexes(c, c.Argv[2:], 1) {
		a.replyAt(c, indexAt(c, 2))
	}
}

func armget(c *command.Ctx) {
	a, ok := find(c)
	if !ok || !validIndexes(c, c.Argv[2:], 1) {
		return
	}
	c.Array(len(c.Argv) - 2)
	for i := 2; i < len(c.Argv) && !c.Overrun(); i++ {
		a.replyAt(c, indexAt(c, i))
	}
}

func distance(a, b uint64) uint64 { return max(a, b) - min(a, b) }

func argetrange(c *command.Ctx) {
	if !validIndexes(c, c.Argv[2:], 1) {
		return
	}
	a, ok := find(c)
	if !ok {
		return
	}
	start, end := indexAt(c, 2), indexAt(c, 3)
	if distance(start, end) >= 1000000 {
		c.Error("ERR range exceeds maximum of 1000000 items")
		return
	}
	var s scratch
	total, done := distance(start, end)+1, uint64(0)
	c.Array(int(total))
	a.each(start, end, func(index uint64, e cell) bool {
		for ; done < distance(start, index); done++ {
			c.Null()
		}
		c.Bulk(a.text(e, &s))
		done++
		return true
	})
	for ; done < total; done++ {
		c.Null()
	}
}

// parseLimit reads the value of LIMIT.
func parseLimit(args *command.Args) int64 {
	n := args.Int()
	if n <= 0 {
		args.Fail("ERR LIMIT must be positive")
	}
	return n
}

func arscan(c *command.Ctx) {
	if !validIndexes(c, c.Argv[2:4], 1) {
		return
	}
	limit, args := int64(math.MaxInt64), c.ArgsFrom(4)
	switch {
	case args.Left() == 0:
	case args.Left() != 2:
		args.Fail(command.WrongArity(c.Spec.Full))
	case args.Is("limit"):
		limit = parseLimit(args)
	default:
		args.Syntax()
	}
	if !args.Done() {
		return
	}
	a, ok := find(c)
	if !ok {
		return
	}
	var s scratch
	mark, n := c.Defer(), int64(0)
	a.each(indexAt(c, 2), indexAt(c, 3), func(index uint64, e cell) bool {
		replyPair(c, index, a.text(e, &s))
		n++
		return n < limit
	})
	c.EndArray(mark, int(n))
}

func replyPair(c *command.Ctx, index uint64, value []byte) {
	c.Array(2)
	replyIndex(c, index)
	c.Bulk(value)
}

func arlastitems(c *command.Ctx) {
	args := c.ArgsFrom(2)
	count := args.IntOr("ERR invalid COUNT")
	if count <= 0 {
		if args.Done() {
			c.Array(0)
		}
		return
	}
	if args.Left() > 1 {
		args.Fail(command.WrongArity(c.Spec.Full))
	}
	newestFirst := args.Is("rev")
	if args.More() {
		args.Syntax()
	}
	if !args.Done() {
		return
	}
	a, ok := find(c)
	if !ok {
		return
	}
	n, newest, length := min(uint64(count), a.count()), a.newest(), a.length()
	c.Array(int(n))
	for i := range n {
		back := i
		if !newestFirst {
			back = n - 1 - i
		}
		if back <= newest {
			a.replyAt(c, newest-back)
		} else {
			a.replyAt(c, length-(back-newest))
		}
	}
}

func arlen(c *command.Ctx) {
	if a, ok := find(c); ok {
		replyIndex(c, a.length())
	}
}

func arcount(c *command.Ctx) {
	if a, ok := find(c); ok {
		replyIndex(c, a.count())
	}
}

func arnext(c *command.Ctx) {
	switch a, ok := find(c); {
	case !ok:
	case a.next() == exhausted:
		c.Null()
	default:
		replyIndex(c, a.next())
	}
}

// arinfo has the fields of Redis, with the figures of this structure: all slices are packed, which
// Redis calls sparse, and a tree is the only directory.
func arinfo(c *command.Ctx) {
	args := c.ArgsFrom(2)
	full := args.Is("full")
	if args.More() {
		args.Syntax()
	}
	if !args.Done() {
		return
	}
	a, ok := find(c)
	if !ok {
		return
	}
	if a.count() == 0 {
		c.Mismatch(command.ErrNoSuchKey)
		return
	}
	field := func(name string, n uint64) {
		c.BulkString(name)
		replyIndex(c, n)
	}
	average := func(name string, f float64) {
		c.BulkString(name)
		c.Double(f)
	}
	slices := uint64(a.tree().Len())
	c.Map(7 + 5*int(command.BoolInt(full)))
	field("count", a.count())
	field("len", a.length())
	field("next-insert-index", a.next()%exhausted)
	field("slices", slices)
	field("directory-size", slices)
	field("super-dir-entries", 0)
	field("slice-size", sliceSize)
	if full {
		field("dense-slices", 0)
		field("sparse-slices", slices)
		average("avg-dense-size", 0)
		average("avg-dense-fill", 0)
		average("avg-sparse-size", float64(a.count())/float64(slices))
	}
}
