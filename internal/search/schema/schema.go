// Package schema describes search indexes: which keys an index covers and which of their fields
// it holds. It reads definitions from the arguments of FT.CREATE and writes them back as such.
//
// A definition never changes once it is in use. FT.ALTER makes a new one.
package schema

// An Index is the definition of a search index.
type Index struct {
	Name     string
	JSON     bool     // covers JSON documents, not hashes
	Prefixes []string // of the keys that it covers; at least one, which may be empty
	Filter   string   // an expression that a document must satisfy, if not empty

	Language      string // in lower case; "english" by default
	LanguageField string
	Score         float64 // of a document that has no ScoreField; 1 by default
	ScoreField    string
	PayloadField  string

	// StopWords, in lower case, replace the default list if CustomStopWords is set.
	StopWords       []string
	CustomStopWords bool

	NoOffsets, NoHighlight, NoFields, NoFreqs, MaxTextFields bool
	// SkipInitialScan leaves out the keys that exist when the index is created, until it is next rebuilt.
	SkipInitialScan bool

	Fields []Field
	// Synonyms maps the ID of a group to its terms, in lower case.
	Synonyms map[string][]string
}

// A Field is one attribute of an index.
type Field struct {
	Name string // what queries call it
	Path string // the field of the hash, or a JSONPath
	Type Type

	Sortable     bool
	Unnormalized bool // UNF: sorts by the value as it is, not in lower case
	NoIndex      bool
	IndexEmpty   bool
	IndexMissing bool
	SuffixTrie   bool

	Weight float64 // TEXT
	NoStem bool    // TEXT

	Separator     byte // TAG; 0 if values are not split
	CaseSensitive bool // TAG

	Vector VectorOptions
}

// Type is the type of a field.
type Type uint8

// The types of fields.
const (
	Text Type = iota
	Tag
	Numeric
	Geo
	Vector
)

// VectorOptions are the options of a VECTOR field.
type VectorOptions struct {
	HNSW    bool // FLAT otherwise
	Element Element
	Dim     int
	Metric  Metric

	M, EFConstruction, EFRuntime int     // HNSW
	Epsilon                      float64 // HNSW
}

// Element is the type of a vector's elements.
type Element uint8

// The types of elements, numbered as in the files of Redis.
const (
	Float32 Element = iota
	Float64
	BFloat16
	Float16
	Int8
	Uint8
)

// Metric is a distance between vectors.
type Metric uint8

// The metrics, numbered as in the files of Redis.
const (
	L2 Metric = iota
	IP
	Cosine
)

var (
	typeNames    = []string{"TEXT", "TAG", "NUMERIC", "GEO", "VECTOR"}
	elementNames = []string{"FLOAT32", "FLOAT64", "BFLOAT16", "FLOAT16", "INT8", "UINT8"}
	metricNames  = []string{"L2", "IP", "COSINE"}
)

func (t Type) String() string    { return typeNames[t] }
func (e Element) String() string { return elementNames[e] }
func (m Metric) String() string  { return metricNames[m] }

// Size returns the size of one element in bytes.
func (e Element) Size() int { return [...]int{4, 8, 2, 2, 1, 1}[e] }

// Bytes returns the size of one vector.
func (v *VectorOptions) Bytes() int { return v.Dim * v.Element.Size() }

// Field returns the position in Fields of the field with this name, or -1.
func (x *Index) Field(name string) int {
	for i := range x.Fields {
		if x.Fields[i].Name == name {
			return i
		}
	}
	return -1
}

// Covers reports whether key has one of the index's prefixes.
func (x *Index) Covers(key []byte) bool {
	for _, p := range x.Prefixes {
		if len(key) >= len(p) && string(key[:len(p)]) == p {
			return true
		}
	}
	return false
}
