package index

import (
	"bytes"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
)

// A Request is a query and what to return of its matches.
type Request struct {
	Scope
	Query  *query.Query
	Order  Order
	Limit  int // how many of the first hits to return; negative for all
	Scorer Scorer
	Stats  *Stats // nil for those of this index
}

// Order is the order of hits. Those without a value come last, and ties go by key, in the same direction.
type Order struct {
	By   string // a field or a distance; if empty, the distance of KNN, or else the highest score first
	Desc bool   // needs By
}

// CanSort reports whether an index has the values to sort by a field. For other fields Search returns all
// hits, and the caller fills in Hit.Sort.
func CanSort(f *schema.Field) bool { return f.Sortable || f.Type == schema.Numeric }

// Search evaluates a request. The hits are in no particular order until Merge. Those of a KNN query are
// the K nearest, whatever the limit.
func (x *Index) Search(req *Request) (res Result, err error) {
	err = x.read(req.Scope, func(r *reader) { res = r.search(req) })
	return res, err
}

func (r *reader) search(req *Request) (res Result) {
	q, by := req.Query, req.Order.By
	res.Version = r.version
	if req.Limit == 0 && by == "" && q.Root.Kind == query.Everything && q.KNN == nil && r.Key == nil && r.expiring == 0 {
		res.Total = int(r.totals().Docs)
		return res
	}
	r.beginScoring(req)
	root := r.compile(q.Root, 1)
	best := ranking{r: r, limit: req.Limit, desc: by != "" && req.Order.Desc}
	best.all = make([]candidate, 0, min(uint(req.Limit), 16))
	field := r.def.Field(by)
	switch {
	case field < 0 && by != "" && !slices.Contains(q.Distances, by):
		query.Fail("Property `%.64s` not loaded nor in schema", by)
	case field >= 0 && !CanSort(r.fields[field].Field) && req.Limit != 0:
		best.limit = -1
	}
	describe := func(c *candidate) {
		c.score = r.finalScore(root, c.id, c.doc, c.score)
		if res.Total++; c.score > res.MaxScore {
			res.MaxScore = c.score
		}
	}
	if q.KNN != nil {
		best.all = r.nearest(q.KNN, root)
		for i := range best.all {
			describe(&best.all[i])
		}
	} else {
		r.each(root, func(id uint32, d *document, score float64) bool {
			if by == "" && r.scorer == BM25Std && best.limit > 0 && best.excludes(-score*float64(d.score)) { // most matches end here
				res.Total++
				return true
			}
			c := candidate{id: id, doc: d, score: score}
			switch describe(&c); {
			case best.limit == 0:
				return true
			case by == "":
				c.rank = -c.score
			case field >= 0:
				c.rank, c.text = r.sortValue(d, field)
			default:
				c.rank = r.rangeDistance(d, by)
			}
			if !best.excludes(c.rank) {
				best.offer(c)
			}
			return true
		})
	}
	res.Hits = make([]Hit, len(best.all))
	for i := range best.all {
		res.Hits[i] = r.hit(req, &best.all[i], field)
		r.spend(8)
	}
	return res
}

// sortValue returns a document's value in a field, as in a candidate.
func (r *reader) sortValue(d *document, field int) (rank float64, text []byte) {
	if r.fields[field].Type == schema.Numeric {
		if values := r.record(d).numbers(field); len(values) > 0 {
			return values[0], nil
		}
	} else if text, _ = r.record(d).sortText(field); len(text) > 0 {
		return 0, text
	}
	return math.NaN(), nil
}

// rangeDistance returns the distance that a VECTOR_RANGE clause yields under a name, or NaN.
func (r *reader) rangeDistance(d *document, name string) float64 {
	for _, m := range r.ranges {
		if m.node.Yield == name {
			if x := m.distance(d); x <= m.node.Radius {
				return x
			}
		}
	}
	return math.NaN()
}

func (r *reader) hit(req *Request, c *candidate, sortField int) Hit {
	h := Hit{Key: string(r.key(c.doc)), Slot: int(c.doc.slot), Score: c.score}
	for i, name := range req.Query.Distances {
		x := c.rank
		if i > 0 || req.Query.KNN == nil {
			x = r.rangeDistance(c.doc, name)
		}
		if h.Distances = append(h.Distances, x); name == req.Order.By && !math.IsNaN(x) {
			h.Sort = SortValue{Present: true, Number: x}
		}
	}
	if sortField >= 0 {
		h.Sort = r.copySortValue(c.doc, sortField)
	}
	return h
}

// A candidate is a match that may become a hit. Candidates are ordered by rank, text and key.
type candidate struct {
	doc         *document
	text        []byte
	rank, score float64 // rank is NaN if there is no value to sort by
	id          uint32
}

// A ranking keeps the first candidates. Once it is full, all is a heap with the last on top.
type ranking struct {
	r     *reader
	all   []candidate
	limit int // not 0; negative for none
	desc  bool
}

func (k *ranking) before(a, b *candidate) bool {
	switch {
	case a.rank > b.rank:
		return k.desc
	case a.rank < b.rank:
		return !k.desc
	case math.IsNaN(a.rank) != math.IsNaN(b.rank):
		return math.IsNaN(b.rank)
	case a.text != nil && !bytes.Equal(a.text, b.text):
		return bytes.Compare(a.text, b.text) < 0 != k.desc
	case a.doc.keyHead != b.doc.keyHead:
		return a.doc.keyHead < b.doc.keyHead != k.desc
	}
	return bytes.Compare(k.r.key(a.doc), k.r.key(b.doc)) < 0 != k.desc
}

// excludes is a quick test that spares most calls of offer.
func (k *ranking) excludes(rank float64) bool {
	return len(k.all) == k.limit && (!k.desc && rank > k.all[0].rank || k.desc && rank < k.all[0].rank)
}

func (k *ranking) offer(c candidate) {
	const step, hitBytes = 1024, 256 // with its candidate and its key
	if len(k.all)%step == step-1 && len(k.all) != k.limit {
		k.r.Memory.Take(step * hitBytes)
	}
	if len(k.all) == k.limit {
		if k.before(&c, &k.all[0]) {
			k.all[0] = c
			k.sink(0)
		}
	} else if k.all = append(k.all, c); len(k.all) == k.limit {
		for i := k.limit / 2; i >= 0; i-- {
			k.sink(i)
			k.r.spend(1)
		}
	}
}

func (k *ranking) sink(i int) {
	for child := 2*i + 1; child < len(k.all); i, child = child, 2*child+1 {
		if child+1 < len(k.all) && k.before(&k.all[child], &k.all[child+1]) {
			child++
		}
		if !k.before(&k.all[i], &k.all[child]) {
			return
		}
		k.all[i], k.all[child] = k.all[child], k.all[i]
		k.r.work++
	}
}
