package index

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
)

// eachTerm visits the terms that a clause stands for. visit must not pause. If a term is removed later and
// its number used again, it then has only documents that the query cannot see.
func (r *reader) eachTerm(n *query.Node, visit func(id uint32)) {
	space := wordSpace
	if n.Field != query.AnyText {
		space = tagSpace + n.Field
	}
	find := func(space int, s string) {
		name := termName(make([]byte, 0, 64), space, s)
		if id := r.findTerm(name, ds.Hash(name)); id != 0 {
			visit(id)
		}
	}
	switch n.Kind {
	case query.Missing:
		find(missingSpace, r.fields[n.Field].Name)
		return
	case query.Term:
		if find(space, n.Text); n.Stem != "" {
			find(stemSpace, n.Stem)
		}
		for _, v := range n.Variants {
			find(space, v)
		}
		return
	case query.Prefix, query.Suffix, query.Infix:
		if len(n.Text) < cmp.Or(r.MinPrefix, 2) {
			return
		}
	}
	prefix, test := n.Pattern()
	found, limit := 0, cmp.Or(r.MaxExpansions, 200)
	r.walkTerms(termName(nil, space, prefix), func(id uint32, s []byte) int {
		ok, hopeless := test(s)
		if ok && (len(s) > 0 || n.Kind != query.Fuzzy) {
			if r.docsWith(id) > 0 {
				found++
			}
			if found > limit {
				query.Fail("Max prefix expansions limit was reached: `%.64s` matches more than %d terms (search-max-prefix-expansions)", n.Text, limit)
			}
			visit(id)
		}
		return hopeless
	})
}

func (r *reader) docsWith(id uint32) int {
	t := r.terms.At(id)
	return t.postings.Len() - int(t.removed)
}

// walkTerms visits the terms whose names have a prefix, in order. If visit returns n > 0, the terms that
// share the first n bytes of s are skipped; those bytes end in a valid character. visit must not pause.
func (r *reader) walkTerms(prefix []byte, visit func(id uint32, s []byte) (n int)) {
	from := slices.Clone(prefix)
	for {
		run := r.termOrder.From(&r.arena, r.termsBefore(from))
		if len(run) == 0 {
			return
		}
		for len(run) > 0 && r.work < workBetweenChecks {
			name := r.name(run[0].id)
			if !bytes.HasPrefix(name, prefix) {
				return
			}
			r.work += 4 + len(name)/4
			n := visit(run[0].id, name[spaceBytes:])
			if run = run[1:]; n == 0 {
				from = append(append(from[:0], name...), 0)
				continue
			}
			from = append(from[:0], name[:spaceBytes+n]...)
			from[len(from)-1]++
			for h := head(from); len(run) > 0 && run[0].head < h; {
				run = run[1:]
			}
		}
		r.spend(8)
	}
}

func (r *reader) compileTerms(n *query.Node, weight float64) matcher {
	var fields uint16
	for _, i := range n.In {
		if i >= 0 {
			fields |= r.fields[i].bit
		}
	}
	var terms []matcher
	r.eachTerm(n, func(id uint32) {
		m := &termMatcher{r: r, node: n, id: id, term: r.terms.At(id), fields: fields, weight: weight, from: noDoc}
		if m.scored = n.IsWord() && r.scorer != NoScore; m.scored {
			m.weight *= r.idf(id)
		}
		terms = append(terms, m)
		r.hold(256)
	})
	r.clauses += len(terms)
	return r.anyOf(terms)
}

// A termMatcher reads the postings of one term.
type termMatcher struct {
	r      *reader
	node   *query.Node
	term   *term
	id     uint32
	fields uint16 // if node.In is not nil
	scored bool
	weight float64

	rest   []posting // begins with the first posting that is not before from; empty if there is none
	from   uint32
	pauses int // of the reader, when rest was read
}

func (m *termMatcher) estimate() int { return m.term.postings.Len() }

func (m *termMatcher) next(from uint32) uint32 {
	rest := m.rest
	switch {
	case from < m.from || m.pauses != m.r.pauses || len(rest) > 0 && rest[len(rest)-1].doc < from:
		rest, m.pauses = m.term.postings.From(&m.r.arena, postingsBefore(from)), m.r.pauses
	case len(rest) > 0:
		for len(rest) > 16 && rest[16].doc <= from {
			rest = rest[16:]
		}
		for rest[0].doc < from {
			rest = rest[1:]
		}
	}
	if m.rest, m.from = rest, from; len(rest) == 0 {
		return noDoc
	}
	return rest[0].doc
}

func (m *termMatcher) match(id uint32, d *document) (float64, bool) {
	if m.next(id) != id {
		return 0, false
	}
	p := m.rest[0]
	if in := p.fields & m.fields; m.node.In != nil && (in == 0 || in == sharedBit && len(m.positions(nil, id, d)) == 0) {
		return 0, false
	}
	if !m.scored {
		return m.weight, true
	}
	return m.weight * m.r.termScore(float64(p.freq), d), true
}

// A termUnion is a union of many terms. Its cost for a document does not grow with their number.
type termUnion struct {
	*union
	r          *reader
	filter     [64]uint64       // a bit for each term, by the low bits of its number
	byTerm     map[uint32][]int // positions in children
	present    []int
	candidates docSet
}

func (r *reader) newTermUnion(u *union) *termUnion {
	m := &termUnion{union: u, r: r, byTerm: make(map[uint32][]int, len(u.children))}
	for i, c := range u.children {
		id := c.(*termMatcher).id
		m.byTerm[id] = append(m.byTerm[id], i)
		m.filter[id/64%64] |= 1 << (id % 64)
	}
	r.clauses -= len(u.children) - manyTerms
	return m
}

func (m *termUnion) next(from uint32) uint32 {
	if !m.candidates.ready {
		for _, c := range m.children {
			for id := c.next(1); id != noDoc; id = c.next(id + 1) {
				m.candidates.add(m.r, id)
				m.r.spend(1)
			}
		}
		m.candidates.finish(m.r)
	}
	return m.candidates.next(from)
}

func (m *termUnion) match(id uint32, d *document) (total float64, found bool) {
	if int(d.size) > 32*len(m.children) { // reading the record would take longer
		m.r.work += len(m.children)
		return m.union.match(id, d)
	}
	m.present = m.present[:0]
	m.r.work += int(d.size / 32)
	m.r.eachTokens(m.r.record(d), func(tokens []token) {
		for _, t := range tokens {
			if id := t.term(); m.filter[id/64%64]&(1<<(id%64)) != 0 {
				m.present = append(m.present, m.byTerm[id]...)
			}
		}
	})
	slices.Sort(m.present)
	for _, i := range slices.Compact(m.present) {
		if score, ok := m.children[i].match(id, d); ok {
			total, found = m.combine(total, score), true
		}
	}
	return total, found
}

// TagValues returns the distinct tags that the visible documents have in a field, in order.
func (x *Index) TagValues(field int, s Scope) (tags []string, err error) {
	if x.fields[field].Type != schema.Tag {
		return nil, query.Error("Not a tag field")
	}
	err = x.read(s, func(r *reader) {
		var ids []uint32
		r.walkTerms(termName(nil, tagSpace+field, ""), func(id uint32, _ []byte) int {
			ids = append(ids, id)
			return 0
		})
		anyField := &query.Node{}
		for _, id := range ids {
			r.spend(16)
			r.each(&termMatcher{r: r, node: anyField, term: r.terms.At(id), from: noDoc}, func(uint32, *document, float64) bool {
				tags = append(tags, string(r.name(id)[spaceBytes:]))
				return false
			})
		}
	})
	return tags, err
}
