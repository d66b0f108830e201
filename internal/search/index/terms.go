package index

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/lexicon"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/search/text"
)

// expand appends the terms that a clause stands for. If a term is removed later and
// its number used again, it then has only documents that the query cannot see.
func (r *reader) expand(n *query.Node, terms []uint32) []uint32 {
	space := wordSpace
	if n.Field != query.AnyText {
		space = tagSpace + n.Field
	}
	find := func(space int, s string) {
		name := termName(make([]byte, 0, 64), space, s)
		if id := r.terms.Find(name, ds.Hash(name)); id != 0 {
			terms = append(terms, id)
		}
	}
	switch n.Kind {
	case query.Missing:
		find(missingSpace, r.fields[n.Field].Name)
		return terms
	case query.Term:
		if find(space, n.Text); n.Stem != "" {
			find(stemSpace, n.Stem)
		}
		for _, v := range n.Variants {
			find(space, v)
		}
		return terms
	case query.Prefix, query.Suffix, query.Infix:
		if len(n.Text) < cmp.Or(r.MinPrefix, 2) {
			return terms
		}
	}
	prefix, test := n.Pattern()
	var fuzzy *text.Fuzzy
	if n.Kind == query.Fuzzy {
		fuzzy = text.NewFuzzy(n.Text, n.Edits)
		test = fuzzy.Match
	}
	found, limit := 0, cmp.Or(r.MaxExpansions, 200)
	r.walkTerms(termName(nil, space, prefix), func(e *lexicon.Entry) []byte {
		// The head often settles the matter, which saves fetching the name.
		if fuzzy != nil {
			if skipTo := fuzzy.Skip(e.Head[spaceBytes:]); skipTo != nil {
				return skipTo
			}
		}
		s := r.terms.Name(e.ID)[spaceBytes:]
		r.work += len(s) / 4
		if test(s) && (len(s) > 0 || n.Kind != query.Fuzzy) {
			if terms = append(terms, e.ID); r.docsWith(e.ID) > 0 {
				found++
			}
		}
		if found > limit {
			query.Fail("Max prefix expansions limit was reached: `%.64s` matches more than %d terms (search-max-prefix-expansions)", n.Text, limit)
		}
		return nil
	})
	return terms
}

// walkTerms visits the terms whose names have a prefix, in order. visit may return a later term to go on
// from, without its namespace and no longer than a head. It must not pause.
func (r *reader) walkTerms(prefix []byte, visit func(*lexicon.Entry) (skipTo []byte)) {
	from := slices.Clone(prefix)
	for run := r.terms.From(from); len(run) > 0; {
		e := &run[0]
		if !bytes.HasPrefix(e.Head[:], prefix) && (len(prefix) <= len(e.Head) || !bytes.HasPrefix(r.terms.Name(e.ID), prefix)) {
			return
		}
		skipTo := visit(e)
		if run = run[1:]; skipTo != nil {
			from = append(from[:spaceBytes], skipTo...)
			run = skipHeads(run, lexicon.Head(from))
		}
		if r.work += 4; len(run) == 0 || r.work >= workBetweenChecks {
			if skipTo == nil {
				from = append(append(from[:0], r.terms.Name(e.ID)...), 0)
			}
			r.spend(8)
			run = r.terms.From(from)
		}
	}
}

func skipHeads(run []lexicon.Entry, below uint64) []lexicon.Entry {
	for _, step := range [...]int{len(run), 16, 1} {
		for len(run) >= max(step, 1) && lexicon.Head(run[step-1].Head[:]) < below {
			run = run[step:]
		}
	}
	return run
}

func (r *reader) compileTerms(n *query.Node, weight float64) matcher {
	var fields uint16
	for _, i := range n.In {
		if i >= 0 {
			fields |= r.fields[i].bit
		}
	}
	ids := r.expand(n, make([]uint32, 0, 4))
	r.hold(256 * len(ids))
	r.clauses += len(ids)
	matchers, children := make([]termMatcher, len(ids)), make([]matcher, len(ids))
	for i, id := range ids {
		m, name := &matchers[i], r.terms.Name(id)
		*m = termMatcher{r: r, node: n, id: id, fields: fields, weight: weight, from: noDoc, isStem: name != nil && spaceOf(name) == stemSpace}
		if m.scored = n.IsWord() && r.scorer != NoScore; m.scored {
			m.weight *= r.idf(id)
		}
		children[i] = m
	}
	return r.anyOf(children)
}

// A termMatcher reads the postings of one term.
type termMatcher struct {
	r              *reader
	node           *query.Node
	id             uint32
	fields         uint16 // if node.In is not nil
	scored, isStem bool
	weight         float64

	cursor lexicon.Cursor // at the first posting that is not before from
	pauses int            // of the reader, when the cursor was made
	from   uint32
}

func (m *termMatcher) estimate() int { return m.r.terms.Docs(m.id) }

func (m *termMatcher) next(from uint32) uint32 {
	if from < m.from || m.pauses != m.r.pauses || !m.cursor.Advance(from) {
		m.seek(from)
	}
	m.from = from
	return m.cursor.Doc
}

// rareTerm is the number of documents up to which those of a term are prefetched all at once.
const rareTerm = 32

func (m *termMatcher) seek(from uint32) {
	m.cursor, m.pauses = m.r.terms.Seek(m.id, from), m.r.pauses
	if m.r.work += 16; m.estimate() > rareTerm {
		return
	}
	lines := m.r.lines[:0]
	for c, more := m.cursor, true; more && c.Doc != noDoc; more = c.Advance(c.Doc + 1) {
		lines = m.r.docs.AppendLines(lines, c.Doc)
	}
	mem.Prefetch(lines)
	m.r.lines = lines
}

func (m *termMatcher) match(id uint32, d *document) (float64, bool) {
	if id != m.cursor.Doc {
		if id < m.from && m.from != noDoc && m.node.Field != query.AnyText && m.node.Kind != query.Missing {
			return m.weight, m.hasTag(d) // going back in the postings would take longer
		}
		if m.next(id) != id {
			return 0, false
		}
	}
	return m.score(m.cursor.Posting, d)
}

// score is match for a document that has the term.
func (m *termMatcher) score(p lexicon.Posting, d *document) (float64, bool) {
	if in := p.Fields & m.fields; m.node.In != nil && (in == 0 || in == sharedBit && len(m.positions(nil, p.Doc, d)) == 0) {
		return 0, false
	}
	if !m.scored {
		return m.weight, true
	}
	return m.weight * m.r.termScore(float64(p.Freq), d), true
}

func (m *termMatcher) hasTag(d *document) bool {
	tokens, tag := m.r.record(d).values(m.node.Field), uint32(0)
	for i := 0; i < len(tokens) && tag != m.id; m.r.work++ {
		tag, _, i = m.r.readToken(tokens, i, false)
	}
	return tag == m.id
}

// A termUnion merges the postings of terms with a heap.
type termUnion struct {
	*union
	heap []uint64 // for each term: its next document << 32 | its position in terms
	at   []uint32 // a buffer
	from uint32   // the heap has no earlier documents
}

func (m *termUnion) next(from uint32) uint32 {
	if from < m.from {
		m.heap = slices.Grow(m.heap[:0], len(m.terms))
		for i, t := range m.terms {
			m.heap = append(m.heap, uint64(t.next(from))<<32|uint64(i))
			t.r.spend(1)
		}
		slices.Sort(m.heap)
	}
	for m.from = from; uint32(m.heap[0]>>32) < from; {
		m.advanceTop(from)
	}
	return uint32(m.heap[0] >> 32)
}

func (m *termUnion) advanceTop(from uint32) {
	h, i, position := m.heap, 0, uint32(m.heap[0])
	top := uint64(m.terms[position].next(from))<<32 | uint64(position)
	for child := 1; child < len(h); child = 2*i + 1 {
		if child+1 < len(h) && h[child+1] < h[child] {
			child++
		}
		if top < h[child] {
			break
		}
		h[i], i = h[child], child
	}
	h[i] = top
}

func (m *termUnion) match(id uint32, d *document) (total float64, found bool) {
	if id < m.from && m.heap != nil {
		m.terms[0].r.work += len(m.terms)
		return m.union.match(id, d)
	}
	if m.next(id) != id {
		return 0, false
	}
	at := m.appendAt(m.at[:0], id, 0)
	if m.at = at; len(at) > 1 {
		slices.Sort(at)
	}
	for _, position := range at {
		if score, ok := m.terms[position].match(id, d); ok {
			total, found = m.combine(total, score), true
		}
	}
	return total, found
}

// appendAt appends the terms that are at a document, from the part of the heap whose top, i, is one of them.
func (m *termUnion) appendAt(positions []uint32, id uint32, i int) []uint32 {
	positions = append(positions, uint32(m.heap[i]))
	for child := 2*i + 1; child < min(2*i+3, len(m.heap)); child++ {
		if uint32(m.heap[child]>>32) == id {
			positions = m.appendAt(positions, id, child)
		}
	}
	return positions
}

// TagValues returns the distinct tags that the visible documents have in a field, in order.
func (x *Index) TagValues(field int, s Scope) (tags []string, err error) {
	if x.fields[field].Type != schema.Tag {
		return nil, query.Error("Not a tag field")
	}
	err = x.read(s, func(r *reader) {
		var ids []uint32
		r.walkTerms(termName(nil, tagSpace+field, ""), func(e *lexicon.Entry) []byte {
			ids = append(ids, e.ID)
			return nil
		})
		anyField := &query.Node{}
		for _, id := range ids {
			r.spend(16)
			r.each(&termMatcher{r: r, node: anyField, id: id, from: noDoc}, func(uint32, *document, float64) bool {
				tags = append(tags, string(r.terms.Name(id)[spaceBytes:]))
				return false
			})
		}
	})
	return tags, err
}
