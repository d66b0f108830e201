package schema

import (
	"math"
	"slices"
	"strings"
)

// Limits of a definition.
const (
	MaxFields     = 1024
	MaxTextFields = 128
	MaxDim        = 32768
)

// Parse reads the arguments of FT.CREATE that follow the command's name. It does not check the language,
// the filter and the paths, which other packages understand.
func Parse(args [][]byte) (*Index, error) {
	r := &Reader{Args: args, option: "FT.CREATE"}
	x := &Index{Name: r.Text(), Language: "english", Score: 1}
	for r.Err == nil && !r.Is("SCHEMA") {
		x.readOption(r)
	}
	if r.Err != nil {
		return nil, r.Err
	}
	if len(x.Prefixes) == 0 {
		x.Prefixes = []string{""}
	}
	return x.WithFields(r.Args)
}

func (x *Index) readOption(r *Reader) {
	switch {
	case !r.More():
		r.Fail(Error("No schema found"))
	case r.Is("ON"):
		if x.JSON = r.Is("JSON"); !x.JSON && !r.Is("HASH") {
			r.Fail(Error("Invalid rule type"))
		}
	case r.Is("PREFIX"):
		x.Prefixes = r.List()
	case r.Is("FILTER"):
		x.Filter = r.Text()
	case r.Is("LANGUAGE"):
		x.Language = strings.ToLower(r.Text())
	case r.Is("LANGUAGE_FIELD"):
		x.LanguageField = r.Text()
	case r.Is("SCORE"):
		x.Score = r.Float(0, 1)
	case r.Is("SCORE_FIELD"):
		x.ScoreField = r.Text()
	case r.Is("PAYLOAD_FIELD"):
		x.PayloadField = r.Text()
	case r.Is("STOPWORDS"):
		words := r.List()
		for i := range words {
			words[i] = strings.ToLower(words[i])
		}
		slices.Sort(words)
		x.StopWords, x.CustomStopWords = slices.Compact(words), true
	case r.Is("MAXTEXTFIELDS"):
		x.MaxTextFields = true
	case r.Is("NOOFFSETS"):
		x.NoOffsets, x.NoHighlight = true, true
	case r.Is("NOHL"):
		x.NoHighlight = true
	case r.Is("NOFIELDS"):
		x.NoFields = true
	case r.Is("NOFREQS"):
		x.NoFreqs = true
	case r.Is("SKIPINITIALSCAN"):
		x.SkipInitialScan = true
	case r.Is("INDEXALL"): // only makes the query * faster in Redis
		r.choice("ENABLE", "DISABLE")
	case r.Is("TEMPORARY"):
		r.Fail(Unsupported("TEMPORARY, which deletes the documents of an idle index,"))
	default:
		r.Unknown()
	}
}

// WithFields returns a copy of x with more fields, which args describes as after SCHEMA.
func (x *Index) WithFields(args [][]byte) (*Index, error) {
	if len(args) == 0 {
		return nil, Error("Fields arguments are missing")
	}
	y, r := *x, &Reader{Args: args}
	y.Fields = slices.Clone(x.Fields)
	for r.More() {
		f := readField(r, x.JSON)
		if y.Field(f.Name) >= 0 {
			r.Fail(DuplicateField(f.Name))
		}
		if y.Fields = append(y.Fields, f); len(y.Fields) > MaxFields {
			r.Fail(Errorf("Schema is limited to %d fields", MaxFields))
		}
	}
	texts := 0
	for i := range y.Fields {
		if y.Fields[i].Type == Text {
			texts++
		}
	}
	if texts > MaxTextFields {
		r.Fail(Errorf("Schema is limited to %d TEXT fields", MaxTextFields))
	}
	if r.Err != nil {
		return nil, r.Err
	}
	return &y, nil
}

// DuplicateField is the error for a second field of this name.
type DuplicateField string

func (d DuplicateField) Error() string { return "Duplicate field in schema - " + string(d) }

func readField(r *Reader, json bool) Field {
	f := Field{Path: r.Text()}
	if f.Name = f.Path; r.Is("AS") {
		f.Name = r.Text()
	}
	switch {
	case !r.More():
		r.Fail(Errorf("Field `%.100s` does not have a type", f.Name))
	case r.Is("TEXT"):
		f.Type, f.Weight = Text, 1
	case r.Is("TAG"):
		if f.Type = Tag; !json {
			f.Separator = ','
		}
	case r.Is("NUMERIC"):
		f.Type = Numeric
	case r.Is("GEO"):
		f.Type = Geo
	case r.Is("VECTOR"):
		f.Type, f.Vector = Vector, readVector(r)
	case r.Is("GEOSHAPE"):
		r.Fail(Unsupported("The field type GEOSHAPE"))
	default:
		r.Fail(Errorf("Invalid field type for field `%.100s`", f.Name))
	}
	for f.readOption(r) {
	}
	f.Unnormalized = f.Sortable && (f.Unnormalized || json || f.Type == Numeric || f.CaseSensitive)
	if f.NoIndex && f.IndexMissing {
		r.Fail(Errorf("Field `%.100s` cannot be defined with both `NOINDEX` and `INDEXMISSING`", f.Name))
	}
	return f
}

func (f *Field) readOption(r *Reader) bool {
	// A field may have the name of an option, as in "title TEXT weight NUMERIC".
	if r.atField() {
		return false
	}
	switch words := f.Type == Text || f.Type == Tag; {
	case f.Type == Text && r.Is("WEIGHT"):
		f.Weight = r.Float(0, math.MaxFloat64)
	case f.Type == Text && r.Is("NOSTEM"):
		f.NoStem = true
	case f.Type == Text && r.Is("PHONETIC"):
		r.Fail(Unsupported("PHONETIC"))
	case f.Type == Tag && r.Is("SEPARATOR"):
		if s := r.Text(); len(s) == 1 {
			f.Separator = s[0]
		} else {
			r.Fail(Errorf("Tag separator must be a single character. Got `%.100s`", s))
		}
	case f.Type == Tag && r.Is("CASESENSITIVE"):
		f.CaseSensitive = true
	case words && r.Is("WITHSUFFIXTRIE"):
		f.SuffixTrie = true
	case words && r.Is("INDEXEMPTY"):
		f.IndexEmpty = true
	case r.Is("INDEXMISSING"):
		f.IndexMissing = true
	case f.Type != Vector && r.Is("SORTABLE"):
		f.Sortable = true
	case f.Sortable && r.Is("UNF"):
		f.Unnormalized = true
	case f.Type != Vector && r.Is("NOINDEX"):
		f.NoIndex = true
	default:
		return false
	}
	return true
}

// atField reports whether the next arguments can only be the beginning of a field.
func (r *Reader) atField() bool {
	is := func(i int, words ...string) bool {
		return i < len(r.Args) && slices.Contains(words, strings.ToUpper(string(r.Args[i])))
	}
	return is(0, "WEIGHT", "SEPARATOR", "PHONETIC") && is(1, typeNames...) || is(1, "AS") && is(3, typeNames...)
}

// DefaultHNSW returns the options of an HNSW field that sets none.
func DefaultHNSW() VectorOptions {
	return VectorOptions{HNSW: true, M: 16, EFConstruction: 200, EFRuntime: 10, Epsilon: 0.01}
}

func readVector(outer *Reader) (v VectorOptions) {
	switch {
	case outer.Is("HNSW"):
		v = DefaultHNSW()
	case outer.Is("SVS-VAMANA"):
		outer.Fail(Unsupported("The vector algorithm SVS-VAMANA"))
	case !outer.Is("FLAT"):
		outer.Bad("the algorithm must be FLAT or HNSW")
	}
	r := &Reader{Args: Bytes(outer.List()...)}
	missing := []string{"TYPE", "DIM", "DISTANCE_METRIC"}
	for r.More() {
		switch {
		case r.Is("TYPE"):
			v.Element = Element(r.choice(elementNames...))
		case r.Is("DIM"):
			v.Dim = r.Int(1, MaxDim)
		case r.Is("DISTANCE_METRIC"):
			v.Metric = Metric(r.choice(metricNames...))
		case r.Is("INITIAL_CAP"), r.Is("BLOCK_SIZE"): // memory is taken as it is needed
			r.Int(0, math.MaxInt)
		case v.HNSW && r.Is("M"):
			v.M = r.Int(2, 512)
		case v.HNSW && r.Is("EF_CONSTRUCTION"):
			v.EFConstruction = r.Int(1, 1<<16)
		case v.HNSW && r.Is("EF_RUNTIME"):
			v.EFRuntime = r.Int(1, 1<<20)
		case v.HNSW && r.Is("EPSILON"):
			v.Epsilon = r.Float(math.SmallestNonzeroFloat64, math.MaxFloat64)
		default:
			r.Unknown()
		}
		missing = slices.DeleteFunc(missing, func(name string) bool { return name == r.option })
	}
	if len(missing) > 0 {
		r.Fail(Errorf("Missing mandatory parameter: cannot create %s index without specifying %s argument", v.Algorithm(), missing[0]))
	}
	outer.Fail(r.Err)
	return v
}

// choice takes one of some names, and returns its position.
func (r *Reader) choice(names ...string) int {
	i := slices.Index(names, strings.ToUpper(r.Text()))
	if i < 0 {
		r.Bad("expected one of " + strings.Join(names, ", "))
	}
	return max(i, 0)
}
