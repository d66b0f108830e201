// Package fieldnames stores each distinct list of field names once, for all hashes that have it. A list never
// changes, and is freed with its last reference. Package hash decides which hashes use one.
//
// Any goroutine may call any method. Reading a list takes no lock and writes nothing. Finding one takes a read lock;
// only adding, freeing and moving a list exclude others, and only from one shard. A shard's lock comes after the slot
// locks and before those of the heap.
package fieldnames

import (
	"fmt"
	"math/bits"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

// A stored list is | head u32 | List.Lens | List.Text |. The head is accessed atomically:
//
//	| references 22 bits | number of names 10 bits |
//
// It is this small so that a hash whose list nobody shares takes about as much memory as with its own names.
const (
	headBytes = 4
	countBits = 10
	oneRef    = 1 << countBits

	// A list with this many references is replaced in the index by a copy. The highest bit is left for
	// goroutines that add theirs at the same time.
	fullReferences = 1 << (31 - countBits)

	shards = 256
)

// Table holds the lists of one store.
type Table struct {
	shards [shards]shard
	saved  [64]struct {
		bytes atomic.Int64
		_     [56]byte
	}
	heap *mem.Heap
}

// shard fills one cache line.
type shard struct {
	mu sync.RWMutex
	// One list is kept outside the index, so that a short-lived list does not allocate and free an index too.
	first     mem.Ref
	firstHash uint64
	index     ds.Dict
	listBytes atomic.Int64 // changed under mu
}

// NewTable returns an empty table whose lists lie in heap.
func NewTable(heap *mem.Heap) *Table {
	t := &Table{heap: heap}
	for i := range t.shards {
		t.shards[i].index = ds.NewDict(mem.Nodes)
	}
	return t
}

// At returns a view of a list in the heap's region. It is valid while the caller has its reference.
func At(region []byte, ref mem.Ref) List {
	stored := region[ref+headBytes:]
	n := int(head(region, ref).Load() & MaxNames)
	return List{stored[:n], stored[n : n+sum(stored[:n])]}
}

// Count returns the number of names in a list.
func Count(region []byte, ref mem.Ref) int { return int(head(region, ref).Load() & MaxNames) }

func head(region []byte, ref mem.Ref) *atomic.Uint32 {
	return (*atomic.Uint32)(unsafe.Pointer(&region[ref]))
}

func (l List) hash() uint64 { return ds.Hash(l.Text) ^ bits.RotateLeft64(ds.Hash(l.Lens), 1) }

func hashAt(region []byte, ref mem.Ref) uint64 { return At(region, ref).hash() }

// Acquire returns a reference to the stored copy of l. If there is none, it makes one, unless valid returns
// false; the result is then 0. A nil valid accepts every list.
func (t *Table) Acquire(a ds.Arena, l List, valid func() bool) mem.Ref {
	hash := l.hash()
	s := &t.shards[hash%shards]
	s.mu.RLock()
	ref := t.find(s, hash, l)
	retained := t.retain(ref)
	s.mu.RUnlock()
	if retained {
		return ref
	}
	if valid != nil && !valid() {
		return 0
	}

	fresh := t.allocate(a, l)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch ref = t.find(s, hash, l); {
	case t.retain(ref):
		t.heap.Free(a.Shard, fresh, mem.Nodes)
		return ref
	case ref != 0:
		s.replace(a, hash, ref, fresh)
	case s.first == 0:
		s.first, s.firstHash = fresh, hash
	default:
		s.index.Insert(a, hash, fresh, false, hashAt)
	}
	s.listBytes.Add(int64(t.heap.Size(fresh)))
	return fresh
}

// replace puts a copy of a list in its place. The old one lives on until its last reference is released.
func (s *shard) replace(a ds.Arena, hash uint64, old, fresh mem.Ref) {
	if s.first == old {
		s.first = fresh
	} else {
		s.index.Replace(a, hash, old, fresh)
	}
}

// find returns the shard's copy of l, or 0. The caller holds the shard's lock.
func (t *Table) find(s *shard, hash uint64, l List) mem.Ref {
	if s.first != 0 && s.firstHash == hash && At(t.heap.Region(), s.first).equal(l) {
		return s.first
	}
	var p ds.Probe
	for s.index.Probe(t.heap, hash, &p); p.Next(); {
		if At(t.heap.Region(), p.Ref()).equal(l) {
			return p.Ref()
		}
	}
	return 0
}

// retain adds a reference to the result of find, unless that is 0 or full.
func (t *Table) retain(ref mem.Ref) bool {
	if ref == 0 || t.References(ref) >= fullReferences {
		return false
	}
	head(t.heap.Region(), ref).Add(oneRef)
	return true
}

func (t *Table) allocate(a ds.Arena, l List) mem.Ref {
	if len(l.Lens) > MaxNames {
		panic(fmt.Sprintf("fieldnames: a list of %d names", len(l.Lens)))
	}
	size := (headBytes + len(l.Lens) + len(l.Text) + 3) &^ 3 // this aligns the head
	ref := t.heap.Alloc(a.Shard, size, mem.Nodes)
	b := t.heap.At(ref, size)
	*(*uint32)(unsafe.Pointer(&b[0])) = oneRef | uint32(len(l.Lens))
	copy(b[headBytes:], l.Lens)
	copy(b[headBytes+len(l.Lens):], l.Text)
	return ref
}

// Release gives up a reference.
func (t *Table) Release(a ds.Arena, ref mem.Ref) {
	word := head(t.heap.Region(), ref)
	for h := word.Load(); h >= 2*oneRef; h = word.Load() {
		if word.CompareAndSwap(h, h-oneRef) {
			return
		}
	}

	hash := hashAt(t.heap.Region(), ref)
	s := &t.shards[hash%shards]
	s.mu.Lock()
	if word.Add(^uint32(oneRef-1)) >= oneRef { // it was acquired meanwhile
		s.mu.Unlock()
		return
	}
	if s.first == ref {
		s.first = 0
	} else if t.find(s, hash, At(t.heap.Region(), ref)) == ref { // otherwise a copy has replaced it
		s.index.Remove(a, hash, ref, hashAt)
	}
	s.listBytes.Add(-int64(t.heap.Size(ref)))
	s.mu.Unlock()
	t.heap.Free(a.Shard, ref, mem.Nodes)
}

// References returns the number of references to a list.
func (t *Table) References(ref mem.Ref) int { return int(head(t.heap.Region(), ref).Load() / oneRef) }

// Share returns the bytes of a list divided by its references.
func (t *Table) Share(ref mem.Ref) int { return t.heap.Size(ref) / t.References(ref) }

// Relocate offers a list for defragmentation, and exchanges the caller's reference for one to its new place. Other
// hashes may be reading the list, so a copy replaces it in the index, and each of them changes over in its own turn.
func (t *Table) Relocate(a ds.Arena, ref mem.Ref, m *ds.Mover) mem.Ref {
	const mostReferences = 256 // lists with more are too few to cause many holes
	m.Budget--
	if t.References(ref) > mostReferences || t.heap.Exhausted() {
		return ref
	}

	to := t.copyIfIndexed(a, ref, m)
	if to == 0 {
		to = t.Acquire(a, At(t.heap.Region(), ref), nil)
	}
	if to != ref {
		t.Release(a, ref)
	}
	return to
}

// copyIfIndexed returns 0 if a list has been replaced already, ref if it should stay, and else a reference to its copy.
func (t *Table) copyIfIndexed(a ds.Arena, ref mem.Ref, m *ds.Mover) mem.Ref {
	l := At(t.heap.Region(), ref)
	hash := l.hash()
	s := &t.shards[hash%shards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.find(s, hash, l) != ref {
		return 0
	}
	if s.first == ref {
		s.index.Relocate(a, m)
	}

	target, move := t.heap.PlanMove(ref)
	if !move && !m.Always {
		m.Kept++
		return ref
	}

	to := t.allocate(ds.Arena{Heap: t.heap, Shard: target}, l)
	s.replace(a, hash, ref, to)
	s.listBytes.Add(int64(t.heap.Size(to)))
	m.Moved++
	m.Bytes += int64(t.heap.Size(to))
	return to
}

// AddSaved records that hashes take n bytes less than in the plain layouts, not counting their lists.
func (t *Table) AddSaved(a ds.Arena, n int) { t.saved[a.Shard%len(t.saved)].bytes.Add(int64(n)) }

// Saved returns the sum of AddSaved.
func (t *Table) Saved() (bytes int64) {
	for i := range t.saved {
		bytes += t.saved[i].bytes.Load()
	}
	return bytes
}

// Size returns the number of lists, and their memory with that of the index.
func (t *Table) Size() (lists, bytes int64) {
	for i := range t.shards {
		s := &t.shards[i]
		if s.listBytes.Load() == 0 { // an empty index has no memory either
			continue
		}
		s.mu.RLock()
		lists += int64(s.index.Len())
		if s.first != 0 {
			lists++
		}
		bytes += s.listBytes.Load() + int64(s.index.MemUsed(t.heap))
		s.mu.RUnlock()
	}
	return lists, bytes
}
