package array

import (
	"encoding/binary"
	"math"
	"math/bits"
	"strconv"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
)

// An array is cut into slices of 64 indexes. Only slices that hold elements exist, and a tree finds
// them by their number. All fields are little endian:
//
//	header  | tree | count u64 | next u64 | bytes u64 |
//	slice   | present u64 | cell u64 ... |
//	text    | length u32 | bytes |
//
// next is the insert cursor, and bytes the memory of all slices and texts. present has a bit for each
// index of the slice that holds an element, and the cells of those follow in order.
const (
	offCount   = ds.RefTreeHeader
	offNext    = offCount + 8
	offBytes   = offNext + 8
	headerSize = offBytes + 8

	sliceBits = 6
	sliceSize = 1 << sliceBits

	maxIndex  = math.MaxUint64 - 1
	exhausted = math.MaxUint64 // the insert cursor after maxIndex
)

// cell is one element. Its two lowest bits say what the others hold.
type cell uint64

const (
	cellText  = iota // the ref of a text
	cellInt          // a signed integer of 62 bits
	cellShort        // a length in the lowest byte, and up to 7 bytes above it

	maxShort = 7
)

// scratch has room for the text of any cell that is not a cellText.
type scratch [24]byte

func (c cell) kind() int    { return int(c & 3) }
func (c cell) int() int64   { return int64(c) >> 2 }
func (c cell) ref() mem.Ref { return mem.Ref(c >> 2) }

// array is a handle on an array. It is valid until the record that hdr lies in moves.
type array struct {
	ds.Arena
	hdr     *[headerSize]byte
	reading *reader // a snapshot that must hear of changes, or nil
}

func open(a ds.Arena, hdr []byte) array { return array{Arena: a, hdr: (*[headerSize]byte)(hdr)} }

// arrayAt returns the array that o is on.
func arrayAt(o *store.Obj) array {
	a := open(o.Arena(), o.Bytes())
	a.reading, _ = o.Reader().(*reader)
	return a
}

func (a *array) tree() ds.RefTree      { return ds.OpenRefTree(a.Arena, a.hdr[:]) }
func (a *array) u64(off int) uint64    { return binary.LittleEndian.Uint64(a.hdr[off:]) }
func (a *array) put(off int, v uint64) { binary.LittleEndian.PutUint64(a.hdr[off:], v) }
func (a *array) add(off, n int)        { a.put(off, a.u64(off)+uint64(n)) }
func (a *array) count() uint64         { return a.u64(offCount) }
func (a *array) next() uint64          { return a.u64(offNext) }
func (a *array) setNext(i uint64)      { a.put(offNext, i) }

// length returns the highest index plus one.
func (a *array) length() uint64 {
	it := a.tree().Floor(math.MaxUint64)
	if !it.Valid() {
		return 0
	}
	return it.Key()<<sliceBits + uint64(bits.Len64(a.slice(it.Ref()).present()))
}

func (a *array) alloc(n int) mem.Ref {
	r := a.Alloc(a.Shard, n, mem.Nodes)
	a.add(offBytes, a.Size(r))
	return r
}

func (a *array) release(r mem.Ref) {
	a.add(offBytes, -a.Size(r))
	a.Free(a.Shard, r, mem.Nodes)
}

func (a *array) newCell(value []byte) cell {
	if n, ok := command.ParseInt(value); ok && n<<2>>2 == n {
		return cell(n<<2 | cellInt)
	}
	if len(value) <= maxShort {
		var b [8]byte
		b[0] = byte(len(value)<<2 | cellShort)
		copy(b[1:], value)
		return cell(binary.LittleEndian.Uint64(b[:]))
	}
	r := a.alloc(4 + len(value))
	b := a.At(r, 4+len(value))
	binary.LittleEndian.PutUint32(b, uint32(len(value)))
	copy(b[4:], value)
	return cell(r) << 2 // the tag cellText is 0
}

func (a *array) freeCell(c cell) {
	if c.kind() == cellText {
		a.release(c.ref())
	}
}

// text returns a view of the element's value, which may lie in s.
func (a *array) text(c cell, s *scratch) []byte {
	switch c.kind() {
	case cellInt:
		return strconv.AppendInt(s[:0], c.int(), 10)
	case cellShort:
		binary.LittleEndian.PutUint64(s[:], uint64(c))
		return s[1 : 1+s[0]>>2]
	}
	b := a.Region()[c.ref():]
	return b[4:][:binary.LittleEndian.Uint32(b)]
}

// slice is a view of the memory that starts with a slice.
type slice []byte

func (a *array) slice(r mem.Ref) slice { return a.Region()[r:] }

func (s slice) present() uint64       { return binary.LittleEndian.Uint64(s) }
func (s slice) setPresent(p uint64)   { binary.LittleEndian.PutUint64(s, p) }
func (s slice) len() int              { return bits.OnesCount64(s.present()) }
func (s slice) size() int             { return 8 + 8*s.len() }
func (s slice) cell(n int) cell       { return cell(binary.LittleEndian.Uint64(s[8+8*n:])) }
func (s slice) setCell(n int, c cell) { binary.LittleEndian.PutUint64(s[8+8*n:], uint64(c)) }

// rank returns the place of an index among the cells, and whether it has an element.
func (s slice) rank(index uint64) (n int, ok bool) {
	bit := uint64(1) << (index % sliceSize)
	return bits.OnesCount64(s.present() & (bit - 1)), s.present()&bit != 0
}

// get returns the element at an index.
func (a *array) get(index uint64) (cell, bool) {
	if it := a.tree().Ceiling(index >> sliceBits); it.Valid() && it.Key() == index>>sliceBits {
		s := a.slice(it.Ref())
		if n, ok := s.rank(index); ok {
			return s.cell(n), true
		}
	}
	return 0, false
}

// set stores a value, which must not be a view of the array. It reports whether the index was empty.
func (a *array) set(index uint64, value []byte) bool { return a.setCell(index, a.newCell(value)) }

func (a *array) setCell(index uint64, c cell) (added bool) {
	number, bit := index>>sliceBits, uint64(1)<<(index%sliceSize)
	it := a.tree().Ceiling(number)
	if !it.Valid() || it.Key() != number {
		a.reading.changing(a, number, 0)
		r := a.alloc(16)
		a.slice(r).setPresent(bit)
		a.slice(r).setCell(0, c)
		a.tree().Insert(number, r)
		a.add(offCount, 1)
		return true
	}
	a.reading.changing(a, number, it.Ref())
	s := a.slice(it.Ref())
	n, exists := s.rank(index)
	if exists {
		a.freeCell(s.cell(n))
		s.setCell(n, c)
		return false
	}
	size := s.size()
	if size+8 > a.Size(it.Ref()) {
		s = a.moveSlice(&it, 8+8*min(2*s.len(), sliceSize))
	}
	copy(s[16+8*n:size+8], s[8+8*n:size])
	s.setCell(n, c)
	s.setPresent(s.present() | bit)
	a.add(offCount, 1)
	return true
}

// moveSlice moves the slice at it to an allocation of the given size.
func (a *array) moveSlice(it *ds.RefIter, size int) slice {
	old, r := it.Ref(), a.alloc(size)
	copy(a.slice(r), a.slice(old)[:a.slice(old).size()])
	a.release(old)
	it.SetRef(r)
	return a.slice(r)
}

// within returns the bits of a slice's indexes from lo to hi. The slice must overlap that range.
func within(number, lo, hi uint64) uint64 {
	mask := ^uint64(0)
	if lo>>sliceBits == number {
		mask <<= lo % sliceSize
	}
	if hi>>sliceBits == number {
		mask &= ^uint64(0) >> (sliceSize - 1 - hi%sliceSize)
	}
	return mask
}

// remove removes the elements from index lo to hi, and returns how many there were.
func (a *array) remove(lo, hi uint64) (removed int) {
	for it := a.tree().Ceiling(lo >> sliceBits); it.Valid() && it.Key() <= hi>>sliceBits; {
		number, s := it.Key(), a.slice(it.Ref())
		gone := s.present() & within(number, lo, hi)
		if gone == 0 {
			it.Step(false)
			continue
		}
		a.reading.changing(a, number, it.Ref())
		first, _ := s.rank(uint64(bits.TrailingZeros64(gone)))
		n := bits.OnesCount64(gone)
		for i := range n {
			a.freeCell(s.cell(first + i))
		}
		copy(s[8+8*first:], s[8+8*(first+n):s.size()])
		s.setPresent(s.present() &^ gone)
		a.add(offCount, -n)
		removed += n
		if s.present() == 0 {
			a.release(it.Ref())
			a.tree().Remove(number)
			it = a.tree().Ceiling(number)
			continue
		}
		if 4*s.size() <= a.Size(it.Ref()) && !a.Exhausted() {
			a.moveSlice(&it, s.size())
		}
		it.Step(false)
	}
	return removed
}

// each calls fn with the elements from index start to end, which may be the lower one, until fn
// returns false. fn must not change the array.
func (a *array) each(start, end uint64, fn func(index uint64, c cell) bool) {
	lo, hi, back := min(start, end), max(start, end), start > end
	var it ds.RefIter
	if back {
		it = a.tree().Floor(hi >> sliceBits)
	} else {
		it = a.tree().Ceiling(lo >> sliceBits)
	}
	for ; it.Valid() && it.Key() >= lo>>sliceBits && it.Key() <= hi>>sliceBits; it.Step(back) {
		s, base := a.slice(it.Ref()), it.Key()<<sliceBits
		left := s.present() & within(it.Key(), lo, hi)
		n, _ := s.rank(uint64(bits.TrailingZeros64(left)))
		if back {
			for n += bits.OnesCount64(left) - 1; left != 0; n-- {
				at := bits.Len64(left) - 1
				if left &^= 1 << at; !fn(base+uint64(at), s.cell(n)) {
					return
				}
			}
			continue
		}
		for ; left != 0; n, left = n+1, left&(left-1) {
			if !fn(base+uint64(bits.TrailingZeros64(left)), s.cell(n)) {
				return
			}
		}
	}
}

// free releases all memory of the array. It does not change the header.
func (a *array) free() {
	hdr := *a.hdr
	own := open(a.Arena, hdr[:])
	for it := own.tree().Ceiling(0); it.Valid(); it.Step(false) {
		s := own.slice(it.Ref())
		for n := range s.len() {
			own.freeCell(s.cell(n))
		}
		own.release(it.Ref())
	}
	own.tree().Free()
}
