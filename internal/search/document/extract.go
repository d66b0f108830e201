// Package document reads the fields of hashes and JSON documents: those that an index holds (Extractor), and those
// that a query returns (Projection). The caller holds the lock of the key's slot.
package document

import (
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/search/text"
	"github.com/skeindb/skein/internal/types/hash"
	"github.com/skeindb/skein/internal/types/json"
)

// An Extractor turns keys into the documents of one index. It is safe for concurrent use.
type Extractor struct {
	def     *schema.Index
	filter  *expr.Expr // nil: none
	columns []string   // the names that filter uses
}

// NewExtractor returns the Extractor of a definition, or what is wrong with its language, filter or paths.
func NewExtractor(def *schema.Index) (x *Extractor, err error) {
	if !text.Supported(def.Language) {
		return nil, schema.Errorf("Invalid language: %.100s is not supported", def.Language)
	}
	for _, f := range def.Fields {
		if def.JSON && !json.ValidPath(f.Path) {
			return nil, schema.Errorf("Invalid JSONPath '%.100s' in attribute '%.100s' in index '%.100s'", f.Path, f.Name, def.Name)
		}
	}
	if x = (&Extractor{def: def}); def.Filter != "" {
		x.filter, err = expr.CompileCondition(def.Filter, func(name string) (int, error) {
			if i := slices.Index(x.columns, name); i >= 0 {
				return i, nil
			}
			x.columns = append(x.columns, name)
			return len(x.columns) - 1, nil
		})
	}
	return x, err
}

// Fits reports whether o is on a key of the index's type.
func (x *Extractor) Fits(o *store.Obj) bool {
	return o.Exists() && (x.def.JSON && o.Type() == json.TypeID || !x.def.JSON && o.Type() == hash.TypeID)
}

// Put adds the key that o is on to a batch as it is at nowMs, or its deletion if it does not belong in the index or has
// a value that does not suit its field. It returns when a field of the key expires next, or 0.
func (x *Extractor) Put(b *index.Batch, o *store.Obj, nowMs int64) (changesAtMs int64, err error) {
	r := newReader(o, nowMs)
	defer r.close()
	belongs := true
	if o.FieldsExpire() {
		changesAtMs, belongs = hash.NextExpiry(o, nowMs)
	}
	if belongs && x.filter != nil {
		belongs, err = x.passes(r)
	}
	if belongs {
		if err = x.fill(r); err == nil {
			return changesAtMs, b.Put(&r.doc)
		}
	}
	b.Delete(o.Key())
	return changesAtMs, err
}

// A FILTER runs while a writer holds its lock. Its work is limited by bytes and not by time, so that all nodes index
// the same documents: it may process filterBytes, and the values that it names filterPasses times.
const (
	filterBytes, filterPasses = 16 << 20, 8

	errCostlyFilter = query.Error("The FILTER of the index needs too much work for this document")
)

func (x *Extractor) passes(r *reader) (bool, error) {
	budget := filterBytes
	row := make([]expr.Value, len(x.columns))
	for i, name := range x.columns {
		switch f := x.def.Field(name); {
		case name == "__key":
			row[i] = expr.Str(string(r.o.Key()))
		case f < 0:
			row[i] = r.first(name)
		default:
			row[i] = r.first(x.def.Fields[f].Path)
			if n, err := strconv.ParseFloat(row[i].Str, 64); err == nil && x.def.Fields[f].Type == schema.Numeric {
				row[i] = expr.Num(n)
			}
		}
		budget += filterPasses * len(row[i].Str)
	}
	v, err := x.filter.Eval(row, func(bytes int) {
		if budget -= bytes; budget < 0 {
			panic(errCostlyFilter)
		}
	})
	if budget < 0 {
		return false, errCostlyFilter
	}
	return err == nil && v.True(), nil
}

// fill sets r.doc.
func (x *Extractor) fill(r *reader) error {
	def, o := x.def, r.o
	r.doc = index.Doc{Key: o.Key(), Slot: int(o.Slot()), ExpireAtMs: o.ExpireAt(), Score: def.Score, Fields: r.doc.Fields[:0]}
	if def.ScoreField != "" {
		if score, err := strconv.ParseFloat(r.first(def.ScoreField).Str, 32); err == nil && score >= 0 {
			r.doc.Score = score
		}
	}
	if def.LanguageField != "" {
		if language := strings.ToLower(r.first(def.LanguageField).Str); text.Supported(language) {
			r.doc.Language = language
		}
	}
	for i := range def.Fields {
		f := &def.Fields[i]
		v := index.Value{Strings: r.values(f.Path)}
		if v.Present = len(v.Strings) > 0; def.JSON {
			texts, numbers := len(r.strings), len(r.numbers)
			for _, value := range v.Strings {
				r.addJSON(f, value)
			}
			v.Strings, v.Numbers = r.strings[texts:], r.numbers[numbers:]
		}
		r.doc.Fields = append(r.doc.Fields, v)
	}
	return r.err
}

// addJSON adds a value, or the elements of an array, to r.strings or r.numbers.
func (r *reader) addJSON(f *schema.Field, value []byte) {
	r.elements = append(r.elements[:0], value)
	if value[0] == '[' {
		r.elements = json.AppendElements(r.elements[:0], value)
	}
	before := len(r.numbers)
	for _, e := range r.elements {
		switch numeric := f.Type == schema.Numeric || f.Type == schema.Vector; {
		case e[0] == 'n':
		case e[0] == '"' && !numeric:
			r.strings = append(r.strings, json.Unquote(e))
		case (e[0] == 't' || e[0] == 'f') && f.Type == schema.Tag:
			r.strings = append(r.strings, e)
		case (e[0] == '-' || e[0] >= '0' && e[0] <= '9') && numeric:
			n, _ := strconv.ParseFloat(string(e), 64) // a stored number is valid
			r.numbers = append(r.numbers, n)
		default:
			r.err = schema.Errorf("Invalid JSON type for the %s field %s", f.Type, f.Name)
			return
		}
	}
	if n := len(r.numbers) - before; f.Type == schema.Vector && value[0] != 'n' && n != f.Vector.Dim {
		r.err = schema.Errorf("Invalid vector length. Expected %d, got %d", f.Vector.Dim, n)
	}
}

// reader has the working memory for reading one key.
type reader struct {
	o        *store.Obj
	clock    command.Ctx // tells package hash the time
	selector json.Selector
	err      error
	typed    bool // see Projection

	doc                      index.Doc
	path, digits             []byte
	found, elements, strings [][]byte
	numbers                  []float64
}

var readers = sync.Pool{New: func() any { return new(reader) }}

func newReader(o *store.Obj, nowMs int64) *reader {
	r := readers.Get().(*reader)
	r.o, r.clock.Now, r.err, r.typed = o, nowMs, nil, false
	r.digits, r.found, r.strings, r.numbers = r.digits[:0], r.found[:0], r.strings[:0], r.numbers[:0]
	return r
}

func (r *reader) close() {
	r.o = nil
	readers.Put(r)
}

// values returns the value of a hash's field, or the JSON texts at a path. They are valid until close.
func (r *reader) values(path string) [][]byte {
	start := len(r.found)
	r.path = append(r.path[:0], path...)
	if r.o.Type() == json.TypeID {
		var err error
		if r.found, err = r.selector.Select(r.found, r.o, r.path); err != nil {
			r.err = err
		}
	} else if e, ok := hash.Get(&r.clock, r.o, r.path); ok {
		const intBytes = 20
		r.digits = append(r.digits, make([]byte, intBytes)...)
		r.found = append(r.found, e.Text(r.digits[len(r.digits)-intBytes:]))
	}
	return r.found[start:]
}
