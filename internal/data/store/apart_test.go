package store

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
)

// Strings of all lengths, also long ones that lie apart from their record, keep what is
// in them through every change of value, expiry and key, and leave no memory behind.
func TestLongStrings(t *testing.T) {
	st := newTest(t, 2)
	key := []byte("key")
	slot, hash := hashslot.Slot(key), Hash(key)
	db, r := st.DB(0), rand.New(rand.NewPCG(1, 1))
	length := func() int {
		return [...]int{0, 5, apartFrom / 3, apartFrom - 1, apartFrom, 3 * apartFrom, 1 << 20}[r.IntN(7)]
	}
	fill := func(b []byte) []byte {
		for i := range b {
			b[i] = byte(r.Uint32())
		}
		return bytes.Clone(b)
	}
	var o, to Obj
	want := fill(db.Create(slot, hash, key, Raw, 20_000, 0, 1, &o))
	at := int64(0)
	for i := range 3000 {
		if !db.Find(slot, hash, key, &o) {
			t.Fatalf("step %d: the key is gone", i)
		}
		if !bytes.Equal(o.Bytes(), want) || o.ExpireAt() != at {
			t.Fatalf("step %d: %d bytes expire at %d; want %d at %d", i, len(o.Bytes()), o.ExpireAt(), len(want), at)
		}
		if used := int64(o.MemUsed()); used < int64(len(want)) || used > st.Heap.Used() {
			t.Fatalf("step %d: %d bytes used for %d, %d in all", i, used, len(want), st.Heap.Used())
		}
		db.Write(&o)
		switch n := length(); r.IntN(8) {
		case 0, 1:
			at = int64(r.IntN(3))
			o.SetExpire(at)
		case 2:
			b := o.Resize(n)
			fill(b[min(n, len(want)):])
			want = append(want[:min(n, len(want))], b[min(n, len(want)):]...)
		case 3:
			old := len(want)
			want = append(want, fill(o.Grow(old + n/8)[old:])...)
		case 4:
			want = fill(o.Reset(Raw, n))
		case 5:
			at = int64(r.IntN(3))
			want = fill(o.ResetExpire(Raw, n, at))
		case 6:
			o.Reset(testBlob, r.IntN(40_000))
			want = fill(o.Reset(Raw, n))
		case 7:
			dst := st.DB(r.IntN(2))
			other := []byte("other")
			db.MoveTo(&o, dst, hashslot.Slot(other), Hash(other), other, &to)
			dst.MoveTo(&to, db, slot, hash, key, &o)
		}
	}
	db.Delete(&o)
	if used := st.Heap.Used(); used != 0 {
		t.Errorf("%d bytes are left", used)
	}
}

// What changes the key alone leaves a long string where it is, and one that is appended
// to moves seldom.
func TestLongStringStaysWhereItIs(t *testing.T) {
	st := newTest(t, 1)
	key, other := []byte("key"), []byte("other")
	db := st.DB(0)
	var o, to Obj
	b := db.Create(hashslot.Slot(key), Hash(key), key, Raw, 1<<20, 0, 1, &o)
	at := &b[0]
	o.SetExpire(100)
	o.SetExpire(200)
	o.SetExpire(0)
	db.MoveTo(&o, db, hashslot.Slot(other), Hash(other), other, &to)
	if &to.Bytes()[0] != at {
		t.Error("an expiry or another key moved a long string")
	}
	moves := 0
	for n := 1 << 20; n < 16<<20; n += 1000 {
		if b = to.Grow(n); &b[0] != at {
			moves++
			at = &b[0]
		}
	}
	if moves > 20 {
		t.Errorf("a string that grew from 1 to 16 MB in small steps was moved %d times", moves)
	}
	st.LockGlobal()
	defer st.UnlockGlobal()
	if db.Clear(false); st.Heap.Used() != 0 {
		t.Errorf("%d bytes are left after Clear", st.Heap.Used())
	}
}
