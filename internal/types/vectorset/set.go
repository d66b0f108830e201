// Package vectorset is the vector set of Redis 8: named vectors with optional JSON attributes, searched by
// cosine similarity. set.go has its structure, rdb.go its format, filter.go the language of FILTER, and
// package hnsw the graph.
package vectorset

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/hnsw"
	"github.com/skeindb/skein/internal/types/module"
	"github.com/skeindb/skein/internal/types/prob"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 14

const typeName = "vectorset"

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return store.TypeInfo{ID: TypeID, Name: typeName, DigestID: module.DigestID, Layouts: []store.Layout{layout{}}, ModuleEncodings: []int{0}, NoCopy: true}
}

const (
	maxDim    = 1 << 16
	maxM      = 4096
	maxMatrix = 1 << 28 // entries
)

// header is the inline value. The payload of a node is | name length u32 | name | attributes |.
type header struct {
	graph      hnsw.Header
	matrix     module.Blocks[mem.Ref] // of REDUCE: one block, with a row of inputDim floats for each dimension
	inputDim   uint32                 // 0 without a matrix
	attributes uint32                 // how many elements have some
	added      uint64
	guard      uint8                // its entry in mem.Heap.Unlocked
	ids        [ds.TableHeader]byte // from name to node
	names      [ds.ZSetHeader]byte  // in order, for VRANGE
}

// set is a handle on a vector set.
type set struct {
	hnsw.Graph
	h     *header
	ids   ds.Table
	names ds.ZSet
}

func open(a ds.Arena, v []byte) *set {
	h := module.As[header](v)
	return &set{hnsw.Graph{Header: &h.graph, Arena: a}, h, ds.OpenTable(a, h.ids[:]), ds.OpenZSet(a, h.names[:])}
}

// initSet makes v an empty set.
func initSet(a ds.Arena, v []byte) *set {
	clear(v)
	s := open(a, v)
	s.h.guard = uint8(a.Shard)
	ds.InitTable(a, s.h.ids[:])
	ds.InitZSet(a, s.h.names[:])
	return s
}

// awaitSearches waits for the searches that run without the slot's lock. The caller holds that lock, or has taken
// the set out of the keyspace, so no others can begin.
func (s *set) awaitSearches() {
	guard := &s.Arena.Unlocked[s.h.guard]
	guard.Lock()
	defer guard.Unlock()
}

func payload(name, attributes []byte) []byte {
	return slices.Concat(binary.LittleEndian.AppendUint32(nil, uint32(len(name))), name, attributes)
}

func (s *set) element(id hnsw.ID) (name, attributes []byte) {
	p := s.Payload(id)
	end := 4 + binary.LittleEndian.Uint32(p)
	return p[4:end], p[end:]
}

func (s *set) find(name []byte) (id hnsw.ID, ok bool) {
	if b, ok := s.ids.Get(name); ok {
		return binary.LittleEndian.Uint32(b), true
	}
	return 0, false
}

// index enters a new node into the indexes, and reports whether its name is new.
func (s *set) index(id hnsw.ID) bool {
	name, attributes := s.element(id)
	if s.h.added++; len(attributes) > 0 {
		s.h.attributes++
	}
	s.names.Set(name, 0)
	return s.ids.Set(name, binary.LittleEndian.AppendUint32(nil, id))
}

// add takes a node's level from its name, so that replicas build the same graph.
func (s *set) add(name, attributes []byte, v hnsw.Vector, effort int) {
	s.index(s.Add(v, payload(name, attributes), prob.Hash64(name, 0)|1<<(2*usualTop), effort))
}

// usualTop is the highest level of the nodes that add creates.
const usualTop = 14

func (s *set) remove(id hnsw.ID) {
	name, attributes := s.element(id)
	if len(attributes) > 0 {
		s.h.attributes--
	}
	s.ids.Delete(name)
	s.names.Delete(name)
	s.Delete(id)
}

func (s *set) setAttributes(id hnsw.ID, attributes []byte) {
	name, old := s.element(id)
	s.h.attributes += uint32(min(len(attributes), 1) - min(len(old), 1))
	s.SetPayload(id, payload(name, attributes))
}

func (s *set) matrixBytes() int { return 4 * int(s.Dim) * int(s.h.inputDim) }
func (s *set) matrix() []byte   { return s.Arena.At(s.h.matrix.All(s.Arena)[0], s.matrixBytes()) }

// makeMatrix creates the projection of Redis, a part of a Hadamard matrix.
func (s *set) makeMatrix(inputDim int) {
	s.h.inputDim = uint32(inputDim)
	s.h.matrix.Append(s.Arena, s.h.matrix.Alloc(s.Arena, s.matrixBytes()))
	entries, scale := module.AsSlice[float32](s.matrix()), 1/float32(math.Sqrt(float64(inputDim)))
	for i := range entries {
		entries[i] = scale * float32(1-bits.OnesCount(uint(i/inputDim&(i%inputDim)))%2*2)
	}
}

func (s *set) project(x []float32) []float32 {
	out, entries := make([]float32, s.Dim), module.AsSlice[float32](s.matrix())
	for i := range out {
		var sum float64
		for j, c := range x {
			sum += float64(float64(c) * float64(entries[i*len(x)+j]))
		}
		out[i] = float32(min(max(sum, -math.MaxFloat32), math.MaxFloat32))
	}
	return out
}

// layout is the only layout of vector sets.
type layout struct{}

func (layout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: module.FirstLayout(TypeID), Encoding: "raw", OwnsMemory: true}
}

func (layout) Len(_ ds.Arena, v []byte) int              { return int(module.As[header](v).graph.Count) }
func (layout) RDBType([]byte, store.EncodeOptions) uint8 { return uint8(rdb.TypeModule) }

func (layout) Big(_ ds.Arena, v []byte) bool {
	return module.As[header](v).graph.Blocks.Bytes() > module.BigBytes
}

func (layout) MemUsage(a ds.Arena, v []byte, _ int) int {
	s := open(a, v)
	return s.Blocks.Bytes() + s.h.matrix.Bytes() + s.ids.MemUsed() + s.names.MemUsed()
}

func (layout) Free(a ds.Arena, v []byte) {
	s := open(a, slices.Clone(v))
	s.awaitSearches()
	s.Free(a)
	s.h.matrix.Free(a)
	s.ids.Free()
	s.names.Free()
}

func (layout) Copy(to ds.Arena, dst []byte, a ds.Arena, v []byte, _ *store.Limits) {
	from, s := open(a, v), initSet(to, dst)
	s.h.graph, s.h.inputDim = from.h.graph, from.h.inputDim
	s.Blocks, s.h.matrix = from.Clone(to, a), from.h.matrix.Clone(to, a)
	for id := range hnsw.ID(s.Len()) {
		if s.Has(id) {
			s.index(id)
		}
	}
}

func (layout) Relocate(a ds.Arena, v []byte, m *ds.Mover) bool {
	s := open(a, v)
	s.awaitSearches()
	return s.Relocate(a, m) && s.h.matrix.Relocate(a, m) && s.ids.Relocate(m) && s.names.Relocate(m)
}

// Digest leaves out the links, which depend on the order in which elements came.
func (layout) Digest(d *store.Digest, a ds.Arena, v []byte) {
	s := open(a, v)
	for id := range hnsw.ID(s.Len()) {
		if s.Has(id) {
			var element store.Digest
			element.Mix(s.Payload(id))
			element.Mix(s.Vector(id).Data)
			d.Add(element[:])
		}
	}
}
