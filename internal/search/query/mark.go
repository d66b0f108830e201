package query

import (
	"cmp"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/search/text"
)

// Markup has the options of HIGHLIGHT and SUMMARIZE.
type Markup struct {
	Open, Close string // go around each matching word
	Summarize   bool
	Frags, Len  int    // the number of fragments, and the words of context in each
	Separator   string // follows each fragment
	// Work, if set, is told about how many bytes each step reads. It may end Mark with Fail.
	Work func(bytes int)
}

type span struct {
	start, end int
	matches    bool
}

// A fragment is a run of words, from one match to another.
type fragment struct{ first, last, matches int }

// Mark highlights or summarizes the value of a field. Values of other than TEXT fields stay as they are.
func (q *Query) Mark(field int, value string, m Markup) string {
	if field < 0 || q.def.Fields[field].Type != schema.Text {
		return value
	}
	if m.Work == nil {
		m.Work = func(int) {}
	}
	words := q.split(field, []byte(value), m.Work)
	if !m.Summarize || len(words) == 0 {
		return m.highlight(value, 0, len(value), words)
	}
	m.Len, m.Frags = min(max(m.Len, 1), len(value)), min(max(m.Frags, 1), len(words))
	fragments := m.bestFragments(words)
	if len(fragments) == 0 {
		if n := m.Len * m.Frags; n < len(words) {
			return value[:words[n-1].end]
		}
		return value
	}
	var out strings.Builder
	shown := 0
	for i, f := range fragments {
		context, limit := (m.Len-(f.last-f.first)+1)/2, len(words)
		if i+1 < len(fragments) {
			limit = fragments[i+1].first
		}
		from := max(f.first-context, shown)
		shown = min(f.last+1+context, limit)
		part := m.highlight(value, words[from].start, words[shown-1].end, words[from:shown])
		out.WriteString(strings.Join(strings.Fields(part), " "))
		out.WriteString(m.Separator)
	}
	return out.String()
}

// split finds the words of a value, and which of them the query looks for.
func (q *Query) split(field int, value []byte, work func(int)) (words []span) {
	exact, stems := map[string]bool{}, map[string]bool{}
	var patterns []func([]byte) bool
	for _, n := range q.Words() {
		switch work(len(n.Text) + len(n.Variants)); {
		case !n.Covers(field):
		case n.Kind == Term:
			exact[n.Text], stems[n.Stem] = true, n.Stem != "" && !q.def.Fields[field].NoStem
			for _, v := range n.Variants {
				exact[v] = true
			}
		default:
			_, test := n.Pattern()
			patterns = append(patterns, test)
		}
	}
	var word []byte
	for start, end := text.NextWord(value, 0); start < end; start, end = text.NextWord(value, end) {
		word = text.AppendWord(word[:0], value[start:end])
		work(len(word))
		matches := exact[string(word)] || stems[text.IndexedStem(q.language, word)]
		for i := 0; i < len(patterns) && !matches; i++ {
			work(len(word))
			matches = patterns[i](word)
		}
		words = append(words, span{start, end, matches && !text.Contains(text.StopWords(q.def), string(word))})
	}
	return words
}

// bestFragments returns those with the most matches, in the order of the text.
func (m *Markup) bestFragments(words []span) (all []fragment) {
	for i, w := range words {
		if !w.matches {
			continue
		}
		if len(all) == 0 || i-all[len(all)-1].first > m.Len {
			all = append(all, fragment{first: i})
		}
		f := &all[len(all)-1]
		f.last, f.matches = i, f.matches+1
	}
	slices.SortStableFunc(all, func(a, b fragment) int { return cmp.Compare(b.matches, a.matches) })
	all = all[:min(len(all), m.Frags)]
	slices.SortFunc(all, func(a, b fragment) int { return cmp.Compare(a.first, b.first) })
	return all
}

func (m *Markup) highlight(value string, from, to int, words []span) string {
	var out strings.Builder
	for _, w := range words {
		if w.matches {
			m.Work(len(m.Open) + len(m.Close))
			out.WriteString(value[from:w.start] + m.Open + value[w.start:w.end] + m.Close)
			from = w.end
		}
	}
	return out.String() + value[from:to]
}
