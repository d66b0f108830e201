package function

import (
	"bytes"
	"math"
	"strconv"

	"github.com/skeindb/skein/internal/base/lua"
	"github.com/skeindb/skein/internal/command"
)

// How replies are converted to values of scripts, and back.

// fromReply converts one reply to a call into a value, and returns what follows the reply.
func fromReply(st *lua.State, b []byte) (v lua.Value, rest []byte) {
	end := bytes.IndexByte(b, '\r')
	kind, line, rest := b[0], b[1:end], b[end+2:]
	single := func(name string, v lua.Value) lua.Value {
		t := st.NewTable(0, 1)
		t.SetString(name, v)
		return lua.TableValue(t)
	}
	switch kind {
	case '+':
		return single("ok", lua.String(string(line))), rest
	case '-':
		t := st.NewTable(0, 2)
		t.SetString("err", lua.String(string(line)))
		t.SetString("ignore_error_stats_update", lua.True)
		return lua.TableValue(t), rest
	case '_':
		return lua.Nil, rest
	case '#':
		return lua.Bool(line[0] == 't'), rest
	case ',':
		f, _ := lua.ParseNumber(string(line))
		return single("double", lua.Number(f)), rest
	case '(':
		return single("big_number", lua.String(string(line))), rest
	}
	n, _ := strconv.Atoi(string(line))
	switch kind {
	case ':':
		return lua.Number(float64(n)), rest
	case '$':
		if n < 0 {
			return lua.False, rest
		}
		return lua.String(string(rest[:n])), rest[n+2:]
	case '=':
		t := st.NewTable(0, 2)
		t.SetString("format", lua.String(string(rest[:3])))
		t.SetString("string", lua.String(string(rest[4:n])))
		return single("verbatim_string", lua.TableValue(t)), rest[n+2:]
	case '%', '~':
		t := st.NewTable(0, 0) // grown as in Redis, so that scripts see the same order
		for range n {
			var k lua.Value
			k, rest = fromReply(st, rest)
			x := lua.True
			if kind == '%' {
				x, rest = fromReply(st, rest)
			}
			if !k.IsNil() {
				t.Set(k, x)
			}
		}
		if kind == '%' {
			return single("map", lua.TableValue(t)), rest
		}
		return single("set", lua.TableValue(t)), rest
	}
	if n < 0 {
		return lua.False, rest
	}
	if kind == '|' { // an attribute of the reply that follows
		for range 2 * n {
			_, rest = fromReply(st, rest)
		}
		return fromReply(st, rest)
	}
	t := st.NewTable(n, 0)
	for i := 1; i <= n; i++ {
		var x lua.Value
		x, rest = fromReply(st, rest)
		t.SetInt(i, x)
	}
	return lua.TableValue(t), rest
}

// maxNesting limits how deep tables are followed in a script's reply.
const maxNesting = 1000

// maxReply limits the bytes of a script's reply if its memory has no limit.
const maxReply = 4 << 30

// replier writes what a script returned. Tables that occur in it several times, or in themselves,
// can make a small value stand for an endless reply.
type replier struct {
	c      *command.Ctx
	root   lua.Value
	tables int    // written so far
	three  bool   // the script has selected RESP3 for its calls, and so knows booleans there
	end    int    // the most that the buffer may hold
	cuts   int    // tables that were left out because of maxNesting
	failed string // the error that replaces the whole reply
}

const (
	errTooDeep  = "ERR reached lua stack limit"
	errTooLarge = "ERR the reply of the script is larger than the memory that a script may use"
)

// measureAfter is the number of tables written after which the size of the whole reply is estimated,
// so that a hopeless one fails before it has filled the memory.
const measureAfter = 1 << 18

// leastSize returns a lower bound of the bytes that v takes in a reply, or anything above w.end.
// It looks at each table once; known has their sizes.
func (w *replier) leastSize(v lua.Value, depth int, known map[*lua.Table]int) int {
	const shortest = len("_\r\n")
	t := v.Table()
	if t == nil || depth > maxNesting {
		s, _ := v.Str()
		return shortest + len(s)
	}
	if size, ok := known[t]; ok {
		return size
	}
	size := shortest
	known[t] = size // for a table within itself
	for _, name := range [...]string{"err", "ok", "double", "big_number", "verbatim_string"} {
		if !t.GetString(name).IsNil() {
			return size
		}
	}
	add := func(x lua.Value) { size = min(size+w.leastSize(x, depth+1, known), w.end+1) }
	if m := t.GetString("map").Table(); m != nil {
		each(m, func(k, x lua.Value) { add(k); add(x) })
	} else if m := t.GetString("set").Table(); m != nil {
		each(m, func(k, _ lua.Value) { add(k) })
	} else {
		for i := 1; !t.GetInt(i).IsNil(); i++ {
			add(t.GetInt(i))
		}
	}
	known[t] = size
	return size
}

func (w *replier) reply(v lua.Value, depth int) {
	c := w.c
	if w.failed != "" || c.Overrun() {
		return
	}
	if c.Len() > w.end {
		w.failed = errTooLarge
		return
	}
	t := v.Table()
	switch {
	case t == nil:
		replyPlain(c, v, w.three)
		return
	case depth > maxNesting:
		// A table that contains itself once ends here, as in Redis. With two such elements
		// there would be 2^maxNesting of these errors.
		if w.cuts++; w.cuts > maxNesting {
			w.failed = errTooDeep
		}
		c.Mismatch(errTooDeep)
		return
	}
	if w.tables++; w.tables == measureAfter && w.leastSize(w.root, 0, map[*lua.Table]int{}) > w.end {
		w.failed = errTooLarge
		return
	}
	if s, ok := t.GetString("err").Str(); ok {
		c.Mismatch(oneLine(s))
		c.ErrorCounted = !t.GetString("ignore_error_stats_update").IsNil()
		return
	}
	if s, ok := t.GetString("ok").Str(); ok {
		c.Simple(oneLine(s))
		return
	}
	if f, ok := t.GetString("double").Number(); ok {
		c.Double(f)
		return
	}
	if m := t.GetString("map").Table(); m != nil {
		mark, n := c.Defer(), 0
		each(m, func(k, v lua.Value) {
			w.reply(k, depth+1)
			w.reply(v, depth+1)
			n++
		})
		c.EndMap(mark, n)
		return
	}
	if m := t.GetString("set").Table(); m != nil {
		mark, n := c.Defer(), 0
		each(m, func(k, _ lua.Value) {
			w.reply(k, depth+1)
			n++
		})
		c.EndSet(mark, n)
		return
	}
	if s, ok := t.GetString("big_number").Str(); ok {
		c.BigNumber(oneLine(s))
		return
	}
	if m := t.GetString("verbatim_string").Table(); m != nil {
		s, ok1 := m.GetString("string").Str()
		format, ok2 := m.GetString("format").Str()
		if ok1 && ok2 {
			c.Verbatim((format + "   ")[:3], s)
			return
		}
	}
	mark, n := c.Defer(), 0
	for ; ; n++ {
		x := t.GetInt(n + 1)
		if x.IsNil() {
			break
		}
		w.reply(x, depth+1)
	}
	c.EndArray(mark, n)
}

// replyPlain writes a value that is not a table.
func replyPlain(c *command.Ctx, v lua.Value, three bool) {
	if s, ok := v.Str(); ok {
		c.BulkString(s)
		return
	}
	if f, ok := v.Number(); ok {
		c.Int(toInt(f))
		return
	}
	if b, ok := v.Bool(); ok {
		switch {
		case three:
			c.Bool(b)
		case b:
			c.Int(1)
		default:
			c.Null()
		}
		return
	}
	c.Null()
}

func each(t *lua.Table, f func(k, v lua.Value)) {
	for at := 0; ; {
		next, k, v, ok := t.Next(at)
		if !ok {
			return
		}
		at = next
		f(k, v)
	}
}

func toInt(f float64) int64 {
	if f >= math.MaxInt64 || f < math.MinInt64 || f != f {
		return math.MinInt64
	}
	return int64(f)
}

// oneLine makes a text suitable for a simple reply.
func oneLine(s string) string {
	b := []byte(s)
	for i, c := range b {
		if c == '\r' || c == '\n' {
			b[i] = ' '
		}
	}
	return string(b)
}
