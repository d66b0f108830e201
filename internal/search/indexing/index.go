package indexing

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/search/document"
	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/schema"
)

// An Index is the content of a search index on this node, with what keeps it up to date.
type Index struct {
	*index.Index
	Uses     atomic.Int64 // the queries so far
	Dialects atomic.Int64 // a bit for each that they have used

	id        uint64
	def       *schema.Index
	db        *store.DB
	extractor *document.Extractor
	closed    atomic.Bool // set under the global lock
	expiring  expiringFields
	prefixes  []string

	created   bool // it is new, and not being rebuilt
	began     time.Time
	original  *Index // of which it is a compact copy, until that is replaced
	scan      atomic.Pointer[scan]
	added     atomic.Int64 // documents, by that scan
	lost      atomic.Bool  // a document has not fitted into memory, so the scan must be repeated
	deletions deletions

	mu       sync.Mutex
	readers  atomic.Pointer[[]*Reader] // replaced under mu
	failures Failures
}

// Failures tells about the documents that were left out because of their values.
type Failures struct {
	Count              int
	LastError, LastKey string
}

// newIndex returns an empty index.
func newIndex(id uint64, def *schema.Index, db *store.DB) *Index {
	extractor, err := document.NewExtractor(def)
	if err != nil {
		panic(fmt.Sprintf("catalog: package indexdefs has accepted the index %q: %v", def.Name, err))
	}
	x := &Index{Index: index.New(def, db.Store().Heap), prefixes: shortestPrefixes(def.Prefixes), began: time.Now(), id: id, def: def, db: db, extractor: extractor}
	x.readers.Store(new([]*Reader))
	return x
}

// emptyCopy returns an index that will have the documents of x, without the room of those that were deleted.
func (x *Index) emptyCopy() *Index {
	compact := newIndex(x.id, x.def, x.db)
	compact.original = x
	compact.join(newScan(x.db))
	return compact
}

// succeed takes over the statistics of an index.
func (x *Index) succeed(old *Index) {
	x.original = nil
	x.Uses.Store(old.Uses.Load())
	x.Dialects.Store(old.Dialects.Load())
	x.setFailures(old.Failures())
}

// precedes reports whether x can answer for the first fields of a definition.
func (x *Index) precedes(def *schema.Index) bool {
	n := len(x.def.Fields)
	return x.Complete() && !x.def.SkipInitialScan && n < len(def.Fields) && slices.Equal(x.def.Fields, def.Fields[:n])
}

func (x *Index) covers(k changedKey) bool { return k.db == x.db && x.def.Covers(k.name) }

// cursors keeps the store.Obj of update off the Go heap.
var cursors = sync.Pool{New: func() any { return new(store.Obj) }}

// find points o at a key, and reports whether that is of the index's type.
func (x *Index) find(k changedKey, o *store.Obj) bool {
	return x.db.Find(k.slot, store.Hash(k.name), k.name, o) && x.extractor.Fits(o)
}

// update indexes those of the keys that x covers, in one batch. The caller holds their locks.
func (x *Index) update(keys []changedKey, nowMs int64) { x.put(keys, nowMs, false) }

func (x *Index) put(keys []changedKey, nowMs int64, park bool) {
	b, o := x.NewBatch(), cursors.Get().(*store.Obj)
	defer cursors.Put(o)
	b.Park = park
	for _, k := range keys {
		if !x.covers(k) {
			continue
		}
		changesAt := x.analyse(b, k, o, nowMs)
		if changesAt != 0 || x.expiring.any() {
			defer x.expiring.set(k, changesAt) // until the commit, queries must find the old time
		}
	}
	x.commit(b, keys, o)
}

// updateShared is update, but analyses the documents on several cores. Queries still find all of them at once.
func (x *Index) updateShared(keys []changedKey, nowMs int64, share sharer) {
	const mostParts = 32
	parts, changesAt := make([]*index.Batch, min(len(keys), mostParts)), make([]int64, len(keys))
	share(len(parts), func(_, part int) {
		b, o := x.NewBatch(), cursors.Get().(*store.Obj)
		defer cursors.Put(o)
		for i, k := range keys {
			if store.StripeOf(k.slot)%len(parts) == part && x.covers(k) { // even a lookup needs the slot for itself
				changesAt[i] = x.analyse(b, k, o, nowMs)
			}
		}
		parts[part] = b
	})

	o := cursors.Get().(*store.Obj)
	defer cursors.Put(o)
	for _, part := range parts[1:] {
		parts[0].Take(part)
	}
	x.commit(parts[0], keys, o)
	for i, k := range keys {
		if x.covers(k) && (changesAt[i] != 0 || x.expiring.any()) {
			x.expiring.set(k, changesAt[i])
		}
	}
}

// analyse adds the present value of a key to a batch, and returns when that changes by itself, or 0. o is scratch.
func (x *Index) analyse(b *index.Batch, k changedKey, o *store.Obj, nowMs int64) (changesAt int64) {
	if !x.find(k, o) {
		b.Delete(k.name)
		return 0
	}

	changesAt, err := x.extractor.Put(b, o, nowMs)
	if err != nil {
		x.noteFailure(k.name, err)
	}
	return changesAt
}

// commit applies the batch of some keys, and tells the running queries. o is scratch.
func (x *Index) commit(b *index.Batch, keys []changedKey, o *store.Obj) {
	version, err := b.Commit()
	if err != nil {
		x.lost.Store(true)
	}
	for _, r := range *x.readers.Load() {
		for _, k := range keys {
			if x.covers(k) {
				r.changed(k, version, o)
			}
		}
	}
}

func (x *Index) noteFailure(key []byte, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.failures = Failures{x.failures.Count + 1, err.Error(), string(key)}
}

func (x *Index) setFailures(f Failures) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.failures = f
}

// Failures returns the failures since the index was last built.
func (x *Index) Failures() Failures {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.failures
}
