// Package module has what the types share that Redis provides as modules: JSON, the probabilistic
// types, time series and vector sets. blocks.go is a structure for their memory, and writer.go writes it
// in the RDB format, at once or in pieces.
package module

import (
	"unsafe"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// DigestID stands for all types of modules in DEBUG DIGEST.
const DigestID = 5

// As returns the start of b as a T, which must hold no pointers. All supported processors are little
// endian and allow unaligned access.
func As[T any](b []byte) *T {
	_ = b[SizeOf[T]()-1]
	return (*T)(unsafe.Pointer(unsafe.SliceData(b)))
}

// AsSlice returns b as a slice of T; see As.
func AsSlice[T any](b []byte) []T {
	if len(b) < SizeOf[T]() {
		return nil
	}
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(b))), len(b)/SizeOf[T]())
}

// BytesOf is the reverse of AsSlice.
func BytesOf[T any](s []T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(s))), len(s)*SizeOf[T]())
}

// SizeOf returns the bytes of a T.
func SizeOf[T any]() int {
	var t *T
	return int(unsafe.Sizeof(*t))
}

// Blocks is an array of entries outside the Go heap, each of which may own one allocation, its block.
// E is a struct without pointers whose first field is the mem.Ref of the block, or 0. The zero Blocks is
// empty. A value's inline header begins with its Blocks.
type Blocks[E any] struct {
	table mem.Ref
	n     int64
	bytes int64 // of the table and all blocks
}

func refOf[E any](e *E) *mem.Ref { return (*mem.Ref)(unsafe.Pointer(e)) }

// Len returns the number of entries.
func (b *Blocks[E]) Len() int { return int(b.n) }

// Bytes returns the memory that b owns.
func (b *Blocks[E]) Bytes() int { return int(b.bytes) }

// All returns a view of the entries, which is valid until the next Splice.
func (b *Blocks[E]) All(a ds.Arena) []E { return AsSlice[E](a.At(b.table, b.Len()*SizeOf[E]())) }

// Alloc allocates n bytes of undefined content, which the caller puts into an entry.
func (b *Blocks[E]) Alloc(a ds.Arena, n int) mem.Ref {
	return b.count(a, a.Alloc(a.Shard, n, mem.Nodes))
}

// AllocZero is Alloc with zeroed content.
func (b *Blocks[E]) AllocZero(a ds.Arena, n int) mem.Ref {
	return b.count(a, a.AllocZero(a.Shard, n, mem.Nodes))
}

// Store allocates a copy of p. It returns 0 if p is empty.
func (b *Blocks[E]) Store(a ds.Arena, p []byte) mem.Ref {
	if len(p) == 0 {
		return 0
	}
	r := b.Alloc(a, len(p))
	copy(a.At(r, len(p)), p)
	return r
}

func (b *Blocks[E]) count(a ds.Arena, r mem.Ref) mem.Ref {
	b.bytes += int64(a.Size(r))
	return r
}

// Release frees a block, which may be 0. rd is the value's Reader, or nil.
func (b *Blocks[E]) Release(a ds.Arena, rd *Reader, r mem.Ref) {
	if r != 0 {
		rd.ChangingAll(a, r)
		b.bytes -= int64(a.Size(r))
		a.Free(a.Shard, r, mem.Nodes)
	}
}

// Splice replaces del entries from position at with the given ones, and frees their blocks.
func (b *Blocks[E]) Splice(a ds.Arena, rd *Reader, at, del int, with ...E) {
	old, oldTable := b.All(a), b.table
	for i := range del {
		b.Release(a, rd, *refOf(&old[at+i]))
	}
	b.n += int64(len(with) - del)
	need, room := b.Len()*SizeOf[E](), 0
	if oldTable != 0 {
		room = a.Size(oldTable)
	}
	if need == 0 {
		b.table = 0
	} else if need > room || need < room/4 {
		b.table = b.Alloc(a, (b.Len()+b.Len()/8)*SizeOf[E]())
		copy(b.All(a), old[:at])
	}
	if all := b.All(a); need > 0 {
		if len(with) != del || b.table != oldTable {
			copy(all[at+len(with):], old[at+del:])
		}
		copy(all[at:], with)
	}
	if b.table != oldTable {
		b.Release(a, nil, oldTable)
	}
}

// AppendBytes bounds what the next Append allocates.
func (b *Blocks[E]) AppendBytes(a ds.Arena) int { return b.GrowthBytes(a, 1) }

// GrowthBytes bounds what the table allocates for some more entries.
func (b *Blocks[E]) GrowthBytes(a ds.Arena, more int) int {
	if need := (b.Len() + more) * SizeOf[E](); b.table == 0 || need > a.Size(b.table) {
		return 2 * need
	}
	return 0
}

// Append adds an entry at the end.
func (b *Blocks[E]) Append(a ds.Arena, e E) { b.Splice(a, nil, b.Len(), 0, e) }

// Free frees the table and all blocks. It does not change b.
func (b *Blocks[E]) Free(a ds.Arena) {
	all := b.All(a)
	for i := range all {
		if r := *refOf(&all[i]); r != 0 {
			a.Free(a.Shard, r, mem.Nodes)
		}
	}
	if b.table != 0 {
		a.Free(a.Shard, b.table, mem.Nodes)
	}
}

// Clone returns a copy of b that owns its memory in to.
func (b *Blocks[E]) Clone(to, a ds.Arena) (c Blocks[E]) {
	c.Splice(to, nil, 0, 0, b.All(a)...)
	all := c.All(to)
	for i := range all {
		if r := refOf(&all[i]); *r != 0 {
			*r = c.Store(to, a.Bytes(*r))
		}
	}
	return c
}

// Relocate offers the table and the blocks to the defragmenter; see store.Layout.
func (b *Blocks[E]) Relocate(a ds.Arena, m *ds.Mover) bool {
	move := func(r *mem.Ref) {
		if *r == 0 {
			m.Budget--
			return
		}
		b.bytes -= int64(a.Size(*r))
		*r = b.count(a, m.Node(a, *r))
	}
	return m.Each(1+b.Len(), func(i int) {
		if i == 0 {
			move(&b.table)
		} else {
			move(refOf(&b.All(a)[i-1]))
		}
	})
}

// BigBytes is the size above which a value is read in pieces.
const BigBytes = 64 << 10

// Format is how a type whose header begins with a Blocks writes its values.
type Format interface {
	Info() store.TypeInfo
	// Write writes the id and the items of the value with the header v.
	Write(w *Writer, v []byte)
}

// Layout is the store.Layout of a type F whose header begins with a Blocks[E]. It is the type's first.
type Layout[E any, F Format] struct{}

// Info implements store.Layout, as do the next methods.
func (Layout[E, F]) Info() store.LayoutInfo {
	var f F
	return store.LayoutInfo{ID: FirstLayout(f.Info().ID), Encoding: "raw", OwnsMemory: true}
}

func (Layout[E, F]) Len(_ ds.Arena, v []byte) int              { return As[Blocks[E]](v).Len() }
func (Layout[E, F]) MemUsage(_ ds.Arena, v []byte, _ int) int  { return As[Blocks[E]](v).Bytes() }
func (Layout[E, F]) Free(a ds.Arena, v []byte)                 { As[Blocks[E]](v).Free(a) }
func (Layout[E, F]) Big(_ ds.Arena, v []byte) bool             { return As[Blocks[E]](v).Bytes() > BigBytes }
func (Layout[E, F]) RDBType([]byte, store.EncodeOptions) uint8 { return uint8(rdb.TypeModule) }

func (Layout[E, F]) Copy(to ds.Arena, dst []byte, a ds.Arena, v []byte, _ *store.Limits) {
	copy(dst, v)
	*As[Blocks[E]](dst) = As[Blocks[E]](v).Clone(to, a)
}

func (Layout[E, F]) Relocate(a ds.Arena, v []byte, m *ds.Mover) bool {
	return As[Blocks[E]](v).Relocate(a, m)
}

func (l Layout[E, F]) Digest(d *store.Digest, a ds.Arena, v []byte) {
	var f F
	w := Writer{Arena: a, ForDigest: true}
	f.Write(&w, v)
	d.Mix(w.buf)
}

func (Layout[E, F]) Encode(dst []byte, a ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	var f F
	w := Writer{Arena: a, buf: dst, Options: opt}
	f.Write(&w, v)
	return rdb.AppendModuleEnd(w.buf)
}

func (Layout[E, F]) BeginRead(a ds.Arena, v []byte, opt store.EncodeOptions, out store.PieceWriter) store.Reader {
	var f F
	w := Writer{Arena: a, Options: store.EncodeOptions{Key: opt.Key}, later: &Reader{out: out, pending: map[mem.Ref]*part{}}}
	f.Write(&w, v)
	out.Tail(rdb.AppendModuleEnd(w.buf))
	return w.later
}

// FirstLayout returns the ID of a type's first layout.
func FirstLayout(t store.TypeID) store.LayoutID { return store.LayoutID(t * store.LayoutsPerType) }

// Begin starts to decode a value of type t, whose inline value is an H. It returns that, zeroed.
func Begin[H any](b *rdb.Builder, t store.TypeID) *H {
	v := b.Header(FirstLayout(t), SizeOf[H]())
	clear(v)
	return As[H](v)
}

// Load is Store for a string that v has just returned, which must not be used afterwards.
// It also claims room for one more entry, and returns 0 after an error.
func (b *Blocks[E]) Load(builder *rdb.Builder, v *rdb.Value, p []byte) mem.Ref {
	if !builder.Claim(v, len(p)+b.AppendBytes(builder.Arena())) || len(p) == 0 {
		return 0
	}
	r := b.Alloc(builder.Arena(), len(p))
	v.Move(builder.Arena().At(r, len(p)), p)
	return r
}
