package index

import (
	"math"
	"slices"

	"github.com/skeindb/skein/internal/search/schema"
)

// A located matcher can tell where in a document its words are. Positions count the indexed words of all
// TEXT fields, in the order of the definition.
type located interface {
	// positions appends those of a document that matches, in any order.
	positions(dst []int, id uint32, d *document) []int
}

// valueGap is the distance between the values of a field that has several: MULTI_TEXT_SLOP of RediSearch.
const valueGap = 100

func (m *termMatcher) positions(dst []int, _ uint32, d *document) []int {
	if !m.node.IsWord() {
		return dst
	}
	at := 0
	for section, r := 0, m.r.record(d); len(r) > 0; section++ {
		var tokens []byte
		field := section/2 - 1
		if tokens, r = r.cut(); field < 0 || section != valueSection(field) || m.r.fields[field].Type != schema.Text {
			continue
		}
		for i, covered := 0, m.node.Covers(field); i < len(tokens); at++ {
			var word, stem uint32
			if word, stem, i = m.r.readToken(tokens, i, m.isStem); word == 0 {
				at += valueGap - 2
			} else if covered && (word == m.id || stem == m.id) {
				dst = append(dst, at)
			}
		}
	}
	m.r.spend(int(d.size / 4))
	return dst
}

func (m *union) positions(dst []int, id uint32, d *document) []int {
	for _, c := range m.children {
		if _, ok := c.match(id, d); ok {
			dst = appendPositions(dst, c, id, d)
		}
	}
	return dst
}

func (m *intersection) positions(dst []int, id uint32, d *document) []int {
	for _, c := range m.children {
		dst = appendPositions(dst, c, id, d)
	}
	return dst
}

func appendPositions(dst []int, m matcher, id uint32, d *document) []int {
	if l, ok := m.(located); ok {
		return l.positions(dst, id, d)
	}
	return dst
}

// proximity is the memory that an intersection needs to compare positions.
type proximity struct {
	all   []int
	lists [][]int

	// The last verdict of nearEnough. Without it, nested clauses would take exponential time.
	tested uint32
	near   bool
}

// locate returns the sorted positions of each child that has some.
func (m *intersection) locate(id uint32, d *document) [][]int {
	m.all, m.lists = m.all[:0], m.lists[:0]
	for _, c := range m.children {
		start, room := len(m.all), cap(m.all)
		if m.all = appendPositions(m.all, c, id, d); len(m.all) > start {
			m.r.hold(8 * (cap(m.all) - room))
			slices.Sort(m.all[start:])
			m.lists = append(m.lists, m.all[start:])
		}
	}
	return m.lists
}

// nearEnough reports whether the children occur within the slop, and in order if that is asked for.
func (m *intersection) nearEnough(id uint32, d *document) bool {
	if m.tested != id {
		lists := m.locate(id, d)
		width := m.node.Slop + len(lists) - 1
		if m.node.Slop < 0 {
			width = math.MaxInt
		}
		m.tested = id
		m.near = len(lists) < 2 || m.node.InOrder && m.inOrder(lists, width) || !m.node.InOrder && m.inAnyOrder(lists, width)
	}
	return m.near
}

func (m *intersection) inOrder(lists [][]int, width int) bool {
	for _, first := range lists[0] {
		at := first
		for i := 1; i < len(lists); i++ {
			for len(lists[i]) > 0 && lists[i][0] <= at {
				lists[i] = lists[i][1:]
			}
			if len(lists[i]) == 0 {
				return false
			}
			at = lists[i][0]
		}
		if at-first <= width {
			return true
		}
		m.r.spend(len(lists))
	}
	return false
}

func (m *intersection) inAnyOrder(lists [][]int, width int) bool {
	for {
		lowest, last := 0, 0
		for i, l := range lists {
			if last = max(last, l[0]); l[0] < lists[lowest][0] {
				lowest = i
			}
		}
		if last-lists[lowest][0] <= width {
			return true
		}
		if lists[lowest] = lists[lowest][1:]; len(lists[lowest]) == 0 {
			return false
		}
		m.r.spend(len(lists))
	}
}

// spread is the penalty of the older scorers for words that lie apart: the root of the sum of the squared
// distances between consecutive clauses, rounded down.
func (m *intersection) spread(id uint32, d *document) float64 {
	lists, sum := m.locate(id, d), 0.0
	for i := 1; i < len(lists); i++ {
		least := math.MaxInt
		for a, b := lists[i-1], lists[i]; len(a) > 0; a = a[1:] {
			if a[0] > b[0] {
				a, b = b, a
			}
			least = min(least, b[0]-a[0])
		}
		sum += float64(float64(least) * float64(least))
	}
	return max(1, math.Floor(math.Sqrt(sum)))
}
