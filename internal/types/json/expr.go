package json

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// expr is a node in the syntax tree of a filter, or of a projection: a path that computes values.
type expr struct {
	op       operator
	args     []*expr
	literal  []byte
	steps    []step
	function function
	// relative says that the value depends on @. Otherwise it is computed once in each run of the evaluator.
	relative bool

	run     int
	result  result
	members *valueSet // of result, once a membership test has needed them
	pattern pattern
}

type operator uint8

const (
	opLiteral operator = iota
	opPath
	opCall
	// opTilde is a path whose last name ends with ~. Up to Redis 8.8 that is a part of the name, and since 8.10 it
	// asks for the names of members. The first argument is the old meaning, which applies if it selects something.
	opTilde

	opOr // from here on, the result is true or false
	opAnd
	opNot
	opEqual
	opNotEqual
	opLessOrEqual
	opGreaterOrEqual
	opLess
	opGreater
	opSearch // from here on, only Redis has the operator
	opIn
	opNotIn
	opSubsetOf
	opAnyOf
	opNoneOf
	opSize
	opEmpty
)

// relations has a token before those that it begins with.
var relations = [...]struct {
	token string
	op    operator
}{{"==", opEqual}, {"!=", opNotEqual}, {"<=", opLessOrEqual}, {">=", opGreaterOrEqual}, {"<", opLess}, {">", opGreater}, {"=~", opSearch},
	{"in", opIn}, {"nin", opNotIn}, {"subsetof", opSubsetOf}, {"anyof", opAnyOf}, {"noneof", opNoneOf}, {"sizeof", opSize}, {"size", opSize},
	{"empty", opEmpty}}

func newExpr(op operator, args ...*expr) *expr {
	return &expr{op: op, args: args, relative: slices.ContainsFunc(args, func(x *expr) bool { return x.relative })}
}

// newCall returns the call of a function. With an unknown name or the wrong number of arguments, it has no value.
func newCall(name string, args ...*expr) *expr {
	x := newExpr(opCall, args...)
	if f, least, most := lookUpFunction(name); least <= len(args) && len(args) <= most {
		x.function = f
	}
	return x
}

// deeper counts a level of the syntax tree. The caller defers a call of leave with the depth before.
func (p *pathParser) deeper() {
	if p.nest++; p.nest > maxFilterNest {
		p.fail("LIMIT Parser recursion depth is exceeded")
	}
}

func (p *pathParser) leave(nest int) { p.nest = nest }

// The next methods read expressions, from the loosest binding to the tightest.

func (p *pathParser) disjunction() *expr { return p.joined("||", opOr, p.conjunction) }
func (p *pathParser) conjunction() *expr { return p.joined("&&", opAnd, p.relation) }

func (p *pathParser) joined(token string, op operator, read func() *expr) *expr {
	args := []*expr{read()}
	for p.take(token) {
		args = append(args, read())
	}
	if len(args) == 1 {
		return args[0]
	}
	return newExpr(op, args...)
}

func (p *pathParser) relation() *expr {
	defer p.leave(p.nest)
	if p.deeper(); !p.valkey && p.take("!") {
		return newExpr(opNot, p.relation())
	}
	left := p.sum()
	for _, r := range relations {
		if left.op < opOr && (r.op < opSearch || !p.valkey) && p.take(r.token) {
			return newExpr(r.op, left, p.sum())
		}
	}
	return left
}

func (p *pathParser) sum() *expr {
	if p.valkey {
		return p.operand()
	}
	return p.arithmetic("+-", p.product)
}

func (p *pathParser) product() *expr { return p.arithmetic("*/%", p.signed) }

func (p *pathParser) arithmetic(operators string, read func() *expr) *expr {
	defer p.leave(p.nest)
	for x := read(); ; {
		p.blanks()
		i := strings.IndexByte(operators, p.peek())
		if i < 0 {
			return x
		}
		p.pos++
		p.deeper()
		x = newCall(operators[i:i+1], x, read())
	}
}

func (p *pathParser) signed() *expr {
	p.blanks()
	sign, factor := p.peek(), "1"
	if sign != '-' && sign != '+' || p.pos+1 == len(p.in) || p.in[p.pos+1]-'0' <= 9 {
		return p.methods()
	}
	if p.pos++; sign == '-' {
		factor = "-1"
	}
	return newCall("*", &expr{literal: []byte(factor)}, p.methods())
}

// methods reads an operand, and a ~ or the functions that are applied to it as in $.a.keys().count().
func (p *pathParser) methods() *expr {
	defer p.leave(p.nest)
	x := p.operand()
	if p.take("~") {
		return newCall("keys", x)
	}
	for p.atMethod() {
		p.pos++
		p.deeper()
		x = p.call(x)
	}
	return x
}

func (p *pathParser) atMethod() bool {
	p.blanks()
	return p.peek() == '.' && p.functionName(p.pos+1) != nil
}

// functionName returns the name at a position if a parenthesis follows it, or nil.
func (p *pathParser) functionName(start int) []byte {
	end := start
	for end < len(p.in) && (p.in[end]|0x20-'a' < 26 || end > start && (p.in[end]-'0' <= 9 || p.in[end] == '_')) {
		end++
	}
	if p.valkey || p.fault != "" || end == start || end == len(p.in) || p.in[end] != '(' {
		return nil
	}
	return p.in[start:end]
}

// call reads a function's name and the arguments that follow the given ones.
func (p *pathParser) call(args ...*expr) *expr {
	defer p.leave(p.nest)
	name := p.functionName(p.pos)
	p.pos += len(name)
	p.deeper()
	p.expect("(")
	p.items(")", func() { args = append(args, p.sum()) })
	return newCall(string(name), args...)
}

// items reads a list with commas, and its closing bracket.
func (p *pathParser) items(closer string, read func()) {
	if !p.take(closer) {
		for read(); p.take(","); {
			read()
		}
		p.expect(closer)
	}
}

func (p *pathParser) operand() *expr {
	switch {
	case p.take("("):
		x := p.disjunction()
		p.expect(")")
		return x
	case p.take("@"):
		return p.pathOperand(true)
	case p.take("$"):
		return p.pathOperand(false)
	case p.functionName(p.pos) != nil:
		return p.call()
	}
	text := p.appendLiteral(nil)
	if p.fault == "" && kindOf(text[0]) >= kindArray { // an object may have a name twice
		if text, _ = (&parser{limit: maxFilterNest, anyBytes: true}).parse(text); text == nil {
			p.fail(faultPath)
		}
	}
	return &expr{literal: text}
}

func (p *pathParser) pathOperand(relative bool) *expr {
	x := &expr{op: opPath, relative: relative, steps: p.readSteps(nil)}
	if p.valkey || p.fault != "" || !endsWithTilde(p.in[:p.pos]) {
		return x
	}
	object := &expr{op: opPath, relative: relative, steps: slices.Clone(x.steps)}
	last := &object.steps[len(x.steps)-1]
	last.names = [][]byte{p.quote(bytes.TrimSuffix(unquote(last.names[0]), []byte{'~'}))}
	return newExpr(opTilde, x, newCall("keys", object))
}

func endsWithTilde(text []byte) bool { return bytes.HasSuffix(bytes.TrimRight(text, " "), []byte{'~'}) }

// appendLiteral reads a literal, and appends it as JSON.
func (p *pathParser) appendLiteral(dst []byte) []byte {
	p.blanks()
	switch opener := p.peek(); {
	case opener == '"' || opener == '\'':
		return append(dst, p.string()...)
	case (opener == '[' || opener == '{') && !p.valkey:
		defer p.leave(p.nest)
		p.pos++
		p.deeper()
		closer := "]"
		if dst = append(dst, opener); opener == '{' {
			closer = "}"
		}
		p.items(closer, func() {
			if opener == '{' {
				dst = append(append(dst, p.string()...), ':')
				p.expect(":")
			}
			dst = append(p.appendLiteral(dst), ',')
		})
		return append(bytes.TrimSuffix(dst, []byte{','}), closer...)
	}
	for _, word := range [...]string{"true", "false", "null"} {
		if p.take(word) {
			return append(dst, word...)
		}
	}
	start := p.pos
	for c := p.peek(); c-'0' <= 9 || c == '.' || c|0x20 == 'e' || (c == '+' || c == '-') && (p.pos == start || p.in[p.pos-1]|0x20 == 'e'); c = p.peek() {
		p.pos++
	}
	if _, err := strconv.ParseFloat(string(p.in[start:p.pos]), 64); err != nil {
		p.fail(faultPath)
		return dst
	}
	return parseNumber(p.in[start:p.pos]).append(dst)
}
