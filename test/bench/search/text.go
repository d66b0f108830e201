package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime"
	"strings"

	"github.com/blevesearch/bleve/v2"
	"github.com/blevesearch/bleve/v2/analysis/lang/en"
	"github.com/blevesearch/bleve/v2/index/scorch"
	"github.com/blevesearch/bleve/v2/search/query"
)

// readEntries returns the entries of the dictionary. Each begins with a paragraph that is not indented.
func readEntries() (entries []string) {
	all := strings.ToValidUTF8(strings.ReplaceAll(string(readGzip(*dictionary)), `\`, " "), " ")
	for paragraph := range strings.SplitSeq(all, "\n\n") {
		if len(entries) == 0 || !strings.HasPrefix(paragraph, " ") {
			entries = append(entries, "")
		}
		entries[len(entries)-1] += strings.Join(strings.Fields(paragraph), " ") + " "
	}
	return entries
}

func goHeap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// newBleve returns an index with what the queries need and no more: stems and positions, but no stored values.
func newBleve(dir string, entries []string) bleve.Index {
	m, f := bleve.NewIndexMapping(), bleve.NewTextFieldMapping()
	m.DefaultAnalyzer, m.DefaultField, m.ScoringModel = en.AnalyzerName, "body", "bm25"
	f.Store, f.DocValues, f.IncludeInAll = false, false, false
	m.DefaultMapping.AddFieldMappingsAt("body", f)
	b := must(bleve.New(dir, m))
	batch := b.NewBatch()
	for i, entry := range entries {
		if check(batch.Index(fmt.Sprint(i), map[string]string{"body": entry})); batch.Size() == 5000 || i == len(entries)-1 {
			check(b.Batch(batch))
			batch = b.NewBatch()
		}
	}
	return b
}

func measureText() {
	entries, dir := readEntries(), must(os.MkdirTemp("", "bleve"))
	defer os.RemoveAll(dir)
	l := newLibrary("body TEXT")
	defer l.Close()
	var b bleve.Index

	before := goHeap()
	ours := seconds(ownCPU, func() {
		for i, entry := range entries {
			l.put(i, entry)
		}
	})
	between := goHeap()
	theirs := seconds(ownCPU, func() { b = newBleve(dir, entries) })
	defer b.Close()
	segments := must(b.Advanced()).(*scorch.Scorch)
	check(segments.ForceMerge(context.Background(), nil)) // makes it smallest and fastest; not counted
	mapped := float64(segments.StatsMap()["num_bytes_used_disk_by_root"].(uint64))

	table(fmt.Sprint(len(entries), " entries"), "Skein", "Bleve", "Ratio", "Mean matches, Skein and Bleve")
	row := func(name, unit string, ours, theirs float64, note string) {
		fmt.Printf("| %s | %.1f %s | %.1f %s | %.2f | %s |\n", name, ours, unit, theirs, unit, ours/theirs, note)
	}
	row("indexing", "s", ours, theirs, "")
	row("memory", "MB", (float64(l.Info().Bytes)+between-before)/1e6, (mapped+goHeap()-between)/1e6, "")

	pairs := samplePairs(entries, 200)
	match := bleve.NewMatchQuery
	for _, kind := range []struct {
		name, ours string
		theirs     func(a, b string) query.Query
	}{
		{"one word", "%[1]s", func(a, _ string) query.Query { return match(a) }},
		{"both of two words", "%s %s", func(a, b string) query.Query { return bleve.NewConjunctionQuery(match(a), match(b)) }},
		{"either of two words", "%s|%s", func(a, b string) query.Query { return match(a + " " + b) }},
		{"phrase", `"%s %s"`, func(a, b string) query.Query { return bleve.NewMatchPhraseQuery(a + " " + b) }},
		{"prefix of four letters", "%.4[1]s*", func(a, _ string) query.Query { return bleve.NewPrefixQuery(a[:4]) }},
		{"fuzzy, one edit", "%%%[1]s%%", func(a, _ string) query.Query { return bleve.NewFuzzyQuery(a) }},
	} {
		var asked, ourMatches, theirMatches int
		ours := calls(ownCPU, len(pairs), func(i int) {
			ourMatches += l.search(fmt.Sprintf(kind.ours, pairs[i][0], pairs[i][1]), nil).Total
			asked++
		})
		theirs := calls(ownCPU, len(pairs), func(i int) {
			theirMatches += int(must(b.Search(bleve.NewSearchRequest(kind.theirs(pairs[i][0], pairs[i][1])))).Total)
		})
		m := medians(ours, theirs)
		row(kind.name, "µs", m[0], m[1], fmt.Sprint(ourMatches/asked, " and ", theirMatches/asked))
	}
}

// samplePairs returns adjacent words from random entries. None is a stop word for Bleve, which has more of them.
func samplePairs(entries []string, n int) (pairs [][]string) {
	r, pattern := rand.New(rand.NewPCG(1, 1)), regexp.MustCompile(` ([a-z]{5,}) ([a-z]{5,}) `)
	analyzer := bleve.NewIndexMapping().AnalyzerNamed(en.AnalyzerName)
	for len(pairs) < n {
		if m := pattern.FindStringSubmatch(entries[r.IntN(len(entries))]); m != nil && len(analyzer.Analyze([]byte(m[0]))) == 2 {
			pairs = append(pairs, m[1:])
		}
	}
	return pairs
}
