package merge

import (
	"encoding/binary"
	"maps"
	"math"
	"math/bits"
	"slices"

	"github.com/skeindb/skein/internal/search/aggregate"
	"github.com/skeindb/skein/internal/search/document"
	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/schema"
)

// A message is the byte formatVersion and then its fields, in the order of the functions below. Numbers are varints.
// Strings and lists begin with their length.
const formatVersion = 2

// ErrMalformed is the error for a message that cannot be decoded.
const ErrMalformed = schema.Error("ERR Another node has sent a search message that this node does not understand")

// Message is a Question, an Answer or Pairs.
type Message interface{ fields(*codec) }

// Encode returns the bytes of a message.
func Encode(m Message) []byte {
	c := codec{b: []byte{formatVersion}}
	m.fields(&c)
	return c.b
}

// Decode fills an empty message.
func Decode(b []byte, m Message) error {
	if len(b) == 0 || b[0] != formatVersion {
		return ErrMalformed
	}
	c := codec{b: b[1:], decoding: true}
	if m.fields(&c); c.failed || len(c.b) > 0 {
		return ErrMalformed
	}
	return nil
}

func (q *Question) fields(c *codec) {
	numbers(c, &q.ID, &q.Version)
	list(c, &q.Patterns, c.text)
	numbers(c, &q.Dialect, &q.TimeoutMs, &q.MinPrefix, &q.MaxExpansions, &q.Part)
	c.flags(&q.OnlyStats)
	c.stats(&q.Stats)
}

func (a *Answer) fields(c *codec) {
	c.text(&a.Error)
	c.flags(&a.Stale, &a.Building)
	numbers(c, &a.Total)
	c.float(&a.MaxScore)
	list(c, &a.Hits, c.hit)
	list(c, &a.Rows, c.row)
	list(c, &a.Tags, c.text)
	list(c, &a.Nodes, c.node)
	list(c, &a.Partials, c.partial)
	c.failed = c.failed || len(a.Rows) != len(a.Hits)
}

func (c *codec) hit(h *index.Hit) {
	c.text(&h.Key)
	c.float(&h.Score)
	c.flags(&h.Sort.Present, &h.Sort.IsText)
	c.float(&h.Sort.Number)
	c.text(&h.Sort.Text)
	list(c, &h.Distances, c.float)
}

func (c *codec) row(r *document.Row) {
	list(c, &r.Values, c.scalar)
	list(c, &r.All, c.text)
	c.failed = c.failed || len(r.All)%2 != 0
}

func (c *codec) partial(p *aggregate.Partial) {
	numbers(c, &p.Total)
	list(c, &p.Rows, func(r *aggregate.Row) {
		c.origin(&r.Origin)
		list(c, &r.Cells, c.value)
		(*Pairs)(&r.All).fields(c)
		list(c, &r.States, c.state)
	})
}

func (c *codec) origin(o *aggregate.Origin) {
	c.float(&o.Score)
	c.text(&o.Key)
}

func (c *codec) state(s *aggregate.State) {
	numbers(c, &s.Count)
	list(c, &s.Terms, c.float)
	list(c, &s.Squares, c.float)
	list(c, &s.Extremes, c.float)
	c.float(&s.NotFinite)
	list(c, &s.Tallies, func(t *aggregate.Tally) {
		c.float(&t.Number)
		numbers(c, &t.Count)
	})
	list(c, &s.Items, func(item *aggregate.Item) {
		c.origin(&item.Origin)
		c.value(&item.Value)
		c.value(&item.SortKey)
	})
}

// Pairs is a row of an aggregation's result.
type Pairs []aggregate.Pair

func (p *Pairs) fields(c *codec) {
	list(c, (*[]aggregate.Pair)(p), func(pair *aggregate.Pair) {
		c.text(&pair.Name)
		c.value(&pair.Value)
	})
}

func (c *codec) value(v *expr.Value) {
	if c.scalar(v); v.Kind == expr.List {
		list(c, &v.List, c.scalar) // no step puts a list into a list
	}
}

func (c *codec) scalar(v *expr.Value) {
	const spelt = expr.List + 1 // a number with its text
	kind := v.Kind
	if kind == expr.Number && v.Str != "" {
		kind = spelt
	}
	numbers(c, &kind)
	switch v.Kind = kind; kind {
	case spelt:
		v.Kind = expr.Number
		c.float(&v.Num)
		c.text(&v.Str)
	case expr.Number:
		c.float(&v.Num)
	case expr.String:
		c.text(&v.Str)
	}
}

func (c *codec) node(n *Node) {
	numbers(c, &n.ID)
	c.stats(&n.Stats)
	numbers(c, &n.Docs, &n.Terms, &n.Records, &n.Uses, &n.Failures, &n.Dialects)
	numbers(c, &n.Bytes, &n.VectorBytes)
	c.float(&n.Progress)
	c.flags(&n.Starved)
	c.text(&n.LastError)
	c.text(&n.LastKey)
}

func (c *codec) stats(p **index.Stats) {
	present := *p != nil
	if c.flags(&present); !present {
		return
	} else if c.decoding {
		*p = &index.Stats{Terms: map[string]int64{}}
	}
	s := *p
	numbers(c, &s.Docs, &s.Length)
	terms := slices.Sorted(maps.Keys(s.Terms))
	list(c, &terms, func(term *string) {
		n := s.Terms[*term]
		c.text(term)
		if numbers(c, &n); c.decoding {
			s.Terms[*term] = n
		}
	})
}

// codec either appends values to b or takes them from it, so that one function describes both directions.
type codec struct {
	b                []byte
	decoding, failed bool
}

func numbers[T ~int | ~int64 | ~uint64 | ~uint8](c *codec, values ...*T) {
	for _, p := range values {
		if !c.decoding {
			c.b = binary.AppendUvarint(c.b, uint64(*p))
		} else if v, n := binary.Uvarint(c.b); n > 0 {
			*p, c.b = T(v), c.b[n:]
		} else {
			c.failed = true
		}
	}
}

// float reverses the bytes, which makes round numbers short.
func (c *codec) float(p *float64) {
	n := bits.ReverseBytes64(math.Float64bits(*p))
	numbers(c, &n)
	*p = math.Float64frombits(bits.ReverseBytes64(n))
}

func (c *codec) flags(values ...*bool) {
	for _, p := range values {
		n := 0
		if *p {
			n = 1
		}
		numbers(c, &n)
		*p = n != 0
	}
}

func (c *codec) length(n int) int {
	if numbers(c, &n); c.decoding && (n < 0 || n > len(c.b)) {
		c.failed = true
		return 0
	}
	return n
}

func (c *codec) text(p *string) {
	if n := c.length(len(*p)); c.decoding {
		*p, c.b = string(c.b[:n]), c.b[n:]
	} else {
		c.b = append(c.b, *p...)
	}
}

func list[T any](c *codec, p *[]T, element func(*T)) {
	for i, n := 0, c.length(len(*p)); i < n && !c.failed; i++ {
		if c.decoding {
			*p = append(*p, *new(T))
		}
		element(&(*p)[i])
	}
}
