package index

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unsafe"

	"github.com/skeindb/skein/internal/data/ds"
)

// moveAll moves every allocation that Relocate offers, in steps, and returns their bytes.
func moveAll(x *Index) int64 {
	m := ds.Mover{Always: true}
	for done := false; !done; m.Resume() {
		m.Budget = 100
		done = x.Relocate(&m)
	}
	return m.Bytes
}

// Goal: nothing but the pages of the slabs can keep the defragmenter from emptying a span.
// Method: count the bytes that move, in an index whose sets and lists are long enough to be split.
func TestRelocateOffersAllButTheSlabs(t *testing.T) {
	const docs, vectors, pageLen, termBytes = 25_000, 300, 256, 16
	x := newIndex(t, "text TEXT tag TAG n NUMERIC v VECTOR HNSW 6 TYPE FLOAT32 DIM 8 DISTANCE_METRIC L2")
	r := rand.New(rand.NewPCG(1, 1))
	for i := range docs {
		v := absent
		if i < vectors {
			v, _ = randomVector(r)
		}
		d := newDoc(fmt.Sprint(i), "word word", fmt.Sprint(i%1000), fmt.Sprint(i), v)
		d.Slot = i % 1000
		put(x, d)
	}

	terms, _ := x.terms.Entries()
	slab := func(entries, size int) int64 {
		return int64((entries/pageLen + 1) * x.arena.Heap.SizeFor(pageLen*size))
	}
	want := x.Info().Bytes - slab(docs, int(unsafe.Sizeof(document{}))) - slab(terms, termBytes)
	if got := moveAll(x); got != want {
		t.Errorf("%d bytes have moved, want %d", got, want)
	}
	for q, want := range map[string]int{"word": docs, "@tag:{7}": docs / 1000, "@n:[100 999]": 900} {
		if got := search(x, request(x, q)).Total; got != want {
			t.Errorf("%s finds %d documents, want %d", q, got, want)
		}
	}
}

// A query that has paused may still have views of records.
func TestRelocateLeavesRecordsToPausedQueries(t *testing.T) {
	x := newIndex(t, "text TEXT SORTABLE")
	put(x, newDoc("key", strings.Repeat("long ", 100)))
	err := x.read(Scope{}, func(r *reader) {
		before := r.docs.At(1).record
		r.pauseFor(func() { moveAll(x) })
		if r.docs.At(1).record != before {
			t.Error("the record has moved")
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}
