package offheap

import (
	"unsafe"

	"github.com/skeindb/skein/internal/data/mem"
)

const pageLen = 256

// A Slab holds entries that are numbered from 1 and never move. The numbers of removed entries are used again.
type Slab[T any] struct {
	pages  [][]T     // not pointers to arrays, whose nil checks would cost a cache miss
	refs   []mem.Ref // of the pages
	unused array[uint32]
	last   uint32
}

// At returns an entry. One that has been removed is zero.
func (s *Slab[T]) At(id uint32) *T { return &s.pages[id/pageLen][id%pageLen] }

// AppendLines appends the addresses that mem.Prefetch needs for an entry of up to 64 bytes.
func (s *Slab[T]) AppendLines(lines []uintptr, id uint32) []uintptr {
	size := unsafe.Sizeof(*new(T))
	start := uintptr(unsafe.Pointer(s.At(id)))
	return append(lines, start, start+size-1)
}

// Last returns the highest number that has been in use.
func (s *Slab[T]) Last() uint32 { return s.last }

// Len returns the number of entries.
func (s *Slab[T]) Len() int { return int(s.last - s.unused.n) }

// Add stores v and returns its number.
func (s *Slab[T]) Add(a *Arena, v T) (id uint32) {
	if n := int(s.unused.n); n > 0 {
		id = elements(a, &s.unused)[n-1]
		removeAt(a, &s.unused, n-1)
	} else {
		s.last++
		id = s.last
	}
	if int(id/pageLen) == len(s.pages) {
		r := a.Alloc(pageLen * sizeOf[T]())
		page := view[T](a, r, pageLen)
		clear(page)
		s.pages, s.refs = append(s.pages, page), append(s.refs, r)
	}
	*s.At(id) = v
	return id
}

// Remove removes an entry.
func (s *Slab[T]) Remove(a *Arena, id uint32) {
	*s.At(id) = *new(T)
	insertAt(a, &s.unused, int(s.unused.n), id)
}

// Free empties the slab.
func (s *Slab[T]) Free(a *Arena) {
	for _, r := range s.refs {
		a.Free(r)
	}
	a.Free(s.unused.ref)
	*s = Slab[T]{}
}
