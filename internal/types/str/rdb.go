package str

import (
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	s, _ := v.Str()
	if len(s) > store.MaxValue {
		v.Corrupt("string of %d bytes", len(s))
	}
	b.Set(stringLayout(s), s)
	return nil
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) {
	v.Str()
}

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) {
	if s, err := v.Str(); err == nil {
		w.Put([]byte("SET"), key, s)
	}
}
