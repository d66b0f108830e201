package ft

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/merge"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/search/shard"
)

func (s *Search) list(c *command.Ctx) error {
	all, err := s.definitions(c)
	if err != nil {
		return err
	}
	var names []string
	for _, r := range all.Visible().In(c.Client.DBIndex()) {
		names = append(names, r.Def.Name)
	}
	replySet(c, names, replyName)
	return nil
}

func (s *Search) listAliases(c *command.Ctx) error {
	r, err := s.find(c, unknownIndex)
	if err == nil {
		replySet(c, r.Aliases, (*command.Ctx).BulkString)
	}
	return err
}

func (s *Search) listSynonyms(c *command.Ctx) error {
	r, err := s.find(c, unknownIndex)
	if err != nil {
		return err
	}
	groups := map[string][]string{}
	for _, group := range slices.Sorted(maps.Keys(r.Def.Synonyms)) {
		for _, term := range r.Def.Synonyms[group] {
			groups[term] = append(groups[term], group)
		}
	}
	var reply object
	for _, term := range slices.Sorted(maps.Keys(groups)) {
		reply = append(reply, bulk(term), bulks(groups[term]))
	}
	replyAny(c, reply)
	return nil
}

// wholeIndex returns a task that is about all documents, and has no time limit.
func wholeIndex(def *schema.Index, kind shard.Kind, reply func(*command.Ctx, *merge.Answer)) (*task, error) {
	all, err := query.Parse(def, "*", query.Options{Dialect: 2})
	return &task{Job: shard.Job{Kind: kind, Def: def, Searches: []index.Request{{Query: all, Scorer: index.NoScore}}},
		reply: func(c *command.Ctx, answers []merge.Answer, _ time.Time) error {
			reply(c, &answers[0])
			return nil
		}}, err
}

func parseTagValues(def *schema.Index, args [][]byte, _ int) (*task, error) {
	t, err := wholeIndex(def, shard.TagValues, func(c *command.Ctx, a *merge.Answer) { replySet(c, a.Tags, (*command.Ctx).BulkString) })
	if t.Field = def.Field(string(args[0])); t.Field < 0 {
		return nil, schema.Error("No such field")
	} else if def.Fields[t.Field].Type != schema.Tag {
		return nil, schema.Error("Not a tag field")
	}
	return t, err
}

func (s *Search) parseInfo(def *schema.Index, _ [][]byte, _ int) (*task, error) {
	t, err := wholeIndex(def, shard.Figures, func(c *command.Ctx, a *merge.Answer) { replyAny(c, s.info(c, def, a.Total, a.Sum())) })
	if err == nil {
		t.describes = true
	}
	return t, err
}

// info returns the reply of FT.INFO. Clients read it by position, so it has the entries of Redis in their order. Those
// about structures that Skein does not have, or does not measure apart, are 0 or nan.
func (s *Search) info(c *command.Ctx, def *schema.Index, docs int, n merge.Node) object {
	const mb = 1 << 20
	failures := object{"indexing failures", n.Failures, "last indexing error", cmp.Or(n.LastError, "N/A"), "last indexing error key", bulk(cmp.Or(n.LastKey, "N/A"))}
	var attributes, fields, dialects []any
	for _, f := range def.Fields {
		field := object{"identifier", f.Path, "attribute", f.Name}
		if n.Failures == 0 { // they are not counted by field
			field = append(field, "Index Errors", failures)
		}
		attributes, fields = append(attributes, describeField(&f, c.RESP3())), append(fields, field)
	}
	for dialect := 1; dialect <= 4; dialect++ {
		dialects = append(dialects, "dialect_"+strconv.Itoa(dialect), n.Dialects>>dialect&1)
	}
	cursors, allCursors := s.cursors.count(indexName{c.Client.DBIndex(), def.Name})
	info := object{"index_name", def.Name, "index_options", def.Flags(), "index_definition", describeKeys(def), "attributes", attributes,
		"num_docs", docs, "max_doc_id", n.Docs, "num_terms", n.Terms, "num_records", n.Records,
		"inverted_sz_mb", float64(n.Bytes-n.VectorBytes) / mb, "vector_index_sz_mb", float64(n.VectorBytes) / mb,
		"total_inverted_index_blocks", 0, "offset_vectors_sz_mb", 0.0, "doc_table_size_mb", 0.0, "sortable_values_size_mb", 0.0,
		"key_table_size_mb", 0.0, "tag_overhead_sz_mb", 0.0, "text_overhead_sz_mb", 0.0,
		"total_index_memory_sz_mb", float64(n.Bytes) / mb, "geoshapes_sz_mb", 0.0,
		"records_per_doc_avg", float64(n.Records) / float64(n.Docs), "bytes_per_record_avg", math.NaN(),
		"offsets_per_term_avg", math.NaN(), "offset_bits_per_record_avg", math.NaN(),
		"hash_indexing_failures", n.Failures, "total_indexing_time", 0.0,
		"indexing", int(command.BoolInt(n.Progress < 1)), "percent_indexed", n.Progress, "number_of_uses", n.Uses, "cleaning", 0,
		"gc_stats", object{"bytes_collected", 0.0, "total_ms_run", 0.0, "total_cycles", 0.0, "average_cycle_time_ms", math.NaN(), "last_run_time_ms", 0.0,
			"gc_numeric_trees_missed", 0.0, "gc_blocks_denied", 0.0},
		"cursor_stats", object{"global_idle", allCursors, "global_total", allCursors, "index_capacity", cursorsPerIndex, "index_total", cursors}}
	if def.CustomStopWords {
		info = append(info, "stopwords_list", bulks(def.StopWords))
	}
	status := "OK"
	if n.Starved {
		status = "OOM failure"
	}
	return append(info, "dialect_stats", object(dialects), "Index Errors", append(failures, "background indexing status", status), "field statistics", fields)
}

func describeKeys(def *schema.Index) object {
	d := object{"key_type", def.KeyType(), "prefixes", def.Prefixes}
	add := func(name, value, byDefault string) {
		if value != byDefault {
			d = append(d, name, value)
		}
	}
	add("filter", def.Filter, "")
	add("default_language", def.Language, "english")
	add("language_field", def.LanguageField, "")
	d = append(d, "default_score", def.Score)
	add("score_field", def.ScoreField, "")
	add("payload_field", def.PayloadField, "")
	return d
}

func describeField(f *schema.Field, resp3 bool) any {
	d := []any{"identifier", f.Path, "attribute", f.Name, "type", f.Type.String()}
	switch v := &f.Vector; f.Type {
	case schema.Text:
		d = append(d, "WEIGHT", f.Weight)
	case schema.Tag:
		d = append(d, "SEPARATOR", strings.TrimSuffix(string([]byte{f.Separator}), "\x00"))
	case schema.Vector:
		if d = append(d, "algorithm", v.Algorithm(), "data_type", v.Element.String(), "dim", v.Dim, "distance_metric", v.Metric.String()); v.HNSW {
			d = append(d, "M", v.M, "ef_construction", v.EFConstruction)
		}
	}
	if resp3 {
		return object(append(d, "flags", f.Flags()))
	}
	for _, flag := range f.Flags() {
		d = append(d, flag)
	}
	return d
}
