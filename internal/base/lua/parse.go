package lua

import (
	"fmt"
	"strconv"
)

type parser struct {
	lexer
	tok, ahead token
	peeked     bool
	prevLine   int // of the token before tok
	f          *scopeFunc
	depth      int
	height     int    // of the tallest expression that was completed within the present one
	watch      *watch // nil unless a debugger compiles
	pass       func() // called now and then, may panic with an *Error
}

// Limits that Lua 5.1 sets for a chunk.
const (
	maxLocals = 200
	maxUpvals = 60
	maxDepth  = 200
)

// maxLinks limits the operators, fields and calls in a chain such as a+b+c or a.b:c(). Each is
// a level of the syntax tree, which the generator and Inspect walk recursively.
const maxLinks = 50_000

func parse(src, chunk string, pass func()) *funcExpr {
	return parseWatched(src, chunk, pass, nil)
}

func parseWatched(src, chunk string, pass func(), w *watch) *funcExpr {
	p := &parser{pass: pass, watch: w, lexer: lexer{src: src, line: 1, chunk: chunk}}
	if len(src) > 0 && src[0] == '#' {
		for p.pos < len(src) && src[p.pos] != '\n' {
			p.pos++
		}
	}
	p.advance()
	p.f = &scopeFunc{vararg: true}
	f := &funcExpr{f: p.f, body: p.block()}
	if p.tok.kind != tkEnd {
		p.expected("<eof>")
	}
	f.end = p.tok.line
	return f
}

func (p *parser) advance() {
	p.prevLine = p.tok.line
	if p.peeked {
		p.tok, p.peeked = p.ahead, false
		return
	}
	p.tok = p.next()
}

func (p *parser) lookahead() *token {
	if !p.peeked {
		p.ahead, p.peeked = p.next(), true
	}
	return &p.ahead
}

func (p *parser) syntax(text string) { p.fail(p.line, text, p.tok.near()) }

func (p *parser) expected(what string) { p.syntax("'" + what + "' expected") }

func (p *parser) accept(text string) bool {
	if p.tok.is(text) {
		p.advance()
		return true
	}
	return false
}

func (p *parser) expect(text string) {
	if !p.accept(text) {
		p.expected(text)
	}
}

// closes expects the end of a construct that began with a word at a line.
func (p *parser) closes(text, what string, line int) {
	if p.accept(text) {
		return
	}
	if line == p.line {
		p.expected(text)
	}
	p.syntax(fmt.Sprintf("'%s' expected (to close '%s' at line %d)", text, what, line))
}

func (p *parser) name() string {
	if p.tok.kind != tkName {
		p.syntax("<name> expected")
	}
	s := p.tok.text
	p.advance()
	return s
}

func (p *parser) enter() {
	if p.depth++; p.depth > maxDepth {
		p.fail(p.line, "chunk has too many syntax levels", "")
	}
}

// link counts one more level on top of all that the present expression contains so far.
func (p *parser) link() {
	if p.height++; p.height > maxLinks {
		p.fail(p.line, "function or expression too complex", "")
	}
}

func (f *scopeFunc) where() string {
	if f.outer == nil {
		return "main function"
	}
	return "function at line " + strconv.Itoa(f.line)
}

// declare makes local variables visible.
func (p *parser) declare(vars ...*local) {
	for _, v := range vars {
		if len(p.f.locals) >= maxLocals {
			p.fail(p.line, fmt.Sprintf("%s has more than %d local variables", p.f.where(), maxLocals), "")
		}
		p.f.locals = append(p.f.locals, v)
	}
}

// block parses statements up to the end of the block. The variables that it declares end
// with it.
func (p *parser) block() []stat {
	n := len(p.f.locals)
	b := p.statements()
	p.f.locals = p.f.locals[:n]
	return b
}

func (p *parser) blockEnds() bool {
	return p.tok.kind == tkEnd || p.tok.is("end") || p.tok.is("else") || p.tok.is("elseif") || p.tok.is("until")
}

func (p *parser) statements() (list []stat) {
	p.enter()
	defer func() { p.depth-- }()
	for !p.blockEnds() {
		p.pass()
		line := p.tok.line
		if p.watch != nil && (len(list) == 0 || list[len(list)-1].line != line) {
			list = append(list, stat{line, p.watch.call(p, line)})
		}
		s, last := p.statement()
		list = append(list, stat{line, s})
		p.accept(";")
		if last {
			break
		}
	}
	return list
}

func (p *parser) statement() (s interface{}, last bool) {
	line := p.tok.line
	if p.tok.kind == tkWord {
		switch word := p.tok.text; word {
		case "if":
			return p.ifStatement(line), false
		case "while":
			p.advance()
			cond := p.expr()
			p.expect("do")
			body := p.loop(line, word)
			return &whileStat{cond, body}, false
		case "do":
			p.advance()
			body := p.block()
			p.closes("end", word, line)
			return &doStat{body}, false
		case "for":
			return p.forStatement(line), false
		case "repeat":
			p.advance()
			n := len(p.f.locals)
			p.f.loops++
			body := p.statements()
			p.f.loops--
			p.closes("until", word, line)
			cond := p.expr() // sees the locals of the body
			p.f.locals = p.f.locals[:n]
			return &repeatStat{body, cond}, false
		case "function":
			return p.functionStatement(line), false
		case "local":
			p.advance()
			if p.accept("function") {
				v := &local{name: p.name()}
				p.declare(v)
				return &localFuncStat{v, p.function(line, false)}, false
			}
			return p.localStatement(), false
		case "return":
			p.advance()
			var vals []expr
			if !p.blockEnds() && !p.tok.is(";") {
				vals = p.exprs()
			}
			return &returnStat{vals}, true
		case "break":
			p.advance()
			if p.f.loops == 0 {
				p.syntax("no loop to break")
			}
			return &breakStat{}, true
		}
	}
	e := p.suffixed()
	if c, ok := e.(*callExpr); ok {
		return &callStat{c}, false
	}
	targets := []expr{e}
	for {
		switch targets[len(targets)-1].(type) {
		case *localExpr, *upvalExpr, *globalExpr, *indexExpr:
		default:
			p.syntax("syntax error")
		}
		if !p.accept(",") {
			break
		}
		targets = append(targets, p.suffixed())
	}
	p.expect("=")
	return &assignStat{targets, p.exprs()}, false
}

// loop parses the body of a loop and its end.
func (p *parser) loop(line int, word string, vars ...*local) []stat {
	n := len(p.f.locals)
	p.declare(vars...)
	p.f.loops++
	body := p.block()
	p.f.loops--
	p.f.locals = p.f.locals[:n]
	p.closes("end", word, line)
	return body
}

func (p *parser) ifStatement(line int) *ifStat {
	s := &ifStat{}
	for {
		p.advance()
		s.conds = append(s.conds, p.expr())
		p.expect("then")
		s.bodies = append(s.bodies, p.block())
		if !p.tok.is("elseif") {
			break
		}
	}
	if p.accept("else") {
		s.bodies = append(s.bodies, p.block())
	}
	p.closes("end", "if", line)
	return s
}

func (p *parser) forStatement(line int) interface{} {
	p.advance()
	first := &local{name: p.name()}
	switch {
	case p.accept("="):
		s := &numForStat{v: first, from: p.expr()}
		p.expect(",")
		s.to = p.expr()
		if p.accept(",") {
			s.step = p.expr()
		}
		p.expect("do")
		s.body = p.loop(line, "for", first)
		return s
	case p.tok.is(",") || p.tok.is("in"):
		s := &genForStat{vars: []*local{first}}
		for p.accept(",") {
			s.vars = append(s.vars, &local{name: p.name()})
		}
		p.expect("in")
		s.line = p.tok.line
		s.vals = p.exprs()
		p.expect("do")
		s.body = p.loop(line, "for", s.vars...)
		return s
	}
	p.syntax("'=' or 'in' expected")
	return nil
}

func (p *parser) functionStatement(line int) *assignStat {
	p.advance()
	target := p.variable(p.name())
	method := false
	for n := 1; p.tok.is(".") || p.tok.is(":"); n++ {
		if n > maxLinks {
			p.fail(p.line, "function or expression too complex", "")
		}
		method = p.tok.is(":")
		p.advance()
		target = &indexExpr{target, &constExpr{String(p.name())}, line}
		if method {
			break
		}
	}
	return &assignStat{[]expr{target}, []expr{p.function(line, method)}}
}

func (p *parser) localStatement() *localStat {
	s := &localStat{}
	for {
		s.vars = append(s.vars, &local{name: p.name()})
		if !p.accept(",") {
			break
		}
	}
	if p.accept("=") {
		s.vals = p.exprs()
	}
	p.declare(s.vars...)
	return s
}

// function parses parameters and body.
func (p *parser) function(line int, method bool) *funcExpr {
	f := &funcExpr{f: &scopeFunc{outer: p.f, line: line}}
	p.f = f.f
	if method {
		f.params = append(f.params, &local{name: "self"})
	}
	p.expect("(")
	for !p.tok.is(")") {
		if p.accept("...") {
			f.f.vararg = true
			break
		}
		if p.tok.kind != tkName {
			p.syntax("<name> or '...' expected")
		}
		f.params = append(f.params, &local{name: p.name()})
		if !p.accept(",") {
			break
		}
		if p.tok.is(")") {
			p.syntax("<name> or '...' expected")
		}
	}
	p.declare(f.params...)
	if f.f.vararg {
		f.arg = &local{name: "arg"}
		p.declare(f.arg)
	}
	p.expect(")")
	f.body = p.block()
	f.end = p.tok.line
	p.closes("end", "function", line)
	p.f = f.f.outer
	return f
}

// variable resolves a name.
func (p *parser) variable(name string) expr {
	if v := p.f.visible(name); v != nil {
		return &localExpr{v}
	}
	if i := p.upvalue(p.f, name); i >= 0 {
		return &upvalExpr{i, name, p.f.captured(i)}
	}
	return &globalExpr{name}
}

func (f *scopeFunc) visible(name string) *local {
	for i := len(f.locals) - 1; i >= 0; i-- {
		if f.locals[i].name == name {
			return f.locals[i]
		}
	}
	return nil
}

// captured returns the local variable that an upvalue of f refers to.
func (f *scopeFunc) captured(i int) *local {
	for ; f.upvals[i].from == nil; f = f.outer {
		i = f.upvals[i].up
	}
	return f.upvals[i].from
}

// upvalue returns the number that the variable name has among the upvalues of f, or -1 if
// it is global.
func (p *parser) upvalue(f *scopeFunc, name string) int {
	if f.outer == nil {
		return -1
	}
	u := upval{name: name, up: -1}
	if u.from = f.outer.visible(name); u.from != nil {
		u.from.shared = true
	} else if u.up = p.upvalue(f.outer, name); u.up < 0 {
		return -1
	}
	for i := range f.upvals {
		if f.upvals[i] == u {
			return i
		}
	}
	if len(f.upvals) >= maxUpvals {
		p.fail(p.line, fmt.Sprintf("%s has more than %d upvalues", f.where(), maxUpvals), "")
	}
	f.upvals = append(f.upvals, u)
	return len(f.upvals) - 1
}

func (p *parser) exprs() []expr {
	list := []expr{p.expr()}
	for p.accept(",") {
		list = append(list, p.expr())
	}
	return list
}

// priority returns the priorities of an operator to its left and right, or 0 if t is not
// an operator.
func (t *token) priority() (left, right int) {
	if t.kind > tkWord {
		return 0, 0
	}
	switch t.text {
	case "or":
		return 1, 1
	case "and":
		return 2, 2
	case "<", ">", "<=", ">=", "~=", "==":
		return 3, 3
	case "..":
		return 5, 4
	case "+", "-":
		return 6, 6
	case "*", "/", "%":
		return 7, 7
	case "^":
		return 10, 9
	}
	return 0, 0
}

const unaryPriority = 8

func (p *parser) expr() expr { return p.operators(0) }

// operators parses an expression whose operators have a higher priority than limit.
func (p *parser) operators(limit int) expr {
	p.enter()
	beside := p.height
	p.height = 0
	var e expr
	if op := p.tok; op.is("not") || op.is("-") || op.is("#") {
		p.advance()
		e = &unaryExpr{op.text, p.operators(unaryPriority), op.line}
	} else {
		e = p.simple()
	}
	for {
		op := p.tok
		left, right := op.priority()
		if left <= limit {
			break
		}
		p.advance()
		r := p.operators(right)
		p.link()
		switch op.text {
		case "and", "or":
			e = &logicExpr{op.text == "and", e, r}
		default:
			e = newBinary(op.text, e, r, op.line)
		}
	}
	p.depth--
	p.height = max(p.height, beside)
	return e
}

func (p *parser) simple() expr {
	t := p.tok
	switch {
	case t.kind == tkNumber:
		p.advance()
		return &constExpr{Number(t.num)}
	case t.kind == tkString:
		p.advance()
		return &constExpr{String(t.text)}
	case t.is("nil"):
		p.advance()
		return &constExpr{Nil}
	case t.is("true"), t.is("false"):
		p.advance()
		return &constExpr{Bool(t.text == "true")}
	case t.is("..."):
		if !p.f.vararg {
			p.syntax("cannot use '...' outside a vararg function")
		}
		p.advance()
		p.f.dots = true
		return &varargExpr{}
	case t.is("{"):
		return p.table()
	case t.is("function"):
		p.advance()
		return p.function(t.line, false)
	}
	return p.suffixed()
}

// suffixed parses a name or an expression in parentheses, and what follows it: fields,
// indexes, calls.
func (p *parser) suffixed() expr {
	beside := p.height
	p.height = 0
	var e expr
	switch line := p.tok.line; {
	case p.tok.kind == tkName:
		e = p.variable(p.name())
	case p.accept("("):
		e = &parenExpr{p.expr()}
		p.closes(")", "(", line)
	default:
		p.syntax("unexpected symbol")
	}
	for {
		line := p.tok.line
		switch {
		case p.accept("."):
			e = &indexExpr{e, &constExpr{String(p.name())}, line}
		case p.accept("["):
			k := p.expr()
			p.expect("]")
			e = &indexExpr{e, k, line}
		case p.accept(":"):
			name := p.name()
			e = &callExpr{e, name, p.args(), line}
		case p.tok.is("(") || p.tok.is("{") || p.tok.kind == tkString:
			e = &callExpr{e, "", p.args(), line}
		default:
			p.height = max(p.height, beside)
			return e
		}
		p.link()
	}
}

func (p *parser) args() []expr {
	line := p.tok.line
	switch {
	case p.tok.kind == tkString:
		s := p.tok.text
		p.advance()
		return []expr{&constExpr{String(s)}}
	case p.tok.is("{"):
		return []expr{p.table()}
	case p.tok.is("("):
		if line != p.prevLine {
			p.syntax("ambiguous syntax (function call x new statement)")
		}
		p.advance()
		if p.accept(")") {
			return nil
		}
		list := p.exprs()
		p.closes(")", "(", line)
		return list
	}
	p.syntax("function arguments expected")
	return nil
}

func (p *parser) table() *tableExpr {
	line := p.tok.line
	t := &tableExpr{}
	p.expect("{")
	for !p.tok.is("}") {
		item := false
		switch {
		case p.tok.kind == tkName && p.lookahead().is("="):
			k := &constExpr{String(p.name())}
			p.advance()
			v := p.expr()
			t.pairs = append(t.pairs, pairExpr{k, v, p.prevLine})
		case p.accept("["):
			k := p.expr()
			p.expect("]")
			p.expect("=")
			v := p.expr()
			t.pairs = append(t.pairs, pairExpr{k, v, p.prevLine})
		default:
			item = true
			t.items = append(t.items, p.expr())
		}
		t.order = append(t.order, item)
		if !p.accept(",") && !p.accept(";") {
			break
		}
	}
	p.closes("}", "{", line)
	return t
}
