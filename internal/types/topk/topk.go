// Package topk is the top-k list of Redis 8: a HeavyKeeper sketch, and a heap of the items that it counts most.
// topk.go has the structure and the commands, and rdb.go the file format.
package topk

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
	"github.com/skeindb/skein/internal/types/prob"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 12

const typeName = "TopK-TYPE"

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return prob.Info(TypeID, typeName, module.Layout[entry, Type]{}, 0)
}

var family = prob.NewFamily("topk")

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	spec := family.Spec
	return []*command.Spec{
		spec("topk.reserve", -3, prob.Grow|prob.Fast, reserve, "key topk:integer [params: width:integer depth:integer decay:double]", "Creates a top-k list."),
		prob.Revealing(spec("topk.add", -3, prob.Grow, func(c *command.Ctx) { add(c, 1) }, "key item...", "Counts items, and returns those that leave a top-k list.")),
		prob.Revealing(spec("topk.incrby", -4, prob.Grow, func(c *command.Ctx) { add(c, 2) }, "key {items: item increment}...", "Increases the counts of items, and returns those that leave a top-k list.")),
		spec("topk.query", -3, prob.Read, query, "key item...", "Returns whether items are in a top-k list."),
		spec("topk.count", -3, prob.Read, count, "key item...", "Estimates the counts of items in a top-k list."),
		spec("topk.list", -2, prob.Read, list, "key [WITHCOUNT]", "Returns the items of a top-k list."),
		spec("topk.info", 2, prob.Read|prob.Fast, info, "key", "Returns the parameters of a top-k list."),
	}
}

// sketch is the inline value. Its first block has the cells, and its other entries are a min-heap.
type sketch struct {
	module.Blocks[entry]
	width, depth uint64
	decay        float64
	// draws counts the random numbers that were drawn, and determines the next. It is saved with the value,
	// so replicas make the same decisions as their primary.
	draws uint32
}

type cell struct{ fingerprint, count uint32 }

// entry is a place in the heap. Its block is the item with a zero byte appended, or 0 if it is empty.
type entry struct {
	ref mem.Ref
	cell
	length uint32
}

const (
	maxK         = 1 << 24
	maxIncrement = 100_000
)

func (s *sketch) valid(k uint64) bool {
	return k > 0 && k <= maxK && s.width > 0 && s.depth > 0 && s.width <= prob.MaxBytes/8/s.depth && s.decay > 0 && s.decay <= 1
}

func (s *sketch) size() int { return int(8 * s.width * s.depth) }
func (s *sketch) cells(a ds.Arena) []cell {
	return module.AsSlice[cell](a.At(s.All(a)[0].ref, s.size()))
}
func (s *sketch) heap(a ds.Arena) []entry { return s.All(a)[1:] }
func (e *entry) item(a ds.Arena) []byte   { return a.At(e.ref, int(e.length)) }
func fingerprint(item []byte) uint32      { return prob.Hash32(item, 1919) }

func (s *sketch) place(item []byte, row uint64) int {
	return int(row*s.width + uint64(prob.Hash32(item, uint32(row)))%s.width)
}

// find returns the position of an item in the heap, or -1.
func (s *sketch) find(a ds.Arena, item []byte, fp uint32) int {
	return slices.IndexFunc(s.heap(a), func(e entry) bool { return e.fingerprint == fp && e.ref != 0 && bytes.Equal(e.item(a), item) })
}

// draw returns a number in [0, 1), by SplitMix64.
func (s *sketch) draw() float64 {
	s.draws++
	x := uint64(s.draws) * 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return float64((x^x>>31)>>11) / (1 << 53)
}

// chance returns decay to the power n, with the same result on every processor.
func (s *sketch) chance(n uint32) float64 {
	p := 1.0
	for x := s.decay; n > 0 && p > 0; n, x = n/2, x*x {
		if n%2 == 1 {
			p *= x
		}
	}
	return p
}

// count adds n to an item's cells, and returns the largest of them.
func (s *sketch) count(a ds.Arena, rd *module.Reader, item []byte, fp, n uint32) (most uint32) {
	cells := s.cells(a)
	for row := range s.depth {
		at, left := s.place(item, row), n
		rd.Changing(a, s.All(a)[0].ref, 8*at, 8)
		c := &cells[at]
		if c.count > 0 && c.fingerprint != fp { // another item's cell decays
			for p := s.chance(c.count); left > 0; left-- {
				if s.draw() >= p {
					continue
				}
				if c.count--; c.count == 0 {
					break
				}
				p = s.chance(c.count)
			}
		}
		if c.count == 0 || c.fingerprint == fp {
			*c = cell{fp, uint32(min(uint64(c.count)+uint64(left), math.MaxUint32))}
			most = max(most, c.count)
		}
	}
	return most
}

// sink moves an entry down the heap. Its first step also passes an equal count; that order decides which
// of several equal items leaves next, and is the one of Redis. The caller has told out that place i changes.
func sink(a ds.Arena, out *heapStream, heap []entry, i int) {
	for first := true; 2*i+1 < len(heap); first = false {
		child := 2*i + 1
		if child+1 < len(heap) && heap[child].count > heap[child+1].count {
			child++
		}
		if heap[child].count > heap[i].count || heap[child].count == heap[i].count && !first {
			return
		}
		out.changing(a, heap, child)
		heap[i], heap[child], i = heap[child], heap[i], child
	}
}

func open(c *command.Ctx) (*sketch, ds.Arena) {
	o := c.Obj(0)
	if !prob.Find(c, 1, o, TypeID, "TopK: key does not exist") {
		return nil, ds.Arena{}
	}
	return module.As[sketch](o.Bytes()), o.Arena()
}

func reserve(c *command.Ctx) {
	const badDecay = "TopK: invalid decay value. must be '<= 1' & '> 0'"
	o, k, width, depth, decay := c.Obj(0), int64(0), int64(8), int64(7), 0.9
	positive := func(i int, n *int64, bad string) bool {
		return prob.Int(c, i, n, bad) && prob.Check(c, *n > 0 && *n <= math.MaxUint32, bad)
	}
	if !prob.Arity(c, len(c.Argv) == 3 || len(c.Argv) == 6) || !prob.CheckData(c, !c.Peek(1, o), "TopK: key already exists") || !positive(2, &k, "TopK: invalid k") ||
		len(c.Argv) == 6 && !(positive(3, &width, "TopK: invalid width") && positive(4, &depth, "TopK: invalid depth") &&
			prob.Float(c, 5, &decay, badDecay) && prob.Check(c, decay > 0 && decay <= 1, badDecay)) {
		return
	}
	shape := sketch{width: uint64(width), depth: uint64(depth), decay: decay}
	size := int64(shape.size()) + 32*k
	if !prob.Check(c, shape.valid(uint64(k)), "ERR Insufficient memory to create topk data structure") || !c.FitsScratch(32*k) || !c.ClaimSized(size) {
		return
	}
	s, entries := prob.Create[sketch](c, o, TypeID), make([]entry, 1+k)
	*s = shape
	entries[0].ref = s.AllocZero(o.Arena(), s.size())
	s.Splice(o.Arena(), nil, 0, 0, entries...)
	c.Unclaim(size)
	prob.Done(c)
}

// add is TOPK.ADD with step 1, and TOPK.INCRBY with step 2. A bad increment ends the list of replies.
func add(c *command.Ctx, step int) {
	if !prob.Arity(c, len(c.Argv)%step == 0) {
		return
	}
	s, a := open(c)
	if s == nil {
		return
	}
	heap, rd, start, replies := s.heap(a), module.ReaderOf(c.Obj(0)), c.Defer(), 0
	out := module.RestOf[heapStream](rd)
	for i := 2; i < len(c.Argv); i += step {
		item, fp, n, ok := c.Arg(i), fingerprint(c.Arg(i)), int64(1), true
		if replies++; step == 2 {
			n, ok = command.ParseInt(c.Arg(i + 1))
		}
		if !ok || n < 0 || n > maxIncrement {
			c.Writer.Error("TopK: increment must be an integer greater or equal to 0                            and smaller or equal to 100,000")
			break
		}
		most := s.count(a, rd, item, fp, uint32(n))
		if most < heap[0].count {
			c.Null()
			continue
		}
		at := s.find(a, item, fp)
		if at >= 0 || heap[0].ref == 0 {
			c.Null()
		} else {
			c.Bulk(heap[0].item(a))
		}
		out.changing(a, heap, max(at, 0))
		if at < 0 {
			s.Release(a, nil, heap[0].ref)
			at, heap[0] = 0, entry{s.AllocZero(a, len(item)+1), cell{fingerprint: fp}, uint32(len(item))}
			copy(heap[0].item(a), item)
		}
		heap[at].count = most
		sink(a, out, heap, at)
	}
	c.EndArray(start, replies)
	c.Changed(1, "")
}

func query(c *command.Ctx) {
	if s, a := open(c); s != nil {
		c.Array(len(c.Argv) - 2)
		for _, item := range c.Argv[2:] {
			c.Bool(s.find(a, item, fingerprint(item)) >= 0)
		}
	}
}

func count(c *command.Ctx) {
	s, a := open(c)
	if s == nil {
		return
	}
	c.Array(len(c.Argv) - 2)
	for _, item := range c.Argv[2:] {
		fp, most := fingerprint(item), uint32(0)
		for row := range s.depth {
			if cell := s.cells(a)[s.place(item, row)]; cell.fingerprint == fp {
				most = max(most, cell.count)
			}
		}
		if most < s.heap(a)[0].count && s.find(a, item, fp) >= 0 {
			most = 0 // as in Redis, which ignores the cells of a listed item that are below the list's least count
		}
		c.Int(int64(most))
	}
}

func list(c *command.Ctx) {
	withCount := len(c.Argv) == 3
	if !prob.Arity(c, len(c.Argv) <= 3) || !prob.Check(c, !withCount || command.Word(c.Arg(2), "withcount"), "WITHCOUNT keyword expected") {
		return
	}
	s, a := open(c)
	if s == nil {
		return
	}
	entries := slices.DeleteFunc(slices.Clone(s.heap(a)), func(e entry) bool { return e.count == 0 })
	slices.SortStableFunc(entries, func(x, y entry) int { return cmp.Compare(y.count, x.count) })
	c.Array(len(entries) * (len(c.Argv) - 1))
	for _, e := range entries {
		if c.Bulk(e.item(a)); withCount {
			c.Int(int64(e.count))
		}
	}
}

func info(c *command.Ctx) {
	if s, _ := open(c); s != nil {
		c.Map(4)
		prob.Field(c, "k", int64(s.Len()-1))
		prob.Field(c, "width", int64(s.width))
		prob.Field(c, "depth", int64(s.depth))
		c.Simple("decay")
		c.Double(s.decay)
	}
}
