package rdb

import (
	"errors"
	"slices"

	"github.com/skeindb/skein/internal/data/compress"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
)

// Reasons why a value that was read is not built.
var (
	ErrEmpty  = errors.New("rdb: collection without elements") // a file's key is left out, a payload refused
	ErrTooBig = errors.New("rdb: value too big")               // see Builder.MaxBytes
	ErrModule = errors.New("rdb: value of a module")           // refused, or left out where that is allowed
)

// Builder turns a Value into what a record holds, outside of the keyspace, so that no
// slot is locked while the input is slow, and a damaged value leaves no trace. It can be
// reused, and keeps its buffers.
//
// Loaders call Build, and then Create or Drop. The other methods are for Codec.Decode.
type Builder struct {
	Limits   store.Limits
	Priority mem.Priority // of its claims for room in the heap
	// MaxBytes, unless it is 0, limits a value that can take far more memory than its payload (Grown).
	MaxBytes int64
	// Packed is a buffer in which Decode can build an inline value.
	Packed ds.SliceBuf

	claimed int64 // for what is allocated next
	arena   ds.Arena
	types   *store.Types
	src     *source // of the value
	layout  store.LayoutID
	inline  []byte // the inline value of the record: a view, or part of Packed or header
	header  []byte
	owns    bool // inline refers to memory of arena
	places  []uint32
	text    [20]byte
}

// Build builds the value, with memory of shard if it is big. On success the caller calls
// Create, or Drop if it does not need the value, before it touches v or its Reader again.
// After an error nothing is held. The errors are those of v, ErrEmpty, ErrModule, ErrTooBig and
// store.ErrFull.
func (b *Builder) Build(v *Value, st *store.Store, shard int) (err error) {
	b.arena, b.types, b.owns, b.inline = ds.Arena{Heap: st.Heap, Shard: shard}, st.Types, false, nil
	b.src = v.s
	switch codec := v.codec(st.Types); {
	case codec != nil:
		err = codec.Decode(b, v)
		v.finish()
	case v.Kind() == KindModule:
		v.skip()
		err = ErrModule
	default:
		v.s.corrupt("value type %d is not known", uint8(v.Type()))
	}
	if err == nil {
		b.Claim(v, len(b.inline))
	}
	if v.Err() != nil {
		err = v.Err()
	}
	if err != nil {
		b.Drop()
	}
	return err
}

// Create puts the built value into db under a key that must not exist there, and points o
// at it. The caller holds the lock of the key's slot, which must belong to the shard
// given to Build.
func (b *Builder) Create(db *store.DB, slot uint16, hash uint64, key []byte, expireAtMs int64, second uint32, o *store.Obj) {
	var packed *compress.Buffer
	if b.layout == store.Raw && db.Compresses() {
		packed = db.Compressor().Receive(b.inline, hash)
	}
	if packed != nil {
		copy(db.Create(slot, hash, key, store.Compressed, len(packed.Bytes), expireAtMs, second, o), packed.Bytes)
		packed.Release()
	} else {
		b.src.move(db.Create(slot, hash, key, b.layout, len(b.inline), expireAtMs, second, o), b.inline)
	}
	o.NoteFieldTime()
	o.Index()
	b.owns = false
	b.unclaim()
	o.CompressLoaded()
}

// Claim makes sure that n bytes can be allocated, in the place of the claim before. If they
// cannot, it ends the reading of v with store.ErrFull. It reports whether v is without error.
func (b *Builder) Claim(v *Value, n int) bool {
	b.unclaim()
	if v.s.err != nil {
		return false
	}
	if !b.arena.Claim(int64(n), b.Priority) {
		v.s.err = store.ErrFull
		return false
	}
	b.claimed = int64(n)
	return true
}

// Grown ends the reading of v with ErrTooBig if its value, which now takes n bytes, exceeds MaxBytes.
func (b *Builder) Grown(v *Value, n int) {
	if b.MaxBytes > 0 && int64(n) > b.MaxBytes && v.s.err == nil {
		v.s.err = ErrTooBig
	}
}

func (b *Builder) unclaim() {
	if b.claimed != 0 {
		b.arena.Unclaim(b.claimed)
		b.claimed = 0
	}
}

// ElementBytes bounds what an element of a big collection takes beyond its own bytes.
const ElementBytes = 128

// Next is v.Next with a claim for the element.
func (b *Builder) Next(v *Value, e *Elem) bool {
	return v.Next(e) && b.Claim(v, len(e.Str)+len(e.Value)+ElementBytes)
}

// ClaimUnpacked claims room for the elements of a listpack in a big collection.
func (b *Builder) ClaimUnpacked(v *Value, lp ds.LP) bool {
	return b.Claim(v, len(lp)+lp.Count()*ElementBytes)
}

// Drop frees what was built but not used. It may be called at any time.
func (b *Builder) Drop() {
	b.unclaim()
	if b.owns {
		b.owns = false
		b.types.Layout(b.layout).Free(b.arena, b.inline)
	}
}

// Arena returns the memory in which the value is built.
func (b *Builder) Arena() ds.Arena { return b.arena }

// Types returns the types of the store for which the value is built.
func (b *Builder) Types() *store.Types { return b.types }

// Layout returns the layout that Set or Header has set.
func (b *Builder) Layout() store.LayoutID { return b.layout }

// Inline returns the inline value that Set or Header has set.
func (b *Builder) Inline() []byte { return b.inline }

// Set sets the layout and the inline value, which it keeps.
func (b *Builder) Set(id store.LayoutID, inline []byte) { b.layout, b.inline = id, inline }

// Header begins a value that owns memory. It returns the inline value, n bytes that the caller
// must initialise before anything can fail. From then on Drop frees the value.
func (b *Builder) Header(id store.LayoutID, n int) []byte {
	b.header = slices.Grow(b.header[:0], n)[:n]
	b.layout, b.inline, b.owns = id, b.header, true
	return b.header
}

// Distinct reports whether the n elements at every step'th place of lp are all different.
//
// places is an open-addressing hash table of positions in lp, by the hash of the element
// there.
func (b *Builder) Distinct(lp ds.LP, n, step int) bool {
	size := 8
	for size < 2*n {
		size *= 2
	}
	if cap(b.places) < size {
		b.places = make([]uint32, size)
	}
	places := b.places[:size]
	clear(places)
	i := 0
	for it := lp.Iter(); it.Next(); i++ {
		if i%step != 0 {
			continue
		}
		e := it.Elem()
		text := e.Text(b.text[:0])
		at := ds.Hash(text) & uint64(size-1)
		for ; places[at] != 0; at = (at + 1) & uint64(size-1) {
			if lp.Get(int(places[at])).Equal(text) {
				return false
			}
		}
		places[at] = uint32(it.Offset())
	}
	return true
}
