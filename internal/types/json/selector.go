package json

import (
	"errors"

	"github.com/skeindb/skein/internal/data/store"
)

// A Selector reads values out of stored documents for other packages. The zero value is ready for use by one goroutine.
type Selector struct {
	paths pathParser
	eval  evaluator
	d     doc
}

// selectorBudget is the most working memory that a Selector takes for one path.
const selectorBudget = 64 << 20

var errSelector = errors.New("the JSONPath takes too much work or memory")

// ValidPath reports whether Select understands a path.
func ValidPath(path string) bool {
	_, fault := new(pathParser).parse([]byte(path))
	return fault == ""
}

// Select appends the compact text of each value that a path selects in the document that o is on. The texts are valid
// while the key stays locked and unchanged. An invalid path selects nothing.
func (s *Selector) Select(dst [][]byte, o *store.Obj, path []byte) ([][]byte, error) {
	p, fault := s.paths.parse(path)
	if fault != "" {
		return dst, nil
	}
	s.d, s.eval.budget, s.eval.valueBytes, s.eval.held = openDoc(o), selectorBudget, readValueBytes, 0
	found, ok := s.eval.find(&s.d, p.steps)
	if !ok {
		return dst, errSelector
	}
	left := s.d.size + selectorBudget
	for _, n := range found {
		text := s.d.value(n)
		if left -= len(text); left < 0 {
			return dst, errSelector
		}
		dst = append(dst, text)
	}
	return dst, nil
}

// AppendElements appends the texts of the elements of an array that Select has returned.
func AppendElements(dst [][]byte, array []byte) [][]byte {
	d := flatDoc(array)
	for n := range d.children(node{}) {
		dst = append(dst, d.value(n))
	}
	return dst
}

// Unquote returns the content of a string that Select has returned.
func Unquote(text []byte) []byte { return unquote(text) }
