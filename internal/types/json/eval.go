package json

import (
	"math"
	"slices"
)

// evaluator finds the values that a path selects in a document.
type evaluator struct {
	d      *doc
	valkey bool
	// nodes is a stack of lists of values. Each step reads the list on top and replaces it.
	nodes []node
	run   int // counts the calls of find and project
	// replaying lifts the limits of time: a primary has already run the command.
	replaying bool
	// oldFilters gives filters the meaning that they had before command.JSONAndRulesRevision.
	oldFilters bool
	// work is how many more values the path may visit. Without it, a short path such as $..*..*..*
	// could hold a slot's lock for hours.
	work int
	// miss is why a step has selected nothing, in Valkey's words, if there is a special reason.
	miss string

	// operands is a stack of the results of expressions (filter.go).
	operands []operand

	// budget is the most memory that a path may take: valueBytes for each of nodes, and what its expressions need.
	budget, valueBytes int
	held               int // by patterns, until the next path
	kept               int // by results that last until the next run
	scratch            int // until the test of the present value ends
	refused            int // the bytes that did not fit into budget, or 0
}

const (
	minWork  = 4 << 20
	maxNodes = 32 << 20
	// visitBytes is how much text can be scanned in the time that a visit of a value takes.
	visitBytes = 64
)

// find returns the values that steps select, in a list that is valid until the next call. It returns false
// if the path takes too much work or memory.
func (e *evaluator) find(d *doc, steps []step) (_ []node, ok bool) {
	e.begin(d)
	e.walk(node{}, steps)
	return e.nodes, e.work >= 0 && (e.replaying || !mayRepeat(steps) || e.fewRepeats())
}

// project is find for a projection. It returns the text of an array with its values.
func (e *evaluator) project(d *doc, x *expr) (_ []byte, ok bool) {
	e.begin(d)
	text := e.arrayOf(e.evaluate(x, node{}))
	clear(e.operands)
	return text, e.work >= 0
}

func (e *evaluator) begin(d *doc) {
	e.d, e.nodes, e.work, e.miss, e.refused = d, e.nodes[:0], minWork+16*d.size, "", 0
	e.operands, e.kept, e.scratch = e.operands[:0], 0, 0
	if d.effort, e.run = 0, e.run+1; e.replaying {
		e.work = math.MaxInt
	}
}

// mayRepeat reports whether steps can select a value more than once.
func mayRepeat(steps []step) bool {
	descents := 0
	for i := range steps {
		if s := &steps[i]; s.kind == stepDescend {
			descents++
		} else if s.kind <= stepIndexes && !s.single() {
			return true
		}
	}
	return descents > 1
}

// fewRepeats reports whether the selected values are not much longer in all than distinct ones can be, which lie
// inside each other. Commands read each of them, and many reply with each.
func (e *evaluator) fewRepeats() bool {
	const nested = 128
	left := nested*e.d.size + 4*minWork
	for i := 0; len(e.nodes) > nested && i < len(e.nodes) && left >= 0; i++ {
		left -= e.d.end(e.nodes[i]) - e.nodes[i].start
	}
	return left >= 0
}

// visit charges for one value and for the text that has been scanned since the last. It reports whether
// the path may go on.
func (e *evaluator) visit() bool {
	e.work -= 1 + e.d.effort/visitBytes
	e.d.effort %= visitBytes
	return e.work >= 0
}

// walk pushes the values that steps select from n.
func (e *evaluator) walk(n node, steps []step) {
	first := len(e.nodes)
	e.nodes = append(e.nodes, n)
	for i := range steps {
		end := len(e.nodes)
		for j := first; j < end && e.work >= 0; j++ {
			e.step(e.nodes[j], &steps[i])
		}
		e.nodes = slices.Delete(e.nodes, first, end)
	}
}

func (e *evaluator) push(n node) {
	if e.visit(); len(e.nodes) >= maxNodes || !e.fits() {
		e.work = -1
		return
	}
	if len(e.nodes) == cap(e.nodes) { // append would grow a long list by a quarter, and leave more garbage
		e.nodes = append(make([]node, 0, min(2*len(e.nodes), e.budget/e.valueBytes)+8), e.nodes...)
	}
	e.nodes = append(e.nodes, n)
}

// fits reports whether the path is within its budget, and ends it if not.
func (e *evaluator) fits() bool {
	if need := e.held + e.kept + e.scratch + e.valueBytes*len(e.nodes); need > e.budget {
		e.work, e.refused = -1, need
	}
	return e.refused == 0
}

// hold sets the memory that a pattern holds to n bytes, and reports whether that fits.
func (e *evaluator) hold(held *int, n int) bool {
	e.held, *held = e.held+n-*held, n
	return e.fits()
}

// scanned charges for a search in a container, and pushes what it has found.
func (e *evaluator) scanned(found node, ok bool) {
	if e.visit(); ok {
		e.push(found)
	}
}

func (e *evaluator) step(n node, s *step) {
	d := e.d
	k := d.kind(n)
	switch e.visit(); {
	case s.kind == stepDescend:
		e.descend(n)
	case s.kind == stepNames && k == kindObject:
		for i := 0; i < len(s.names) && e.work >= 0; i++ {
			e.scanned(d.member(n, s.names[i]))
		}
	case s.kind == stepNames:
		if !s.single() {
			e.miss = errNotKind[kindObject]
		}
	case s.kind == stepFilter && e.valkey && k != kindArray:
		if e.test(s.filter, n) {
			e.push(n)
		}
	case s.kind == stepAll || s.kind == stepFilter:
		if k < kindArray {
			e.miss = "ERR Invalid use of wildcard"
		}
		for child := range d.children(n) {
			if !e.visit() {
				break
			} else if s.kind == stepAll || e.test(s.filter, child) {
				e.push(child)
			}
		}
	case k != kindArray:
		e.miss = errNotKind[kindArray]
	case s.kind == stepIndexes:
		for _, i := range s.indexes {
			if i < 0 {
				count, _ := d.count(n)
				i += count
			}
			element, ok := d.element(n, max(i, 0))
			if ok = ok && i >= 0; !ok && s.single() {
				e.miss = errBounds.valkey
			}
			if e.scanned(element, ok); e.work < 0 {
				break
			}
		}
	default:
		e.slice(n, s.indexes[0], s.indexes[1], s.indexes[2])
	}
}

func (e *evaluator) descend(n node) {
	e.push(n)
	for child := range e.d.children(n) {
		if !e.visit() {
			return
		}
		if e.d.kind(child) >= kindArray { // the next step selects nothing from a scalar
			e.descend(child)
		}
	}
}

func (e *evaluator) slice(array node, start, end, stride int) {
	count, _ := e.d.count(array)
	bound := func(i, otherwise int) int {
		if i == omitted {
			return otherwise
		} else if i < 0 {
			i += count
		}
		return min(max(i, 0), count)
	}
	start, end = bound(start, 0), bound(end, count)
	first, low, high := len(e.nodes), start, end
	if stride < 0 {
		start = min(start, count-1)
		low, high = end+1, start+1
	}
	n, ok := e.d.element(array, low)
	for i := low; ok && i < high && e.work >= 0; i++ {
		if e.visit(); (i-start)%stride == 0 {
			e.push(n)
		}
		n, ok = e.d.next(n)
	}
	if stride < 0 {
		slices.Reverse(e.nodes[first:])
	}
}
