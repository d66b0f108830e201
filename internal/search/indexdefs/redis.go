package indexdefs

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/skeindb/skein/internal/search/schema"
)

// items reads what a module has saved. After an error it returns zero values.
type items struct {
	list []any
	err  error
}

func next[T any](in *items) (v T) {
	ok := false
	if in.err == nil && len(in.list) > 0 {
		v, ok = in.list[0].(T)
		in.list = in.list[1:]
	}
	if !ok {
		in.fail(errDamaged)
	}
	return v
}

func (in *items) fail(err error) { in.err = cmp.Or(in.err, err) }
func (in *items) bits() uint64   { return next[uint64](in) }
func (in *items) number() int    { return in.upTo(math.MaxInt32) }
func (in *items) count() int     { return in.upTo(len(in.list)) }
func (in *items) text() string   { return strings.TrimSuffix(next[string](in), "\x00") }

func (in *items) upTo(most int) int {
	n := in.bits()
	if n > uint64(most) {
		in.fail(errDamaged)
		return 0
	}
	return int(n)
}

func (in *items) optionalText() string {
	if in.bits() == 0 {
		return ""
	}
	return in.text()
}

func (in *items) texts() (list []string) {
	for range in.count() {
		list = append(list, in.text())
	}
	return list
}

// The flags of an index in RediSearch's files.
const (
	redisOffsets     = 1 << 0
	redisFieldFlags  = 1 << 1
	redisStopWords   = 1 << 3
	redisFreqs       = 1 << 4
	redisByteOffsets = 1 << 6
	redisWide        = 1 << 7
	redisSynonyms    = 1 << 8
	redisTemporary   = 1 << 9
)

// The options of a field.
const (
	redisSortable = 1 << iota
	redisNoStem
	redisNoIndex
	redisPhonetic
	_
	redisUNF
	redisSuffixes
	_
	redisEmpty
	redisMissing
)

// redisLanguages are in the order of their numbers.
var redisLanguages = strings.Fields(`english arabic basque catalan chinese danish dutch finnish french german greek hindi hungarian italian
	indonesian irish lithuanian nepali norwegian portuguese romanian russian spanish swedish tamil turkish armenian serbian yiddish`)

// redisReader reads one index.
type redisReader struct {
	*items
	encoding    int
	unsupported string // a feature that the index uses
}

// readRedis reads RediSearch's definitions, as versions 2.6 to 8.12 write them. Encodings 26 and 29 add only
// to indexes on disk, whose extra items are refused.
func readRedis(in *items, encoding int) (found Set, err error) {
	if encoding < 21 || encoding > 29 {
		return nil, fmt.Errorf("RediSearch's definitions have encoding %d, and only 21 to 29 are known", encoding)
	}
	for range in.count() {
		reader := redisReader{items: in, encoding: encoding}
		switch r := reader.index(); {
		case in.err != nil:
			return found, errors.Join(err, indexError(r.Def.Name, in.err))
		case reader.unsupported != "":
			err = errors.Join(err, indexError(r.Def.Name, schema.Unsupported(reader.unsupported)))
		default:
			found = append(found, r)
		}
	}
	if len(in.list) > 0 {
		in.fail(errDamaged)
	}
	return found, errors.Join(err, in.err)
}

func (in *redisReader) index() *Record {
	x := &schema.Index{Name: in.text(), Synonyms: map[string][]string{}}
	flags := in.bits()
	x.NoOffsets, x.NoFields, x.NoFreqs = flags&redisOffsets == 0, flags&redisFieldFlags == 0, flags&redisFreqs == 0
	x.NoHighlight, x.MaxTextFields = flags&redisByteOffsets == 0, flags&redisWide != 0
	for range in.count() {
		x.Fields = append(x.Fields, in.field())
	}
	x.JSON, x.Prefixes = in.text() == "JSON", in.texts()
	x.Filter, x.LanguageField, x.ScoreField, x.PayloadField = in.optionalText(), in.optionalText(), in.optionalText(), in.optionalText()
	x.Score, x.Language = next[float64](in.items), redisLanguages[in.upTo(len(redisLanguages)-1)]
	if in.encoding >= 24 {
		in.bits() // INDEXALL
	}
	if x.CustomStopWords = flags&redisStopWords != 0; x.CustomStopWords {
		x.StopWords = in.texts()
	}
	if flags&redisSynonyms != 0 {
		for range in.count() {
			term := in.text()
			for _, group := range in.texts() {
				x.Synonyms[group] = append(x.Synonyms[group], term)
			}
		}
	}
	if in.bits(); flags&redisTemporary != 0 {
		in.unsupported = "TEMPORARY"
	}
	return &Record{Def: x, Aliases: in.texts()}
}

func (in *redisReader) field() schema.Field {
	f := schema.Field{Name: in.text()}
	f.Path = cmp.Or(in.optionalText(), f.Name)
	kind, options := in.bits(), in.bits()
	in.bits() // the position among the sortable fields
	f.Sortable, f.Unnormalized, f.NoStem, f.NoIndex = options&redisSortable != 0, options&redisUNF != 0, options&redisNoStem != 0, options&redisNoIndex != 0
	f.SuffixTrie, f.IndexEmpty, f.IndexMissing = options&redisSuffixes != 0, options&redisEmpty != 0, options&redisMissing != 0
	if options&redisPhonetic != 0 {
		in.unsupported = "PHONETIC"
	}
	switch kind {
	case 1:
		in.bits() // the field's number
		f.Type, f.Weight = schema.Text, next[float64](in.items)
	case 2:
		f.Type = schema.Numeric
	case 4:
		f.Type = schema.Geo
	case 8:
		f.Type, f.CaseSensitive, f.Separator = schema.Tag, in.bits()&1 != 0, (in.text() + "\x00")[0]
	case 16:
		f.Type, f.Vector = schema.Vector, in.vector()
	case 32:
		in.bits() // the coordinate system
		in.unsupported = "The field type GEOSHAPE"
	default:
		in.fail(errDamaged)
	}
	return f
}

func (in *redisReader) vector() (v schema.VectorOptions) {
	const hnsw, tiered, svs = 1, 2, 3
	in.bits() // the size of a vector
	algorithm := in.upTo(tiered)
	isTiered := algorithm == tiered
	if isTiered {
		algorithm = in.upTo(svs)
		in.bits() // a threshold
	}
	if algorithm == hnsw {
		v = schema.DefaultHNSW()
	}
	v.Element, v.Dim, v.Metric = schema.Element(in.upTo(int(schema.Uint8))), in.number(), schema.Metric(in.upTo(int(schema.Cosine)))
	in.bits() // whether a document may have several vectors
	if in.encoding < 25 {
		if in.bits(); !v.HNSW { // INITIAL_CAP
			in.bits() // BLOCK_SIZE
		}
	}
	switch algorithm {
	case hnsw:
		if v.M, v.EFConstruction, v.EFRuntime = in.number(), in.number(), in.number(); in.encoding >= 25 {
			v.Epsilon = cmp.Or(next[float64](in.items), v.Epsilon)
		}
		if isTiered {
			in.tieredHNSW()
		}
	case svs:
		for range 6 {
			next[any](in.items)
		}
		in.unsupported = "The vector algorithm SVS-VAMANA"
	}
	return v
}

// tieredHNSW reads what newer encodings have after the parameters of HNSW.
func (in *redisReader) tieredHNSW() {
	if in.encoding >= 28 {
		compression := in.bits()
		in.bits() // the training threshold
		if compression != 0 {
			in.unsupported = "COMPRESSION of an HNSW field"
		}
	}
	if in.encoding >= 27 {
		in.upTo(1) // RERANK, which only indexes on disk use
	}
}
