package lexicon

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/search/offheap"
	"github.com/skeindb/skein/internal/testkit/testseed"
)

// A list must equal a map while it grows to many blocks of chunks and shrinks to nothing, with numbers of every length.
func TestPostingsAgainstMap(t *testing.T) {
	h, err := mem.New(mem.Options{Reserve: 64 << 20, Poison: true})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	l, r, name := Lexicon{Arena: &offheap.Arena{Heap: h}}, rand.New(rand.NewPCG(testseed.Get(t), 0)), []byte("term")
	id, want := l.Add(name, ds.Hash(name), true), map[uint32]Posting{}
	number := func(bits int) uint32 { return 1 + r.Uint32N(1<<r.IntN(bits)) }
	for _, size := range []int{5, 0, 100, 30_000, 10_000, 20_000, 3, 0, 1000} {
		for len(want) < size {
			if p := (Posting{number(32), uint16(number(16)), uint16(number(16))}); want[p.Doc].Doc == 0 {
				want[p.Doc] = p
				l.Insert(id, p)
			}
		}
		docs := slices.Sorted(maps.Keys(want))
		for _, i := range r.Perm(len(docs))[size:] {
			delete(want, docs[i])
			l.Delete(id, docs[i])
		}
		got := map[uint32]Posting{}
		for c := l.Seek(id, 1); c.Doc != End; {
			if got[c.Doc] = c.Posting; !c.Advance(c.Doc + 1) {
				c = l.Seek(id, c.Doc+1)
			}
		}
		if !maps.Equal(got, want) || l.Docs(id) != size {
			t.Fatalf("the list of %d postings differs; it has %d and counts %d", size, len(got), l.Docs(id))
		}
	}
	if l.Free(); h.Used() != 0 {
		t.Errorf("%d bytes are left", h.Used())
	}
}
