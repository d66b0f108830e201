package quicklist

import (
	"encoding/binary"
	"sync"

	"github.com/skeindb/skein/internal/base/lzf"
	"github.com/skeindb/skein/internal/data/mem"
)

// list-compress-depth is the number of nodes at each end that stay uncompressed. The other nodes are
// "resting": they are compressed, or compression was tried and saved too little. A compressed node
// keeps its header and has no lead. The header is followed by
//
//	| size u32 | LZF data, size bytes |
//
// Readers expand it into a copy. A change expands the node itself and clears its resting flag.
const (
	qlSizeBytes = 4
	qlMinGain   = 16 // bytes that compression has to save
)

func (q List) resting() int     { return int(binary.LittleEndian.Uint32(q.hdr[32:])) }
func (q List) setResting(n int) { binary.LittleEndian.PutUint32(q.hdr[32:], uint32(n)) }

func (n qlNode) rests() bool      { return n[qlFlags]&qlRests != 0 }
func (n qlNode) compressed() bool { return n[qlFlags]&qlCompressed != 0 }

// stored returns the bytes of a node that are in use.
func (n qlNode) stored() []byte {
	if n.compressed() {
		return n[:qlNodeHeader+qlSizeBytes+int(binary.LittleEndian.Uint32(n[qlNodeHeader:]))]
	}
	return n[:n.end()]
}

// content is data for a node that may be compressed. It is for reading only.
func (n qlNode) content() []byte {
	if !n.compressed() {
		return n.data()
	}
	b, err := lzf.Expand(nil, n.stored()[qlNodeHeader+qlSizeBytes:], uint64(n.used()))
	if err != nil {
		panic("quicklist: " + err.Error())
	}
	return b
}

// Compress compresses the inner nodes and expands depth nodes at each end. A depth of 0 does nothing. It
// walks from both ends as far as the farthest node that has changed since the last call. Iterators
// become invalid.
func (q List) Compress(depth int) {
	inner := q.NodeCount() - 2*min(depth, q.NodeCount())
	if depth == 0 || inner <= 0 && q.resting() == 0 {
		return
	}
	front, back := q.head(), q.tail()
	for seen := 0; seen < q.NodeCount() && (seen/2 < depth || q.resting() < inner); seen++ {
		if rests := seen/2 >= depth; seen%2 == 0 {
			front = q.node(q.setRest(front, rests)).next()
		} else {
			back = q.node(q.setRest(back, rests)).prev()
		}
	}
}

// setRest compresses or expands a node, and returns its new ref.
func (q List) setRest(r mem.Ref, rests bool) mem.Ref {
	switch n := q.node(r); {
	case n.rests() == rests:
	case rests:
		r = q.compress(r)
		q.node(r)[qlFlags] |= qlRests
		q.setResting(q.resting() + 1)
	case n.compressed():
		r, _ = q.move(r, qlNodeHeader+n.used(), 0, 0, 0)
	default:
		q.stir(n)
	}
	return r
}

// stir clears the resting flag of a node that is about to be changed or freed.
func (q List) stir(n qlNode) {
	if n.rests() {
		n[qlFlags] &^= qlRests
		q.setResting(q.resting() - 1)
	}
}

var lzfBuffers = sync.Pool{New: func() any { return new([]byte) }}

// qlMostCompressed is the largest node that is compressed in a heap with a limit. Any pop may
// have to expand a node, and no room is claimed for that.
const qlMostCompressed = 256 << 10

// compress replaces a node by its compressed form if that is smaller.
func (q List) compress(r mem.Ref) mem.Ref {
	if q.a.Limit() > 0 && q.node(r).used() > qlMostCompressed {
		return r
	}
	buf := lzfBuffers.Get().(*[]byte)
	defer lzfBuffers.Put(buf)
	n, ok := q.node(r), false
	if *buf, ok = lzf.Append((*buf)[:0], n.data(), n.used()-qlMinGain); !ok {
		return r
	}
	q.changing(r)
	to := q.a.Alloc(q.a.Shard, qlNodeHeader+qlSizeBytes+len(*buf), mem.Nodes)
	c := q.node(to)
	copy(c, n[:qlNodeHeader])
	c.setLead(0)
	c[qlFlags] |= qlCompressed
	binary.LittleEndian.PutUint32(c[qlNodeHeader:], uint32(len(*buf)))
	copy(c[qlNodeHeader+qlSizeBytes:], *buf)
	q.relink(to, c)
	q.freeNode(r)
	return to
}
