package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/blevesearch/bleve/v2"
	"github.com/blevesearch/bleve/v2/analysis/lang/en"
	"github.com/blevesearch/bleve/v2/index/scorch"
	"github.com/blevesearch/bleve/v2/search/query"

	"github.com/skeindb/skein/test/bench/rig"
)

// readEntries returns a sample of the entries of the dictionary. Each begins with a paragraph that is not indented.
func (b bench) readEntries() (sample []string) {
	var entries []string
	all := strings.ToValidUTF8(strings.ReplaceAll(string(readGzip(b.dictionary)), `\`, " "), " ")
	for paragraph := range strings.SplitSeq(all, "\n\n") {
		if len(entries) == 0 || !strings.HasPrefix(paragraph, " ") {
			entries = append(entries, "")
		}
		entries[len(entries)-1] += strings.Join(strings.Fields(paragraph), " ") + " "
	}
	for i := 0; i < len(entries); i += b.stride {
		sample = append(sample, entries[i])
	}
	return sample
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
	b := rig.Must(bleve.New(dir, m))
	batch := b.NewBatch()
	for i, entry := range entries {
		if rig.Check(batch.Index(fmt.Sprint(i), map[string]string{"body": entry})); batch.Size() == 5000 || i == len(entries)-1 {
			rig.Check(b.Batch(batch))
			batch = b.NewBatch()
		}
	}
	return b
}

func measureText(run bench) {
	entries, dir := run.readEntries(), rig.Must(os.MkdirTemp(run.Dir, "bleve"))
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
	segments := rig.Must(b.Advanced()).(*scorch.Scorch)
	rig.Check(segments.ForceMerge(context.Background(), nil)) // makes it smallest and fastest; not counted
	mapped := float64(segments.StatsMap()["num_bytes_used_disk_by_root"].(uint64))

	rig.Caption("Skein's index, in memory, and Bleve, on disk, run as libraries on %v dictionary entries, and return the best ten by BM25. Query times are medians of %v rounds.", len(entries), run.rounds)
	rig.Header("", "Skein", "Bleve "+bleveVersion(), "Ratio")
	rig.Lower("Indexing, seconds", []float64{ours, theirs})
	rig.Lower("Index, MB", []float64{(float64(l.Info().Bytes) + between - before) / (1 << 20), (mapped + goHeap() - between) / (1 << 20)})

	pairs := samplePairs(entries, 200)
	match := bleve.NewMatchQuery
	for _, kind := range []struct {
		name, ours string
		theirs     func(a, b string) query.Query
	}{
		{"One word", "%[1]s", func(a, _ string) query.Query { return match(a) }},
		{"Both words", "%s %s", func(a, b string) query.Query { return bleve.NewConjunctionQuery(match(a), match(b)) }},
		{"Either word", "%s|%s", func(a, b string) query.Query { return match(a + " " + b) }},
		{"Phrase", `"%s %s"`, func(a, b string) query.Query { return bleve.NewMatchPhraseQuery(a + " " + b) }},
		{"Prefix", "%.4[1]s*", func(a, _ string) query.Query { return bleve.NewPrefixQuery(a[:4]) }},
		{"Fuzzy", "%%%[1]s%%", func(a, _ string) query.Query { return bleve.NewFuzzyQuery(a) }},
	} {
		var asked, ourMatches, theirMatches int
		ours := calls(ownCPU, len(pairs), func(i int) {
			ourMatches += l.search(fmt.Sprintf(kind.ours, pairs[i][0], pairs[i][1]), nil).Total
			asked++
		})
		theirs := calls(ownCPU, len(pairs), func(i int) {
			theirMatches += int(rig.Must(b.Search(bleve.NewSearchRequest(kind.theirs(pairs[i][0], pairs[i][1])))).Total)
		})
		rig.Lower(kind.name+", µs", run.medians(ours, theirs))
		rig.Progress("mean matches: %d and %d", ourMatches/asked, theirMatches/asked)
	}
}

func bleveVersion() string {
	info, _ := debug.ReadBuildInfo()
	i := slices.IndexFunc(info.Deps, func(m *debug.Module) bool { return m.Path == "github.com/blevesearch/bleve/v2" })
	return strings.TrimPrefix(info.Deps[i].Version, "v")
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
