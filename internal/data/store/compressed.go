package store

import (
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/data/compress"
	"github.com/skeindb/skein/internal/data/mem"
)

// A string with the layout Compressed refers to a dictionary of its database (package compress). Obj.Bytes
// returns its compressed form; Obj.Text and Obj.Len work for every string. A change between the two forms is no
// change of the value, so no snapshot needs to know.

// dictionaryUse says whether strings use the dictionaries, which they share with compressed records.
type dictionaryUse struct {
	strings  atomic.Bool
	updating sync.Mutex // comes before the locks of package compress
}

// SetCompression sets whether new strings are compressed. It changes no existing value.
func (st *Store) SetCompression(on bool) {
	st.dictionaries.strings.Store(on)
	st.UpdateDictionaries()
}

// CompressesStrings returns what SetCompression has set.
func (st *Store) CompressesStrings() bool { return st.dictionaries.strings.Load() }

// UpdateDictionaries keeps the dictionaries in use while some setting needs them, or a compressed record is left, which a
// write has to compress again. Call it now and then, so that they go after the last such record.
func (st *Store) UpdateDictionaries() {
	st.dictionaries.updating.Lock()
	defer st.dictionaries.updating.Unlock()

	on := st.CompressesStrings() || st.CompressesIdle() || st.IdleStats().Values > 0
	if on == st.Strings.Enabled() {
		return
	}

	st.Strings.SetEnabled(on)
	for _, db := range st.AllDBs() {
		if on {
			db.strings.Resume()
		} else {
			db.strings.Reset()
		}
	}
}

// Compressor returns the compressor of the database's strings.
func (db *DB) Compressor() *compress.Compressor { return db.strings }

// Compresses reports whether new Raw strings are to be offered to the Compressor.
func (db *DB) Compresses() bool { return db.st.CompressesStrings() }

// Text returns the text of a string. If that had to be expanded, it lies in b. The caller releases b, which may be nil.
func (o *Obj) Text() (text []byte, b *compress.Buffer) {
	if o.Layout() != Compressed {
		return o.Bytes(), nil
	}
	b = o.db.st.Strings.Text(o.Bytes())
	return b.Bytes, b
}

// Edit prepares a string for changes in place. The caller has claimed GrowBytes.
func (o *Obj) Edit() {
	if o.Layout() != Compressed {
		o.SetLayout(Edited)
		return
	}
	text, b := o.Text()
	copy(o.Reset(Edited, len(text)), text)
	b.Release()
}

// ImportDictionary takes a dictionary that a snapshot or a slot move has brought, and returns the Compressor that it is
// for, or nil. It needs no lock.
func (st *Store) ImportDictionary(field []byte) (c *compress.Compressor) {
	compress.Import(field, func(db int) *compress.Compressor {
		if db < st.MaxDBs() {
			c = st.DB(db).Compressor()
		}
		return c
	})
	return c
}

// Recompress stores a string again if its dictionary is to go. With AllValues, it also compresses one that is plain or has an
// outdated dictionary, if that saves memory, and with LooseValues any string. A compressed record is treated like a compressed string.
// It leaves other values alone, and returns how many bytes it has worked on.
func (o *Obj) Recompress(which compress.Revisit) (work int) {
	if o.IsCompressed() {
		return o.reviseRecord(which)
	}

	var try, must bool
	switch c := o.db.Compressor(); o.Layout() {
	case Raw:
		try = which != compress.StrandedValues && compress.Eligible(o.Bytes())
	case Compressed:
		must = c.Stranded(o.Bytes())
		try = must || c.WorthRevising(o.Bytes(), which)
	}
	if !try || !o.db.Compresses() || o.Reader() != nil {
		return 0
	}
	heap, need := o.db.st.Heap, int64(o.valOff)+int64(o.Len())
	if !heap.Claim(need, mem.Changing) {
		return 0
	}
	defer heap.Unclaim(need)
	o.recode(must, func(text []byte, keyHash uint64) *compress.Buffer {
		return o.db.Compressor().Revise(text, keyHash, which)
	})
	return o.Len()
}

// Adopt makes a value that has come from another database independent of that database's dictionaries. While
// compression is off, that would expand it, so it stays as it is. The caller has claimed AdoptBytes.
func (o *Obj) Adopt() {
	if o.Layout() == Compressed && o.db.Compresses() {
		o.recode(true, o.db.Compressor().Compress)
	}
}

// AdoptBytes returns about how many bytes Adopt may allocate.
func (o *Obj) AdoptBytes() int64 {
	if o.Layout() != Compressed {
		return 0
	}
	return int64(o.valOff) + int64(o.Len())
}

// recode stores a string again as encode returns it. Only with must may it grow.
func (o *Obj) recode(must bool, encode func(text []byte, keyHash uint64) *compress.Buffer) {
	text, expanded := o.Text()
	defer expanded.Release()

	b := encode(text, Hash(o.Key()))
	defer b.Release()
	switch {
	case b != nil && (must || len(b.Bytes) < o.valLen()):
		if o.apart() != 0 { // Reset would keep its allocation unless that is far too large
			o.Reset(Raw, 0)
		}
		copy(o.Reset(Compressed, len(b.Bytes)), b.Bytes)
		o.Shrink()
	case b != nil:
		o.db.st.Strings.Free(b.Bytes)
	case must:
		copy(o.Reset(Raw, len(text)), text)
	}
}
