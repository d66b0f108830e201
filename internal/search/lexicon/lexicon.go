// Package lexicon holds the terms of a search index, each with the compressed list of the documents that
// have it, outside the Go heap. lexicon.go has the terms and postings.go the lists. The caller does the locking.
package lexicon

import (
	"bytes"
	"encoding/binary"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/offheap"
)

// A Lexicon is a set of terms, which are numbered from 1. It is ready to use once Arena is set.
type Lexicon struct {
	Arena  *offheap.Arena
	terms  offheap.Slab[term]
	byName offheap.Lookup
	order  offheap.Sorted[Entry]

	// Relocate goes on at this term, and at this array of its chunks.
	movingTerm  uint32
	movingArray int
}

// Most terms are rare, so a term and a short list are one allocation:
//
//	| length of the name, varint | name | list |
//
// The list is one run of postings or, if the term is chunked, an offheap.Sorted[chunk].
type term struct {
	refLow     uint32
	refHigh    uint8
	flags      uint8
	listBytes  uint16
	docs, link uint32
}

const (
	chunked = 1 << iota
	ordered
)

func (t *term) ref() mem.Ref     { return mem.Ref(t.refHigh)<<32 | mem.Ref(t.refLow) }
func (t *term) setRef(r mem.Ref) { t.refLow, t.refHigh = uint32(r), uint8(r>>32) }

// parts returns a term's name and list, and the offset of the list.
func (l *Lexicon) parts(t *term) (name, list []byte, offset int) {
	if t.ref() == 0 {
		return nil, nil, 0
	}
	b := l.Arena.Heap.Region()[t.ref():]
	n, start := binary.Uvarint(b)
	offset = start + int(n)
	return b[start:offset], b[offset : offset+int(t.listBytes)], offset
}

// Name returns a view of a term's name, which is valid until the term changes. It is nil if the term has been removed.
func (l *Lexicon) Name(id uint32) []byte {
	name, _, _ := l.parts(l.terms.At(id))
	return name
}

// Docs returns the number of a term's postings.
func (l *Lexicon) Docs(id uint32) int { return int(l.terms.At(id).docs) }

// Entries returns the number of terms, and for how many more there is room that removed ones have left.
func (l *Lexicon) Entries() (used, unused int) {
	return l.terms.Len(), int(l.terms.Last()) - l.terms.Len()
}

// Link returns a number that the caller may keep with a term. It is 0 at first.
func (l *Lexicon) Link(id uint32) *uint32 { return &l.terms.At(id).link }

// Find returns the term with a name and its ds.Hash, or 0.
func (l *Lexicon) Find(name []byte, hash uint64) uint32 {
	return l.byName.Find(l.Arena, hash, func(id uint32) bool { return bytes.Equal(l.Name(id), name) })
}

// Add adds a term. From returns it only if inOrder is set.
func (l *Lexicon) Add(name []byte, hash uint64, inOrder bool) uint32 {
	var t term
	t.setRef(l.Arena.Store(append(binary.AppendUvarint(make([]byte, 0, 64), uint64(len(name))), name...)))
	id := l.terms.Add(l.Arena, t)
	if l.byName.Add(l.Arena, hash, id); inOrder {
		e := Entry{ID: id}
		copy(e.Head[:], name)
		offheap.Insert(l.Arena, &l.order, e, l.before(name))
		l.terms.At(id).flags = ordered
	}
	return id
}

// Remove removes a term that has no postings.
func (l *Lexicon) Remove(id uint32) {
	t, name := l.terms.At(id), l.Name(id)
	if l.byName.Remove(l.Arena, ds.Hash(name), id); t.flags&ordered != 0 {
		offheap.Remove(l.Arena, &l.order, l.before(name))
	}
	l.Arena.Free(t.ref())
	l.terms.Remove(l.Arena, id)
}

// An Entry is a term with the start of its name, padded with zeros.
type Entry struct {
	Head [8]byte
	ID   uint32
}

// Head returns the first 8 bytes of s as a number. Strings with different heads are ordered like their heads.
func Head(s []byte) uint64 {
	if len(s) >= 8 {
		return binary.BigEndian.Uint64(s)
	}
	var h uint64
	for i, c := range s {
		h |= uint64(c) << (56 - 8*i)
	}
	return h
}

func (l *Lexicon) before(name []byte) func(Entry) bool {
	want := Head(name)
	return func(e Entry) bool {
		h := binary.BigEndian.Uint64(e.Head[:])
		return h < want || h == want && bytes.Compare(l.Name(e.ID), name) < 0
	}
}

// From returns a view of some of the terms from a name on, in order. It is empty only if there are none.
func (l *Lexicon) From(name []byte) []Entry { return offheap.From(l.Arena, &l.order, l.before(name)) }

// Relocate offers the lexicon's memory to the defragmenter, as parts of m.
func (l *Lexicon) Relocate(m *ds.Mover) (done bool) {
	return l.byName.Relocate(l.Arena, m) && offheap.Relocate(l.Arena, &l.order, m) && m.Run(func() bool { return l.relocateTerms(m) })
}

func (l *Lexicon) relocateTerms(m *ds.Mover) (done bool) {
	if !m.Resumed() {
		l.movingTerm, l.movingArray = 1, 0
	}
	moveRun := func(c *chunk) { c.ref = l.Arena.Move(m, c.ref) }
	for m.Budget > 0 && l.movingTerm <= l.terms.Last() {
		t := l.terms.At(l.movingTerm)
		if t.flags&chunked != 0 && l.movingArray < l.chunks(t).Arrays() {
			offheap.RelocateArray(l.Arena, l.chunks(t), l.movingArray, m, moveRun)
			l.movingArray++
			continue
		}
		t.setRef(l.Arena.Move(m, t.ref()))
		l.movingTerm, l.movingArray = l.movingTerm+1, 0
	}
	return l.movingTerm > l.terms.Last()
}

// Free empties the lexicon.
func (l *Lexicon) Free() {
	for id := l.terms.Last(); id > 0; id-- {
		t := l.terms.At(id)
		if t.flags&chunked != 0 {
			for chunks := l.chunks(t); chunks.Len() > 0; offheap.Remove(l.Arena, chunks, chunksBefore(0)) {
				l.Arena.Free(offheap.From(l.Arena, chunks, chunksBefore(0))[0].ref)
			}
		}
		l.Arena.Free(t.ref())
	}
	l.terms.Free(l.Arena)
	l.byName.Free(l.Arena)
	offheap.Free(l.Arena, &l.order)
}
