// Package query is the query language of FT.SEARCH, in dialects 1 and 2. Parse checks a query against an
// index's definition, fills in its parameters and returns a tree, which package index evaluates.
//
// Read query.go (the tree), parse.go (operators and words), fields.go (the clauses of the other field
// types), scan.go, explain.go and mark.go (highlights and summaries).
package query

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/search/text"
)

// Limits on a query.
const (
	MaxBytes        = 1 << 20 // with the parameters that it uses, other than vectors
	MaxDepth        = 128
	MaxChain        = 1 << 13 // the depth of brackets that only continue a union or an intersection
	MaxNodes        = 1 << 15
	MaxCostly       = 256 // vector ranges, and clauses that stand for many words
	MaxPatternBytes = 256 // of a wildcard pattern or a fuzzy term
)

// Options are the arguments of a command that affect the meaning of its query.
type Options struct {
	Dialect                        int
	Params                         map[string]string
	Verbatim, NoStopWords, InOrder bool
	HasSlop                        bool
	Slop                           int
	Language                       string // the index's, if empty
	InFields                       []string
}

// A Query is a parsed query. Once it is no longer added to, any number of goroutines may use it.
type Query struct {
	Root      *Node
	KNN       *KNN     // if not nil, Root is its filter
	Distances []string // the names of the distances that the query yields; that of KNN comes first

	def      *schema.Index
	language string
	added    int // filters, after parsing
}

// KNN asks for the K documents that are nearest to a vector.
type KNN struct {
	Field  int
	Vector string
	K      int
	Effort int  // EF_RUNTIME, or 0 for the field's
	Exact  bool // HYBRID_POLICY ADHOC_BF
}

// Kind is the kind of a Node.
type Kind uint8

// The kinds of nodes. Those from Term to Fuzzy look for words, or for tags if Node.Field is not AnyText.
const (
	Nothing Kind = iota
	Everything
	And
	Or
	Not
	Optional
	Term
	Prefix
	Suffix
	Infix
	Wildcard
	Fuzzy
	Range
	Circle
	VectorRange
	Missing
)

// AnyText is the Field of nodes that look at text, or at no field.
const AnyText = -1

// A Node is a clause of a query.
type Node struct {
	Kind     Kind
	Children []*Node
	Weight   float64
	Field    int   // position in the definition
	In       []int // the TEXT fields that a word must be in; nil for any

	Text     string   // the term, pattern or vector
	Stem     string   // Term: also matches the words with this stem, if not empty
	Variants []string // Term: also matches these words
	Edits    int      // Fuzzy

	Slop    int // And: how many other words may lie between the children; negative for any number
	InOrder bool

	Min, Max float64 // Range, inclusive
	Lon, Lat float64 // Circle
	Radius   float64 // Circle, in meters; VectorRange
	Epsilon  float64 // VectorRange; 0 for the field's
	Yield    string  // VectorRange: the name of the distance, if not empty

	openMin, openMax bool // how the range was written
	word             bool // In applies
}

// IsWord reports whether the node looks for words of TEXT fields.
func (n *Node) IsWord() bool { return Term <= n.Kind && n.Kind <= Fuzzy && n.Field == AnyText }

// Pattern returns a test for the terms that a node from Prefix to Fuzzy stands for, and the prefix that
// they all have.
func (n *Node) Pattern() (prefix string, test func(term []byte) bool) {
	want := []byte(n.Text)
	switch n.Kind {
	case Prefix:
		return n.Text, func(s []byte) bool { return bytes.HasPrefix(s, want) }
	case Suffix:
		return "", func(s []byte) bool { return bytes.HasSuffix(s, want) }
	case Infix:
		return "", func(s []byte) bool { return bytes.Contains(s, want) }
	case Wildcard:
		return n.Text[:strings.IndexAny(n.Text+"*", `*?\`)], func(s []byte) bool { return text.MatchWildcard(n.Text, s) }
	}
	return "", text.NewFuzzy(n.Text, n.Edits).Match
}

// Words returns the nodes that look for words and are not negated. These decide scores and highlights.
func (q *Query) Words() []*Node { return q.Root.appendWords(nil) }

func (n *Node) appendWords(words []*Node) []*Node {
	if n.IsWord() {
		return append(words, n)
	}
	if n.Kind != Not {
		for _, c := range n.Children {
			words = c.appendWords(words)
		}
	}
	return words
}

// HasTerms reports whether the scores depend on statistics of the index.
func (q *Query) HasTerms() bool { return len(q.Words()) > 0 }

// Covers reports whether a word node looks at a field.
func (n *Node) Covers(field int) bool { return n.In == nil || slices.Contains(n.In, field) }

// An Error is a mistake in a command's arguments. Its text is the reply, so it may begin with a capital.
type Error string

func (e Error) Error() string { return string(e) }

// Errorf formats an Error.
func Errorf(format string, args ...any) error { return Error(fmt.Sprintf(format, args...)) }

// Fail abandons parsing with an Error, which a deferred Catch returns.
func Fail(format string, args ...any) { panic(Errorf(format, args...)) }

// Catch stores the error of Fail in err. Other panics continue.
func Catch(err *error) {
	switch v := recover().(type) {
	case nil:
	case Error:
		*err = v
	default:
		panic(v)
	}
}

// Within reports whether the query looks only at the first fields of its index. A word that names no field looks
// at all TEXT fields; with onlyNamed set, that does not count.
func (q *Query) Within(fields int, onlyNamed bool) bool {
	var beyond func(*Node) bool
	beyond = func(n *Node) bool {
		for i := fields; n.word && (n.In != nil || !onlyNamed) && i < len(q.def.Fields); i++ {
			if q.def.Fields[i].Type == schema.Text && n.Covers(i) {
				return true
			}
		}
		return n.Field >= fields || slices.ContainsFunc(n.Children, beyond)
	}
	return (q.KNN == nil || q.KNN.Field < fields) && (q.Root == nil || !beyond(q.Root))
}
