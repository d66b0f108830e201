package ds

import (
	"bytes"
	"fmt"
	"unsafe"

	"github.com/skeindb/skein/internal/data/mem"
)

// The searches in the tree of a sorted set. In a large set they mostly wait for memory, so they
// ask for all lines of a node at once, and read a member only to tell equal scores apart.

// zbound is a place between entries.
type zbound struct {
	kind   uint8
	after  bool // after the entries equal to it, not before them
	score  float64
	member []byte
}

const (
	zbyEntry  = iota // score, then member
	zbyScore         // score alone
	zbyMember        // member alone
)

// before reports whether an entry is before b.
func (z ZSet) before(b *zbound, score float64, r mem.Ref) bool {
	if b.kind != zbyMember {
		if score != b.score {
			return score < b.score
		}
		if b.kind == zbyScore {
			return b.after
		}
	}
	c := bytes.Compare(z.member(r), b.member)
	return c < 0 || (c == 0 && b.after)
}

// countLower returns how many of the ascending scores are below score. They are counted, every fourth one
// first, and not searched by halves: no branch is mispredicted.
func countLower(scores []float64, score float64) (n int) {
	below := func(s float64) (n int) {
		if s < score {
			n = 1
		}
		return n
	}
	for i := 3; i < len(scores); i += 4 {
		n += 4 * below(scores[i])
	}
	for _, s := range scores[n:min(n+3, len(scores))] {
		n += below(s)
	}
	return n
}

// countBefore returns how many entries of a node are before b.
func (z ZSet) countBefore(b *zbound, scores []float64, refs []mem.Ref) int {
	lo, hi := 0, len(scores)
	if b.kind != zbyMember {
		lo = countLower(scores, b.score)
		for hi = lo; hi < len(scores) && scores[hi] == b.score; hi++ {
		}
	}
	for lo < hi {
		if mid := (lo + hi) / 2; z.before(b, scores[mid], refs[mid]) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// address returns where r lies, for a prefetch.
func (z ZSet) address(r mem.Ref) uintptr {
	return uintptr(unsafe.Pointer(unsafe.SliceData(z.a.Region()))) + uintptr(r)
}

// fetch asks for the node r of a level. Those above the lowest two levels are few, and stay in the cache.
func (z ZSet) fetch(r mem.Ref, level int) {
	switch level {
	case 0:
		mem.PrefetchRange(z.address(r), zleafSize)
	case 1:
		mem.PrefetchRange(z.address(r), zinnerSize)
	}
}

// descend extends a path that ends at the inner node path.leaf by the child in which b lies.
func (z ZSet) descend(path *zpath, b *zbound) {
	n := z.inner(path.leaf)
	i := z.countBefore(b, n.score[1:n.count], n.ref[1:n.count])
	path.push(path.leaf, i)
	path.leaf = n.child[i]
	z.fetch(path.leaf, int(n.level)-1)
}

// seekLeaf finds the leaf in which b lies, in a tree that is not empty.
func (z ZSet) seekLeaf(path *zpath, b *zbound) {
	path.leaf = z.root()
	for range z.level(path.leaf) {
		z.descend(path, b)
	}
}

// seekInLeaf ends a path at the place of b in its leaf.
func (z ZSet) seekInLeaf(path *zpath, b *zbound) {
	n := z.leaf(path.leaf)
	path.pos = z.countBefore(b, n.score[:n.count], n.ref[:n.count])
}

// treeSeek finds the first entry that is not before b, or the place after its predecessor.
func (z ZSet) treeSeek(path *zpath, b *zbound) {
	if z.root() != 0 {
		z.seekLeaf(path, b)
		z.seekInLeaf(path, b)
	}
}

// rankOf returns how many entries are before the place of a path.
func (z ZSet) rankOf(path *zpath) int {
	rank := path.pos
	for l, node := range path.node[:path.n] {
		for _, size := range z.inner(node).size[:path.idx[l]] {
			rank += int(size)
		}
	}
	return rank
}

// after returns the place after the entry of record r, which is in the entry's leaf. The place before it
// might be found at the end of the leaf on the left.
func (z ZSet) after(score float64, r mem.Ref) zbound {
	return zbound{kind: zbyEntry, score: score, member: z.member(r), after: true}
}

// findInLeaf ends a path at the entry of record r, which is in its leaf with that score.
func (z ZSet) findInLeaf(path *zpath, score float64, r mem.Ref) {
	n := z.leaf(path.leaf)
	for path.pos = countLower(n.score[:n.count], score); path.pos < int(n.count); path.pos++ {
		if n.ref[path.pos] == r {
			return
		}
	}
	panic(fmt.Sprintf("ds: sorted set: record %v of score %v is not in its place", r, score))
}

// treeFind finds the entry of record r, which is in the tree with that score.
func (z ZSet) treeFind(path *zpath, score float64, r mem.Ref) {
	b := z.after(score, r)
	z.seekLeaf(path, &b)
	z.findInLeaf(path, score, r)
}

// treeSeekBoth finds the entry of record r, which has the score old, and its place with another score. The
// searches go down together, so that they wait for memory at the same time.
func (z ZSet) treeSeekBoth(from, to *zpath, r mem.Ref, old, score float64) {
	was, next := z.after(old, r), z.after(score, r)
	from.leaf, to.leaf = z.root(), z.root()
	for l := range z.level(from.leaf) {
		node := from.leaf
		z.descend(from, &was)
		if i := from.idx[l]; to.leaf == node && z.inner(node).surrounds(i, score) {
			to.push(node, i)
			to.leaf = from.leaf
		} else {
			z.descend(to, &next)
		}
	}
	z.findInLeaf(from, old, r)
	z.seekInLeaf(to, &next)
}

// surrounds reports whether the scores alone show that child i is the place of score.
func (n *zinner) surrounds(i int, score float64) bool {
	return n.score[i] < score && (i+1 == int(n.count) || score < n.score[i+1])
}

// treeSeekEnd finds the place after the last entry, if score is above all others. That is usual for
// times, and for the results of commands. For most other scores it gives up at the root.
func (z ZSet) treeSeekEnd(path *zpath, score float64) bool {
	r := z.root()
	for z.level(r) > 0 {
		n := z.inner(r)
		last := int(n.count) - 1
		if score <= n.score[last] {
			return false
		}
		path.push(r, last)
		r = n.child[last]
	}
	n := z.leaf(r)
	path.leaf, path.pos = r, int(n.count)
	return n.count > 0 && score > n.score[n.count-1]
}

// treeByRank finds the entry of a rank that exists.
func (z ZSet) treeByRank(path *zpath, rank int) {
	r := z.root()
	for range z.level(r) {
		n := z.inner(r)
		i := 0
		for rank >= int(n.size[i]) {
			rank -= int(n.size[i])
			i++
		}
		path.push(r, i)
		r = n.child[i]
	}
	path.leaf, path.pos = r, rank
}

// fetchNextPops asks for what the next pops from one end will read. pos is the place in leaf of the next
// member, and step leads to those after it. That member's record was asked for by the pop before.
func (z ZSet) fetchNextPops(d *Dict, leaf *zleaf, pos, step int) {
	var lines [3]uintptr
	for i := range lines {
		if pos < 0 || pos >= int(leaf.count) {
			beyond := leaf.next
			if step < 0 {
				beyond = leaf.prev
			}
			z.fetch(beyond, 0)
			break
		}
		if r := leaf.ref[pos]; i == 0 {
			bucket, _, _ := d.Bucket(z.a.Region(), Hash(z.member(r)))
			lines[i] = z.address(mem.Ref(bucket))
		} else {
			lines[i] = z.address(r)
		}
		pos += step
	}
	mem.Prefetch(lines[:])
}
