package index

import (
	"math"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/libm"
	"github.com/skeindb/skein/internal/search/query"
)

// A Scorer is a way to rank documents. docs/reference/search-queries.md has the formulas.
type Scorer uint8

// The scorers of RediSearch, and NoScore, which gives every document 0.
const (
	BM25Std Scorer = iota
	BM25StdNorm
	BM25StdTanh
	BM25
	TFIDF
	TFIDFDocNorm
	DisMax
	DocScore
	NoScore
)

var scorerNames = []string{"BM25STD", "BM25STD.NORM", "BM25STD.TANH", "BM25", "TFIDF", "TFIDF.DOCNORM", "DISMAX", "DOCSCORE"}

// ParseScorer returns the scorer with this name.
func ParseScorer(name string) (Scorer, error) {
	if i := slices.Index(scorerNames, strings.ToUpper(name)); i >= 0 {
		return Scorer(i), nil
	}
	if strings.EqualFold(name, "HAMMING") {
		return 0, query.Error("The HAMMING scorer is not supported")
	}
	return 0, query.Errorf("No such scorer %.64s", name)
}

// Stats are what the scores of one query depend on beyond the document. With the sum of all shards' Stats,
// each shard scores as one index of all documents would.
type Stats struct {
	Docs, Length int64
	Terms        map[string]int64 // the number of documents with each term; the keys are binary
}

// Add adds o to s.
func (s *Stats) Add(o *Stats) {
	if s.Terms == nil {
		s.Terms = map[string]int64{}
	}
	s.Docs, s.Length = s.Docs+o.Docs, s.Length+o.Length
	for name, n := range o.Terms {
		s.Terms[name] += n
	}
}

// Stats returns the statistics for a request. They cover all documents in the scope's slots.
func (x *Index) Stats(req *Request) (*Stats, error) {
	s := &Stats{Terms: map[string]int64{}}
	return s, x.read(req.Scope, func(r *reader) {
		totals := r.totals()
		s.Add(&totals)
		for _, n := range req.Query.Words() {
			for _, id := range r.expand(n, nil) {
				name := string(r.terms.Name(id))
				s.Terms[name] = r.docsInSlotsWith(id)
			}
			r.spend(16)
		}
	})
}

type scoring struct {
	scorer     Scorer
	stats      Stats
	meanLength float64
	perLength  float64 // 1 / meanLength
}

func (r *reader) beginScoring(req *Request) {
	if r.scorer = req.Scorer; req.Stats != nil {
		r.stats = *req.Stats
	} else if r.scorer != NoScore && req.Query.HasTerms() {
		r.stats = r.totals()
	}
	r.meanLength = float64(max(r.stats.Length, 1)) / float64(max(r.stats.Docs, 1))
	r.perLength = 1 / r.meanLength
}

// idf returns the inverse document frequency of a term. It may pause.
func (r *reader) idf(id uint32) float64 {
	count, ok := r.stats.Terms[string(r.terms.Name(id))]
	if !ok {
		count = r.docsInSlotsWith(id)
	}
	n, all := float64(max(count, 1)), float64(max(r.stats.Docs, count, 1))
	switch r.scorer {
	case BM25Std, BM25StdNorm, BM25StdTanh:
		return libm.Log(1 + (all-n+0.5)/(n+0.5))
	case BM25, TFIDF, TFIDFDocNorm:
		return math.Logb(1 + (all+1)/n)
	}
	return 1
}

// termScore returns what a term with a frequency adds to a document's score, before its idf and weight.
func (s *scoring) termScore(freq float64, d *document) float64 {
	const k1, b = 1.2, 0.75
	switch s.scorer {
	case BM25Std, BM25StdNorm, BM25StdTanh:
		return freq * (k1 + 1) / (freq + float64(k1*(1-b+float64(b*float64(d.length)*s.perLength))))
	case BM25:
		return freq / (freq + float64(float64(float32(k1))*(0.5+float64(0.5*s.meanLength)))) // rounded as in the replies of Redis
	case TFIDF:
		return freq / float64(d.maxFreq)
	case TFIDFDocNorm:
		return freq / float64(max(d.length, 1))
	}
	return freq
}

// finalScore turns the score of the whole query's matcher into that of the document.
func (r *reader) finalScore(root matcher, id uint32, d *document, score float64) float64 {
	switch r.scorer {
	case NoScore:
		return 0
	case DocScore:
		return float64(d.score)
	case DisMax:
		return score
	case BM25StdTanh:
		return libm.Tanh(score * float64(d.score) / 4)
	case BM25, TFIDF, TFIDFDocNorm:
		if m, ok := root.(*intersection); ok {
			score /= m.spread(id, d)
		}
	}
	return score * float64(d.score)
}
