// Package merge defines what the node with a client asks the shards about an index, and combines their answers into
// that of one server. It does no I/O.
package merge

import (
	"cmp"
	"slices"

	"github.com/skeindb/skein/internal/search/aggregate"
	"github.com/skeindb/skein/internal/search/document"
	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/search/index"
)

// A Question goes to the shards together with the client's command, which each of them parses.
type Question struct {
	ID, Version uint64   // of the index's definition
	Patterns    []string // of the keys that the user may read
	// The settings of the asking node.
	Dialect, TimeoutMs, MinPrefix, MaxExpansions int

	Part      int          // which of the command's searches to run
	OnlyStats bool         // asks for the statistics that scores depend on
	Stats     *index.Stats // their sum over all shards, or nil
}

// An Answer is what one shard or the cluster has found.
type Answer struct {
	Error    string // an error reply
	Stale    bool   // the shard has another version of the definition, or none
	Building bool   // the index is not complete, so nothing was searched

	index.Result
	Rows  []document.Row // one for each hit
	Tags  []string
	Nodes []Node
	// Partials stand for further documents, which shards have passed through the start of an aggregation.
	Partials []aggregate.Partial
}

// Node has the figures of an index on one node. A node may answer several times while slots move.
type Node struct {
	ID    uint64
	Stats *index.Stats
	index.Info
	Progress           float64
	Starved            bool // indexing waits for memory
	Uses, Failures     int
	Dialects           int // a bit for each that queries have used
	LastError, LastKey string
}

// Answers combines the answers to a request, which are about different keys. It overwrites Hit.Slot, which has served its
// purpose, to find the row of each hit after sorting.
func Answers(r *index.Request, parts []Answer) (all Answer) {
	var results []index.Result
	var rows []*document.Row
	seen := map[uint64]bool{}
	for i := range parts {
		a := &parts[i]
		all.Error, all.Stale, all.Building = cmp.Or(all.Error, a.Error), all.Stale || a.Stale, all.Building || a.Building
		results, all.Tags = append(results, a.Result), append(all.Tags, a.Tags...)
		all.Partials = append(all.Partials, a.Partials...)
		for j := range a.Hits {
			a.Hits[j].Slot, rows = len(rows), append(rows, &a.Rows[j])
		}
		for _, n := range a.Nodes {
			if !seen[n.ID] {
				all.Nodes, seen[n.ID] = append(all.Nodes, n), true
			}
		}
	}
	slices.Sort(all.Tags)
	all.Tags, all.Result = slices.Compact(all.Tags), index.Merge(r, results...)
	all.Rows = make([]document.Row, len(all.Hits))
	for i := range all.Hits {
		all.Rows[i] = *rows[all.Hits[i].Slot]
	}
	return all
}

// Sum returns the figures of all nodes together. The progress is that of the slowest.
func (a *Answer) Sum() Node {
	sum := Node{Stats: &index.Stats{Terms: map[string]int64{}}, Progress: 1}
	for _, n := range a.Nodes {
		if n.Stats != nil {
			sum.Stats.Add(n.Stats)
		}
		sum.Docs, sum.Terms, sum.Records = sum.Docs+n.Docs, sum.Terms+n.Terms, sum.Records+n.Records
		sum.Bytes, sum.VectorBytes = sum.Bytes+n.Bytes, sum.VectorBytes+n.VectorBytes
		sum.Progress, sum.Starved, sum.Uses = min(sum.Progress, n.Progress), sum.Starved || n.Starved, max(sum.Uses, n.Uses)
		sum.Dialects |= n.Dialects
		if sum.Failures += n.Failures; n.LastError != "" {
			sum.LastError, sum.LastKey = n.LastError, n.LastKey
		}
	}
	return sum
}

// Complete reports whether every shard has searched its index.
func (a *Answer) Complete() bool { return a.Error == "" && !a.Stale && !a.Building }

// Fits reports whether each hit has the values that were asked for.
func (a *Answer) Fits(r *index.Request, p *document.Projection) bool {
	for i := range a.Hits {
		if len(a.Hits[i].Distances) != len(r.Query.Distances) || len(a.Rows[i].Values) != len(p.Paths) {
			return false
		}
	}
	return true
}

// Inputs returns hits with their rows, for an aggregation.
func Inputs(hits []index.Hit, rows []document.Row) []aggregate.Input {
	in := make([]aggregate.Input, len(hits))
	for i, row := range rows {
		in[i] = aggregate.Input{Hit: hits[i], Values: row.Values}
		for all := row.All; len(all) > 0; all = all[2:] {
			in[i].All = append(in[i].All, aggregate.Pair{Name: all[0], Value: expr.Str(all[1])})
		}
	}
	return in
}
