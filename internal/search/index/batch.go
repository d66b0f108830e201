package index

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strconv"
	"sync"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/search/lexicon"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/search/text"
	"github.com/skeindb/skein/internal/search/vector"
	"github.com/skeindb/skein/internal/types/hnsw"
)

// A Doc is a key with the values of its fields.
type Doc struct {
	Key        []byte // has one of the index's prefixes
	Slot       int
	ExpireAtMs int64 // 0 for never
	Score      float64
	Language   string  // the index's, if empty
	Fields     []Value // in the order of the definition
}

// A Value is what a document has in one field.
type Value struct {
	Present bool
	Strings [][]byte  // of any type of field, as a hash would have them
	Numbers []float64 // of a NUMERIC field, or the elements of one or more vectors
}

// A Batch collects changes that queries will see all at once. It does the analysis of documents, without
// any lock. One goroutine uses it, until Commit.
type Batch struct {
	Park bool // its vectors are left for Index.Link

	x                    *Index
	changes              []change
	table                []uint32 // open addressing, for the terms of the last change: a position plus 1
	name, record, tokens []byte   // buffers
}

// A change is a document that is ready to be added, or the deletion of a key.
type change struct {
	key          []byte
	put, skipped bool
	doc          document
	draft        []byte // the sections of the record, with draftTokens; graph nodes are unset until the commit
	ends         []int  // of the sections in draft
	terms        []draftTerm
	names        []byte
	vectors      []hnsw.Vector // in the order of the record
	blobs        []byte
}

// A draftToken has positions in change.terms, plus 1. The zero value is a valueBreak.
type draftToken struct{ term, stem uint32 }

type draftTerm struct {
	hash         uint64
	start, end   uint32 // in names
	id           uint32
	freq, fields uint16
}

func (c *change) name(t *draftTerm) []byte { return c.names[t.start:t.end] }

var batches = sync.Pool{New: func() any { return new(Batch) }}

// NewBatch returns an empty batch.
func (x *Index) NewBatch() *Batch {
	b := batches.Get().(*Batch)
	b.x, b.Park = x, false
	return b
}

func (b *Batch) release() {
	const maxPooledBytes = 4 << 20
	size := 0
	for i := range b.changes {
		c := &b.changes[i]
		size += 256 + cap(c.draft) + cap(c.names) + cap(c.blobs)
	}
	if b.x, b.changes = nil, b.changes[:0]; size < maxPooledBytes {
		batches.Put(b)
	}
}

// Take moves the changes of another batch to the end of b. The other must not be used afterwards.
func (b *Batch) Take(other *Batch) {
	from := len(b.changes)
	b.changes = slices.Grow(b.changes, len(other.changes))[:from+len(other.changes)]
	for i := range other.changes { // each buffer keeps one owner
		b.changes[from+i], other.changes[i] = other.changes[i], b.changes[from+i]
	}
	other.release()
}

// Delete removes a key, if the index has it.
func (b *Batch) Delete(key []byte) { b.next(key) }

func (b *Batch) next(key []byte) *change {
	b.changes = slices.Grow(b.changes, 1)[:len(b.changes)+1]
	c := &b.changes[len(b.changes)-1]
	*c = change{key: append(c.key[:0], key...), draft: c.draft[:0], ends: c.ends[:0], terms: c.terms[:0], names: c.names[:0], vectors: c.vectors[:0], blobs: c.blobs[:0]}
	return c
}

// Put adds a document or replaces it. If a value does not fit its field, Put returns the reason and
// deletes the key instead.
func (b *Batch) Put(d *Doc) error {
	x, c := b.x, b.next(d.Key)
	b.resizeTable(c, 64)
	c.draft = append(c.draft, d.Key...)
	c.endSection()
	for i := range x.fields {
		if f := &x.fields[i]; f.IndexMissing && !d.Fields[i].Present {
			b.name = termName(b.name[:0], missingSpace, f.Name)
			c.addToken(draftToken{term: b.addTerm(c, 0, 1)})
		}
	}
	for i := range x.fields {
		f, v := &x.fields[i], &d.Fields[i]
		if c.endSection(); v.Present {
			if err := b.addValues(c, i, v, cmp.Or(d.Language, x.def.Language)); err != nil {
				return err
			}
		}
		if c.endSection(); v.Present && f.Sortable && f.Type != schema.Numeric && len(v.Strings) > 0 {
			c.draft = appendSortText(c.draft, x.def, &x.def.Fields[i], v.Strings[0])
		}
	}
	c.endSection()
	if len(c.draft) > math.MaxInt32 || len(c.names) > math.MaxInt32 {
		return errors.New("document is too large to be indexed")
	}
	c.put = true
	c.doc.slot, c.doc.score, c.doc.expireAtMs = uint16(d.Slot), float32(d.Score), cmp.Or(d.ExpireAtMs, math.MaxInt64)
	if c.doc.keyHead = lexicon.Head(d.Key); len(x.def.Prefixes) == 1 {
		c.doc.keyHead = lexicon.Head(d.Key[min(len(x.def.Prefixes[0]), len(d.Key)):])
	}
	return nil
}

func (c *change) section(i int) []byte {
	if i == 0 {
		return c.draft[:c.ends[0]]
	}
	return c.draft[c.ends[i-1]:c.ends[i]]
}

func (c *change) addToken(t draftToken) {
	c.addUint32(t.term)
	c.addUint32(t.stem)
}

func (c *change) endSection()        { c.ends = append(c.ends, len(c.draft)) }
func (c *change) addUint32(n uint32) { c.draft = binary.LittleEndian.AppendUint32(c.draft, n) }
func (c *change) addNumber(n float64) {
	c.draft = binary.LittleEndian.AppendUint64(c.draft, math.Float64bits(n))
}

func (b *Batch) addValues(c *change, position int, v *Value, language string) error {
	f := &b.x.fields[position]
	switch {
	case f.Type == schema.Numeric:
		return c.addNumbers(v)
	case f.NoIndex:
		return nil
	case f.Type == schema.Vector:
		return c.addVectors(f.vectors, v, b.Park)
	}
	for i, s := range v.Strings {
		switch f.Type {
		case schema.Text:
			if i > 0 {
				c.addToken(draftToken{})
			}
			b.addText(c, f, s, language)
		case schema.Tag:
			b.addTags(c, position, s)
		case schema.Geo:
			lon, lat, ok := query.ParsePoint(string(s))
			if !ok {
				return query.Errorf("Invalid geo string: '%.64s'", s)
			}
			c.addNumber(lon)
			c.addNumber(lat)
		}
	}
	return nil
}

func (c *change) addNumbers(v *Value) error {
	for _, s := range v.Strings {
		n, err := strconv.ParseFloat(string(s), 64)
		if err != nil || math.IsNaN(n) || bytes.IndexByte(s, '_') >= 0 {
			return query.Errorf("Invalid numeric value: '%.64s'", s)
		}
		c.addNumber(n)
	}
	for _, n := range v.Numbers {
		c.addNumber(n)
	}
	return nil
}

func (c *change) addVectors(set *vector.Set, v *Value, park bool) (err error) {
	prepare := set.Prepare
	if park {
		prepare = set.Check
	}
	add := func(start int) error {
		prepared, err := prepare(c.blobs[start:])
		c.vectors = append(c.vectors, prepared)
		c.addUint32(0)
		return err
	}
	for _, s := range v.Strings {
		c.blobs = append(c.blobs, s...)
		if err := add(len(c.blobs) - len(s)); err != nil {
			return err
		}
	}
	for numbers := range slices.Chunk(v.Numbers, set.Dim) {
		start := len(c.blobs)
		if c.blobs, err = vector.AppendElements(c.blobs, set.Element, numbers); err != nil {
			return err
		}
		if err := add(start); err != nil {
			return err
		}
	}
	return nil
}

// frequency returns how many occurrences a word of some weight counts for. It is a whole number, as in RediSearch.
func frequency(weight float64) int { return int(min(max(weight, 1), math.MaxUint16)) }

const stemWeight = 0.2

func (b *Batch) addText(c *change, f *field, s []byte, language string) {
	if len(s) == 0 && f.IndexEmpty {
		b.name = termName(b.name[:0], wordSpace, "")
		c.addToken(draftToken{term: b.addTerm(c, 1, f.bit)})
	}
	freq, stemFreq := frequency(f.Weight), frequency(f.Weight*stemWeight)
	for start, end := text.NextWord(s, 0); start < end; start, end = text.NextWord(s, end) {
		b.name = text.AppendWord(termName(b.name[:0], wordSpace, ""), s[start:end])
		word := b.name[spaceBytes:]
		if len(word) == 0 || len(word) <= b.x.longestStopWord && b.x.stopWords[string(word)] {
			continue
		}
		c.doc.length = min(c.doc.length+uint32(freq), math.MaxInt32)
		t := draftToken{term: b.addTerm(c, freq, f.bit)}
		if !f.NoStem {
			if stem := text.IndexedStem(language, word); stem != "" {
				b.name = termName(b.name[:0], stemSpace, stem)
				t.stem = b.addTerm(c, stemFreq, f.bit)
			}
		}
		c.addToken(t)
	}
}

func (b *Batch) addTags(c *change, position int, s []byte) {
	f := &b.x.fields[position]
	for more := true; more; {
		tag := s
		if more = f.Separator != 0; more {
			tag, s, more = bytes.Cut(s, []byte{f.Separator})
			tag = bytes.Trim(tag, " \t\r\n\v\f")
		}
		if len(tag) == 0 && !f.IndexEmpty {
			continue
		}
		if b.name = termName(b.name[:0], tagSpace+position, ""); f.CaseSensitive {
			b.name = append(b.name, tag...)
		} else {
			b.name = text.AppendFolded(b.name, tag)
		}
		c.addToken(draftToken{term: b.addTerm(c, 0, 1)})
	}
}

// addTerm counts the term b.name, and returns its position plus 1.
func (b *Batch) addTerm(c *change, freq int, fieldBit uint16) uint32 {
	if 2*len(c.terms) >= len(b.table) {
		b.resizeTable(c, 4*len(b.table))
	}
	hash := ds.Hash(b.name)
	place := b.probe(c, b.name, hash)
	if *place == 0 {
		c.terms = append(c.terms, draftTerm{hash: hash, start: uint32(len(c.names)), end: uint32(len(c.names) + len(b.name))})
		c.names, *place = append(c.names, b.name...), uint32(len(c.terms))
	}
	t := &c.terms[*place-1]
	t.freq, t.fields = uint16(min(int(t.freq)+freq, math.MaxUint16)), t.fields|fieldBit
	c.doc.maxFreq = max(c.doc.maxFreq, t.freq)
	return *place
}

func (b *Batch) probe(c *change, name []byte, hash uint64) *uint32 {
	for i := hash; ; i++ {
		place := &b.table[i&uint64(len(b.table)-1)]
		if *place == 0 || c.terms[*place-1].hash == hash && bytes.Equal(c.name(&c.terms[*place-1]), name) {
			return place
		}
	}
}

func (b *Batch) resizeTable(c *change, size int) {
	b.table = append(b.table[:0], make([]uint32, size)...)
	for i := range c.terms {
		*b.probe(c, c.name(&c.terms[i]), c.terms[i].hash) = uint32(i + 1)
	}
}
