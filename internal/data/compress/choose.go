package compress

import (
	"slices"

	"github.com/skeindb/skein/internal/data/mem"
)

// A value gets the dictionary that has the most of its anchors, and among equals the oldest. The choice does not
// depend on what was written just before. So values that are loaded in another order, with the same dictionaries,
// each get the one that they had, or one that covers more of them.

// An anchor is a word of eight bytes whose hash is below anchorLimit. An eighth of all words are.
const anchorLimit = 1 << 61

// wordHash returns the hash of the word at a place. A run of zeros is no anchor.
func wordHash(text []byte, i int) uint64 { return (load(text, i) + 1) * multiplier }

// anchorBits returns the 32 bits that stand for an anchor. Each depends on all bytes of the word.
func anchorBits(h uint64) uint32 { return uint32((h ^ h>>32) * multiplier >> 32) }

// eachAnchor calls use for all anchors of a text.
func eachAnchor(text []byte, use func(anchor uint32)) {
	for i := 0; i+8 <= len(text); i++ {
		if h := wordHash(text, i); h < anchorLimit {
			use(anchorBits(h))
		}
	}
}

// sketch has room for some anchors of a value. Their number fits into a byte.
type sketch [255]uint32

// spread returns anchors from all parts of a value that can refer to a dictionary.
func (k *sketch) spread(text []byte) []uint32 {
	text = text[:min(len(text), lastReference)]
	gap := max(min(len(text)/64, 32), len(text)/len(k))

	n := 0
	for i := 0; i+8 <= len(text) && n < len(k); i++ {
		if h := wordHash(text, i); h < anchorLimit {
			k[n] = anchorBits(h)
			n++
			i += gap
		}
	}
	return k[:n]
}

// group is up to eight dictionaries with a Bloom filter of the anchors of each. Bit i of each byte belongs to
// member i, so one lookup serves all of them.
type group struct {
	members [8]*dictionary
	filter  *[filterBytes]byte
	ref     mem.Ref
}

const filterBytes = 128 << 10

// filterPlaces returns the two bytes of a filter for an anchor. They are in one cache line.
func filterPlaces(anchor uint32) (a, b uint32) {
	a = anchor % filterBytes
	return a, a ^ (anchor>>26 | 1)
}

// holders returns a bit for each member that has an anchor. It is wrong for about one in a hundred that lack it.
func (g *group) holders(anchor uint32) byte {
	a, b := filterPlaces(anchor)
	return g.filter[a] & g.filter[b]
}

// choose returns the dictionary for a value. The caller holds one of c's locks.
func (c *Compressor) choose(text []byte, k *sketch) *dictionary {
	switch len(c.active) {
	case 0:
		return &c.set.empty
	case 1:
		return c.active[0]
	}
	return c.mostAnchors(k.spread(text), func(*dictionary) bool { return true })
}

// contest encodes a value for which an unpaid dictionary was chosen. That one gets it only if it saves a twentieth
// over the best paid one, so that it cannot live on values that it merely takes from others. The result is that of
// dictionary.encode. The caller holds c.mu.
func (c *Compressor) contest(d *dictionary, b *Buffer, text []byte, e Effort) int {
	rival := c.mostAnchors(b.sketch.spread(text), func(other *dictionary) bool { return !other.unpaid.Load() })
	old := rival.encode(b, text, c.set.searchFor(rival, e))

	trial := NewBuffer()
	defer trial.Release()
	size := d.encode(trial, text, c.set.searchFor(d, e))
	if 20*size > 19*old {
		return old
	}

	d.wonBytes.Add(int64(len(text) - size))
	d.leadBytes.Add(int64(old - size))
	b.Bytes, trial.Bytes = trial.Bytes, b.Bytes
	return size
}

// mostAnchors returns the best of the admitted dictionaries that are in groups, or else the empty one.
func (c *Compressor) mostAnchors(anchors []uint32, admitted func(*dictionary) bool) *dictionary {
	best, most := &c.set.empty, -1
	for _, g := range c.groups {
		var counts uint64 // a byte for each member, the first one highest
		for _, anchor := range anchors {
			counts += uint64(g.holders(anchor)) * 0x8040201008040201 >> 7 & 0x0101010101010101
		}
		for i, d := range &g.members {
			n := int(byte(counts >> (56 - 8*i)))
			if n >= most && d != nil && (n > most || d.serial < best.serial) && admitted(d) {
				best, most = d, n
			}
		}
	}
	return best
}

// join puts a dictionary into a group, unless it has one. It returns false if the heap is full. The caller
// holds both of c's locks.
func (c *Compressor) join(d *dictionary) bool {
	if d.group != nil {
		return true
	}
	at := slices.IndexFunc(c.groups, func(g *group) bool { return slices.Contains(g.members[:], nil) })
	if at < 0 {
		g := new(group)
		filter := c.set.alloc(&g.ref, filterBytes)
		if filter == nil {
			return false
		}
		g.filter = (*[filterBytes]byte)(filter)
		at, c.groups = len(c.groups), append(c.groups, g)
	}

	g := c.groups[at]
	i := slices.Index(g.members[:], nil)
	g.members[i], d.group = d, g
	eachAnchor(d.text, func(anchor uint32) {
		a, b := filterPlaces(anchor)
		g.filter[a] |= 1 << i
		g.filter[b] |= 1 << i
	})
	return true
}

// leave undoes join. The caller holds both of c's locks.
func (c *Compressor) leave(d *dictionary) {
	g := d.group
	if g == nil {
		return
	}
	i := slices.Index(g.members[:], d)
	g.members[i], d.group = nil, nil

	if g.members == [8]*dictionary{} {
		c.groups = slices.DeleteFunc(c.groups, func(other *group) bool { return other == g })
		c.set.free(g.ref)
		return
	}
	rows := view[uint64](g.filter[:])
	for n := range rows {
		rows[n] &^= 0x0101010101010101 << i
	}
}

// anchorSet has a bit for each anchor of one dictionary or candidate. It serves the learner, and is coarser than a group.
type anchorSet [anchorSetBytes]byte

const anchorSetBytes = 1 << 16 / 8

func (s *anchorSet) add(anchor uint32)      { s[uint16(anchor)/8] |= 1 << (anchor % 8) }
func (s *anchorSet) has(anchor uint32) bool { return s[uint16(anchor)/8]&(1<<(anchor%8)) != 0 }

// count returns how many of some anchors are in the set.
func (s *anchorSet) count(anchors []uint32) (n int) {
	for _, anchor := range anchors {
		if s.has(anchor) {
			n++
		}
	}
	return n
}
