package vectorset

import (
	"bytes"
	"math"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/hnsw"
	"github.com/skeindb/skein/internal/types/module"
)

// A set in the RDB format, with U for an integer item and S for a string:
//
//	U dimension, U elements, U M<<8|quantization, U flags, with hasMatrix: U input dimension, S matrix
//	for each element: S name, with hasAttributes: S attributes, S vector, U n, and n times U:
//	    ID, version<<24|level, for each level: count, room, IDs, in version 1 a word about the worst link;
//	    range<<32|length, as the bits of floats
//
// Skein writes version 0, for which Redis finds the worst links itself.
const (
	hasMatrix     = 1
	hasAttributes = 2
)

func (s *set) appendHead(dst []byte) []byte {
	flags := uint64(min(s.h.inputDim, 1)*hasMatrix | min(s.h.attributes, 1)*hasAttributes)
	dst = rdb.AppendModuleID(dst, typeName, 0)
	for _, n := range [...]uint64{uint64(s.Dim), uint64(s.Count), uint64(s.M)<<8 | uint64(s.Quantization), flags} {
		dst = rdb.AppendItemUint(dst, n)
	}
	if s.h.inputDim > 0 {
		dst = rdb.AppendItemString(rdb.AppendItemUint(dst, uint64(s.h.inputDim)), s.matrix(), false)
	}
	return dst
}

func (s *set) appendElement(dst []byte, id hnsw.ID, withAttributes bool) []byte {
	name, attributes := s.element(id)
	if dst = rdb.AppendItemString(dst, name, false); withAttributes {
		dst = rdb.AppendItemString(dst, attributes, false)
	}
	v, top, words := s.Vector(id), s.Level(id), 3
	for level := range top + 1 {
		words += 2 + len(s.Links(id, level))
	}
	dst = rdb.AppendItemUint(rdb.AppendItemString(dst, v.Data, false), uint64(words))
	dst = rdb.AppendItemUint(rdb.AppendItemUint(dst, uint64(id)+1), uint64(top))
	for level := range top + 1 {
		links := s.Links(id, level)
		dst = rdb.AppendItemUint(rdb.AppendItemUint(dst, uint64(len(links))), uint64(max(len(links), s.Room(level))))
		for _, to := range links {
			dst = rdb.AppendItemUint(dst, uint64(to)+1)
		}
	}
	return rdb.AppendItemUint(dst, uint64(math.Float32bits(v.Range))<<32|uint64(math.Float32bits(v.Length)))
}

func (layout) Encode(dst []byte, a ds.Arena, v []byte, _ store.EncodeOptions) []byte {
	s := open(a, v)
	dst = s.appendHead(dst)
	for id := range hnsw.ID(s.Len()) {
		if s.Has(id) {
			dst = s.appendElement(dst, id, s.h.attributes > 0)
		}
	}
	return rdb.AppendModuleEnd(dst)
}

func (layout) BeginRead(a ds.Arena, v []byte, _ store.EncodeOptions, out store.PieceWriter) store.Reader {
	s := open(a, v)
	out.Extend(s.appendHead(out.Buffer()), 0)
	out.Tail(rdb.AppendModuleEnd(nil))
	return &reader{out: out, withAttributes: s.h.attributes > 0, end: hnsw.ID(s.Len()), done: map[hnsw.ID]bool{}}
}

// reader writes a big set node by node. A node that is about to change before its turn is written at
// once; the format allows any order.
type reader struct {
	out            store.PieceWriter
	withAttributes bool
	next, end      hnsw.ID
	done           map[hnsw.ID]bool // later nodes that have been written, or are newer than the snapshot
}

// Step implements store.Reader.
func (r *reader) Step(a ds.Arena, v []byte, full func() bool) (more bool) {
	for s := open(a, v); r.next < r.end && !full(); r.next++ {
		r.write(s, r.next)
		delete(r.done, r.next)
	}
	return r.next < r.end
}

func (r *reader) write(s *set, id hnsw.ID) {
	if id < r.next || id >= r.end || r.done[id] {
		return
	}
	if r.done[id] = true; s.Has(id) {
		r.out.Extend(s.appendElement(r.out.Buffer(), id, r.withAttributes), 0)
	}
}

// shape is what a set has before its elements.
type shape struct {
	space          hnsw.Space
	m, inputDim    uint32
	count          uint64
	withAttributes bool
	matrix         []byte // valid until the next read
}

func readShape(v *rdb.Value) shape {
	dim, count, config, flags := v.ItemUint(), v.ItemUint(), v.ItemUint(), v.ItemUint()
	h := shape{space: hnsw.Space{Dim: uint32(dim), Quantization: hnsw.Quantization(config)}, m: uint32(config >> 8), count: count, withAttributes: flags&hasAttributes != 0}
	if h.m == 0 {
		h.m = defaultM
	}
	if dim == 0 || dim > maxDim || h.space.Quantization > hnsw.Binary || config>>8 > maxM || h.m < 2 || count >= math.MaxUint32 || flags > hasMatrix|hasAttributes {
		v.Corrupt("vector set of dimension %d with the settings %#x and flags %d", dim, config, flags)
	}
	if flags&hasMatrix != 0 {
		inputDim := v.ItemUint()
		if h.inputDim, h.matrix = uint32(inputDim), v.ItemString(); inputDim == 0 || inputDim > maxDim || uint64(len(h.matrix)) != 4*dim*inputDim {
			v.Corrupt("projection from dimension %d in %d bytes", inputDim, len(h.matrix))
		}
	}
	return h
}

// readElements passes each element to put. idOf translates the IDs of the file.
func (h *shape) readElements(v *rdb.Value, idOf func(uint64) hnsw.ID, put func(id hnsw.ID, vector hnsw.Vector, payload []byte, links [][]hnsw.ID)) {
	for i := uint64(0); i < h.count && v.Err() == nil; i++ {
		p := payload(v.ItemString(), nil)
		if h.withAttributes {
			p = append(p, v.ItemString()...)
		}
		vector := hnsw.Vector{Data: bytes.Clone(v.ItemString())}
		words, id, tag := v.ItemUint(), idOf(v.ItemUint()), v.ItemUint()
		version, top, read := tag>>24, tag&(1<<24-1), uint64(3)
		if version > 1 || top > hnsw.MaxLevel || len(vector.Data) != h.space.Bytes() {
			v.Corrupt("vector of %d bytes, with the level and version %#x", len(vector.Data), tag)
			return
		}
		links := make([][]hnsw.ID, top+1)
		for level := range links {
			n, _ := v.ItemUint(), v.ItemUint()
			if read += 2 + n + version; n > 8*uint64(h.m)+64 {
				v.Corrupt("vector with %d links", n)
			}
			for ; n > 0 && v.Err() == nil; n-- {
				links[level] = append(links[level], idOf(v.ItemUint()))
			}
			if version == 1 {
				v.ItemUint()
			}
		}
		last := v.ItemUint()
		if vector.Length, vector.Range = math.Float32frombits(uint32(last)), math.Float32frombits(uint32(last>>32)); read != words {
			v.Corrupt("vector with %d words instead of %d", read, words)
		}
		if v.Err() == nil {
			put(id, vector, p, links)
		}
	}
}

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	s, h := initSet(b.Arena(), b.Header(module.FirstLayout(TypeID), module.SizeOf[header]())), readShape(v)
	if s.Space, s.M, s.h.inputDim = h.space, h.m, h.inputDim; h.inputDim > 0 {
		s.h.matrix.Append(s.Arena, s.h.matrix.Load(b, v, h.matrix))
	}
	ids := map[uint64]hnsw.ID{}
	idOf := func(inFile uint64) hnsw.ID {
		id, ok := ids[inFile]
		if !ok && b.Claim(v, s.NodeBytes(0, 0)) {
			id = s.NewID()
			ids[inFile] = id
		}
		return id
	}
	h.readElements(v, idOf, func(id hnsw.ID, vector hnsw.Vector, payload []byte, links [][]hnsw.ID) {
		most := 0
		for _, ids := range links {
			most = max(most, len(ids))
		}
		if s.Has(id) {
			v.Corrupt("vector set with an ID twice")
		} else if b.Claim(v, s.NodeBytes(len(links), most)+3*(len(payload)+rdb.ElementBytes)) {
			if s.Put(id, vector, payload, links); !s.index(id) {
				v.Corrupt("vector set with a name twice")
			}
			b.Grown(v, s.Blocks.Bytes()) // with a large M, a node has room for many more links than it lists
		}
	})
	if v.Err() == nil && !s.Valid() {
		v.Corrupt("vector set with links that do not go both ways")
	}
	if s.Count == 0 && v.Err() == nil {
		return rdb.ErrEmpty
	}
	return nil
}

// Check implements rdb.Codec. It does not follow the links.
func (Type) Check(v *rdb.Value) {
	h := readShape(v)
	h.readElements(v, func(uint64) hnsw.ID { return 0 }, func(hnsw.ID, hnsw.Vector, []byte, [][]hnsw.ID) {})
}

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) { w.Restore(key, v) }
