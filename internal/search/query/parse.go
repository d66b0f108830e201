package query

import (
	"cmp"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/search/text"
)

// The parser's methods return nil for a clause that consists of stop words.
type parser struct {
	scanner
	Options
	q                                *Query
	in                               []int // the TEXT fields of the clause being read
	depth, nodes, costly, paramBytes int
	deepest                          int
}

// Parse parses a query for an index.
func Parse(def *schema.Index, src string, o Options) (_ *Query, err error) {
	defer Catch(&err)
	if len(src) > MaxBytes {
		Fail("Query is longer than %d bytes", MaxBytes)
	}
	if o.Language = strings.ToLower(o.Language); o.Language != "" && !text.Supported(o.Language) {
		Fail("No such language")
	}
	q := &Query{def: def, language: cmp.Or(o.Language, def.Language)}
	p := parser{scanner: scanner{src: src}, Options: o, q: q}
	for _, name := range o.InFields {
		p.in = append(p.in, def.Field(name))
	}
	if p.peek() != 0 {
		q.Root = p.expression()
	}
	if q.Root == nil {
		q.Root = p.node(Nothing)
	}
	if p.Dialect > 1 && p.accept("=>") {
		p.knn()
	}
	if p.peek() != 0 {
		p.syntaxError()
	}
	if o.HasSlop || o.InOrder {
		p.applyProximity(q.Root)
	}
	if p.deepest > MaxDepth {
		q.Root.flatten(1)
	}
	return q, nil
}

// flatten turns ((a | b) | c) | d, as query builders write it, into one union, and likewise for intersections.
// It fails if the tree is still too deep.
func (n *Node) flatten(depth int) {
	if depth > MaxDepth {
		Fail("Query is nested more than %d levels deep", MaxDepth)
	}
	if n.associative() {
		n.Children = n.appendOperands(nil)
	}
	for _, c := range n.Children {
		c.flatten(depth + 1)
	}
}

// associative reports whether brackets among the node's children have no meaning.
func (n *Node) associative() bool {
	return (n.Kind == Or || n.Kind == And) && n.Field == AnyText && n.Slop < 0 && !n.InOrder
}

func (n *Node) appendOperands(operands []*Node) []*Node {
	for _, c := range n.Children {
		if c.Kind == n.Kind && c.Weight == 1 && c.associative() {
			operands = c.appendOperands(operands)
		} else {
			operands = append(operands, c)
		}
	}
	return operands
}

func (p *parser) applyProximity(n *Node) {
	if n.Kind == And {
		if n.InOrder = n.InOrder || p.InOrder; n.Slop < 0 && p.HasSlop {
			n.Slop = p.Slop
		}
	}
	for _, c := range n.Children {
		p.applyProximity(c)
	}
}

func (p *parser) node(kind Kind, children ...*Node) *Node {
	if p.nodes++; p.nodes > MaxNodes {
		Fail("Query has more than %d clauses", MaxNodes)
	}
	return &Node{Kind: kind, Children: children, Weight: 1, Field: AnyText, Slop: -1}
}

func (p *parser) countCostly() {
	if p.costly++; p.costly > MaxCostly {
		Fail("Query has more than %d prefixes, patterns, fuzzy terms and vector ranges", MaxCostly)
	}
}

// join combines the clauses that are not nil.
func (p *parser) join(kind Kind, clauses ...*Node) *Node {
	clauses = slices.DeleteFunc(clauses, func(n *Node) bool { return n == nil })
	switch {
	case len(clauses) == 0:
		return nil
	case len(clauses) == 1 && (kind == And || kind == Or):
		return clauses[0]
	}
	return p.node(kind, clauses...)
}

// peek skips to the next character that has a meaning and returns it, or 0 at the end.
func (p *parser) peek() byte {
	for ; p.at < len(p.src); p.at++ {
		if c := p.src[p.at]; isLetter(c) || strings.IndexByte(operators, c) >= 0 || p.sees("=>") || p.seesQuote() {
			return c
		}
	}
	return 0
}

func (p *parser) seesQuote() bool {
	return p.sees(`"`) || p.Dialect > 1 && p.sees("'") && (p.at == 0 || !isLetter(p.src[p.at-1])) && p.closingQuote(p.at) >= 0
}

// seesClause reports whether a clause begins here with a letter or one of the given characters.
func (p *parser) seesClause(starts string) bool {
	c := p.peek()
	return isLetter(c) || strings.IndexByte(starts, c) >= 0
}

const clauseStarts = `(@$%*-~"'`

// expression reads up to a closing parenthesis. In dialect 1 a union binds more tightly than an
// intersection; from dialect 2 on it is the other way round.
func (p *parser) expression() *Node {
	if p.Dialect > 1 {
		return p.union(func() *Node { return p.intersection(p.unary, clauseStarts) })
	}
	return p.intersection(p.tightUnion, clauseStarts)
}

func (p *parser) tightUnion() *Node { return p.union(p.unary) }

func (p *parser) union(operand func() *Node) *Node {
	clauses := []*Node{operand()}
	for p.peek() == '|' {
		p.at++
		clauses = append(clauses, operand())
	}
	return p.join(Or, clauses...)
}

func (p *parser) intersection(operand func() *Node, starts string) *Node {
	clauses := []*Node{operand()}
	for p.seesClause(starts) {
		clauses = append(clauses, operand())
	}
	if n := clauses[0]; n != nil && n.Kind == And && n.Weight == 1 && n.Slop < 0 && !n.InOrder {
		more := slices.DeleteFunc(clauses[1:], func(n *Node) bool { return n == nil })
		return p.node(And, append(n.Children, more...)...) // "(a b) c" is "a b c", also for the slop
	}
	return p.join(And, clauses...)
}

func (p *parser) unary() (n *Node) {
	p.depth++
	p.deepest = max(p.deepest, p.depth)
	if p.depth > MaxChain {
		Fail("Query is nested more than %d levels deep", MaxChain)
	}

	switch c := p.peek(); {
	case c == '-' && p.numberLength() == 0, c == '~':
		kind, reach := Not, "(@$%*"
		if p.at++; c == '~' {
			kind, reach = Optional, `(@$%*-"`
		}
		if p.Dialect > 1 {
			n = p.join(kind, p.unary())
		} else { // the operator also covers the clauses that follow
			n = p.join(kind, p.intersection(p.tightUnion, reach))
		}
	case c == '(':
		p.at++
		n = p.expression()
		p.expect(")")
	case c == '@':
		n = p.fieldClause()
	case p.seesQuote():
		n = p.phrase()
	case c == '%':
		n = p.fuzzy()
	case c == '*' && !isLetter(p.ahead(1)) && p.ahead(1) != '$':
		p.at++
		n = p.node(Everything)
	case p.Dialect > 1 && p.acceptCall("ismissing"):
		n = p.missing()
	case p.Dialect <= 1 && p.seesPlainWord():
		var words []*Node
		for p.seesPlainWord() {
			words = append(words, p.word())
		}
		n = p.join(And, words...)
	default:
		n = p.word()
	}
	p.attributes(func(name, value string) { p.setAttribute(cmp.Or(n, &Node{}), name, value) })
	p.depth--
	return n
}

func (p *parser) acceptCall(function string) bool {
	start := p.at
	if p.keyword(function) && p.accept("(") {
		return true
	}
	p.at = start
	return false
}

func (p *parser) seesPlainWord() bool {
	p.peek()
	s := p.scanner
	return s.letters() != "" && !s.sees("*")
}

// numberLength returns the length of the number that comes next, or 0. A number is one term, with its sign.
func (p *parser) numberLength() (n int) {
	if p.sees("-") {
		n++
	}
	if !isDigit(p.ahead(n)) {
		return 0
	}
	for isDigit(p.ahead(n)) {
		n++
	}
	if isLetter(p.ahead(n)) || p.at > 0 && isLetter(p.src[p.at-1]) {
		return 0
	}
	return n
}

// word reads a term, a prefix, a suffix, an infix or a wildcard pattern.
func (p *parser) word() *Node {
	if p.seesWildcard() {
		return p.wordNode(Wildcard, p.wildcard())
	}
	p.adjacent("-") // the sign of a number, which is a separator in documents
	before, isParam := p.adjacent("*"), p.sees("$")
	s := p.wordOrParam()
	if kind := affixKind(before, p.adjacent("*")); kind != Term {
		return p.wordNode(kind, s)
	}
	n := p.wordNode(Term, s)
	if !isParam && p.isStopWord(n.Text) {
		return nil
	}
	if !p.Verbatim && s != "" {
		p.expand(n)
	}
	return n
}

func affixKind(starBefore, starAfter bool) Kind {
	switch {
	case starBefore && starAfter:
		return Infix
	case starBefore:
		return Suffix
	case starAfter:
		return Prefix
	}
	return Term
}

func (p *parser) isStopWord(word string) bool {
	return !p.NoStopWords && text.Contains(text.StopWords(p.q.def), word)
}

func (p *parser) wordNode(kind Kind, s string) *Node {
	n := p.node(kind)
	if n.Text, n.In, n.word = text.Fold(s), p.in, true; kind != Term {
		p.countCostly()
	}
	return n
}

// anyText reports whether one of the TEXT fields that n looks at has a property.
func (p *parser) anyText(n *Node, has func(*schema.Field) bool) bool {
	for i := range p.q.def.Fields {
		if f := &p.q.def.Fields[i]; f.Type == schema.Text && has(f) && n.Covers(i) {
			return true
		}
	}
	return false
}

// expand adds a term's synonyms and stem.
func (p *parser) expand(n *Node) {
	n.Variants = text.Synonyms(p.q.def, n.Text)
	p.nodes += len(n.Variants)
	if !p.anyText(n, func(f *schema.Field) bool { return !f.NoStem }) {
		return
	}
	if n.Stem = text.Stem(p.q.language, n.Text); n.Stem != n.Text && !slices.Contains(n.Variants, n.Stem) {
		n.Variants = append(n.Variants, n.Stem)
	}
}

func (p *parser) wordOrParam() string {
	if p.sees("$") {
		return p.textParam()
	}
	s := p.letters()
	if s == "" {
		p.syntaxError()
	}
	return s
}

func (p *parser) param() string {
	if p.Dialect <= 1 {
		p.syntaxError()
	}
	p.expect("$")
	name := p.letters()
	value, ok := p.Params[name]
	if !ok {
		Fail("No such parameter `%.64s`", name)
	}
	return value
}

func (p *parser) textParam() string {
	value := p.param()
	if p.paramBytes += len(value); len(p.src)+p.paramBytes > MaxBytes {
		Fail("Query is longer than %d bytes with its parameters", MaxBytes)
	}
	return value
}

func (p *parser) seesWildcard() bool {
	return p.Dialect > 1 && p.sees("w'") && p.closingQuote(p.at+1) >= 0
}

func (p *parser) wildcard() string {
	p.at++
	if p.sees("'$") {
		p.at++
		s := p.textParam()
		p.expect("'")
		return shortPattern(s)
	}
	return shortPattern(p.quoted())
}

func shortPattern(s string) string {
	if len(s) > MaxPatternBytes {
		Fail("Wildcard pattern or fuzzy term is longer than %d bytes", MaxPatternBytes)
	}
	return s
}

func (p *parser) fuzzy() *Node {
	edits := 0
	for edits < 3 && p.accept("%") {
		edits++
	}
	n := p.wordNode(Fuzzy, shortPattern(p.wordOrParam()))
	for n.Edits < edits {
		p.expect("%")
		n.Edits++
	}
	return n
}

const needsIndexEmpty = "Use `INDEXEMPTY` in field creation in order to index and query for empty strings"

func (p *parser) phrase() *Node {
	content := []byte(p.quoted())
	if len(content) == 0 {
		n := p.wordNode(Term, "")
		if n.In != nil && !p.anyText(n, func(f *schema.Field) bool { return f.IndexEmpty }) {
			Fail(needsIndexEmpty)
		}
		return n
	}
	var words []*Node
	for start, end := text.NextWord(content, 0); start < end; start, end = text.NextWord(content, end) {
		if word := string(text.AppendWord(nil, content[start:end])); word != "" && !p.isStopWord(word) {
			words = append(words, p.wordNode(Term, word))
		}
	}
	n := p.join(And, words...)
	if len(words) > 1 {
		n.Slop, n.InOrder = 0, true
	}
	return n
}

// attributes reads any number of "=>{$name: value; ...}", and passes the names in lower case.
func (p *parser) attributes(set func(name, value string)) {
	for {
		if start := p.at; !p.accept("=>") || !p.accept("{") {
			p.at = start
			return
		}
		for p.accept("$") {
			name := strings.ToLower(p.letters())
			p.expect(":")
			if set(name, p.value()); !p.accept(";") {
				break
			}
		}
		p.expect("}")
	}
}

func (p *parser) setAttribute(n *Node, name, value string) {
	switch {
	case name == "weight":
		n.Weight = nonNegative(name, value)
	case name == "slop":
		n.Slop = integer(name, value, -1)
	case name == "inorder":
		n.InOrder = boolean(name, value)
	case name == "phonetic":
		if boolean(name, value) {
			Fail("PHONETIC matching is not supported")
		}
	case name == "epsilon" && n.Kind == VectorRange:
		n.Epsilon = nonNegative(name, value)
	case name == "yield_distance_as" && n.Kind == VectorRange && n.Yield == "":
		n.Yield = value
		p.yield(value, len(p.q.Distances))
	default:
		Fail("Invalid attribute %.64s", name)
	}
}
