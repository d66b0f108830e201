package offheap

const blockLen = 256

// Sorted is an ordered set. A small one is a single array; a larger one is a directory of arrays of 1 to
// blockLen elements. It holds no pointers, so it can be part of an entry of a Slab.
//
// The caller names a position by a function that reports whether an element comes before it.
type Sorted[T any] struct {
	root  array[T] // an array[block[T]] if split is set
	n     uint32
	split bool
}

type block[T any] struct {
	array[T]
	last T
}

func (s *Sorted[T]) directory() *array[block[T]] { return (*array[block[T]])(&s.root) }

// Len returns the number of elements.
func (s *Sorted[T]) Len() int { return int(s.n) }

// locate returns a position as a block, its place in the directory and a place in the block.
func (s *Sorted[T]) locate(a *Arena, before func(T) bool) (leaf *array[T], b, i int) {
	leaf = &s.root
	if s.split {
		blocks := s.directory().all(a)
		end := len(blocks) - 1
		if before(blocks[end].last) {
			return &blocks[end].array, end, int(blocks[end].n)
		}
		for b < end {
			if mid := (b + end) / 2; before(blocks[mid].last) {
				b = mid + 1
			} else {
				end = mid
			}
		}
		leaf = &blocks[b].array
	}
	all := leaf.all(a)
	end := len(all)
	if end == 0 || !s.split && before(all[end-1]) {
		return leaf, b, end
	}
	for i < end {
		if mid := (i + end) / 2; before(all[mid]) {
			i = mid + 1
		} else {
			end = mid
		}
	}
	return leaf, b, i
}

// From returns a view of some of the elements from a position on, which is empty only at the end of the
// set. It is valid until the set changes.
func (s *Sorted[T]) From(a *Arena, before func(T) bool) []T {
	leaf, _, i := s.locate(a, before)
	return leaf.all(a)[i:]
}

// Estimate returns about how many elements lie between two positions.
func (s *Sorted[T]) Estimate(a *Arena, from, to func(T) bool) int {
	leaf, b, i := s.locate(a, from)
	_, c, j := s.locate(a, to)
	switch {
	case c < b:
		return 0
	case c == b:
		return max(j-i, 0)
	}
	return int(leaf.n) - i + (c-b-1)*int(s.n/s.root.n) + j
}

// Insert adds v at its position.
func (s *Sorted[T]) Insert(a *Arena, v T, before func(T) bool) {
	leaf, b, i := s.locate(a, before)
	if leaf.n == blockLen {
		keep := blockLen / 2
		if i == blockLen { // ascending inserts fill their blocks
			keep = blockLen - 1
		}
		s.splitBlock(a, b, keep)
		leaf, b, i = s.locate(a, before)
	}
	leaf.insert(a, i, v)
	if s.n++; s.split && i == int(leaf.n)-1 {
		s.directory().all(a)[b].last = v
	}
}

func (s *Sorted[T]) splitBlock(a *Arena, b, keep int) {
	if !s.split {
		only := block[T]{array: s.root}
		s.root, s.split = array[T]{}, true
		s.directory().insert(a, 0, only)
	}
	left := &s.directory().all(a)[b]
	all := left.all(a)
	right := block[T]{last: all[blockLen-1]}
	right.resize(a, uint32(blockLen-keep+8))
	right.n = uint32(blockLen - keep)
	copy(right.all(a), all[keep:])
	left.n, left.last = uint32(keep), all[keep-1]
	left.resize(a, left.n+1)
	s.directory().insert(a, b+1, right)
}

// Update changes the element at a position, or the last one if the position is the end. The set must not
// be empty, and the element must keep its place in the order.
func (s *Sorted[T]) Update(a *Arena, before func(T) bool, change func(*T)) {
	leaf, b, i := s.locate(a, before)
	all := leaf.all(a)
	if change(&all[min(i, len(all)-1)]); s.split {
		s.directory().all(a)[b].last = all[len(all)-1]
	}
}

// Remove removes the element at a position, which must not be the end.
func (s *Sorted[T]) Remove(a *Arena, before func(T) bool) {
	leaf, b, i := s.locate(a, before)
	leaf.remove(a, i)
	if s.n--; !s.split {
		return
	}
	if leaf.n > 0 {
		s.directory().all(a)[b].last = leaf.all(a)[leaf.n-1]
		return
	}
	s.directory().remove(a, b)
	s.split = s.n > 0
}

// Free empties the set.
func (s *Sorted[T]) Free(a *Arena) {
	if s.split {
		for _, b := range s.directory().all(a) {
			a.Free(b.ref)
		}
	}
	a.Free(s.root.ref)
	*s = Sorted[T]{}
}
