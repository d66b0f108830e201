package ds

import "github.com/skeindb/skein/internal/data/mem"

// A load adds the members of a sorted set in order, which fills every leaf. Plain splits and joins would leave the leaves
// of the same set a third to two thirds empty after commands, and a primary larger than its replica. So a leaf is only
// split if its neighbours are full, and is given up as soon as the leaves around it can take its entries.

const (
	zspareRoom = 4 // so many free places are worth moving entries for; they also keep a leaf from being split and given up in turn
	zreach     = 2 // so many leaves on each side take the entries of one that is given up
)

// room returns the free places of the leaf that is child i of n, or 0 if there is no such child.
func (n *zinner) room(i int) int {
	if i < 0 || i >= int(n.count) {
		return 0
	}
	return zleafCap - int(n.size[i])
}

// shareLeaf moves entries from the full leaf of a path to a neighbour, if one has room. The path keeps its place in the order.
func (z ZSet) shareLeaf(path *zpath) {
	n, i := z.inner(path.node[path.n-1]), path.idx[path.n-1]
	left, moved := i, -n.room(i+1)/2
	if n.room(i-1) > n.room(i+1) {
		left, moved = i-1, n.room(i-1)/2
	}
	if max(moved, -moved) < zspareRoom/2 {
		return
	}

	pos := path.pos // in both leaves together
	if left < i {
		pos += int(n.size[left])
	}
	leafShift(z.leaf(n.child[left]), z.leaf(n.child[left+1]), moved)
	z.set(n, left, n.child[left])
	z.set(n, left+1, n.child[left+1])

	i = left
	if pos > int(n.size[left]) {
		i, pos = left+1, pos-int(n.size[left])
	}
	path.idx[path.n-1], path.leaf, path.pos = i, n.child[i], pos
}

// thinLeaves frees one of the leaves around child i of n, if the others have room for all entries.
func (z ZSet) thinLeaves(n *zinner, i int) {
	first, last := max(i-zreach, 0), min(i+zreach, int(n.count)-1)
	total := 0
	for _, size := range n.size[first : last+1] {
		total += int(size)
	}
	if total+zspareRoom <= (last-first)*zleafCap {
		z.spread(n, first, last)
	}
}

// spread divides the entries of the children first to last of n evenly among all but the last, which it frees.
func (z ZSet) spread(n *zinner, first, last int) {
	var scoreRoom [(2*zreach + 1) * zleafCap]float64
	var refRoom [len(scoreRoom)]mem.Ref
	scores, refs := scoreRoom[:0], refRoom[:0]
	for _, child := range n.child[first : last+1] {
		leaf := z.leaf(child)
		scores, refs = append(scores, leaf.score[:leaf.count]...), append(refs, leaf.ref[:leaf.count]...)
	}

	for i := first; i < last; i++ {
		leaf, count := z.leaf(n.child[i]), len(scores)/(last-i)
		copy(leaf.score[:], scores[:count])
		copy(leaf.ref[:], refs[:count])
		leaf.count, scores, refs = uint16(count), scores[count:], refs[count:]
		z.set(n, i, n.child[i])
	}
	z.dropChild(n, last)
}

// refill joins child i of n, a sparse inner node, with a neighbour, or moves entries over
// from it if both do not fit into one node.
func (z ZSet) refill(n *zinner, i int) {
	if n.count == 1 {
		return
	}

	l := max(i-1, 0)
	left, right := z.inner(n.child[l]), z.inner(n.child[l+1])
	k := int(right.count)
	if both := int(left.count + right.count); both > zinnerCap {
		k = both/2 - int(left.count)
	}
	innerShift(left, right, k)
	z.set(n, l, n.child[l])
	if right.count == 0 {
		z.dropChild(n, l+1)
	} else {
		z.set(n, l+1, n.child[l+1])
	}
}
