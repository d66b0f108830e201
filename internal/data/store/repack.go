package store

import "github.com/skeindb/skein/internal/data/mem"

// RepackingLayout is a Layout in which commands may leave a value that a load would make smaller.
type RepackingLayout interface {
	Layout
	// Repack gives the value the smaller layout, if there is one. Its content and its encoding stay the same.
	Repack(o *Obj, lim *Limits)
}

// These bound what Repack copies. Larger records have spare room on purpose (spliceSlack).
const (
	maxRepackBytes      = 32 << 10
	maxRepackApartBytes = 1 << 20
)

// Repack makes a key about as small as a load would, and returns how many bytes that has freed. The value stays the
// same, so no snapshot needs to know.
func (o *Obj) Repack(lim *Limits) (freed int) {
	if o.apart() != 0 {
		return o.repackApart()
	}
	if o.IsCompressed() {
		return 0
	}
	layout, repacks := o.Impl().(RepackingLayout)
	if (!repacks && !o.loose(o.capacity(), len(o.rec))) || len(o.rec) > maxRepackBytes || o.Reader() != nil {
		return 0
	}
	heap := o.db.st.Heap
	if !heap.Claim(maxRepackBytes, mem.Changing) {
		return 0
	}
	defer heap.Unclaim(maxRepackBytes)

	if repacks {
		before := o.MemSampled(1)
		layout.Repack(o, lim)
		freed = before - o.MemSampled(1)
	}
	if before := o.capacity(); o.loose(before, len(o.rec)) {
		o.Shrink()
		freed += before - o.capacity()
	}
	return freed
}

// repackApart is Repack for a long string.
func (o *Obj) repackApart() (freed int) {
	heap, old, text := o.db.st.Heap, o.apart(), o.Bytes()
	before, after := heap.Size(old), heap.SizeFor(len(text))
	if !o.loose(before, after) || after > maxRepackApartBytes || o.Reader() != nil || !heap.Claim(int64(after), mem.Changing) {
		return 0
	}
	defer heap.Unclaim(int64(after))

	ref := heap.Alloc(StripeOf(o.slot), len(text), mem.Records)
	copy(heap.At(ref, len(text)), text)
	o.setApart(ref, len(text))
	heap.Free(StripeOf(o.slot), old, mem.Records)
	return before - after
}

// loose reports whether an allocation has more spare room than its size class explains. A string that is appended to needs it.
func (o *Obj) loose(have, need int) bool { return have-need > have/16 && o.Layout() != Edited }
