package json

import (
	"bytes"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/command"
)

// format is how a reply has its values: as JSON text, or expanded into the types of RESP3.
type format uint8

const (
	formatText    format = iota
	formatExpand1        // arrays and objects are text
	formatExpand
)

func (c *call) parseFormat(word []byte) (f format, ok bool) {
	switch {
	case command.Word(word, "string") || command.Word(word, "strings"):
		return formatText, true
	case command.Word(word, "expand1"):
		f = formatExpand1
	case command.Word(word, "expand"):
		f = formatExpand
	default:
		c.Error("ERR wrong reply format")
		return f, false
	}
	if !c.RESP3() && !c.replaying() {
		c.Error("ERR FORMAT argument is not supported on RESP2")
		return f, false
	}
	return f, true
}

func get(c *call) {
	var (
		st    style
		f     format
		few   [4][]byte
		paths = few[:0]
	)
	for i := 2; i < len(c.Argv); i++ {
		var option *[]byte
		switch arg := c.Arg(i); {
		case command.Word(arg, "indent"):
			option = &st.indent
		case command.Word(arg, "newline"):
			option = &st.newline
		case command.Word(arg, "space"):
			option = &st.space
		case command.Word(arg, "noescape"):
			continue
		case c.valkey || !command.Word(arg, "format"):
			paths = append(paths, arg)
			continue
		}
		ok := i+1 < len(c.Argv) || c.fail(fault{command.WrongArity(c.Spec.Full), errSyntax.valkey})
		if i++; ok && option != nil {
			*option = c.Arg(i)
		} else if ok {
			f, ok = c.parseFormat(c.Arg(i))
		}
		if !ok {
			return
		}
	}
	if len(paths) == 0 {
		paths = append(paths, legacyRoot)
	}
	switch {
	case !c.lookUp(1):
	case !c.o.Exists():
		c.Null()
	case f != formatText:
		c.getExpanded(paths, f)
	case !c.appendPaths(paths):
	case st.plain():
		c.text(c.out)
	default:
		n := st.length(c.out)
		if !c.fitsBudget(n - c.d.size) {
			return
		} else if int64(n) > min(c.Limits().MaxBulk, maxDocument) {
			c.Error(command.ErrTooLong)
		} else if c.FitsScratch(int64(n)) && c.Fits(n) {
			c.text(st.append(make([]byte, 0, n), c.out))
		}
	}
}

// appendPaths appends the text for one path to c.out, or for several an object with a member for each. If one of
// several is a JSONPath, the legacy paths answer with lists too.
func (c *call) appendPaths(paths [][]byte) bool {
	several, asList := len(paths) > 1, false
	for i := 0; several && i < len(paths); i++ {
		if !c.parseQuery(paths[i]) {
			return false
		}
		asList = asList || !c.path.legacy
	}
	if several && !c.valkey {
		seen := map[string]bool{}
		paths = slices.DeleteFunc(paths, func(text []byte) (repeated bool) {
			repeated, seen[string(text)] = seen[string(text)], true
			return repeated
		})
	}
	find := func(i int) bool {
		if !c.parseQuery(paths[i]) || !c.query() {
			return false
		}
		if asList = asList || !c.path.legacy; !asList && len(c.found) > 0 {
			c.found = c.found[:1]
		}
		return asList || len(c.found) > 0 || c.noPath()
	}
	ok := c.replySelections(c.Len(), len(paths), 1, find, func(i, size int) bool {
		if several {
			c.out = append(appendQuoted(append(c.out, "{,"[min(i, 1)]), paths[i], c.valkey), ':')
		}
		return c.appendFound(asList, size)
	})
	if several {
		c.out = append(c.out, '}')
	}
	return ok
}

// appendFound appends the values in c.found, whose textBytes add up to size.
func (c *call) appendFound(asList bool, size int) bool {
	if !c.Fits(len(c.out) + size) {
		return false
	} else if !asList {
		return c.appendRange(c.found[0].start, c.found[0].start+size-1)
	} else if !c.growText(size + 1) {
		return false
	}
	c.out = append(c.out, '[')
	for i, n := range c.found {
		if i > 0 {
			c.out = append(c.out, ',')
		}
		c.out = c.d.appendRange(c.out, n.start, c.d.end(n))
	}
	c.out = append(c.out, ']')
	return true
}

func (c *call) appendRange(start, end int) bool {
	if !c.growText(end - start) {
		return false
	}
	c.out = c.d.appendRange(c.out, start, end)
	return true
}

func (c *call) getExpanded(paths [][]byte, f format) {
	start := c.Len()
	c.Array(len(paths))
	find := func(i int) bool { return c.parseQuery(paths[i]) && c.query() }
	c.replySelections(start, len(paths), respFactor, find, func(int, int) bool {
		c.Array(len(c.found))
		for _, n := range c.found {
			c.expand(&c.d, n, f)
		}
		return true
	})
}

// expand replies with a value in the types of RESP3.
func (c *call) expand(d *doc, n node, f format) {
	switch k := d.kind(n); {
	case c.Overrun():
	case k == kindNull:
		c.Null()
	case k == kindBool:
		c.Bool(d.at(n.start) == 't')
	case k == kindNumber:
		c.number(parseNumber(d.value(n)))
	case k == kindString:
		c.Bulk(unquote(d.value(n)))
	case f == formatExpand1:
		c.text(d.value(n))
	default:
		if count, _ := d.count(n); k == kindArray {
			c.Array(count)
		} else {
			c.Map(count)
		}
		for child := range d.children(n) {
			if k == kindObject {
				c.Bulk(unquote(d.name(child)))
			}
			c.expand(d, child, f)
		}
	}
}

func (c *call) number(n number) {
	if n.exact {
		c.Int(n.i)
	} else {
		c.Double(n.f)
	}
}

func mget(c *call) {
	last := len(c.Argv) - 1
	if !c.parseQuery(c.Arg(last)) {
		return
	}
	start, looked, null := c.Len(), 0, false
	find := func(i int) bool {
		if i == looked { // the first lookup of a key counts as an access
			c.Find(1+i, c.o)
			looked++
		} else {
			c.Peek(1+i, c.o)
		}
		if null = !c.o.Exists() || c.o.Type() != TypeID && !c.valkey; null {
			c.d, c.found = doc{}, nil
			return true
		} else if c.o.Type() != TypeID {
			return c.mismatch(errWrongType)
		}
		ok := c.query()
		if c.path.legacy {
			c.found, null = c.found[:min(len(c.found), 1)], len(c.found) == 0
		}
		return ok
	}
	c.Array(last - 1)
	c.replySelections(start, last-1, 1, find, func(_, size int) bool {
		if c.out = c.out[:0]; null {
			c.Null()
		} else if c.appendFound(!c.path.legacy, size) {
			c.text(c.out)
		} else {
			return false
		}
		return true
	})
}

// replyFound calls reply for each selected value, or for a legacy path for the first.
func (c *call) replyFound(reply func(n node)) {
	switch {
	case !c.path.legacy:
		c.Array(len(c.found))
		for _, n := range c.found {
			if !c.Overrun() {
				reply(n)
			}
		}
	case len(c.found) == 0:
		c.noPath()
	default:
		reply(c.found[0])
	}
}

func typeOf(c *call) {
	if !c.atMost(3) || !c.lookUp(1) || c.o.Exists() && !(c.parsePath(c.pathArg(2)) && c.find(c.path.steps)) {
		return
	}
	if c.RESP3() && !c.valkey {
		c.Array(1)
	}
	if !c.o.Exists() || c.path.legacy && len(c.found) == 0 {
		c.Null()
		return
	}
	c.replyFound(func(n node) {
		if c.valkey {
			c.Simple(c.typeName(n))
		} else {
			c.BulkString(c.typeName(n))
		}
	})
}

func strlen(c *call) {
	if c.openOrNull() && c.each(kindString, c.d.stringBytes) {
		c.replyEach(false, c.Int)
	}
}

func (c *call) length(n node) int {
	count, _ := c.d.count(n)
	return count
}

func arrlen(c *call) {
	if c.openOrNull() && c.each(kindArray, c.length) {
		c.replyEach(false, c.Int)
	}
}

// openObjects is openOrNull for the commands on objects, which in Redis also answer null for a legacy path
// that selects nothing.
func (c *call) openObjects() bool {
	if !c.openOrNull() {
		return false
	}
	if c.path.legacy && len(c.found) == 0 && !c.valkey {
		c.Null()
		return false
	}
	return true
}

func objlen(c *call) {
	if c.openObjects() && c.each(kindObject, c.length) {
		c.replyEach(false, c.Int)
	}
}

func objkeys(c *call) {
	if !c.openObjects() || !c.needs(kindObject) {
		return
	}
	if c.path.legacy { // the first object; Valkey prefers one that is not empty
		c.found = slices.DeleteFunc(c.found, func(n node) bool { return c.d.kind(n) != kindObject })
		if i := slices.IndexFunc(c.found, func(n node) bool { return !c.d.empty(n) }); i > 0 && c.valkey {
			c.found = c.found[i:]
		}
	} else if !c.fitsFound((*call).nameBytes, 1) {
		return
	}
	c.replyFound(func(n node) {
		switch {
		case c.d.kind(n) == kindObject:
			c.Array(c.length(n))
			for child := range c.d.children(n) {
				c.Bulk(unquote(c.d.name(child)))
			}
		case c.valkey:
			c.Array(0)
		default:
			c.Null()
		}
	})
}

// nameBytes returns about how long the reply with the names of an object is.
func (c *call) nameBytes(n node) (sum int) {
	if c.d.kind(n) == kindObject {
		for child := range c.d.children(n) {
			sum += child.start - child.member + len("$99\r\n\r\n") - len(`"":`)
		}
	}
	return sum
}

func arrindex(c *call) {
	numbers := byValueAndKind
	if c.valkey {
		numbers = byValue
	}
	if !c.atMost(6) {
		return
	}
	from, ok := c.intArg(4, 0)
	if !ok {
		return
	}
	to, ok := c.intArg(5, 0)
	if !ok || !c.open(c.Arg(2)) {
		return
	}
	value, _ := c.parseValue(c.Arg(3))
	search := func(array node) int {
		count, start, stop := c.length(array), from, to
		switch {
		case c.valkey && stop == -1, stop == 0:
			stop = count
		case stop < 0 && !c.valkey:
			stop += count
		}
		if start < 0 && !c.valkey {
			start += count
		} else if !c.valkey {
			start = min(start, count-1)
		}
		start = max(start, 0)
		n, ok := c.d.element(array, start)
		for i := start; ok && i < stop; i++ {
			if c.d.kind(n) == kindOf(value[0]) && equal(c.d.value(n), value, numbers) {
				return i
			}
			n, ok = c.d.next(n)
		}
		return -1
	}
	if value != nil && c.each(kindArray, search) {
		c.replyEach(false, c.Int)
	}
}

func asRESP(c *call) {
	switch {
	case !c.atMost(3) || !c.lookUp(1):
	case !c.o.Exists():
		c.Null()
	case c.parseQuery(c.pathArg(2)) && c.query() && (c.path.legacy || c.fitsFound((*call).textBytes, respFactor)):
		c.replyFound(c.resp)
	}
}

// resp replies with a value as JSON.RESP has it: a container is an array that begins with its bracket.
func (c *call) resp(n node) {
	d := &c.d
	switch k := d.kind(n); {
	case c.Overrun():
	case k == kindBool:
		c.Simple(string(d.value(n)))
	case k == kindNumber && c.valkey:
		text := d.value(n)
		if x := parseNumber(text); x.exact {
			c.Int(x.i)
		} else if x.integer {
			c.Bulk(text)
		} else {
			c.Bulk(appendFloatWithin(c.out[:0], x.f, 64, 1e-6, 1e21))
		}
	case k < kindArray:
		c.expand(d, n, formatExpand)
	default:
		count := c.length(n)
		if k == kindObject && !c.valkey {
			count *= 2
		}
		c.Array(1 + count)
		c.Simple(string(rune(d.at(n.start))))
		for child := range d.children(n) {
			if k == kindObject {
				if c.valkey {
					c.Array(2)
				}
				c.Bulk(unquote(d.name(child)))
			}
			c.resp(child)
		}
	}
}

// debug opens the document of a subcommand of JSON.DEBUG, and replies with a number for each value.
func (c *call) debug(number func(n node) int) {
	switch {
	case !c.atMost(4) || !c.lookUp(2) || !c.parsePath(c.pathArg(3)):
	case c.o.Exists():
		if c.find(c.path.steps) {
			c.replyFound(func(n node) { c.Int(int64(number(n))) })
		}
	case c.valkey:
		c.Null()
	case c.path.legacy:
		c.Int(0)
	default:
		c.Array(0)
	}
}

func debugMemory(c *call) {
	c.debug(func(n node) int {
		if n.depth == 0 {
			return c.o.SizeSampled(math.MaxInt)
		}
		return c.d.end(n) - n.start
	})
}

func debugFields(c *call) {
	c.debug(func(n node) int {
		text := c.d.value(n)
		if _, values := measure(text); bytes.IndexByte([]byte("[{"), text[0]) >= 0 {
			return values
		}
		return 1
	})
}

func debugDepth(c *call) {
	c.debug(func(n node) int {
		depth, _ := measure(c.d.value(n))
		return depth
	})
}

func debugHelp(c *command.Ctx) {
	c.Help("MEMORY <key> [<path>]", "    Return the bytes that the values at a path take.",
		"FIELDS <key> [<path>]", "    Return the numbers of nested values at a path.",
		"DEPTH <key>", "    Return the nesting depth of a document.")
}
