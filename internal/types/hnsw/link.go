package hnsw

import (
	"math/bits"
	"slices"
)

// Add inserts a node. random, a uniformly distributed number, decides its level; effort is as in Query.
func (g *Graph) Add(v Vector, payload []byte, random uint64, effort int) ID {
	// Each level has a quarter of the nodes of the one below, as in Redis.
	place := g.Locate(v, min(bits.TrailingZeros64(random)/2, MaxLevel), effort)
	return g.Insert(v, payload, &place)
}

// A Place is where a new node belongs. It is valid until a node is deleted.
type Place struct {
	level int
	near  [MaxLevel + 1][]Match
}

// Locate finds the place for a new node of the given level. This is most of the work of Add, and only reads the graph.
func (g *Graph) Locate(v Vector, level, effort int) Place {
	var near [MaxLevel + 1][]Match
	if g.Count > 0 {
		top := min(level, g.TopLevel())
		for l, from := top, g.descend(v, g.entry, top); l >= 0; l-- {
			near[l] = g.searchLevel(&Query{Vector: v, Effort: max(effort, int(g.M)), distinct: true}, from, l)
			from = near[l][0].ID
		}
	}
	return Place{level, near}
}

// Insert adds a node at the place that Locate has found for it.
func (g *Graph) Insert(v Vector, payload []byte, p *Place) ID {
	id, level, near := g.NewID(), p.level, &p.near
	if g.addTwin(id, v, payload, near[0]) {
		return id
	}
	g.Put(id, v, payload, make([][]ID, level+1))
	for l := level; l >= 0; l-- {
		g.connect(id, l, near[l])
	}
	return id
}

// connect links a node to some of the nodes near it, which are in order. It prefers those that lie in
// different directions, and takes others too until the node has half of M links.
func (g *Graph) connect(id ID, level int, near []Match) {
	const diverse, nearest, forced = 0, 1, 2
	for pass, want := range [...]int{diverse: int(g.M), nearest: int(g.M) / 2, forced: 1} {
		for _, m := range near {
			links := g.Links(id, level)
			if len(links) >= want {
				break
			}
			if m.ID != id && !slices.Contains(links, m.ID) && (pass != diverse || !g.covered(m, links)) &&
				g.makeRoom(m.ID, level, m.Distance, pass == forced) {
				g.link(id, m.ID, level)
			}
		}
	}
}

// covered reports whether one of a node's links leads closer to a match than the node is itself.
func (g *Graph) covered(m Match, links []ID) bool {
	v := g.Vector(m.ID)
	return slices.ContainsFunc(links, func(other ID) bool { return g.Distance(v, g.Vector(other)) < m.Distance })
}

// makeRoom reports whether a node can take another link of some distance. If it is full it drops its longest
// link to a node that has enough others, provided that this link is longer or force is set. It keeps a much longer
// link without a detour, which may be the only way out of a tight cluster.
func (g *Graph) makeRoom(id ID, level int, distance float32, force bool) bool {
	links := g.Links(id, level)
	if len(links) < g.capacity(id, level) {
		return true
	}
	if force && g.makeRoom(id, level, belowAll, false) { // any link with a detour
		return true
	}
	v, worst, enough := g.Vector(id), Match{id, distance}, int(g.M)/2
	if force {
		worst.Distance, enough = belowAll, 1
	}
	for _, other := range links {
		if m := g.match(v, other); m.Distance > worst.Distance && len(g.Links(other, level)) > enough &&
			(force || m.Distance < muchLonger*distance || g.hasDetour(id, other, level)) {
			worst = m
		}
	}
	if worst.ID != id {
		g.unlink(id, worst.ID, level)
	}
	return worst.ID != id
}

const muchLonger = 8 // a factor

// hasDetour reports whether two nodes have a neighbour in common.
func (g *Graph) hasDetour(a, b ID, level int) bool {
	links := g.Links(a, level)
	return slices.ContainsFunc(g.Links(b, level), func(id ID) bool { return slices.Contains(links, id) })
}

func (g *Graph) link(a, b ID, level int) {
	for range 2 {
		g.changing(a)
		list := g.list(a, level)
		if int(list[0]) == len(list)-1 {
			g.grow(a)
			list = g.list(a, level)
		}
		list[0]++
		list[list[0]], a, b = b, b, a
	}
}

func (g *Graph) unlink(a, b ID, level int) {
	for range 2 {
		g.changing(a)
		links := g.Links(a, level)
		links[slices.Index(links, b)] = links[len(links)-1]
		g.list(a, level)[0]--
		a, b = b, a
	}
}

// Delete removes a node. Its neighbours are linked to each other instead.
func (g *Graph) Delete(id ID) {
	g.changing(id)
	successor := id
	twin, hasTwin := g.twinOf(id)
	for level := g.Level(id); level >= 0; level-- {
		orphans := slices.Clone(g.Links(id, level))
		for _, other := range orphans {
			if g.unlink(id, other, level); level == g.Level(id) {
				successor = other
			}
		}
		left := orphans
		if hasTwin && level == 0 {
			left = g.inherit(twin, orphans)
		}
		for _, other := range left {
			g.adopt(other, level, orphans)
		}
	}
	g.Drop(id)
	if g.entry != id {
		return
	}
	if g.entry = successor; successor == id { // it was alone on its level
		for other := range ID(g.Len()) {
			if g.Has(other) && (g.Parked == nil || !g.Parked(other)) && (g.entry == id || g.Level(other) > g.TopLevel()) {
				g.entry = other
			}
		}
	}
}

// Drop frees a node that has no links. Unlike Delete it does not choose a new entry point, so it suits
// graphs that are never searched.
func (g *Graph) Drop(id ID) {
	g.Release(g.Arena, nil, g.ref(id))
	g.All(g.Arena)[id], g.free, g.Count = slot{next: g.free}, id+1, g.Count-1
}

// adopt gives a node that has lost a link one to the nearest of the others that have, and more if it has few.
// It prefers one that is not covered. Otherwise each deletion would shorten a link, until none led from one cluster to another.
// A covered one keeps a shrinking graph from thinning out, but displaces no link, and leaves room for better ones.
func (g *Graph) adopt(id ID, level int, others []ID) {
	const considered = 64 // bounds the work where M is large
	v, links := g.Vector(id), g.Links(id, level)
	var near []Match
	for _, other := range others {
		if len(near) < considered && other != id && !slices.Contains(links, other) {
			near = append(near, g.match(v, other))
		}
	}
	slices.SortStableFunc(near, byDistance)
	if len(links) >= g.Room(level) {
		return
	}

	i := g.firstUncovered(near, links, level)
	spare := min(2, g.Room(level)/8)
	if i < 0 && len(links) < g.Room(level)-spare {
		i = slices.IndexFunc(near, func(m Match) bool { return len(g.Links(m.ID, level)) < g.Room(level) })
	}
	if i >= 0 {
		g.link(id, near[i].ID, level)
	}
	if len(g.Links(id, level)) < int(g.M)/2 {
		g.connect(id, level, near)
	}
}

// firstUncovered returns the index of the nearest match that is not covered by links and has made room for one, or -1.
// Testing them all would double the cost of a deletion. It tests the nearest, and the farthest, which may lie in another cluster.
func (g *Graph) firstUncovered(near []Match, links []ID, level int) int {
	const eachEnd = 4
	for i, m := range near {
		if i >= eachEnd && i < len(near)-eachEnd {
			continue
		}
		if !g.covered(m, links) && g.makeRoom(m.ID, level, m.Distance, false) {
			return i
		}
	}
	return -1
}
