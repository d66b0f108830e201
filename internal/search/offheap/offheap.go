// Package offheap has the containers that search indexes are made of: a table of numbered entries (Slab),
// a hash table of such numbers (Lookup) and an ordered set (Sorted). They keep their elements, which must
// hold no pointers, in a mem.Heap. The zero value of each is empty. The caller does the locking.
package offheap

import (
	"unsafe"

	"github.com/skeindb/skein/internal/data/mem"
)

// An Arena allocates from a heap and counts what it holds.
type Arena struct {
	Heap  *mem.Heap
	Bytes int64
}

// Alloc returns n bytes of undefined content.
func (a *Arena) Alloc(n int) mem.Ref {
	r := a.Heap.Alloc(0, padded(n), mem.Other)
	a.Bytes += int64(a.Heap.Size(r))
	return r
}

// Store allocates a copy of b.
func (a *Arena) Store(b []byte) mem.Ref {
	r := a.Alloc(len(b))
	copy(a.Heap.At(r, len(b)), b)
	return r
}

// Rewrite replaces the bytes of r from an offset on, and returns where r is then. size is the length that
// r had. tail must not be a view of r.
func (a *Arena) Rewrite(r mem.Ref, size, offset int, tail []byte) mem.Ref {
	n := offset + len(tail)
	if old := r; a.Heap.SizeFor(padded(n)) != a.Heap.SizeFor(padded(size)) {
		r = a.Alloc(n)
		copy(a.Heap.At(r, offset), a.Heap.At(old, offset))
		a.Free(old)
	}
	copy(a.Heap.At(r, n)[offset:], tail)
	return r
}

// padded rounds a size up, so that an allocation that grows by single bytes moves less often.
func padded(n int) int {
	if n < 64 {
		return (n + 3) &^ 3
	}
	return (n + 15) &^ 15
}

// Free frees r, which may be 0.
func (a *Arena) Free(r mem.Ref) {
	if r != 0 {
		a.Bytes -= int64(a.Heap.Size(r))
		a.Heap.Free(0, r, mem.Other)
	}
}

func sizeOf[T any]() int { return int(unsafe.Sizeof(*new(T))) }

func view[T any](a *Arena, r mem.Ref, n int) []T {
	if n == 0 {
		return nil
	}
	return unsafe.Slice((*T)(unsafe.Pointer(&a.Heap.At(r, n*int(unsafe.Sizeof(*new(T))))[0])), n)
}

// An array is a slice whose header can itself be stored off the heap.
type array[T any] struct {
	ref     mem.Ref
	n, room uint32
}

func elements[T any](a *Arena, s *array[T]) []T { return view[T](a, s.ref, int(s.n)) }

func resize[T any](a *Arena, s *array[T], room uint32) {
	old := *s
	s.ref, s.room = 0, room
	if room > 0 {
		s.ref = a.Alloc(int(room) * sizeOf[T]())
		copy(elements(a, s), elements(a, &old))
	}
	a.Free(old.ref)
}

func insertAt[T any](a *Arena, s *array[T], i int, v T) {
	if s.n == s.room {
		room := s.n + s.n/4 + 1
		if s.n < blockLen {
			room = min(room, blockLen)
		}
		resize(a, s, room)
	}
	s.n++
	all := elements(a, s)
	copy(all[i+1:], all[i:])
	all[i] = v
}

func removeAt[T any](a *Arena, s *array[T], i int) {
	all := elements(a, s)
	copy(all[i:], all[i+1:])
	if s.n--; s.n <= s.room/4 {
		resize(a, s, 2*s.n)
	}
}
