package schema

import "strconv"

// Args returns the arguments from which Parse makes x, apart from Synonyms and SkipInitialScan.
func (x *Index) Args() []string {
	args := append([]string{x.Name, "ON", x.KeyType(), "PREFIX", strconv.Itoa(len(x.Prefixes))}, x.Prefixes...)
	option := func(name, value, byDefault string) {
		if value != byDefault {
			args = append(args, name, value)
		}
	}
	option("FILTER", x.Filter, "")
	option("LANGUAGE", x.Language, "english")
	option("LANGUAGE_FIELD", x.LanguageField, "")
	option("SCORE", formatFloat(x.Score), "1")
	option("SCORE_FIELD", x.ScoreField, "")
	option("PAYLOAD_FIELD", x.PayloadField, "")
	if args = append(args, x.Flags()...); x.CustomStopWords {
		args = append(append(args, "STOPWORDS", strconv.Itoa(len(x.StopWords))), x.StopWords...)
	}
	args = append(args, "SCHEMA")
	for i := range x.Fields {
		args = x.Fields[i].appendArgs(args, x.JSON)
	}
	return args
}

func (f *Field) appendArgs(args []string, json bool) []string {
	args = append(args, f.Path, "AS", f.Name, f.Type.String())
	switch v := &f.Vector; {
	case f.Type == Text && f.Weight != 1:
		args = append(args, "WEIGHT", formatFloat(f.Weight))
	case f.Type == Tag && (f.Separator != 0 || !json):
		args = append(args, "SEPARATOR", string([]byte{f.Separator}))
	case f.Type == Vector:
		options := []string{"TYPE", v.Element.String(), "DIM", strconv.Itoa(v.Dim), "DISTANCE_METRIC", v.Metric.String()}
		if v.HNSW {
			options = append(options, "M", strconv.Itoa(v.M), "EF_CONSTRUCTION", strconv.Itoa(v.EFConstruction),
				"EF_RUNTIME", strconv.Itoa(v.EFRuntime), "EPSILON", formatFloat(v.Epsilon))
		}
		args = append(append(args, v.Algorithm(), strconv.Itoa(len(options))), options...)
	}
	// Redis accepts the options only in this order.
	return append(args, named(flag{f.NoStem, "NOSTEM"}, flag{f.CaseSensitive, "CASESENSITIVE"}, flag{f.SuffixTrie, "WITHSUFFIXTRIE"},
		flag{f.IndexEmpty, "INDEXEMPTY"}, flag{f.IndexMissing, "INDEXMISSING"}, flag{f.Sortable, "SORTABLE"},
		flag{f.Sortable && f.Unnormalized, "UNF"}, flag{f.NoIndex, "NOINDEX"})...)
}

// KeyType returns HASH or JSON.
func (x *Index) KeyType() string {
	if x.JSON {
		return "JSON"
	}
	return "HASH"
}

// Algorithm returns FLAT or HNSW.
func (v *VectorOptions) Algorithm() string {
	if v.HNSW {
		return "HNSW"
	}
	return "FLAT"
}

// Flags returns the index's options that have no value, in the order of FT.INFO.
func (x *Index) Flags() []string {
	return named(flag{x.NoFreqs, "NOFREQS"}, flag{x.NoFields, "NOFIELDS"}, flag{x.NoOffsets, "NOOFFSETS"},
		flag{x.NoHighlight, "NOHL"}, flag{x.MaxTextFields, "MAXTEXTFIELDS"})
}

// Flags returns the field's options that have no value, in the order of FT.INFO.
func (f *Field) Flags() []string {
	return named(flag{f.CaseSensitive, "CASESENSITIVE"}, flag{f.Sortable, "SORTABLE"}, flag{f.Unnormalized, "UNF"}, flag{f.NoStem, "NOSTEM"},
		flag{f.NoIndex, "NOINDEX"}, flag{f.SuffixTrie, "WITHSUFFIXTRIE"}, flag{f.IndexEmpty, "INDEXEMPTY"}, flag{f.IndexMissing, "INDEXMISSING"})
}

type flag struct {
	set  bool
	name string
}

func named(flags ...flag) (names []string) {
	for _, f := range flags {
		if f.set {
			names = append(names, f.name)
		}
	}
	return names
}

func formatFloat(f float64) string { return strconv.FormatFloat(f, 'g', -1, 64) }
