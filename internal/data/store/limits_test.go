package store

import (
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

// A record's header depends on both lengths and on the expiry, so short lengths are crossed.
func TestRecordsKeepEveryPairOfLengths(t *testing.T) {
	st, text := newTest(t, 1), []byte(testvalues.Letters(1<<17))
	db := st.DB(0)
	var o Obj
	for _, k := range testvalues.Lengths() {
		key := text[:k]
		slot, hash := hashslot.Slot(key), Hash(key)
		for _, v := range testvalues.Lengths() {
			if max(k, v) > testvalues.DenseLengths && min(k, v) != 0 && k != v {
				continue
			}
			want := func(step string, n int, at int64) {
				if !db.Find(slot, hash, key, &o) || string(o.Key()) != string(key) || string(o.Bytes()) != string(text[1:1+n]) || o.ExpireAt() != at {
					t.Fatalf("a key of %d bytes with a value of %d is wrong after %s", k, v, step)
				}
			}
			copy(db.Create(slot, hash, key, Raw, v, 0, 1, &o), text[1:])
			want("Create", v, 0)
			o.SetExpire(1 << 62)
			want("SetExpire", v, 1<<62)
			o.Grow(v + 1)[v] = text[1+v]
			want("Grow", v+1, 1<<62)
			o.SetExpire(0)
			o.Resize(v)
			want("Resize", v, 0)
			db.DeleteIn(&o, false)
		}
	}
	if used := st.Heap.Used(); used != 0 {
		t.Errorf("%d bytes are left", used)
	}
}
