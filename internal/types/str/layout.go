package str

import (
	"bytes"
	"fmt"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// textLayout is each of the layouts that hold the text of a string as it is. The store
// itself owns the memory of a long string.
type textLayout struct {
	id       store.LayoutID
	encoding string
}

// bigString is the length above which a snapshot compresses a string without the slot's lock.
const bigString = 16 << 10

func (l textLayout) Info() store.LayoutInfo { return store.LayoutInfo{ID: l.id, Encoding: l.encoding} }

func (textLayout) Len(_ ds.Arena, v []byte) int                                       { return len(v) }
func (textLayout) MemUsage(ds.Arena, []byte, int) int                                 { return 0 }
func (textLayout) Free(ds.Arena, []byte)                                              {}
func (textLayout) Copy(_ ds.Arena, dst []byte, _ ds.Arena, v []byte, _ *store.Limits) { copy(dst, v) }
func (textLayout) Relocate(ds.Arena, []byte, *ds.Mover) bool                          { return true }
func (textLayout) Digest(d *store.Digest, _ ds.Arena, v []byte)                       { d.Mix(v) }
func (textLayout) RDBType([]byte, store.EncodeOptions) uint8                          { return uint8(rdb.TypeString) }
func (textLayout) Big(_ ds.Arena, v []byte) bool                                      { return len(v) > bigString }

func (textLayout) Encode(dst []byte, _ ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	return rdb.AppendString(dst, v, opt.Compress)
}

func (textLayout) BeginRead(_ ds.Arena, v []byte, opt store.EncodeOptions, out store.PieceWriter) store.Reader {
	if len(v) >= rdb.LongString { // the store makes a copy if a command is about to change it
		return rdb.LongStringReader(out, opt.Compress)
	}
	out.TailString(bytes.Clone(v))
	return nil
}

// Debug answers DEBUG SDSLEN with the sizes in the record, which holds both key and value. The
// key never has spare room, and the record's header and index entry count for it.
func (l textLayout) Debug(subcommand string, o *store.Obj, _ *store.Limits) string {
	if subcommand != "sdslen" || l.id == store.Int {
		return ""
	}
	n, room := len(o.Bytes()), o.Room()
	return fmt.Sprintf("key_sds_len:%d, key_sds_avail:0, key_zmalloc: %d, val_sds_len:%d, val_sds_avail:%d, val_zmalloc: %d",
		len(o.Key()), o.MemUsed()-room, o.Len(), room-n, room)
}

// IsInteger reports whether o holds a string with the encoding "int".
func IsInteger(o *store.Obj) bool { return o.Layout() == store.Int }
