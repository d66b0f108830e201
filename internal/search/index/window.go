package index

import (
	"math/bits"
	"sync"

	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/lexicon"
)

const windowDocs = 8192

// A window adds up the scores of a range of documents, one term after the other. For a query that is only
// a union of terms, this is much cheaper than merging their postings document by document.
type window struct {
	present  [windowDocs / 64]uint64
	scores   [windowDocs]float64 // of those that are present
	postings []lexicon.Posting
	lines    []uintptr
}

var windows = sync.Pool{New: func() any { return new(window) }}

// eachOfTerms is each for a union of terms.
func (r *reader) eachOfTerms(terms []*termMatcher, visit func(uint32, *document, float64) bool) {
	w := windows.Get().(*window)
	defer windows.Put(w)
	for start, next := uint32(1), uint32(noDoc); start <= r.lastDoc; start, next = next, noDoc {
		clear(w.present[:])
		for _, m := range terms {
			next = min(next, w.add(m, start))
		}
		for i := range w.present {
			for word := w.present[i]; word != 0; word &= word - 1 {
				at := uint32(64*i + bits.TrailingZeros64(word))
				if d := r.docs.At(start + at); r.allowed(d) && !visit(start+at, d, w.scores[at]) {
					return
				}
				r.spend(1)
			}
		}
	}
}

// add adds the scores of a term to the window at start, and returns the term's first document after it.
func (w *window) add(m *termMatcher, start uint32) (next uint32) {
	r, postings, lines, end := m.r, w.postings[:0], w.lines[:0], start+windowDocs
	if next = m.next(start); next >= end {
		r.spend(1)
		return next
	}
	for done := false; !done; {
		if postings, done = m.cursor.AppendBefore(postings, end); !done {
			m.seek(postings[len(postings)-1].Doc + 1)
		}
	}
	m.from, next = end, m.cursor.Doc
	if len(postings) > 1 && len(postings) < windowDocs/8 { // the processor follows a dense list by itself
		for _, p := range postings {
			lines = r.docs.AppendLines(lines, p.Doc)
		}
		mem.Prefetch(lines)
	}
	for _, p := range postings {
		d, at := r.docs.At(p.Doc), p.Doc-start
		if !r.exists(d) {
			continue
		}
		score, ok := m.score(p, d)
		if word, bit := &w.present[at/64], uint64(1)<<(at%64); ok && *word&bit != 0 {
			w.scores[at] += score
		} else if ok {
			w.scores[at], *word = score, *word|bit
		}
	}
	w.postings, w.lines = postings, lines
	r.spend(1 + len(postings))
	return next
}
