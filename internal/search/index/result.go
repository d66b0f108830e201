package index

import (
	"cmp"
	"slices"
	"strings"
)

// A Result is the answer of one index, or of several after Merge.
type Result struct {
	Total    int // all matches
	Hits     []Hit
	MaxScore float64 // of all matches
	Version  uint64  // of the index, as the query saw it; not set by Merge
}

// A Hit is a document that matches.
type Hit struct {
	Key       string
	Slot      int
	Score     float64
	Sort      SortValue
	Distances []float64 // as named by Query.Distances; NaN where the clause did not match
}

// A SortValue is the value of Order.By.
type SortValue struct {
	Present, IsText bool
	Number          float64
	Text            string
}

// Merge returns the final result from those of indexes that have no key in common.
func Merge(r *Request, parts ...Result) (all Result) {
	for _, p := range parts {
		all.Total, all.Hits, all.MaxScore = all.Total+p.Total, append(all.Hits, p.Hits...), max(all.MaxScore, p.MaxScore)
	}
	if k := r.Query.KNN; k != nil {
		all.keepFirst(k.K, byDistance)
		all.Total, all.MaxScore = len(all.Hits), 0
		for i := range all.Hits {
			all.MaxScore = max(all.MaxScore, all.Hits[i].Score)
		}
	}
	all.keepFirst(r.Limit, r.compare)
	if r.Scorer == BM25StdNorm && all.MaxScore > 0 {
		for i := range all.Hits {
			all.Hits[i].Score /= all.MaxScore
		}
	}
	return all
}

// Trim drops the hits of one index that cannot be part of the final result.
func Trim(r *Request, part *Result) {
	if r.Query.KNN == nil && r.Limit >= 0 && len(part.Hits) > r.Limit {
		part.keepFirst(r.Limit, r.compare)
	}
}

func (res *Result) keepFirst(n int, compare func(a, b Hit) int) {
	if slices.SortFunc(res.Hits, compare); n >= 0 && n < len(res.Hits) {
		res.Hits = res.Hits[:n]
	}
}

func byDistance(a, b Hit) int {
	return cmp.Or(cmp.Compare(a.Distances[0], b.Distances[0]), strings.Compare(a.Key, b.Key))
}

func (r *Request) compare(a, b Hit) int {
	switch {
	case r.Order.By == "" && r.Query.KNN != nil:
		return byDistance(a, b)
	case r.Order.By == "":
		return cmp.Or(cmp.Compare(b.Score, a.Score), strings.Compare(a.Key, b.Key))
	case a.Sort.Present && !b.Sort.Present:
		return -1
	case b.Sort.Present && !a.Sort.Present:
		return 1
	case r.Order.Desc:
		a, b = b, a
	}
	return cmp.Or(cmp.Compare(a.Sort.Number, b.Sort.Number), strings.Compare(a.Sort.Text, b.Sort.Text), strings.Compare(a.Key, b.Key))
}
