package suggest

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
)

// Group has all FT.* commands, also those of package ft.
var Group = &command.Group{Name: "search", Category: "search", Events: 'd',
	Module: &command.Module{Name: "search", Version: 80800, Files: []string{"redisearch", "search"}}}

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	spec := func(name string, arity int, flags command.Flags, use command.KeyFlags, run func(*command.Ctx), syntax, cost, summary string) *command.Spec {
		return &command.Spec{Name: name, Group: Group, Since: "8.0.0", Arity: arity, Flags: flags, Keys: command.OneKey(use), Run: run,
			Syntax: syntax, Complexity: cost, Summary: summary}
	}
	return []*command.Spec{
		spec("ft.sugadd", -4, command.Write|command.DenyOOM, command.RW|command.Update, add, "key string score:double [INCR] [PAYLOAD payload]",
			"O(log N)", "Adds a string to a dictionary of suggestions."),
		spec("ft.sugdel", 3, command.Write, command.RW|command.Delete, del, "key string", "O(log N)", "Deletes a suggestion."),
		spec("ft.suglen", 2, command.ReadOnly, command.RO|command.Access, length, "key", "O(1)", "Returns the number of suggestions in a dictionary."),
		spec("ft.sugget", -3, command.ReadOnly, command.RO|command.Access, get, "key prefix [FUZZY] [WITHSCORES] [WITHPAYLOADS] [MAX max:integer]",
			"O(N), N being the strings with the prefix, or all strings with FUZZY.", "Returns the best suggestions for a prefix."),
	}
}

func open(o *store.Obj) ds.ZSet { return ds.OpenZSet(o.Arena(), o.Bytes()) }

func add(c *command.Ctx) {
	args, o := c.ArgsFrom(3), c.Obj(0)
	e, increment := entry{text: c.Arg(2), weight: float32(args.Float())}, false
	for args.More() {
		switch {
		case args.Is("incr"):
			increment = true
		case args.Is("payload"):
			e.payload = args.Next()
		default:
			args.Syntax()
		}
	}
	const maxText = 1024
	if math.IsInf(float64(e.weight), 0) {
		args.Fail("ERR invalid score")
	} else if !validText(e.text) || len(e.text) > maxText {
		args.Fail("ERR a suggestion must have 1 to 1024 bytes, and no zero byte")
	}
	if !args.Done() {
		return
	}
	if !c.FindWrite(1, o) {
		header := c.Create(1, o, sorted, ds.ZSetHeader)
		ds.InitZSet(o.Arena(), header)
	} else if !c.Typed(o, TypeID) {
		return
	}
	z := open(o)
	if member := find(z, e.text); member != nil {
		old := parseEntry(member)
		if z.Delete(member); increment {
			e.weight += old.weight
		}
		if len(e.payload) == 0 {
			e.payload = old.payload
		}
	}
	z.Set(e.member(), 0)
	c.Changed(1, "")
	c.Int(int64(z.Len()))
}

func del(c *command.Ctx) {
	var member []byte
	o := c.Obj(0)
	if c.FindWrite(1, o) {
		if !c.Typed(o, TypeID) {
			return
		}
		member = find(open(o), c.Arg(2))
	}
	if member != nil {
		open(o).Delete(member)
		if c.Changed(1, ""); o.Len() == 0 {
			c.Delete(o)
			c.Notify(1, "del")
		}
	}
	c.Int(command.BoolInt(member != nil))
}

func length(c *command.Ctx) {
	if o := c.Obj(0); !c.Find(1, o) {
		c.Int(0)
	} else if c.Typed(o, TypeID) {
		c.Int(int64(o.Len()))
	}
}

func get(c *command.Ctx) {
	var fuzzy, scores, payloads bool
	args, most := c.ArgsFrom(3), int64(5)
	for args.More() {
		switch {
		case args.Is("fuzzy"):
			fuzzy = true
		case args.Is("withscores"):
			scores = true
		case args.Is("withpayloads"):
			payloads = true
		case args.Is("max"):
			if most = args.Int(); most < 1 {
				args.Fail("ERR MAX must be positive")
			}
		default:
			args.Syntax()
		}
	}
	if !args.Done() {
		return
	}
	var found []entry
	if o := c.Obj(0); c.Find(1, o) {
		if !c.Typed(o, TypeID) {
			return
		}
		found = best(open(o), bytes.ToLower(c.Arg(2)), fuzzy, min(int(most), o.Len()))
	}
	c.Array(len(found) * int(1+command.BoolInt(scores)+command.BoolInt(payloads)))
	for _, e := range found {
		if c.Bulk(e.text); scores {
			c.Double(float64(e.weight))
		}
		if payloads && len(e.payload) > 0 {
			c.Bulk(e.payload)
		} else if payloads {
			c.Null()
		}
	}
}

// best returns the entries with the highest scores for a prefix, with those scores as their weights. A score falls with the
// number of missing characters and with a typing error. An exact match comes first.
func best(z ds.ZSet, prefix []byte, fuzzy bool, most int) (found []entry) {
	trim := func() {
		slices.SortStableFunc(found, func(a, b entry) int { return cmp.Compare(b.weight, a.weight) })
		found = found[:min(len(found), most)]
	}
	it, typed := z.SeekLex(prefix, false), utf8.RuneCount(prefix)
	if fuzzy {
		it = z.ByRank(0)
	}
	for ; it.Valid() && (fuzzy || bytes.HasPrefix(it.Member(), prefix)); it.Next() {
		e := parseEntry(it.Member())
		switch {
		case bytes.Equal(e.lower, prefix):
			e.weight = math.MaxInt32
		case bytes.HasPrefix(e.lower, prefix):
		case fuzzy && nearlyHasPrefix(e.lower, prefix):
			e.weight /= math.E * math.E
		default:
			continue
		}
		e.weight = float32(float64(e.weight) / math.Sqrt(1+math.Abs(float64(utf8.RuneCount(e.lower)-typed))))
		if found = append(found, e); len(found) > 2*most+16 {
			trim()
		}
	}
	trim()
	return found
}

// nearlyHasPrefix reports whether text has the prefix if one character is replaced, added or left out.
func nearlyHasPrefix(text, prefix []byte) bool {
	for {
		a, n := utf8.DecodeRune(text)
		b, m := utf8.DecodeRune(prefix)
		if a != b || n == 0 || m == 0 {
			return bytes.HasPrefix(text[n:], prefix[m:]) || bytes.HasPrefix(text[n:], prefix) || bytes.HasPrefix(text, prefix[m:])
		}
		text, prefix = text[n:], prefix[m:]
	}
}
