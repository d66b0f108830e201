package fieldnames

import (
	"fmt"
	"sync"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

// Goroutines acquire, move and release the same lists in a heap that poisons freed memory.
func TestListsLiveAsLongAsTheirReferences(t *testing.T) {
	heap, err := mem.New(mem.Options{Poison: true, Reserve: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer heap.Close()
	table := NewTable(heap)
	list := func(i int) List { return List{[]byte{byte(i % 2), byte(8 - i%2)}, fmt.Appendf(nil, "%08d", i/2)} }

	var wg sync.WaitGroup
	for shard := range 4 {
		wg.Go(func() {
			a := ds.Arena{Heap: heap, Shard: shard}
			for round := range 3000 {
				refs := make([]mem.Ref, 2)
				if round%1000 == 0 {
					refs = make([]mem.Ref, 4*shards)
				}
				for i := range refs {
					refs[i] = table.Relocate(a, table.Acquire(a, list(i), nil), &ds.Mover{Always: true})
				}
				for i, ref := range refs {
					again := table.Acquire(a, list(i), nil)
					if got := At(heap.Region(), ref); !got.equal(At(heap.Region(), again)) || !got.equal(list(i)) {
						t.Errorf("list %d is %q, at %#x and %#x", i, got, ref, again)
					}
					table.Release(a, again)
					table.Release(a, ref)
				}
			}
		})
	}
	wg.Wait()
	if lists, bytes := table.Size(); lists != 0 || bytes != 0 || heap.Used() != 0 {
		t.Errorf("%d lists of %d bytes are left, and %d bytes in the heap", lists, bytes, heap.Used())
	}
}

func TestListWithSeveralReferencesMoves(t *testing.T) {
	heap, err := mem.New(mem.Options{Poison: true, Reserve: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer heap.Close()
	table, a, l := NewTable(heap), ds.Arena{Heap: heap}, List{[]byte{4}, []byte("name")}
	old := table.Acquire(a, l, nil)
	if again := table.Acquire(a, l, nil); again != old {
		t.Fatal("an equal list is stored again")
	}
	used := heap.Used()

	first := table.Relocate(a, old, &ds.Mover{Always: true})
	if first == old || !At(heap.Region(), old).equal(l) {
		t.Fatal("the list has not moved, or the second reference has lost it")
	}
	if second := table.Relocate(a, old, new(ds.Mover)); second != first || heap.Used() != used {
		t.Errorf("the references are %#x and %#x, and the heap has grown by %d bytes", first, second, heap.Used()-used)
	}
}

func TestListTakesMoreReferencesThanItsHeadCanCount(t *testing.T) {
	heap, err := mem.New(mem.Options{Poison: true, Reserve: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer heap.Close()
	table, a, l := NewTable(heap), ds.Arena{Heap: heap}, List{[]byte{4}, []byte("name")}

	held := map[mem.Ref]int{}
	for range 2*fullReferences + 1 {
		held[table.Acquire(a, l, nil)]++
	}
	for ref, n := range held {
		if table.References(ref) != n || !At(heap.Region(), ref).equal(l) {
			t.Fatalf("a copy with %d references counts %d", n, table.References(ref))
		}
		for range n {
			table.Release(a, ref)
		}
	}
	if len(held) != 3 || heap.Used() != 0 {
		t.Errorf("there were %d copies, and %d bytes are left", len(held), heap.Used())
	}
}
