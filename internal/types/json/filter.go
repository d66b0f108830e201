package json

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/skeindb/skein/internal/command"
)

// result is what an expression evaluates to: any number of values. It is valid until the test of the present
// value ends.
type result struct {
	values []operand
	list   bool // a function has made a list, which counts as one even if it has a single value or none
}

// operand is a value in the document, or a computed one.
type operand struct {
	node
	text []byte // nil for a value in the document that has not been read yet
	kind kind
	kept bool // it belongs to a result that lasts for the whole run
}

// operandBytes is what an operand counts for in the budget. Lists that grow by doubling count twice.
const operandBytes = 128

// one returns the only value of r, or nil.
func (r result) one() *operand {
	if len(r.values) != 1 || r.list {
		return nil
	}
	return &r.values[0]
}

// of returns the only value of r if that has a kind, or nil.
func (r result) of(k kind) *operand {
	if v := r.one(); v != nil && v.kind == k {
		return v
	}
	return nil
}

// test reports whether the value n passes a filter.
func (e *evaluator) test(x *expr, n node) bool {
	operands, scratch := len(e.operands), e.scratch
	passes := e.visit() && e.holds(x, n)
	clear(e.operands[operands:])
	e.operands, e.scratch = e.operands[:operands], scratch
	return passes
}

func (e *evaluator) holds(x *expr, n node) bool {
	switch x.op {
	case opOr:
		return slices.ContainsFunc(x.args, func(x *expr) bool { return e.test(x, n) })
	case opAnd:
		return !slices.ContainsFunc(x.args, func(x *expr) bool { return !e.test(x, n) })
	case opNot:
		return !e.test(x.args[0], n)
	case opLiteral, opPath, opTilde, opCall:
		r := e.evaluate(x, n)
		if v := r.of(kindBool); v != nil && x.op == opCall {
			return e.text(v)[0] == 't'
		}
		return len(r.values) == 1 || len(r.values) > 1 && (e.valkey || !e.oldFilters)
	}
	left, right := e.evaluate(x.args[0], n), e.evaluate(x.args[1], n)
	if e.valkey {
		a, b := left.one(), right.one()
		return a != nil && b != nil && a.kind == b.kind && e.relates(x, a, b) != (x.op == opNotEqual)
	}
	if e.oldFilters && max(len(left.values), len(right.values)) > 1 {
		return x.op == opNotEqual
	}
	switch x.op {
	case opIn, opNotIn:
		return e.anyIn(left.values, e.setOf(x.args[1], right)) == (x.op == opIn)
	case opSubsetOf, opAnyOf, opNoneOf:
		return e.relatesSets(x.op, left, e.setOf(x.args[1], right)) != (x.op == opNoneOf)
	case opSize, opEmpty:
		if left.list {
			return right.one() != nil && e.hasSize(x.op, len(left.values), right.one())
		}
	}
	for i := range left.values {
		for j := 0; j < len(right.values) && e.visit(); j++ {
			if e.relates(x, &left.values[i], &right.values[j]) {
				return x.op != opNotEqual
			}
		}
	}
	return x.op == opNotEqual
}

// relates applies the operator of x to two values. For != it reports whether they are equal.
func (e *evaluator) relates(x *expr, left, right *operand) bool {
	switch {
	case x.op == opSize || x.op == opEmpty:
		size, ok := e.size(left)
		return ok && e.hasSize(x.op, size, right)
	case left.kind != right.kind:
		return false
	}
	a, b := e.text(left), e.text(right)
	order, numbers := 0, byValue
	if e.oldFilters {
		numbers = largeAsFloats
	}
	switch {
	case x.op == opEqual || x.op == opNotEqual:
		return equal(a, b, numbers)
	case x.op == opSearch:
		return left.kind == kindString && e.matches(&x.pattern, unquote(a), unquote(b))
	case left.kind == kindNumber:
		order = numbers.parse(a).compare(numbers.parse(b))
	case left.kind == kindString:
		order = bytes.Compare(unquote(a), unquote(b))
	case left.kind < kindArray:
		order = bytes.Compare(a, b) // false is less than true
	default:
		return false
	}
	if order == 0 {
		return x.op == opLessOrEqual || x.op == opGreaterOrEqual
	}
	return order < 0 == (x.op == opLess || x.op == opLessOrEqual)
}

func (e *evaluator) hasSize(op operator, size int, want *operand) bool {
	if op == opEmpty {
		return want.kind == kindBool && (size == 0) == (e.text(want)[0] == 't')
	}
	return want.kind == kindNumber && float64(size) == math.Trunc(parseNumber(e.text(want)).f)
}

// size returns the number of characters, elements or members of a value.
func (e *evaluator) size(v *operand) (_ int, ok bool) {
	switch {
	case v.kind < kindString:
		return 0, false
	case v.kind == kindString:
		return utf8.RuneCount(unquote(e.text(v))), true
	}
	d, n := e.open(v)
	count, _ := d.count(n)
	return count, true
}

// evaluate returns the result of x, in which @ is the value n.
func (e *evaluator) evaluate(x *expr, n node) result {
	if x.relative {
		return e.compute(x, n)
	}
	if x.run != e.run {
		scratch := e.scratch
		r := e.compute(x, node{})
		x.run, x.result, x.members = e.run, result{slices.Clone(r.values), r.list}, nil
		for i := range x.result.values {
			x.result.values[i].kept = true
		}
		e.kept, e.scratch = e.kept+e.scratch-scratch, scratch
	}
	return x.result
}

func (e *evaluator) compute(x *expr, n node) result {
	switch {
	case !e.visit():
		return result{}
	case x.op == opLiteral:
		return e.computed(x.literal)
	case x.op == opPath:
		first, miss := len(e.nodes), e.miss
		e.walk(n, x.steps)
		start := len(e.operands)
		for _, found := range e.nodes[first:] {
			e.pushOperand(operand{node: found, kind: e.d.kind(found)})
		}
		e.nodes, e.miss = e.nodes[:first], miss
		return result{values: e.operands[start:]}
	case x.op == opTilde:
		if r := e.evaluate(x.args[0], n); len(r.values) > 0 || e.oldFilters {
			return r
		}
		return e.evaluate(x.args[1], n)
	case x.op != opCall:
		return e.boolean(e.test(x, n))
	case x.function == nil:
		return result{}
	}
	args := make([]result, len(x.args))
	for i, arg := range x.args {
		args[i] = e.evaluate(arg, n)
	}
	return x.function(e, x, args)
}

// pushOperand puts a value on the stack, and reports whether the path may go on.
func (e *evaluator) pushOperand(v operand) bool {
	if e.scratch += operandBytes; !e.visit() || !e.fits() {
		return false
	}
	if len(e.operands) == cap(e.operands) {
		e.operands = slices.Grow(e.operands, len(e.operands)+8)
	}
	v.kept = false
	e.operands = append(e.operands, v)
	return true
}

// only returns a result with one value.
func (e *evaluator) only(v operand) result {
	start := len(e.operands)
	e.pushOperand(v)
	return result{values: e.operands[start:]}
}

func (e *evaluator) computed(text []byte) result { return e.only(operandOf(text)) }
func (e *evaluator) boolean(b bool) result       { return e.computed(booleans[command.BoolInt(b)]) }

func operandOf(text []byte) operand { return operand{text: text, kind: kindOf(text[0])} }

// text returns the text of a value, and charges for reading it. If a copy of a big value would exceed the budget, the
// path fails, and text returns an empty value of the same kind.
func (e *evaluator) text(v *operand) []byte {
	if v.text == nil {
		size := e.d.end(v.node) - v.start
		if copied := e.d.chunks != nil && v.kind >= kindArray; copied && v.kept {
			e.kept += size
		} else if copied {
			e.scratch += size
		}
		if v.kind >= kindArray && (!e.fits() || e.work < 0) {
			return emptied[v.kind]
		}
		v.text = e.d.detach(e.d.value(v.node))
	}
	e.work -= len(v.text) / 16
	return v.text
}

// open returns a document that has a value, and the value's place in it.
func (e *evaluator) open(v *operand) (*doc, node) {
	if v.text == nil {
		return e.d, v.node
	}
	d := flatDoc(e.text(v))
	return &d, node{}
}

// child returns a value of a document that open has returned.
func (e *evaluator) child(d *doc, n node) operand {
	if d == e.d {
		return operand{node: n, kind: d.kind(n)}
	}
	return operandOf(d.value(n))
}

// elements returns those of an array, or the values of a result with several. ok is false for any other result.
func (e *evaluator) elements(r result) (_ []operand, ok bool) {
	array := r.of(kindArray)
	if array == nil {
		return r.values, r.list || len(r.values) > 1
	}
	start := len(e.operands)
	d, n := e.open(array)
	for element := range d.children(n) {
		if !e.pushOperand(e.child(d, element)) {
			break
		}
	}
	return e.operands[start:], true
}

// valueSet is the right side of a membership test.
type valueSet struct {
	scalars    map[string]bool // by scalarKey
	containers [][]byte
}

// scalarKey returns a text that is the same for equal scalars, such as 1 and 1.0.
func scalarKey(text []byte) []byte {
	if kindOf(text[0]) == kindNumber {
		if n := parseNumber(text); n.f == 0 {
			return emptied[kindNumber]
		} else if !n.integer {
			return strconv.AppendFloat(nil, n.f, 'f', -1, 64)
		}
	}
	return text
}

// setOf returns the elements of r, which is the result of x.
func (e *evaluator) setOf(x *expr, r result) *valueSet {
	if x.members != nil {
		return x.members
	}
	set, scratch := &valueSet{scalars: map[string]bool{}}, e.scratch
	values, ok := e.elements(r)
	for i := 0; ok && i < len(values) && e.visit(); i++ {
		if text := e.text(&values[i]); values[i].kind >= kindArray {
			set.containers = append(set.containers, text)
		} else if key := scalarKey(text); e.useScratch(len(key)) {
			set.scalars[string(key)] = true
		}
	}
	if !x.relative {
		x.members, e.kept, e.scratch = set, e.kept+e.scratch-scratch, scratch
	}
	return set
}

// useScratch charges for n bytes of working memory, and reports whether the path may go on.
func (e *evaluator) useScratch(n int) bool {
	e.scratch += n
	return e.fits() && e.work >= 0
}

func (e *evaluator) contains(set *valueSet, v *operand) bool {
	if v.kind < kindArray {
		return set.scalars[string(scalarKey(e.text(v)))]
	}
	return slices.ContainsFunc(set.containers, func(other []byte) bool {
		e.work -= len(other) / 16
		return e.visit() && equal(e.text(v), other, byValue)
	})
}

func (e *evaluator) anyIn(values []operand, set *valueSet) bool {
	for i := 0; i < len(values) && e.visit(); i++ {
		if e.contains(set, &values[i]) {
			return true
		}
	}
	return false
}

// relatesSets reports whether all elements of left are in set, for opSubsetOf, or else whether any is. If left has
// several values, that must hold for one of them.
func (e *evaluator) relatesSets(op operator, left result, set *valueSet) bool {
	if len(left.values) > 1 && !left.list {
		for i := 0; i < len(left.values) && e.visit(); i++ {
			if e.relatesSets(op, result{values: left.values[i : i+1]}, set) {
				return true
			}
		}
		return false
	}
	values, ok := e.elements(left)
	if !ok || op != opSubsetOf {
		return ok && e.anyIn(values, set)
	}
	for i := 0; i < len(values) && e.visit(); i++ {
		if !e.contains(set, &values[i]) {
			return false
		}
	}
	return true
}
