// Package index is a search index: it holds documents outside the Go heap and evaluates queries on them.
// It knows nothing of the keyspace, of commands or of the cluster. All methods of Index may be called
// from any goroutine.
//
// Read index.go (the data), batch.go (analysis), commit.go (changes), reader.go (snapshots), search.go,
// then the clauses in match.go, terms.go, proximity.go, numbers.go and vectors.go, and score.go.
//
// # Design
//
// Each document has a number and a record of its indexed values: its words in order, its tags, numbers
// and vectors. The inverted structures lead from values to document numbers. Because of the record, a
// document can be removed from them at once, so there are no tombstones and no background merges. The
// record also answers what the inverted structures leave open, such as the positions of words.
//
// A query holds a read lock, but releases it within some microseconds of work when a writer waits. It
// still sees the index as it was when it began: records never change, each document carries the versions
// of the index in which it was added and removed, and removed documents are kept for as long as a query
// that has paused can see them.
package index

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/offheap"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/search/text"
	"github.com/skeindb/skein/internal/search/vector"
	"github.com/skeindb/skein/internal/types/module"
)

// The errors of queries and commits.
var (
	ErrTimeout  error = query.Error("Timeout limit was reached")
	ErrClosed   error = query.Error("The index was dropped while the query was running")
	ErrNoMemory       = errors.New("no memory left to index the document")
)

// An Index holds the documents of one definition.
type Index struct {
	def             *schema.Index
	stopWords       map[string]bool
	longestStopWord int
	fields          []field

	// The lock order is writer, mu, pausedMu. Changing what follows needs both writer and mu.
	writer  sync.Mutex
	mu      sync.RWMutex
	waiting atomic.Bool // a writer waits for mu

	arena     offheap.Arena
	closed    bool
	version   uint64
	docs      offheap.Slab[document]
	byKey     offheap.Lookup
	terms     offheap.Slab[term]
	byName    offheap.Lookup
	termOrder offheap.Sorted[orderedTerm] // words and tags
	removed   []uint32                    // documents kept for paused queries, oldest first
	scratch   []uint32

	live, words, postings int
	length                int64 // of all live documents

	pausedMu sync.Mutex
	paused   map[*reader]struct{} // running queries that have paused at least once
}

type field struct {
	*schema.Field
	bit     uint16                 // TEXT: in posting.fields
	numbers offheap.Sorted[number] // NUMERIC and GEO
	vectors *vector.Set
}

// sharedBit stands for all TEXT fields after the 15th. The record tells them apart.
const sharedBit = 1 << 15

// A document is visible in the versions from added up to, but not including, removed.
type document struct {
	record         mem.Ref
	added, removed uint64
	expireAtMs     int64
	keyHead        uint64 // see head; taken after the common prefix of the index
	score          float32
	length         uint32 // words, each counted by the weight of its field
	size, keyLen   uint32
	older          uint32 // the document that this one replaced; valid while a query can see that one
	maxFreq, slot  uint16
}

const never = math.MaxUint64

// A record has the values of a document, in sections:
//
//	| offsets of the sections and of the key, u32 each | sections | key |
//
// Section 0 has the tokens that mark missing fields. Each field has two sections. The first has its values:
// tokens for TEXT and TAG, a float64 each for NUMERIC, two for GEO, and numbers of graph nodes for VECTOR.
// The second is empty, or has the text to sort by after a byte 1.
type record []byte

func (r record) section(i int) []byte {
	return r[binary.LittleEndian.Uint32(r[4*i:]):binary.LittleEndian.Uint32(r[4*i+4:])]
}

func (r record) missing() []token            { return module.AsSlice[token](r.section(0)) }
func (r record) tokens(field int) []token    { return module.AsSlice[token](r.section(2*field + 1)) }
func (r record) numbers(field int) []float64 { return module.AsSlice[float64](r.section(2*field + 1)) }
func (r record) nodes(field int) []uint32    { return module.AsSlice[uint32](r.section(2*field + 1)) }
func (r record) sortText(field int) []byte   { return r.section(2*field + 2) }

// A token is the number of a term, shifted left by one. The low bit marks the stem of the previous word.
type token uint32

// valueBreak lies between the values of a field that has several.
const valueBreak token = 0

func (t token) term() uint32 { return uint32(t >> 1) }
func (t token) isStem() bool { return t&1 != 0 }

// A term is a word, a stem or a tag, with the documents that have it. Its name begins with its namespace.
type term struct {
	postings offheap.Sorted[posting]
	name     mem.Ref
	nameLen  uint32
	removed  uint32 // postings of documents in Index.removed
}

type posting struct {
	doc          uint32
	freq, fields uint16
}

// Namespaces of terms. They take two bytes.
const (
	wordSpace = iota
	stemSpace
	missingSpace // the rest of the name is that of a field
	tagSpace     // plus the position of the field

	spaceBytes = 2
)

func termName(dst []byte, space int, s string) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(space)), s...)
}

func spaceOf(name []byte) int { return int(binary.BigEndian.Uint16(name)) }

type orderedTerm struct {
	head uint64
	id   uint32
}

// head returns the first 8 bytes of s as a number. Strings with different heads are ordered like their heads.
func head(s []byte) uint64 {
	var b [8]byte
	copy(b[:], s)
	return binary.BigEndian.Uint64(b[:])
}

// New returns an empty index whose memory comes from h.
func New(def *schema.Index, h *mem.Heap) *Index {
	x := &Index{def: def, arena: offheap.Arena{Heap: h}, stopWords: map[string]bool{}, paused: map[*reader]struct{}{}}
	for _, w := range text.StopWords(def) {
		x.stopWords[w], x.longestStopWord = true, max(x.longestStopWord, len(w))
	}
	bit := 1
	for i := range def.Fields {
		f := field{Field: &def.Fields[i]}
		switch f.Type {
		case schema.Text:
			f.bit, bit = uint16(bit), min(2*bit, sharedBit)
		case schema.Vector:
			f.vectors = vector.NewSet(&f.Vector, h)
		}
		x.fields = append(x.fields, f)
	}
	return x
}

func (x *Index) record(d *document) record { return x.arena.Heap.At(d.record, int(d.size)) }
func (x *Index) key(d *document) []byte    { return x.record(d)[d.size-d.keyLen:] }

func (x *Index) name(id uint32) []byte {
	t := x.terms.At(id)
	return x.arena.Heap.At(t.name, int(t.nameLen))
}

func (x *Index) findDoc(key []byte) uint32 {
	return x.byKey.Find(&x.arena, ds.Hash(key), func(id uint32) bool { return bytes.Equal(x.key(x.docs.At(id)), key) })
}

func (x *Index) findTerm(name []byte, hash uint64) uint32 {
	return x.byName.Find(&x.arena, hash, func(id uint32) bool { return bytes.Equal(x.name(id), name) })
}

// termsBefore returns the position of a name in termOrder.
func (x *Index) termsBefore(name []byte) func(orderedTerm) bool {
	h := head(name)
	return func(t orderedTerm) bool { return t.head < h || t.head == h && bytes.Compare(x.name(t.id), name) < 0 }
}

// Has reports whether a key is in the index, even if it has expired.
func (x *Index) Has(key []byte) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.findDoc(key) != 0
}

// Info has the sizes of an index.
type Info struct {
	Docs, Terms, Records int   // documents, distinct words, and postings of all terms
	Bytes, VectorBytes   int64 // Bytes includes VectorBytes
}

// Info returns the sizes of the index.
func (x *Index) Info() Info {
	x.mu.RLock()
	defer x.mu.RUnlock()
	info := Info{Docs: x.live, Terms: x.words, Records: x.postings}
	for i := range x.fields {
		if v := x.fields[i].vectors; v != nil {
			info.VectorBytes += int64(v.Graph.Blocks.Bytes())
		}
	}
	info.Bytes = x.arena.Bytes + info.VectorBytes
	return info
}

// Close frees the index. Running and later queries fail with ErrClosed, and later commits do nothing.
func (x *Index) Close() {
	x.writer.Lock()
	defer x.writer.Unlock()
	x.lock()
	defer x.mu.Unlock()
	x.closed = true
	x.free()
}

func (x *Index) free() {
	a := &x.arena
	for id := x.docs.Last(); id > 0; id-- {
		a.Free(x.docs.At(id).record)
	}
	for id := x.terms.Last(); id > 0; id-- {
		a.Free(x.terms.At(id).name)
		x.terms.At(id).postings.Free(a)
	}
	for i := range x.fields {
		f := &x.fields[i]
		if f.numbers.Free(a); f.vectors != nil {
			f.vectors.Free()
		}
	}
	x.docs.Free(a)
	x.byKey.Free(a)
	x.terms.Free(a)
	x.byName.Free(a)
	x.termOrder.Free(a)
	x.removed, x.live, x.words, x.postings, x.length = nil, 0, 0, 0, 0
}

// lock takes mu for the holder of writer, and asks the running queries to pause.
func (x *Index) lock() {
	if !x.mu.TryLock() {
		x.waiting.Store(true)
		x.mu.Lock()
		x.waiting.Store(false)
	}
}
