package json

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
)

// Limits of a path.
const (
	maxPathBytes  = 128 << 10
	maxFilterNest = 128
)

// path is a parsed path. It follows the grammar of Redis or Valkey, and neither is that of RFC 9535.
type path struct {
	steps []step
	// legacy says that the path does not begin with $. A command then answers with one value, not a list.
	legacy bool
	// projection, unless it is nil, computes the values instead of steps.
	projection *expr
}

type stepKind uint8

const (
	stepNames   stepKind = iota // .a ['a','b']
	stepIndexes                 // [0,-1]
	stepSlice                   // [start:end:stride]
	stepAll                     // *
	stepFilter                  // [?(...)]
	stepDescend                 // the value and all below it
)

type step struct {
	kind    stepKind
	names   [][]byte // in quotes
	indexes []int    // of a slice: start, end, stride
	filter  *expr
}

// omitted is a bound of a slice that was left out.
const omitted = math.MinInt

// single reports whether the step selects at most one value.
func (s *step) single() bool { return s.kind <= stepIndexes && len(s.names)+len(s.indexes) == 1 }

func hasFilter(steps []step) bool {
	return slices.ContainsFunc(steps, func(s step) bool { return s.kind == stepFilter })
}

// pathParser keeps the memory of the last path, so that a path without filters allocates nothing.
type pathParser struct {
	valkey bool
	in     []byte
	pos    int
	nest   int
	fault  string // in Valkey's words

	steps   []step
	names   [][]byte
	indexes []int
	quoted  []byte
}

const faultPath = "SYNTAXERR Invalid JSON path"

// parse returns a path that is valid until the next call, or an error reply.
func (p *pathParser) parse(text []byte) (_ path, fault string) {
	if len(text) == 1 && (text[0] == '$' || text[0] == '.') {
		return path{legacy: text[0] == '.'}, ""
	}
	if len(text) > maxPathBytes {
		return path{}, errPathSize.in(p.valkey)
	}
	*p = pathParser{valkey: p.valkey, in: text, steps: p.steps[:0], names: p.names[:0], indexes: p.indexes[:0], quoted: p.quoted[:0]}
	legacy := p.peek() != '$' || !p.valkey && text[1] != '.' && text[1] != '['
	if !legacy {
		p.pos++
	} else if c := p.peek(); c != '.' && c != '[' {
		p.steps = append(p.steps, p.afterDot())
	}
	if p.steps = p.readSteps(p.steps); p.pos < len(text) {
		p.fail(faultPath)
	}
	if p.fault != "" && !p.valkey {
		return path{}, fmt.Sprintf("ERR Error occurred on position %d of the JSONPath", min(p.pos, len(text))+1)
	}
	return path{steps: p.steps, legacy: legacy}, p.fault
}

// parseQuery is parse for the commands that also take a projection.
func (p *pathParser) parseQuery(text []byte) (_ path, fault string) {
	plain, fault := p.parse(text)
	// -$.a and $.a~ are projections, although they are valid paths too.
	ambiguous := len(text) > 1 && (text[1] == '$' && (text[0] == '-' || text[0] == '+') || text[0] == '$' && endsWithTilde(text))
	if p.valkey || fault == "" && !ambiguous || len(text) > maxPathBytes || bytes.IndexByte(text, '$') < 0 {
		return plain, fault
	}
	p.pos, p.fault = 0, ""
	x := p.sum()
	switch p.blanks(); {
	case p.fault != "" || p.pos < len(text) || x.relative:
		return plain, fault
	case x.op == opPath:
		return path{steps: x.steps}, ""
	}
	return path{projection: x}, ""
}

func (p *pathParser) fail(fault string) {
	if p.fault == "" {
		p.fault = fault
	}
}

// peek returns the next byte, or 0 at the end and after a fault.
func (p *pathParser) peek() byte {
	if p.pos >= len(p.in) || p.fault != "" {
		return 0
	}
	return p.in[p.pos]
}

func (p *pathParser) blanks() {
	for p.peek() == ' ' {
		p.pos++
	}
}

// take skips blanks, and then token if that is next.
func (p *pathParser) take(token string) bool {
	if p.blanks(); p.fault != "" || !bytes.HasPrefix(p.in[p.pos:], []byte(token)) {
		return false
	}
	p.pos += len(token)
	return true
}

func (p *pathParser) expect(token string) {
	if !p.take(token) {
		p.fail(faultPath)
	}
}

func (p *pathParser) readSteps(steps []step) []step {
	for {
		switch {
		case p.atMethod():
			return steps
		case p.take(".."):
			if p.peek() == '.' {
				p.fail("SYNTAXERR Invalid dot sequence")
			}
			steps = append(steps, step{kind: stepDescend}, p.afterDot())
		case p.take("."):
			steps = append(steps, p.afterDot())
		case p.take("["):
			steps = append(steps, p.bracket())
		default:
			return steps
		}
	}
}

func (p *pathParser) afterDot() step {
	switch {
	case p.take("*"):
		return step{kind: stepAll}
	case p.take("["):
		return p.bracket()
	}
	start := p.pos
	for p.inName(p.peek()) {
		p.pos++
	}
	if p.pos == start {
		p.fail("SYNTAXERR Invalid object member name")
	}
	p.names = append(p.names, p.quote(p.in[start:p.pos]))
	return step{kind: stepNames, names: p.names[len(p.names)-1:]}
}

func (p *pathParser) inName(c byte) bool {
	if p.valkey {
		return c != 0 && strings.IndexByte(`.[]()<>=!'" |&`, c) < 0
	}
	return c|0x20-'a' < 26 || c-'0' <= 9 || c >= 0x80 || strings.IndexByte("-_`~+#%$^/:", c) >= 0
}

// quote returns s as a canonical string.
func (p *pathParser) quote(s []byte) []byte {
	start := len(p.quoted)
	p.quoted = appendQuoted(p.quoted, s, p.valkey)
	return p.quoted[start:]
}

// bracket reads what follows an opening bracket.
func (p *pathParser) bracket() (s step) {
	switch p.blanks(); {
	case p.take("*"):
		s.kind = stepAll
	case p.take("?"):
		if p.valkey && p.peek() != '(' {
			p.fail(faultPath)
		}
		s = step{kind: stepFilter, filter: p.disjunction()}
	case p.peek() == '"' || p.peek() == '\'':
		first := len(p.names)
		for more := true; more; more = p.take(",") {
			p.names = append(p.names, p.string())
		}
		s = step{kind: stepNames, names: p.names[first:]}
	default:
		s = p.indexesOrSlice()
	}
	p.expect("]")
	return s
}

func (p *pathParser) indexesOrSlice() step {
	first, start := len(p.indexes), p.integer()
	if p.take(":") {
		end, stride := p.integer(), 1
		if p.take(":") {
			if stride = p.integer(); stride == omitted {
				stride = 1
			}
		}
		if stride == 0 || stride < 0 && !p.valkey {
			p.fail("SYNTAXERR Step in the slice cannot be zero")
		}
		p.indexes = append(p.indexes, start, end, stride)
		return step{kind: stepSlice, indexes: p.indexes[first:]}
	}
	for i := start; ; i = p.integer() {
		if i == omitted && p.peek() == ']' && len(p.indexes) == first {
			p.fail("SYNTAXERR Expression token cannot be empty")
		} else if i == omitted {
			p.fail("WRONGTYPE Value is not a number")
		}
		if p.indexes = append(p.indexes, i); !p.take(",") {
			return step{kind: stepIndexes, indexes: p.indexes[first:]}
		}
	}
}

// integer returns omitted if no integer is next. No array is as long as the numbers that it clips.
func (p *pathParser) integer() int {
	sign, n := 1, omitted
	if p.take("-") {
		sign = -1
	} else if p.valkey {
		p.take("+")
	}
	for ; p.peek()-'0' <= 9; p.pos++ {
		n = min(max(n, 0)*10+int(p.peek()-'0'), maxDocument)
	}
	if n == omitted {
		if sign < 0 {
			p.fail(faultPath)
		}
		return omitted
	}
	return sign * n
}

// string reads a quoted string. A backslash escapes the quote and itself; Valkey also has JSON's escapes.
func (p *pathParser) string() []byte {
	p.blanks()
	quote := p.peek()
	if quote != '"' && quote != '\'' {
		p.fail(faultPath)
		return nil
	}
	start := p.pos
	var s []byte
	for p.pos++; p.pos < len(p.in) && p.in[p.pos] != quote; p.pos++ {
		if p.in[p.pos] == '\\' && p.pos+1 < len(p.in) && (p.in[p.pos+1] == quote || p.in[p.pos+1] == '\\') {
			p.pos++
		}
		s = append(s, p.in[p.pos])
	}
	if p.pos == len(p.in) {
		p.fail(faultPath)
		return nil
	}
	if p.pos++; p.valkey && quote == '"' {
		json := parser{valkey: true}
		if text, _ := json.parse(p.in[start:p.pos]); text != nil {
			return text
		}
	}
	return p.quote(s)
}
