package offheap

const blockLen = 256

// Sorted is an ordered set. A small one is a single array; a larger one is a directory of arrays of 1 to
// blockLen elements. It holds no pointers, so it can be part of an entry of a Slab.
//
// The caller names a position by a function that reports whether an element comes before it.
//
// Its operations are functions. Methods would be compiled again in every package that can reach an index.
type Sorted[T any] struct {
	root  array[T] // an array[block[T]] if split is set
	n     uint32
	split bool
}

type block[T any] struct {
	array[T]
	last T
}

func directory[T any](s *Sorted[T]) *array[block[T]] { return (*array[block[T]])(&s.root) }

// Len returns the number of elements.
func (s *Sorted[T]) Len() int { return int(s.n) }

// locate returns a position as a block, its place in the directory and a place in the block.
func locate[T any](a *Arena, s *Sorted[T], before func(T) bool) (leaf *array[T], b, i int) {
	leaf = &s.root
	if s.split {
		blocks := elements(a, directory(s))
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
	all := elements(a, leaf)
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
func From[T any](a *Arena, s *Sorted[T], before func(T) bool) []T {
	leaf, _, i := locate(a, s, before)
	return elements(a, leaf)[i:]
}

// Estimate returns about how many elements lie between two positions.
func Estimate[T any](a *Arena, s *Sorted[T], from, to func(T) bool) int {
	leaf, b, i := locate(a, s, from)
	_, c, j := locate(a, s, to)
	switch {
	case c < b:
		return 0
	case c == b:
		return max(j-i, 0)
	}
	return int(leaf.n) - i + (c-b-1)*int(s.n/s.root.n) + j
}

// Insert adds v at its position.
func Insert[T any](a *Arena, s *Sorted[T], v T, before func(T) bool) {
	leaf, b, i := locate(a, s, before)
	if leaf.n == blockLen {
		keep := blockLen / 2
		if i == blockLen { // ascending inserts fill their blocks
			keep = blockLen - 1
		}
		splitBlock(a, s, b, keep)
		leaf, b, i = locate(a, s, before)
	}
	insertAt(a, leaf, i, v)
	if s.n++; s.split && i == int(leaf.n)-1 {
		elements(a, directory(s))[b].last = v
	}
}

func splitBlock[T any](a *Arena, s *Sorted[T], b, keep int) {
	if !s.split {
		only := block[T]{array: s.root}
		s.root, s.split = array[T]{}, true
		insertAt(a, directory(s), 0, only)
	}
	left := &elements(a, directory(s))[b]
	all := elements(a, &left.array)
	right := block[T]{last: all[blockLen-1]}
	resize(a, &right.array, uint32(blockLen-keep+8))
	right.n = uint32(blockLen - keep)
	copy(elements(a, &right.array), all[keep:])
	left.n, left.last = uint32(keep), all[keep-1]
	resize(a, &left.array, left.n+1)
	insertAt(a, directory(s), b+1, right)
}

// Update changes the element at a position, or the last one if the position is the end. The set must not
// be empty, and the element must keep its place in the order.
func Update[T any](a *Arena, s *Sorted[T], before func(T) bool, change func(*T)) {
	leaf, b, i := locate(a, s, before)
	all := elements(a, leaf)
	if change(&all[min(i, len(all)-1)]); s.split {
		elements(a, directory(s))[b].last = all[len(all)-1]
	}
}

// Remove removes the element at a position, which must not be the end.
func Remove[T any](a *Arena, s *Sorted[T], before func(T) bool) {
	leaf, b, i := locate(a, s, before)
	removeAt(a, leaf, i)
	if s.n--; !s.split {
		return
	}
	if leaf.n > 0 {
		elements(a, directory(s))[b].last = elements(a, leaf)[leaf.n-1]
		return
	}
	removeAt(a, directory(s), b)
	s.split = s.n > 0
}

// Free empties the set.
func Free[T any](a *Arena, s *Sorted[T]) {
	if s.split {
		for _, b := range elements(a, directory(s)) {
			a.Free(b.ref)
		}
	}
	a.Free(s.root.ref)
	*s = Sorted[T]{}
}
