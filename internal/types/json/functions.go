package json

import (
	"math"
	"slices"
	"strconv"
)

// function is a function or an arithmetic operator of Redis 8.10's JSONPath. With arguments of the wrong kind,
// its result has no value.
type function func(e *evaluator, call *expr, args []result) result

// lookUpFunction returns a function and how many arguments it takes, or nil.
func lookUpFunction(name string) (f function, least, most int) {
	switch name {
	case "+", "-", "*", "/", "%":
		return arithmetic(name[0]), 2, 2
	case "abs":
		return absolute, 1, 1
	case "ceiling":
		return rounding(math.Ceil), 1, 1
	case "floor":
		return rounding(math.Floor), 1, 1
	case "min":
		return aggregate(slices.Min), 1, 1
	case "max":
		return aggregate(slices.Max), 1, 1
	case "sum":
		return aggregate(total), 1, 1
	case "avg":
		return aggregate(mean), 1, 1
	case "stddev":
		return aggregate(deviation), 1, 1
	case "length":
		return lengthOf, 1, 1
	case "count":
		return func(e *evaluator, _ *expr, args []result) result { return e.integer(int64(len(args[0].values))) }, 1, 1
	case "value":
		return valueOf, 1, 1
	case "keys":
		return keysOf, 1, 1
	case "first":
		return func(e *evaluator, _ *expr, args []result) result { return e.pick(args[0], 0) }, 1, 1
	case "last":
		return func(e *evaluator, _ *expr, args []result) result { return e.pick(args[0], -1) }, 1, 1
	case "index":
		return elementAt, 2, 2
	case "append":
		return appended, 2, math.MaxInt
	case "concat":
		return concatenated, 1, math.MaxInt
	case "match":
		return matching(true), 2, 2
	case "search":
		return matching(false), 2, 2
	}
	return nil, 0, 0
}

func (e *evaluator) number(r result) (_ number, ok bool) {
	if v := r.of(kindNumber); v != nil {
		return parseNumber(e.text(v)), true
	}
	return number{}, false
}

func (e *evaluator) integer(n int64) result { return e.computed(strconv.AppendInt(nil, n, 10)) }

func (e *evaluator) float(f float64) result {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return result{}
	}
	return e.computed(appendFloat(nil, f, 64))
}

// arithmetic returns an operator. Integers give an integer, except in a division or if that overflows.
func arithmetic(op byte) function {
	return func(e *evaluator, _ *expr, args []result) result {
		a, okA := e.number(args[0])
		b, okB := e.number(args[1])
		if !okA || !okB {
			return result{}
		}
		if a.exact && b.exact && op != '/' {
			if n, ok := calculateInts(a.i, op, b.i); ok {
				return e.integer(n)
			}
		}
		return e.float(calculateFloats(a.f, op, b.f))
	}
}

func absolute(e *evaluator, _ *expr, args []result) result {
	switch n, ok := e.number(args[0]); {
	case !ok || n.exact && n.i == math.MinInt64:
		return result{}
	case n.exact:
		return e.integer(max(n.i, -n.i))
	default:
		return e.float(math.Abs(n.f))
	}
}

func rounding(round func(float64) float64) function {
	return func(e *evaluator, _ *expr, args []result) result {
		n, ok := e.number(args[0])
		if n.exact {
			return args[0]
		} else if f := round(n.f); ok && f >= -1<<63 && f < 1<<63 {
			return e.integer(int64(f))
		}
		return result{}
	}
}

func aggregate(reduce func([]float64) float64) function {
	return func(e *evaluator, _ *expr, args []result) result {
		values, ok := e.elements(args[0])
		if !ok || len(values) == 0 {
			return result{}
		}
		numbers := make([]float64, len(values))
		for i := range values {
			if values[i].kind != kindNumber || !e.visit() {
				return result{}
			}
			numbers[i] = parseNumber(e.text(&values[i])).f
		}
		return e.float(reduce(numbers))
	}
}

func total(numbers []float64) (sum float64) {
	for _, f := range numbers {
		sum += f
	}
	return sum
}

func mean(numbers []float64) float64 { return total(numbers) / float64(len(numbers)) }

// deviation returns the standard deviation of a population. It overwrites the numbers.
func deviation(numbers []float64) float64 {
	centre := mean(numbers)
	for i, f := range numbers {
		numbers[i] = (f - centre) * (f - centre)
	}
	return math.Sqrt(mean(numbers))
}

func lengthOf(e *evaluator, _ *expr, args []result) result {
	if args[0].list {
		return e.integer(int64(len(args[0].values)))
	}
	if v := args[0].one(); v != nil {
		if size, ok := e.size(v); ok {
			return e.integer(int64(size))
		}
	}
	return result{}
}

func valueOf(_ *evaluator, _ *expr, args []result) result {
	if len(args[0].values) != 1 {
		return result{}
	}
	return result{values: args[0].values}
}

func keysOf(e *evaluator, _ *expr, args []result) result {
	start, objects := len(e.operands), false
	for i := range args[0].values {
		if v := &args[0].values[i]; v.kind == kindObject {
			objects = true
			d, n := e.open(v)
			for member := range d.children(n) {
				if !e.pushOperand(operandOf(d.detach(d.name(member)))) {
					return result{}
				}
			}
		}
	}
	return result{e.operands[start:], objects}
}

func elementAt(e *evaluator, _ *expr, args []result) result {
	if i, ok := e.number(args[1]); ok && math.Abs(i.f) <= maxDocument {
		return e.pick(args[0], int(i.f))
	}
	return result{}
}

// pick returns one of the elements of r. A negative index counts from the end.
func (e *evaluator) pick(r result, i int) result {
	array, count := r.of(kindArray), len(r.values)
	if array != nil {
		count, _ = e.size(array)
	} else if r.one() != nil {
		return result{}
	}
	if i < 0 {
		i += count
	}
	if i < 0 || i >= count {
		return result{}
	} else if array == nil {
		return result{values: r.values[i : i+1]}
	}
	d, n := e.open(array)
	element, _ := d.element(n, i)
	return e.only(e.child(d, element))
}

// appended returns the elements of the first argument, and one more for each other argument.
func appended(e *evaluator, _ *expr, args []result) result {
	values, _ := e.elements(args[0])
	start := len(e.operands)
	for _, v := range values {
		e.pushOperand(v)
	}
	for _, arg := range args[1:] {
		if v := arg.one(); v != nil {
			e.pushOperand(*v)
		} else if len(arg.values) > 0 || arg.list {
			e.pushOperand(operandOf(e.arrayOf(arg)))
		} else {
			return result{}
		}
	}
	return result{e.operands[start:], true}
}

// arrayOf returns the text of an array with the values of r.
func (e *evaluator) arrayOf(r result) []byte {
	size := len("[]")
	for i := 0; i < len(r.values) && e.visit(); i++ {
		size += len(e.text(&r.values[i])) + 1
	}
	if len(r.values) == 0 || !e.useScratch(size) {
		return emptied[kindArray]
	}
	text := make([]byte, 0, size)
	for i, v := range r.values {
		text = append(append(text, "[,"[min(i, 1)]), v.text...)
	}
	return append(text, ']')
}

func concatenated(e *evaluator, _ *expr, args []result) result {
	size := 0
	for _, arg := range args {
		if arg.of(kindString) == nil {
			return result{}
		}
		size += len(e.text(arg.one()))
	}
	if !e.useScratch(size) {
		return result{}
	}
	text := append(make([]byte, 0, size), '"')
	for _, arg := range args {
		part := arg.one().text
		text = append(text, part[1:len(part)-1]...)
	}
	return e.computed(append(text, '"'))
}

// matching returns the test for a regular expression, which may have to match the whole string.
func matching(whole bool) function {
	return func(e *evaluator, call *expr, args []result) result {
		s, source := args[0].of(kindString), args[1].of(kindString)
		call.pattern.whole = whole
		return e.boolean(s != nil && source != nil && e.matches(&call.pattern, unquote(e.text(s)), unquote(e.text(source))))
	}
}
