// Package index is a search index: it holds documents outside the Go heap and evaluates queries on them.
// It knows nothing of the keyspace, of commands or of the cluster. All methods of Index may be called
// from any goroutine.
//
// Read index.go and record.go (the data), batch.go (analysis), commit.go (changes), reader.go (snapshots), search.go,
// then the clauses in match.go, terms.go, proximity.go, numbers.go and vectors.go, score.go, pages.go, upkeep.go and relocate.go.
//
// # Design
//
// Each document has a number and a record of its indexed values: its words in order, its tags, numbers
// and vectors. The inverted structures lead from values to document numbers. Because of the record, a
// document can be removed from them at once, so there are no tombstones and no background merges. The
// record also answers what the inverted structures leave open, such as the positions of words.
//
// A query holds a read lock, but releases it within some microseconds of work when a writer waits. It
// still sees the index as it was when it began: records never change, the index knows the versions
// in which each document was added and removed, and removed documents are kept for as long as a query
// that has paused can see them.
package index

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/spin"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/lexicon"
	"github.com/skeindb/skein/internal/search/offheap"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/search/text"
	"github.com/skeindb/skein/internal/search/vector"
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
	writer  spin.Mutex
	mu      sync.RWMutex
	waiting atomic.Bool // a writer waits for mu

	arena   offheap.Arena
	closed  bool
	version uint64
	docs    offheap.Slab[document]
	byKey   offheap.Lookup
	terms   lexicon.Lexicon
	slots   offheap.Sorted[slotTotal]

	// The documents that are kept for paused queries.
	removed     []uint32 // oldest first
	removals    map[*document]removal
	older       map[uint32]uint32 // by their successors
	removedWith map[uint32]int    // how many of them have a term

	live, expiring, words, postings int
	length                          int64 // of all live documents

	spareSum *atomic.Int64 // see ReportSpare
	spare    int64
	allSpare bool

	pausedMu sync.Mutex
	paused   map[*reader]struct{} // running queries that have paused at least once
}

type field struct {
	*schema.Field
	bit     uint16                 // TEXT: in Posting.Fields
	numbers offheap.Sorted[number] // NUMERIC and GEO
	vectors *vector.Set
}

// sharedBit stands for all TEXT fields after the 15th. The record tells them apart.
const sharedBit = 1 << 15

type document struct {
	record        mem.Ref
	added         uint64 // the first version that has it, and removedFlag; 0 if the entry is unused
	expireAtMs    int64
	keyHead       uint64 // lexicon.Head of the key, after the prefix that all keys share
	score         float32
	length        uint32 // words, each counted by the weight of its field
	size          uint32 // of the record
	maxFreq, slot uint16
}

const removedFlag = 1 << 63

// A removal is a document that is kept for paused queries.
type removal struct {
	version   uint64 // the first without it
	successor uint32 // the document that has replaced it, or 0
}

// A term is a word, a stem or a tag. Its name begins with two bytes for its namespace.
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

// New returns an empty index whose memory comes from h.
func New(def *schema.Index, h *mem.Heap) *Index {
	x := &Index{writer: spin.Mutex{Thrifty: true}, def: def, arena: offheap.Arena{Heap: h}, stopWords: map[string]bool{}, paused: map[*reader]struct{}{}}
	for _, w := range text.StopWords(def) {
		w = text.Fold(w)
		x.stopWords[w], x.longestStopWord = true, max(x.longestStopWord, len(w))
	}
	x.terms.Arena = &x.arena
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
func (x *Index) key(d *document) []byte    { return x.record(d).section(keySection) }

func (x *Index) findDoc(key []byte) uint32 {
	return x.byKey.Find(&x.arena, ds.Hash(key), func(id uint32) bool { return bytes.Equal(x.key(x.docs.At(id)), key) })
}

// Has reports whether a key is in the index, even if it has expired.
func (x *Index) Has(key []byte) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.findDoc(key) != 0
}

// HasFields reports whether the index has the fields at these positions.
func (x *Index) HasFields(positions []int) bool { return slices.Max(positions) < len(x.fields) }

// Info has the sizes of an index.
type Info struct {
	Docs, Terms, Records int   // documents, distinct words, and postings of all terms
	Bytes, VectorBytes   int64 // Bytes includes VectorBytes
}

// Info returns the sizes of the index.
func (x *Index) Info() Info {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.info()
}

func (x *Index) info() Info {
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
	defer x.unlock()
	x.closed = true
	x.free()
}

func (x *Index) free() {
	a := &x.arena
	for id := x.docs.Last(); id > 0; id-- {
		a.Free(x.docs.At(id).record)
	}
	for i := range x.fields {
		f := &x.fields[i]
		if offheap.Free(a, &f.numbers); f.vectors != nil {
			f.vectors.Free()
		}
	}
	x.docs.Free(a)
	x.byKey.Free(a)
	x.terms.Free()
	offheap.Free(a, &x.slots)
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
