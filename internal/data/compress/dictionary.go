package compress

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/klauspost/compress/s2"

	"github.com/skeindb/skein/internal/data/mem"
)

const (
	// The most dictionaries of a server, and the most that a database learns. See Set.MakeRoom.
	maxDictionaries = 4096
	maxPerDatabase  = 512

	dictionaryBytes = 48 << 10
	padding         = 16 // without which the library copies a text to Go's heap
	maxText         = dictionaryBytes - padding
	indexBytes      = 2<<headBits + anchorSetBytes // of a full dictionary
)

// Set holds the dictionaries of all databases of a server. Their memory is in the heap of the data.
type Set struct {
	enabled  atomic.Bool
	heap     *mem.Heap
	byID     [maxDictionaries]*dictionary // an entry does not change while a value refers to it
	empty    dictionary                   // ID 0, for values that refer to no dictionary
	memory   atomic.Int64
	revisits chan struct{}

	pressure atomic.Uint32 // a Pressure
	loose    atomic.Bool   // see TakeLoose
	chains   atomic.Int32  // dictionaries that have one

	maxPerDatabase int // lower in tests

	mu      sync.Mutex
	ids     int         // one more than the highest ID so far
	serial  uint64      // of the newest dictionary
	crowded *Compressor // the last one that a limit has denied a dictionary
}

// dictionary is a learner's candidate, or is active in its database until it is retired. A retired one has
// only its text, and is freed with its last value.
type dictionary struct {
	index
	decoder          *s2.Dict
	textRef, headRef mem.Ref
	anchors          *anchorSet // in the memory of headRef
	group            *group
	serial           uint64 // higher for newer ones
	chain            atomic.Pointer[chain]
	unpaid           atomic.Bool // it was learned here, and has never been worth its own memory
	worthAtTidy      int64       // -1 before the first Tidy
	id               uint16
	owner            *Compressor // nil for a candidate and for Set.empty

	_     [64]byte     // readers use the fields above, and writers change those below
	refs  atomic.Int64 // valueRef for each value, plus 1 until it is retired
	saved atomic.Int64 // bytes by which its values are shorter than their texts

	// What all values that it has won while unpaid have saved: over their texts, and over the best paid dictionary.
	wonBytes, leadBytes atomic.Int64
}

const valueRef = 2

// NewSet returns a set without dictionaries, with compression switched off.
func NewSet(heap *mem.Heap) *Set {
	s := &Set{heap: heap, ids: 1, maxPerDatabase: maxPerDatabase, revisits: make(chan struct{}, 1)}
	s.empty.index = index{text: make([]byte, s2.MinDictSize), head: make([]uint16, 1)}
	s.empty.decoder = s2.MakeDict(s.empty.text, nil)
	s.empty.anchors = new(anchorSet)
	s.empty.refs.Store(1)
	s.byID[0] = &s.empty
	return s
}

// Enabled reports whether new values are to be compressed.
func (s *Set) Enabled() bool { return s.enabled.Load() }

// SetEnabled sets what Enabled returns. After switching off, the caller resets each Compressor.
func (s *Set) SetEnabled(on bool) { s.enabled.Store(on) }

// Revisits returns a channel that is ready when Compressor.TakeRevisit has work for some database.
func (s *Set) Revisits() <-chan struct{} { return s.revisits }

func (s *Set) of(value []byte) *dictionary { return s.byID[binary.BigEndian.Uint16(value)-marker] }

// Expand appends the text of a compressed value to dst.
func (s *Set) Expand(dst, value []byte) []byte {
	n := Len(value)
	dst = slices.Grow(dst, n)
	d := s.of(value)
	if _, err := d.decoder.Decode(dst[len(dst):], value[idBytes:]); err != nil {
		panic(fmt.Sprintf("compress: expand %d bytes with dictionary %d: %v", len(value), d.id, err))
	}
	return dst[:len(dst)+n]
}

// Text is Expand into a buffer, which the caller releases.
func (s *Set) Text(value []byte) *Buffer {
	b := NewBuffer()
	b.Bytes = s.Expand(b.Bytes[:0], value)
	return b
}

// Retain records that a compressed value has been copied.
func (s *Set) Retain(value []byte) {
	d := s.of(value)
	d.refs.Add(valueRef)
	d.saved.Add(int64(Len(value) - len(value)))
}

// Free records that a compressed value is gone.
func (s *Set) Free(value []byte) {
	d := s.of(value)
	d.saved.Add(int64(len(value) - Len(value)))
	s.release(d, valueRef)
}

// encode compresses text into b, and returns the size that it would be stored with. That is its own
// unless it shrinks by a fifth.
func (d *dictionary) encode(b *Buffer, text []byte, how search) int {
	var refers bool
	b.Bytes, refers = d.index.encode(binary.BigEndian.AppendUint16(b.Bytes[:0], marker+d.id), text, how, &b.seen)
	if !refers { // so the value does not keep d alive
		binary.BigEndian.PutUint16(b.Bytes, marker)
	}

	if 5*len(b.Bytes) > 4*len(text) {
		return len(text)
	}
	return len(b.Bytes)
}

func (d *dictionary) retired() bool   { return d.refs.Load()%valueRef == 0 }
func (d *dictionary) hasValues() bool { return d.refs.Load() >= valueRef }

// newCandidate returns a dictionary with room for size bytes, or nil if the heap is full.
func (s *Set) newCandidate(size int) *dictionary {
	d := new(dictionary)
	d.refs.Store(1)
	d.text = s.alloc(&d.textRef, size+padding)[:0]
	headBytes := 2 << min(bits.Len(uint(size)), headBits)
	head := s.alloc(&d.headRef, headBytes+anchorSetBytes)
	if d.textRef == 0 || d.headRef == 0 {
		s.retire(d)
		return nil
	}
	d.head = view[uint16](head[:headBytes])
	d.anchors = (*anchorSet)(head[headBytes:])
	return d
}

// room returns how many bytes a candidate's text still lacks.
func (d *dictionary) room() int {
	return cap(d.text) - len(d.text) - padding
}

// extend adds to a candidate's text.
func (d *dictionary) extend(text []byte) {
	d.text = append(d.text, text...)
	eachAnchor(text, d.anchors.add)
}

// newDictionary returns a dictionary with a copy of text, or nil if the heap is full or a limit is reached.
func (s *Set) newDictionary(text []byte, owner *Compressor, limit int) *dictionary {
	d := s.newCandidate(len(text))
	if d == nil {
		return nil
	}
	d.extend(text)
	d.fill()
	d.decoder, d.worthAtTidy = s2.MakeDict(d.text, nil), -1

	registered := s.register(d, owner, limit)
	if !registered {
		s.retire(d)
		return nil
	}
	return d
}

// register gives a dictionary an ID. It returns false if there is none, or the owner has limit dictionaries.
func (s *Set) register(d *dictionary, owner *Compressor, limit int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := slices.Index(s.byID[:], nil)
	if id < 0 || len(owner.owned) >= limit {
		s.crowded = owner
		return false
	}

	s.serial++
	d.id, d.owner, d.serial = uint16(id), owner, s.serial
	s.byID[id], s.ids = d, max(s.ids, id+1)
	owner.owned = append(owner.owned, d)
	return true
}

// retire frees the index of a dictionary with which nothing is encoded any more.
func (s *Set) retire(d *dictionary) {
	s.dropChain(d)
	s.free(d.headRef)
	d.head, d.anchors = nil, nil
	s.release(d, 1)
}

func (s *Set) release(d *dictionary, refs int64) {
	if d.refs.Add(-refs) != 0 {
		return
	}
	if d.owner != nil {
		s.mu.Lock()
		s.byID[d.id] = nil
		d.owner.owned = slices.DeleteFunc(d.owner.owned, func(other *dictionary) bool { return other == d })
		s.mu.Unlock()
	}
	s.free(d.textRef)
}

// alloc returns n zeroed bytes of the heap and sets ref, unless the heap is full.
func (s *Set) alloc(ref *mem.Ref, n int) []byte {
	if !s.heap.Claim(int64(n), mem.Growing) {
		return nil
	}
	defer s.heap.Unclaim(int64(n))
	*ref = s.heap.Alloc(0, n, mem.Other)
	s.memory.Add(int64(s.heap.Size(*ref)))

	b := s.heap.At(*ref, n)[:n:n]
	clear(b)
	return b
}

func (s *Set) free(ref mem.Ref) {
	if ref != 0 {
		s.memory.Add(-int64(s.heap.Size(ref)))
		s.heap.Free(0, ref, mem.Other)
	}
}

// view returns memory of the heap as elements of a type that has no pointers.
func view[T any](b []byte) []T {
	var element T
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(b))), len(b)/int(unsafe.Sizeof(element)))
}

// Stats describes the compressed values of a server.
type Stats struct {
	Values       int64
	Saved        int64 // bytes by which the values are shorter than their texts
	Dictionaries int64
	Memory       int64 // bytes of the dictionaries, their indexes and the samples
}

// Stats returns the present counts.
func (s *Set) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := Stats{Memory: s.memory.Load()}
	for _, d := range s.byID[:s.ids] {
		if d == nil {
			continue
		}
		st.Values += d.refs.Load() / valueRef
		st.Saved += d.saved.Load()
		if d != &s.empty {
			st.Dictionaries++
		}
	}
	return st
}
