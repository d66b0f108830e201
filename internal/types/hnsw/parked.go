package hnsw

import "slices"

// A parked node has an ID and a vector, but is not part of the graph yet, and Count leaves it out.

// Park adds a parked node. Graph.Parked must report it until LinkParked or DropParked.
func (g *Graph) Park(v Vector, payload []byte) ID {
	id := g.NewID()
	g.Put(id, v, payload, make([][]ID, 1))
	g.Count--
	return id
}

// DropParked frees a parked node.
func (g *Graph) DropParked(id ID) {
	g.Count++
	g.Drop(id)
}

// LinkParked is Insert for a parked node. v is a copy of its vector.
func (g *Graph) LinkParked(id ID, v Vector, p *Place) {
	payload := slices.Clone(g.Payload(id))
	g.DropParked(id)
	g.Insert(v, payload, p) // it takes the ID that was freed last
}

// Reaches reports whether a place has neighbours on all levels, although nodes may have been added since it was found.
func (p *Place) Reaches(g *Graph) bool {
	return g.Count == 0 || p.near[min(p.level, g.TopLevel())] != nil
}
