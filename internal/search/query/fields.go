package query

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/search/text"
)

// fieldClause reads a clause that begins with "@name".
func (p *parser) fieldClause() *Node {
	start := p.at
	names := []string{p.fieldName()}
	for p.accept("|") {
		p.accept("@")
		names = append(names, p.letters())
	}
	for _, name := range names {
		if p.Dialect > 1 && p.q.def.Field(name) < 0 {
			Fail("Unknown field at offset %d near %.64s", start, name)
		}
	}
	if len(names) == 1 && p.Dialect > 1 && !p.sees(":") {
		return p.comparison(names[0])
	}
	p.expect(":")
	switch {
	case len(names) == 1 && p.accept("{"):
		return p.tags(names[0])
	case len(names) == 1 && p.accept("["):
		n := p.brackets(names[0])
		p.expect("]")
		return n
	}
	outer := p.in
	p.in = []int{}
	for _, name := range names {
		i := p.field(name, schema.Text)
		if i >= 0 && (outer == nil || slices.Contains(outer, i)) && !slices.Contains(p.in, i) {
			p.in = append(p.in, i)
		}
	}
	clauses := []*Node{p.unary()}
	for p.Dialect <= 1 && p.peek() == '|' { // the field covers a whole union, up to the next field
		bar := p.at
		if p.at++; p.peek() == '@' {
			p.at = bar
			break
		}
		clauses = append(clauses, p.unary())
	}
	p.in = outer
	return p.join(Or, clauses...)
}

func (p *parser) fieldName() string {
	p.expect("@")
	name := p.letters()
	if name == "" {
		p.syntaxError()
	}
	return name
}

// field returns the position of a field, or -1 if a clause of this type can match nothing in it.
func (p *parser) field(name string, want schema.Type) int {
	i := p.q.def.Field(name)
	if i < 0 || p.q.def.Fields[i].Type == want {
		return i
	}
	if p.Dialect > 1 {
		Fail("Expected a %v field at offset %d near %.64s", want, p.at, name)
	}
	return -1
}

func (p *parser) fieldNode(kind Kind, name string, want schema.Type) *Node {
	n := p.node(kind)
	if n.Field = p.field(name, want); n.Field < 0 || p.q.def.Fields[n.Field].NoIndex {
		n.Kind = Nothing
	}
	return n
}

func (p *parser) missing() *Node {
	n, name := p.node(Missing), p.fieldName()
	if n.Field = p.q.def.Field(name); n.Field < 0 {
		Fail("Unknown field at offset %d near %.64s", p.at, name)
	}
	if !p.q.def.Fields[n.Field].IndexMissing {
		Fail("'ismissing' requires field '%s' to be defined with 'INDEXMISSING'", name)
	}
	p.expect(")")
	return n
}

func (p *parser) tags(name string) *Node {
	union := p.fieldNode(Or, name, schema.Tag)
	for more := true; more; more = p.accept("|") {
		kind, s := p.tag()
		if union.Kind == Nothing {
			continue
		}
		f, n := &p.q.def.Fields[union.Field], p.node(kind)
		if s == "" && kind == Term && !f.IndexEmpty {
			Fail(needsIndexEmpty)
		}
		if !f.CaseSensitive {
			s = text.Fold(s)
		}
		n.Field, n.Text = union.Field, s
		union.Children = append(union.Children, n)
	}
	p.expect("}")
	return union
}

func (p *parser) tag() (_ Kind, s string) {
	if p.skipSpaces(); p.seesWildcard() {
		return Wildcard, p.wildcard()
	}
	before := p.adjacent("*")
	switch {
	case p.seesQuote():
		s = unescape(p.quoted())
	case p.sees("$"):
		s = p.textParam()
	default:
		start := p.at
		p.at += p.numberLength()
		end := p.at // without trailing spaces
		for p.at < len(p.src) && strings.IndexByte(operators, p.src[p.at]) < 0 {
			c := p.src[p.at]
			if p.at++; c == '\\' && p.at < len(p.src) {
				p.at++
			}
			if c > ' ' {
				end = p.at
			}
		}
		if s = unescape(p.src[start:end]); s == "" {
			p.syntaxError()
		}
	}
	return affixKind(before, p.adjacent("*")), s
}

// value reads a number, a name or a parameter.
func (p *parser) value() string {
	p.skipSpaces()
	switch {
	case p.sees("-$"):
		p.at++
		return strings.TrimPrefix("-"+strings.TrimPrefix(p.textParam(), "+"), "--")
	case p.sees("+$"), p.sees("$"):
		p.adjacent("+")
		return p.textParam()
	case p.seesQuote():
		return unescape(p.quoted())
	}
	start := p.at
	for p.letters() != "" || p.adjacent("+") || p.adjacent("-") || p.adjacent(".") {
	}
	if p.at == start {
		p.syntaxError()
	}
	return unescape(p.src[start:p.at])
}

// brackets reads the inside of "@name:[...]".
func (p *parser) brackets(name string) *Node {
	if p.Dialect > 1 && p.keyword("VECTOR_RANGE") {
		radius := nonNegative("radius", p.value())
		return p.vectorRange(name, p.param(), radius)
	}
	if slices.ContainsFunc([]string{"WITHIN", "CONTAINS", "INTERSECTS", "DISJOINT"}, p.keyword) {
		Fail("GEOSHAPE queries are not supported")
	}
	var v []string
	for len(v) < 4 && !p.sees("]") {
		open := ""
		if p.accept("(") {
			open = "("
		}
		v = append(v, open+p.value())
		p.accept(",")
	}
	switch {
	case len(v) == 4:
		return p.circle(name, v[0], v[1], v[2], v[3])
	case len(v) == 1 && p.Dialect > 1 && !strings.HasPrefix(v[0], "("):
		v = append(v, v[0])
	case len(v) != 2:
		p.syntaxError()
	}
	return p.numericRange(name, v[0], v[1])
}

func (p *parser) comparison(name string) *Node {
	switch {
	case p.accept(">="):
		return p.numericRange(name, p.value(), "inf")
	case p.accept(">"):
		return p.numericRange(name, "("+p.value(), "inf")
	case p.accept("<="):
		return p.numericRange(name, "-inf", p.value())
	case p.accept("<"):
		return p.numericRange(name, "-inf", "("+p.value())
	case p.accept("!="):
		v := p.value()
		return p.node(Not, p.numericRange(name, v, v))
	}
	p.expect("==")
	v := p.value()
	return p.numericRange(name, v, v)
}

func (p *parser) numericRange(name, low, high string) *Node {
	n := p.fieldNode(Range, name, schema.Numeric)
	n.Min, n.openMin = bound(low, "lower", math.Inf(1))
	n.Max, n.openMax = bound(high, "upper", math.Inf(-1))
	if n.openMin && math.IsInf(n.Min, 1) || n.openMax && math.IsInf(n.Max, -1) {
		n.Kind = Nothing
	}
	return n
}

func bound(s, which string, inward float64) (x float64, open bool) {
	s, open = strings.CutPrefix(s, "(")
	x, err := strconv.ParseFloat(s, 64)
	if err != nil || math.IsNaN(x) {
		Fail("Bad %s range: %.64s", which, s)
	}
	if open {
		x = math.Nextafter(x, inward)
	}
	return x, open
}

var metersPerUnit = map[string]float64{"m": 1, "km": 1000, "mi": 1609.34, "ft": 0.3048}

func (p *parser) circle(name, lon, lat, radius, unit string) *Node {
	n, ok := p.fieldNode(Circle, name, schema.Geo), false
	if n.Lon, n.Lat, ok = ParsePoint(lon + "," + lat); !ok {
		Fail("Invalid GeoFilter lat/lon")
	}
	meters, ok := metersPerUnit[strings.ToLower(unit)]
	if !ok {
		Fail("Invalid GeoFilter unit")
	}
	if n.Radius = nonNegative("radius", radius) * meters; n.Radius == 0 {
		Fail("Invalid GeoFilter radius")
	}
	return n
}

func (p *parser) vectorField(name, blob string) int {
	i := p.field(name, schema.Vector)
	if i < 0 {
		Fail("Unknown field at offset %d near %.64s", p.at, name)
	}
	if want := p.q.def.Fields[i].Vector.Bytes(); len(blob) != want {
		Fail("Error parsing vector similarity query: query vector blob size (%d) does not match index's expected size (%d).", len(blob), want)
	}
	return i
}

func (p *parser) vectorRange(name, blob string, radius float64) *Node {
	n := p.node(VectorRange)
	n.Field, n.Text, n.Radius = p.vectorField(name, blob), blob, radius
	p.countCostly()
	return n
}

// knn reads "[KNN k @field $vector options]" and its attributes.
func (p *parser) knn() {
	if p.expect("["); !p.keyword("KNN") {
		p.syntaxError()
	}
	k := &KNN{K: integer("K", p.value(), 0)}
	field, as := p.fieldName(), ""
	k.Vector = p.param()
	k.Field = p.vectorField(field, k.Vector)
	set := func(name, value string) {
		switch name {
		case "as", "yield_distance_as":
			as = value
		case "ef_runtime":
			k.Effort = integer(name, value, 1)
		case "hybrid_policy":
			if k.Exact = strings.EqualFold(value, "ADHOC_BF"); !k.Exact && !strings.EqualFold(value, "BATCHES") {
				invalid(name, value)
			}
		case "batch_size", "shard_k_ratio", "epsilon": // hints for methods that Skein does not use
			nonNegative(name, value)
		default:
			Fail("Error parsing vector similarity parameters: Invalid option %.64s", name)
		}
	}
	for !p.accept("]") {
		set(strings.ToLower(p.value()), p.value())
	}
	p.attributes(set)
	p.yield(cmp.Or(as, "__"+field+"_score"), 0)
	p.q.KNN = k
}

// yield adds the name of a distance at a position.
func (p *parser) yield(name string, at int) {
	if p.q.def.Field(name) >= 0 {
		Fail("Property `%.64s` already exists in schema", name)
	}
	if slices.Contains(p.q.Distances, name) {
		Fail("Property `%.64s` specified more than once", name)
	}
	p.q.Distances = slices.Insert(p.q.Distances, at, name)
}

// AddRange restricts the query to a range of a NUMERIC field.
func (q *Query) AddRange(field, low, high string) error {
	return q.restrict(func(p *parser) *Node { return p.numericRange(field, low, high) })
}

// AddCircle restricts the query to a circle in a GEO field.
func (q *Query) AddCircle(field, lon, lat, radius, unit string) error {
	return q.restrict(func(p *parser) *Node { return p.circle(field, lon, lat, radius, unit) })
}

// AddVectorRange restricts the query to the vectors near blob. Their distance becomes the first of Distances.
func (q *Query) AddVectorRange(field, blob string, radius, epsilon float64, as string) error {
	return q.restrict(func(p *parser) *Node {
		n := p.vectorRange(field, blob, radius)
		n.Epsilon, n.Yield = epsilon, as
		p.yield(as, 0)
		return n
	})
}

// AddKNN makes the query, which has no KNN clause, the filter of one. It fills in k.Field.
func (q *Query) AddKNN(field string, k KNN, as string) error {
	return q.restrict(func(p *parser) *Node {
		k.Field, q.KNN = p.vectorField(field, k.Vector), &k
		p.yield(as, 0)
		return nil
	})
}

func (q *Query) restrict(clause func(*parser) *Node) (err error) {
	defer Catch(&err)
	if q.added++; q.added > MaxDepth {
		Fail("Query has more than %d filters", MaxDepth)
	}
	p := &parser{q: q}
	q.Root = p.join(And, q.Root, clause(p))
	return nil
}

func invalid(name, value string) { Fail("Invalid value (%.64s) for `%s`", value, name) }

func nonNegative(name, value string) float64 {
	x, err := strconv.ParseFloat(value, 64)
	if err != nil || !(x >= 0) {
		invalid(name, value)
	}
	return min(x, math.MaxFloat64)
}

func integer(name, value string, least int) int {
	n, err := strconv.Atoi(value)
	if err != nil || n < least {
		invalid(name, value)
	}
	return min(n, math.MaxInt32)
}

func boolean(name, value string) bool {
	b, err := strconv.ParseBool(value)
	if err != nil {
		invalid(name, value)
	}
	return b
}
