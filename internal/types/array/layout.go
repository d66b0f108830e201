package array

import (
	"math/bits"
	"strconv"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

const sliced = store.LayoutID(TypeID * store.LayoutsPerType)

// bigBytes is the size above which an array is read in pieces.
const bigBytes = 64 << 10

// slicedLayout is the only layout of arrays.
type slicedLayout struct{}

func (slicedLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: sliced, Encoding: "sliced-array", OwnsMemory: true, RDBVersion: rdb.TypeArray.MinVersion()}
}

func (slicedLayout) Len(arena ds.Arena, v []byte) int {
	a := open(arena, v)
	return int(a.count())
}

func (slicedLayout) MemUsage(arena ds.Arena, v []byte, _ int) int {
	a := open(arena, v)
	return int(a.u64(offBytes)) + a.tree().MemUsed()
}

func (slicedLayout) Free(arena ds.Arena, v []byte) {
	a := open(arena, v)
	a.free()
}

func (slicedLayout) Copy(to ds.Arena, dst []byte, arena ds.Arena, v []byte, _ *store.Limits) {
	clear(dst)
	from, a := open(arena, v), open(to, dst)
	a.setNext(from.next())
	a.put(offCount, from.count())
	for it := from.tree().Ceiling(0); it.Valid(); it.Step(false) {
		old := from.slice(it.Ref())
		r := a.alloc(old.size())
		s := a.slice(r)
		copy(s, old[:old.size()])
		for n := range s.len() {
			if c := s.cell(n); c.kind() == cellText {
				s.setCell(n, a.newCell(from.text(c, nil)))
			}
		}
		a.tree().Insert(it.Key(), r)
	}
}

func (slicedLayout) Relocate(arena ds.Arena, v []byte, m *ds.Mover) bool {
	a := open(arena, v)
	return a.tree().Relocate(m, func(r mem.Ref) mem.Ref {
		r = m.Node(arena, r)
		s := a.slice(r)
		for n := range s.len() {
			if c := s.cell(n); c.kind() == cellText {
				s.setCell(n, cell(m.Node(arena, c.ref()))<<2) // the tag cellText is 0
			}
		}
		return r
	})
}

// Digest equals that of Redis, which mixes in every empty index, unless there is a longer gap than
// anyone would wait for there.
func (slicedLayout) Digest(d *store.Digest, arena ds.Arena, v []byte) {
	const longGap = 1 << 16
	var s scratch
	a, next := open(arena, v), uint64(0)
	a.each(0, maxIndex, func(index uint64, c cell) bool {
		if index-next > longGap {
			d.Mix(strconv.AppendUint(s[:0], index, 10))
			next = index
		}
		for ; next < index; next++ {
			d.Mix([]byte("(null)"))
		}
		d.Mix(a.text(c, &s))
		next++
		return true
	})
}

func (slicedLayout) RDBType([]byte, store.EncodeOptions) uint8 { return uint8(rdb.TypeArray) }

func (slicedLayout) Encode(dst []byte, arena ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	a := open(arena, v)
	dst = a.appendHead(dst)
	for it := a.tree().Ceiling(0); it.Valid(); it.Step(false) {
		dst = a.appendSlice(dst, it.Key(), it.Ref(), opt.Compress)
	}
	return dst
}

func (a *array) appendSlice(dst []byte, number uint64, r mem.Ref, compress bool) []byte {
	s := a.slice(r)
	for n, left := 0, s.present(); left != 0; n, left = n+1, left&(left-1) {
		dst = a.appendElement(dst, number<<sliceBits+uint64(bits.TrailingZeros64(left)), s.cell(n), compress)
	}
	return dst
}

func (slicedLayout) Big(arena ds.Arena, v []byte) bool {
	a := open(arena, v)
	return a.u64(offBytes) > bigBytes
}

func (slicedLayout) BeginRead(arena ds.Arena, v []byte, opt store.EncodeOptions, out store.PieceWriter) store.Reader {
	a := open(arena, v)
	out.Extend(a.appendHead(out.Buffer()), 0)
	return &reader{out: out, compress: opt.Compress, done: map[uint64]bool{}}
}

// reader writes a big array slice by slice. A slice that is about to change before its turn is written
// at once; the format allows the elements in any order.
type reader struct {
	out      store.PieceWriter
	compress bool
	next     uint64          // the slices before this one have been written
	done     map[uint64]bool // later slices that have been written, or are newer than the snapshot
}

// Step implements store.Reader.
func (r *reader) Step(arena ds.Arena, v []byte, full func() bool) (more bool) {
	a := open(arena, v)
	it := a.tree().Ceiling(r.next)
	for ; it.Valid() && !full(); it.Step(false) {
		if !r.done[it.Key()] {
			r.write(&a, it.Key(), it.Ref())
		}
		r.next = it.Key() + 1
	}
	if !it.Valid() {
		r.next = exhausted
	}
	return it.Valid()
}

// changing must be called before a slice changes, or with ref 0 before it is created. r may be nil.
func (r *reader) changing(a *array, number uint64, ref mem.Ref) {
	if r == nil || number < r.next || r.done[number] {
		return
	}
	if r.done[number] = true; ref != 0 {
		r.write(a, number, ref)
	}
}

func (r *reader) write(a *array, number uint64, ref mem.Ref) {
	s := a.slice(ref)
	size := s.size()
	for n := range s.len() {
		if c := s.cell(n); c.kind() == cellText {
			size += len(a.text(c, nil))
		}
	}
	r.out.Extend(a.appendSlice(r.out.Buffer(), number, ref, r.compress), size)
}
