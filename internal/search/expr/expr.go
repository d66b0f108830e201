// Package expr is the expression language of APPLY and FILTER, in FT.AGGREGATE and FT.CREATE.
// expr.go compiles an expression to closures; value.go has its types, and functions.go and time.go its functions.
package expr

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/libm"
	"github.com/skeindb/skein/internal/search/query"
)

const (
	maxOperands    = 4096
	maxStringBytes = 16 << 20 // of a value that a function builds
)

// An Expr is a compiled expression. Any number of goroutines may evaluate it.
type Expr struct{ eval evaluator }

type input struct {
	cells []Value
	work  func(bytes int)
}

type evaluator func(row input) Value

// Compile compiles src. column returns the position in a row of each operand that src names.
func Compile(src string, column func(name string) (int, error)) (*Expr, error) {
	return compile(parser{src: src, column: column})
}

// CompileCondition is Compile for the FILTER of an index. There, either side of || or && can decide even if the other fails.
func CompileCondition(src string, column func(name string) (int, error)) (*Expr, error) {
	return compile(parser{src: src, column: column, condition: true})
}

func compile(p parser) (_ *Expr, err error) {
	defer query.Catch(&err)
	eval := p.binary(0)
	if p.peek(); p.at < len(p.src) {
		p.syntaxError()
	}
	return &Expr{eval}, nil
}

// Eval evaluates the expression. Using a Missing property, other than in exists, is an error.
// It calls work with the size of each operand and of the arguments of each function.
// work may end the evaluation with query.Fail.
func (e *Expr) Eval(row []Value, work func(bytes int)) (_ Value, err error) {
	defer query.Catch(&err)
	return e.eval(input{row, work}), nil
}

type parser struct {
	src                 string
	column              func(string) (int, error)
	at, depth, operands int
	mayBeMissing        bool // within exists
	condition           bool
}

func (p *parser) syntaxError() {
	query.Fail("Syntax error at offset %d near '%.32s'", p.at, p.src[p.at:])
}

func (p *parser) peek() byte {
	for ; p.at < len(p.src); p.at++ {
		if p.src[p.at] > ' ' {
			return p.src[p.at]
		}
	}
	return 0
}

func (p *parser) accept(token string) bool {
	if p.peek(); !strings.HasPrefix(p.src[p.at:], token) {
		return false
	}
	p.at += len(token)
	return true
}

func (p *parser) expect(token string) {
	if !p.accept(token) {
		p.syntaxError()
	}
}

// levels are the binary operators, from the loosest to the tightest.
var levels = [][]string{{"||"}, {"&&"}, {"==", "!=", "<=", ">=", "<", ">"}, {"+", "-"}, {"*", "/", "%"}, {"^"}}

func (p *parser) binary(level int) evaluator {
	if level == len(levels) {
		return p.operand()
	}
	left := p.binary(level + 1)
	for {
		i := slices.IndexFunc(levels[level], p.accept)
		if i < 0 {
			return left
		}
		if op := levels[level][i]; op == "^" { // groups to the right
			left = operator(op, left, p.binary(level))
		} else if p.condition && (op == "||" || op == "&&") {
			left = eitherDecides(op == "||", left, p.binary(level+1))
		} else {
			left = operator(op, left, p.binary(level+1))
		}
	}
}

func eitherDecides(decisive bool, a, b evaluator) evaluator {
	return func(row input) Value {
		v, err := (&Expr{a}).Eval(row.cells, row.work)
		if err == nil && v.True() == decisive || b(row).True() == decisive {
			return boolean(decisive)
		} else if err != nil {
			panic(err)
		}
		return boolean(!decisive)
	}
}

var arithmetic = map[string]func(x, y float64) float64{
	"+": func(x, y float64) float64 { return x + y },
	"-": func(x, y float64) float64 { return x - y },
	"*": func(x, y float64) float64 { return x * y },
	"/": func(x, y float64) float64 {
		if y == 0 {
			return math.NaN()
		}
		return x / y
	},
	"%": math.Mod,
	"^": libm.Pow,
}

func operator(op string, a, b evaluator) evaluator {
	switch op {
	case "||":
		return func(row input) Value { return boolean(a(row).True() || b(row).True()) }
	case "&&":
		return func(row input) Value { return boolean(a(row).True() && b(row).True()) }
	case "==", "!=":
		return func(row input) Value {
			order, ok := compareOperands(a(row), b(row))
			return boolean((ok && order == 0) == (op == "=="))
		}
	case "<", "<=", ">", ">=":
		return func(row input) Value {
			order, ok := compareOperands(a(row), b(row))
			if !ok {
				query.Fail("Error converting string to number in a comparison")
			}
			return boolean(order < 0 && op[0] == '<' || order > 0 && op[0] == '>' || order == 0 && len(op) == 2)
		}
	}
	f := arithmetic[op]
	return func(row input) Value { return Num(f(number(a(row)), number(b(row)))) }
}

func number(v Value) float64 {
	x, ok := v.Float()
	if !ok {
		query.Fail("Could not convert value to a number")
	}
	return x
}

// compareOperands compares as numbers if one of the values is a number. NaN equals any number, as in RediSearch.
func compareOperands(a, b Value) (order int, ok bool) {
	if a.IsNull() || b.IsNull() || a.Kind != Number && b.Kind != Number {
		return Compare(a, b), true
	}
	x, okA := a.Float()
	y, okB := b.Float()
	if x < y {
		order = -1
	} else if x > y {
		order = 1
	}
	return order, okA && okB
}

func constant(v Value) evaluator {
	return func(row input) Value {
		row.work(len(v.Str))
		return v
	}
}

func (p *parser) operand() evaluator {
	p.depth++
	defer func() { p.depth-- }()
	if p.operands++; p.depth > query.MaxDepth || p.operands > maxOperands {
		query.Fail("Expression has more than %d levels or %d operands", query.MaxDepth, maxOperands)
	}
	switch c := p.peek(); {
	case p.accept("("):
		e := p.binary(0)
		p.expect(")")
		return e
	case p.accept("!"):
		e := p.operand()
		return func(row input) Value { return boolean(!e(row).True()) }
	case p.accept("-"), p.accept("+"):
		return operator(string(c), constant(Num(0)), p.operand())
	case p.accept("@"):
		return p.property(p.name())
	case c == '"' || c == '\'':
		p.at++
		s := p.run(func(b byte) bool { return b != c })
		p.expect(string(c))
		return constant(Str(s))
	case '0' <= c && c <= '9' || c == '.':
		x, err := strconv.ParseFloat(p.run(func(b byte) bool {
			return strings.IndexByte("0123456789.eE", b) >= 0 || (b == '-' || b == '+') && p.src[p.at-1]|' ' == 'e'
		}), 64)
		if err != nil {
			p.syntaxError()
		}
		return constant(Num(x))
	}
	switch name := strings.ToLower(p.name()); {
	case p.accept("("):
		return p.call(name)
	case name == "inf":
		return constant(Num(math.Inf(1)))
	case name != "null":
		query.Fail("Unknown symbol '%.64s'", name)
	}
	return constant(null)
}

func isLetter(c byte) bool {
	return c >= 0x80 || c == '_' || '0' <= c && c <= '9' || 'a' <= c|' ' && c|' ' <= 'z'
}

// run consumes the bytes that pass a test, and punctuation after a backslash.
func (p *parser) run(test func(byte) bool) string {
	var out []byte
	for ; p.at < len(p.src); p.at++ {
		if p.src[p.at] == '\\' && p.at+1 < len(p.src) && !isLetter(p.src[p.at+1]) {
			p.at++
		} else if !test(p.src[p.at]) {
			break
		}
		out = append(out, p.src[p.at])
	}
	return string(out)
}

func (p *parser) name() string {
	s := p.run(isLetter)
	if s == "" {
		p.syntaxError()
	}
	return s
}

func (p *parser) property(name string) evaluator {
	i, err := p.column(name)
	if err != nil {
		query.Fail("%v", err)
	}
	required := !p.mayBeMissing
	return func(row input) Value {
		if row.cells[i].Kind == Missing && required {
			query.Fail("Could not find the value for a parameter name, consider using EXISTS if applicable for %.64s", name)
		}
		row.work(row.cells[i].Bytes())
		return row.cells[i]
	}
}

func (p *parser) call(name string) evaluator {
	f, ok := functions[name]
	if !ok {
		query.Fail("Unknown function name '%.64s'", name)
	}
	var args []evaluator
	outer := p.mayBeMissing
	for p.mayBeMissing = name == "exists"; !p.accept(")"); {
		if len(args) > 0 {
			p.expect(",")
		}
		args = append(args, p.binary(0))
	}
	if p.mayBeMissing = outer; len(args) < f.least || len(args) > f.most {
		query.Fail("Function '%s' expects between %d and %d arguments, but got %d", name, f.least, f.most, len(args))
	}
	if name == "case" { // evaluates only the branch that it takes
		return func(row input) Value {
			if args[0](row).True() {
				return args[1](row)
			}
			return args[2](row)
		}
	}
	return func(row input) Value {
		values, size := make([]Value, len(args)), 0
		for i, arg := range args {
			checkSize(size)
			values[i] = arg(row)
			size += values[i].Bytes()
			if i < len(f.kinds) && f.kinds[i] != anyKind && !values[i].is(f.kinds[i]) {
				query.Fail("Invalid type for argument %d in function '%s'", i, name)
			}
		}
		row.work(size)
		return f.run(values)
	}
}
