package hnsw

import (
	"bytes"
	"slices"
)

// Twins are nodes with the same vector. If they were linked like other nodes, many of them would use up each other's links
// and form an island, and they would fill the candidates of any search that passes by. So only the first is linked to
// other vectors. The others hang on it in a chain on level 0, which a search follows after it has found the nearest
// distinct vectors. These are ordinary links, so files need nothing new.

func sameVector(a, b Vector) bool { return a.Range == b.Range && bytes.Equal(a.Data, b.Data) }

// twinOf returns a twin that a node is linked to.
func (g *Graph) twinOf(id ID) (_ ID, ok bool) {
	v := g.Vector(id)
	for _, other := range g.Links(id, 0) {
		if sameVector(v, g.Vector(other)) {
			return other, true
		}
	}
	return 0, false
}

// addTwin creates the node id in the chain of a twin among the nodes near it, and reports whether there was one.
func (g *Graph) addTwin(id ID, v Vector, payload []byte, near []Match) bool {
	own := g.Distance(v, v) // not 0 with quantization
	i := slices.IndexFunc(near, func(m Match) bool { return m.Distance == own && sameVector(v, g.Vector(m.ID)) })
	if i < 0 {
		return false
	}
	first := near[i].ID
	second, chained := g.twinOf(first)
	if !chained && !g.makeRoom(first, 0, own, true) {
		return false
	}
	if g.Put(id, v, payload, make([][]ID, 1)); chained {
		g.unlink(first, second, 0)
		g.link(id, second, 0)
	}
	g.link(first, id, 0)
	return true
}

// inherit links the twin of a deleted node to its neighbours on level 0. It returns those that there was no room for.
func (g *Graph) inherit(twin ID, orphans []ID) (left []ID) {
	for _, other := range orphans {
		switch links := g.Links(twin, 0); {
		case other == twin || slices.Contains(links, other):
		case len(links) < g.capacity(twin, 0):
			g.link(twin, other, 0)
		default:
			left = append(left, other)
		}
	}
	return left
}
