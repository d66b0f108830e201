package moduletest

import (
	"bytes"
	"testing"

	"github.com/skeindb/skein/internal/data/store"
)

const pieceBytes = 8 << 10

// CheckPieces takes a snapshot of the only key, k, and calls change after each piece. The pieces must be small,
// and add up to the value as it was at the start.
func (k *Keyspace) CheckPieces(t *testing.T, change func(piece int)) {
	t.Helper()
	o := k.Find("k")
	want := o.Impl().Encode(nil, o.Arena(), o.Bytes(), store.EncodeOptions{})
	p := &pieces{t: t, change: change}
	st := k.DB.Store()
	st.LockGlobal()
	snap, err := st.BeginSnapshot(p)
	if st.UnlockGlobal(); err != nil {
		t.Fatal(err)
	}
	if err := snap.Walk(func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(append(p.buf, p.tail...), want) {
		t.Errorf("the %d pieces differ from the value at the start of the snapshot", p.count)
	}
}

// pieces is the store.PartSink, store.Part and store.PieceWriter of one value.
type pieces struct {
	t         *testing.T
	change    func(piece int)
	buf, tail []byte
	count     int
	taken     int // in this piece
}

func (p *pieces) Record(int, *store.Obj) { p.t.Error("the value is written at once") }
func (p *pieces) Buffer() []byte         { return p.buf }
func (p *pieces) TailString([]byte)      { p.t.Error("a module's value ends with a plain string") }
func (p *pieces) Full() bool             { return p.taken >= pieceBytes }
func (p *pieces) Cut()                   { p.taken = 0 }

func (p *pieces) Begin(_ int, o *store.Obj) (store.Part, store.Reader) {
	return p, o.Impl().BeginRead(o.Arena(), o.Bytes(), store.EncodeOptions{}, p)
}

func (p *pieces) Extend(piece []byte, size int) {
	p.checkSize(p.taken + len(piece) - len(p.buf))
	p.buf, p.taken = piece, p.taken+size
}

func (p *pieces) Tail(encoded []byte) {
	p.checkSize(len(encoded))
	p.tail = encoded
}

func (p *pieces) checkSize(n int) {
	if n > 2*pieceBytes {
		p.t.Errorf("%d bytes are written at once", n)
	}
}

func (p *pieces) Put(bool) error {
	p.change(p.count)
	p.count++
	return nil
}
