// Package hnsw is a graph for approximate nearest-neighbour search (Malkov and Yashunin, "Hierarchical
// Navigable Small World graphs"), outside the Go heap. Every link goes both ways, which lets a node be
// deleted without a scan, and which Redis demands of the graphs that it loads.
//
// Read vector.go, graph.go, search.go, link.go, twins.go, parked.go.
package hnsw

import (
	"slices"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/types/module"
)

// ID is the number of a node. Those of deleted nodes are used again.
type ID = uint32

// MaxLevel is the highest level that a node can have.
const MaxLevel = 16

// Header is the state of a graph, which its owner keeps. A zero Header with Space and M set is empty.
type Header struct {
	module.Blocks[slot]
	Space
	M     uint32 // links of a node on each level; twice as many on level 0
	Count uint32
	entry ID // a node of the highest level
	free  ID // 1 plus the first unused slot
}

type slot struct {
	ref  mem.Ref // 0 if it is unused
	next ID      // like Header.free
}

// A node is one allocation:
//
//	| nodeHeader | vector | for each level: count u32, room for IDs | payload |
type nodeHeader struct {
	length, scale float32 // Vector.Length and Vector.Range
	payload       uint32  // bytes
	level         uint8
	missing       uint8  // steps of room for links on level 0 that the node has not needed yet
	extra         uint16 // room for links beyond the usual, which nodes from Redis may need
}

const nodeHeaderBytes = 16

// Most nodes need about half of their room for links on level 0, so they begin with a quarter and get the
// rest in steps.
func (g *Graph) step() int       { return max(int(g.M)/8, 1) }
func (g *Graph) maxMissing() int { return 3 * int(g.M) / 2 / g.step() }

// Graph is a handle on a graph.
type Graph struct {
	*Header
	Arena ds.Arena
	// Changing, unless it is nil, is called before a node is created, changed or deleted.
	Changing func(ID)
	// Metric, unless it is nil, replaces Space.Distance. It may return negative distances, but not NaN.
	Metric func(a, b Vector) float32
	// Beyond, unless it is nil, is a cheaper test that is true only if the distance is greater than bound.
	Beyond func(a, b Vector, bound float32) bool
	// Parked reports whether a node is parked. It is nil if none ever is.
	Parked func(ID) bool
}

// Distance returns the distance between two vectors by the graph's metric.
func (g *Graph) Distance(a, b Vector) float32 {
	if g.Metric != nil {
		return g.Metric(a, b)
	}
	return g.Space.Distance(a, b)
}

func (g *Graph) changing(id ID) {
	if g.Changing != nil {
		g.Changing(id)
	}
}

// Has reports whether there is a node with an ID, which is below Len.
func (g *Graph) Has(id ID) bool { return g.ref(id) != 0 }

func (g *Graph) ref(id ID) mem.Ref { return g.All(g.Arena)[id].ref }
func (g *Graph) header(id ID) *nodeHeader {
	return module.As[nodeHeader](g.Arena.At(g.ref(id), nodeHeaderBytes))
}

// Level returns the highest level of a node.
func (g *Graph) Level(id ID) int { return int(g.header(id).level) }

// TopLevel returns the highest level of a graph that is not empty.
func (g *Graph) TopLevel() int { return g.Level(g.entry) }

// Vector returns a view of a node's vector.
func (g *Graph) Vector(id ID) Vector {
	return vectorOf(g.Arena.At(g.ref(id), nodeHeaderBytes+g.Space.Bytes()))
}

// vectorOf takes the bytes of a node up to the end of its vector.
func vectorOf(b []byte) Vector {
	h := module.As[nodeHeader](b)
	return Vector{b[nodeHeaderBytes:], h.length, h.scale}
}

// Room returns how many links a node usually may have on a level.
func (g *Graph) Room(level int) int {
	if level == 0 {
		return 2 * int(g.M)
	}
	return int(g.M)
}

// offset returns where a level begins in a node.
func (g *Graph) offset(h *nodeHeader, level int) int {
	words := level * (1 + int(g.M) + int(h.extra))
	if level > 0 {
		words += int(g.M) - int(h.missing)*g.step()
	}
	return nodeHeaderBytes + (g.Space.Bytes()+3)&^3 + 4*words
}

// list returns the count of a node's links on a level, followed by the room for them.
func (g *Graph) list(id ID, level int) []ID {
	ref := g.ref(id)
	h := module.As[nodeHeader](g.Arena.At(ref, nodeHeaderBytes))
	return module.AsSlice[ID](g.Arena.At(ref, g.offset(h, level+1))[g.offset(h, level):])
}

// capacity returns how many links a node may have on a level.
func (g *Graph) capacity(id ID, level int) int { return g.Room(level) + int(g.header(id).extra) }

// grow gives a node another step of room on level 0. Views of the node become invalid.
func (g *Graph) grow(id ID) {
	old, h := g.ref(id), *g.header(id)
	end, size := g.offset(&h, 1), g.offset(&h, int(h.level)+1)+int(h.payload)
	r := old
	if size+4*g.step() > g.Arena.Size(old) {
		r = g.Alloc(g.Arena, size+4*g.step())
	}
	from, to := g.Arena.At(old, size), g.Arena.At(r, size+4*g.step())
	copy(to, from[:end])
	copy(to[end+4*g.step():], from[end:])
	module.As[nodeHeader](to).missing--
	if g.All(g.Arena)[id].ref = r; r != old {
		g.Release(g.Arena, nil, old)
	}
}

// Links returns a view of a node's links on a level.
func (g *Graph) Links(id ID, level int) []ID {
	list := g.list(id, level)
	return list[1 : 1+list[0]]
}

// Payload returns a view of what the owner has stored with a node.
func (g *Graph) Payload(id ID) []byte {
	h := g.header(id)
	start := g.offset(h, int(h.level)+1)
	return g.Arena.At(g.ref(id), start+int(h.payload))[start:]
}

// SetPayload replaces a node's payload. p must not be a view of it.
func (g *Graph) SetPayload(id ID, p []byte) {
	g.changing(id)
	old := g.ref(id)
	start := g.offset(g.header(id), g.Level(id)+1)
	r := g.Alloc(g.Arena, start+len(p))
	b := g.Arena.At(r, start+len(p))
	copy(b[copy(b, g.Arena.At(old, start)):], p)
	module.As[nodeHeader](b).payload, g.All(g.Arena)[id].ref = uint32(len(p)), r
	g.Release(g.Arena, nil, old)
}

// NodeBytes bounds the memory that a node takes beside its payload, with the growth of the table of nodes.
func (g *Graph) NodeBytes(level, extra int) int {
	n := g.offset(&nodeHeader{extra: uint16(extra)}, level+1)
	return n + n/8 + g.AppendBytes(g.Arena)
}

// NewID returns an ID for Put.
func (g *Graph) NewID() ID {
	if g.free == 0 {
		g.Append(g.Arena, slot{})
		return ID(g.Len() - 1)
	}
	id := g.free - 1
	g.free = g.All(g.Arena)[id].next
	return id
}

// Put creates a node with the given links on each of its levels, and changes no other node. It is for
// loading, which ends with Valid.
func (g *Graph) Put(id ID, v Vector, payload []byte, links [][]ID) {
	h := nodeHeader{length: v.Length, scale: v.Range, payload: uint32(len(payload)), level: uint8(len(links) - 1)}
	for level, ids := range links {
		h.extra = max(h.extra, uint16(max(len(ids)-g.Room(level), 0)))
	}
	h.missing = uint8(min((g.Room(0)+int(h.extra)-len(links[0]))/g.step(), g.maxMissing()))
	g.changing(id)
	g.All(g.Arena)[id].ref = g.AllocZero(g.Arena, g.offset(&h, len(links))+len(payload))
	*g.header(id) = h
	copy(g.Vector(id).Data, v.Data)
	copy(g.Payload(id), payload)
	for level, ids := range links {
		list := g.list(id, level)
		list[0] = ID(copy(list[1:], ids))
	}
	if g.Count++; g.Count == 1 || h.level > 0 && int(h.level) > g.TopLevel() {
		g.entry = id
	}
}

// Valid reports whether every ID has a node, and every link leads to another node that links back once.
func (g *Graph) Valid() bool {
	if int(g.Count) != g.Len() {
		return false
	}
	for id := range g.Count {
		for level := range g.Level(id) + 1 {
			links := g.Links(id, level)
			for i, to := range links {
				if to == id || g.Level(to) < level || slices.Contains(links[:i], to) || !slices.Contains(g.Links(to, level), id) {
					return false
				}
			}
		}
	}
	return true
}
