package str

import (
	"slices"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/compress"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// compressedLayout is a string that is compressed in memory. Everywhere else it looks like a raw one. What
// it owns is a reference to its dictionary.
type compressedLayout struct {
	store.Inline
	set *compress.Set
}

func (compressedLayout) Bind(st *store.Store) store.Layout { return compressedLayout{set: st.Strings} }

func (compressedLayout) Info() store.LayoutInfo {
	return store.LayoutInfo{ID: store.Compressed, Encoding: "raw", OwnsMemory: true}
}

func (compressedLayout) Len(_ ds.Arena, v []byte) int              { return compress.Len(v) }
func (compressedLayout) RDBType([]byte, store.EncodeOptions) uint8 { return uint8(rdb.TypeString) }
func (compressedLayout) Big(_ ds.Arena, v []byte) bool             { return compress.Len(v) > bigString }
func (l compressedLayout) Free(_ ds.Arena, v []byte)               { l.set.Free(v) }

func (l compressedLayout) Copy(_ ds.Arena, dst []byte, _ ds.Arena, v []byte, _ *store.Limits) {
	copy(dst, v)
	l.set.Retain(v)
}

func (l compressedLayout) Digest(d *store.Digest, _ ds.Arena, v []byte) {
	text := l.set.Text(v)
	defer text.Release()
	d.Mix(text.Bytes)
}

func (l compressedLayout) Encode(dst []byte, _ ds.Arena, v []byte, opt store.EncodeOptions) []byte {
	text := l.set.Text(v)
	defer text.Release()
	return rdb.AppendString(dst, text.Bytes, opt.Compress)
}

func (l compressedLayout) BeginRead(_ ds.Arena, v []byte, _ store.EncodeOptions, out store.PieceWriter) store.Reader {
	out.TailString(l.set.Expand(nil, v))
	return nil
}

func (compressedLayout) Debug(subcommand string, o *store.Obj, lim *store.Limits) string {
	return textLayout{id: store.Compressed}.Debug(subcommand, o, lim)
}

// putCompressed is putString for a value that may compress. It does nothing and returns false if it does not.
func putCompressed(c *command.Ctx, i int, o *store.Obj, v []byte, expireAt int64) bool {
	b := c.DB.Compressor().Compress(v, store.Hash(c.Arg(i)))
	if b == nil {
		return false
	}
	copy(newString(c, i, o, len(b.Bytes), store.Compressed, expireAt), b.Bytes)
	b.Release()
	return true
}

// replyString replies with a copy of the string that o is on. A compressed one is expanded straight into the reply.
func replyString(c *command.Ctx, o *store.Obj) {
	v := o.Bytes()
	if o.Layout() != store.Compressed {
		c.Bulk(v)
		return
	}
	if n := compress.Len(v); c.Fits(n) {
		c.Buf = slices.Grow(resp.AppendHeader(c.Buf, resp.Bulk, int64(n)), n+2)
		c.Buf = append(c.DB.Store().Strings.Expand(c.Buf, v), '\r', '\n')
	}
}

// textOf is Obj.Text for a key that may be missing, which counts as empty.
func textOf(o *store.Obj) ([]byte, *compress.Buffer) {
	if !o.Exists() {
		return nil, nil
	}
	return o.Text()
}

// stringLen is Obj.Len without its indirect call.
func stringLen(o *store.Obj) int {
	if o.Layout() == store.Compressed {
		return compress.Len(o.Bytes())
	}
	return len(o.Bytes())
}
