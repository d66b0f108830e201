package vectorset

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/libm"
)

// filter is a compiled FILTER expression, in postfix order. Its values are nil, bool, float64, string and []any.
type filter []instruction

// instruction pushes the attribute field, or else applies op, or else pushes value.
type instruction struct {
	op, field string
	value     any
}

const (
	maxFilterBytes = 64 << 10
	maxFilterNest  = 256
)

type operator struct {
	text, op   string
	precedence int
}

// operators has the longer of two with the same start first.
var operators = [...]operator{{"or", "or", 0}, {"||", "or", 0}, {"and", "and", 1}, {"&&", "and", 1}, {"==", "==", 2}, {"!=", "!=", 2}, {"<=", "<=", 2},
	{">=", ">=", 2}, {"<", "<", 2}, {">", ">", 2}, {"in", "in", 2}, {"+", "+", 3}, {"-", "-", 3}, {"**", "**", 5}, {"*", "*", 4}, {"/", "/", 4}, {"%", "%", 4}}

const notPrecedence = 6

type compiler struct {
	rest string
	out  filter
}

// compile returns nil if text is not an expression.
func compile(text string) filter {
	c := compiler{rest: text}
	if len(text) > maxFilterBytes || !c.expression(0, 0) || strings.TrimSpace(c.rest) != "" {
		return nil
	}
	return c.out
}

func isLetter(c byte) bool { return c|0x20-'a' < 26 }

// take skips blanks, and then token if that is next.
func (c *compiler) take(token string) bool {
	c.rest = strings.TrimLeft(c.rest, blanks)
	rest, ok := strings.CutPrefix(c.rest, token)
	if !ok || isLetter(token[0]) && rest != "" && isLetter(rest[0]) {
		return false
	}
	c.rest = rest
	return true
}

// span takes bytes as long as they pass a test.
func (c *compiler) span(in func(i int, b byte) bool) string {
	i := 0
	for i < len(c.rest) && in(i, c.rest[i]) {
		i++
	}
	taken := c.rest[:i]
	c.rest = c.rest[i:]
	return taken
}

// expression reads an operand, and the operators after it that have at least the given precedence.
func (c *compiler) expression(least, nest int) bool {
	if nest > maxFilterNest || !c.operand(nest) {
		return false
	}
	for {
		before := c.rest
		i := slices.IndexFunc(operators[:], func(o operator) bool { return c.take(o.text) })
		if i < 0 || operators[i].precedence < least {
			c.rest = before
			return true
		}
		right := operators[i].precedence + 1
		if operators[i].op == "**" {
			right--
		}
		if !c.expression(right, nest+1) {
			return false
		}
		c.out = append(c.out, instruction{op: operators[i].op})
	}
}

func (c *compiler) operand(nest int) (ok bool) {
	var in instruction
	switch {
	case c.take("("):
		return c.expression(0, nest+1) && c.take(")")
	case c.take("!") || c.take("not"):
		in.op, ok = "not", c.expression(notPrecedence, nest+1)
	case c.take("."):
		in.field = c.span(func(_ int, b byte) bool { return isLetter(b) || b-'0' <= 9 || b == '_' || b == '-' })
		ok = in.field != ""
	case c.take("["):
		list := []any{}
		for ok = true; ok && !c.take("]"); {
			in.value, ok = c.literal()
			list = append(list, in.value)
			ok = ok && (c.take(",") || strings.HasPrefix(c.rest, "]"))
		}
		in.value = list
	default:
		in.value, ok = c.literal()
	}
	c.out = append(c.out, in)
	return ok
}

func (c *compiler) literal() (value any, ok bool) {
	switch {
	case c.take("true"):
		return 1.0, true
	case c.take("false"):
		return 0.0, true
	case c.take("null"):
		return nil, true
	case strings.HasPrefix(c.rest, `"`) || strings.HasPrefix(c.rest, "'"):
		var s []byte
		for i := 1; i < len(c.rest); i++ {
			if c.rest[i] == c.rest[0] {
				c.rest = c.rest[i+1:]
				return string(s), true
			} else if c.rest[i] == '\\' && i+1 < len(c.rest) {
				i++
			}
			s = append(s, c.rest[i])
		}
		return nil, false
	}
	f, err := strconv.ParseFloat(c.span(func(i int, b byte) bool {
		return b-'0' <= 9 || b == '.' || b|0x20 == 'e' || b == '-' && (i == 0 || c.rest[i-1]|0x20 == 'e')
	}), 64)
	return f, err == nil
}

// accepts reports whether attributes pass. They do not if they lack a field that f names.
func (f filter) accepts(attributes []byte) bool {
	stack := make([]any, 0, 8)
	for _, in := range f {
		switch top := len(stack) - 1; {
		case in.field != "":
			value, ok := attribute(attributes, in.field)
			if !ok {
				return false
			}
			stack = append(stack, value)
		case in.op == "not":
			stack[top] = !truth(stack[top])
		case in.op != "":
			stack = append(stack[:top-1], apply(in.op, stack[top-1], stack[top]))
		default:
			stack = append(stack, in.value)
		}
	}
	return truth(stack[0])
}

func truth(v any) bool {
	switch v := v.(type) {
	case string:
		return v != ""
	case []any:
		return true
	}
	return number(v) != 0
}

func number(v any) float64 {
	switch v := v.(type) {
	case float64:
		return v
	case string:
		f, _ := strconv.ParseFloat(v, 64)
		return f
	case bool:
		if v {
			return 1
		}
	}
	return 0
}

func equal(a, b any) bool {
	x, isText := a.(string)
	if y, ok := b.(string); ok && isText {
		return x == y
	} else if a == nil || b == nil {
		return a == nil && b == nil
	}
	return number(a) == number(b)
}

func apply(op string, a, b any) any {
	switch op {
	case "or":
		return truth(a) || truth(b)
	case "and":
		return truth(a) && truth(b)
	case "==", "!=":
		return equal(a, b) == (op == "==")
	case "in":
		if list, ok := b.([]any); ok {
			return slices.ContainsFunc(list, func(v any) bool { return equal(a, v) })
		}
		part, isText := a.(string)
		whole, ok := b.(string)
		return isText && ok && strings.Contains(whole, part)
	}
	switch x, y := number(a), number(b); op {
	case "+":
		return x + y
	case "-":
		return x - y
	case "*":
		return x * y
	case "/":
		return x / y
	case "%":
		return math.Mod(x, y)
	case "**":
		return libm.Pow(x, y)
	default:
		return x < y && op[0] == '<' || x > y && op[0] == '>' || x == y && len(op) == 2
	}
}
