package indexing

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/search/document"
	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/indexdefs"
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
	build     build
	expiring  expiringFields

	mu       sync.Mutex
	readers  atomic.Pointer[[]*Reader] // replaced under mu
	failures Failures
}

// Failures tells about the documents that were left out because of their values.
type Failures struct {
	Count              int
	LastError, LastKey string
}

// newIndex returns an empty index. created says that it is new, and not one that is being rebuilt.
func newIndex(st *store.Store, r *indexdefs.Record, created bool) *Index {
	extractor, err := document.NewExtractor(r.Def)
	if err != nil {
		panic(fmt.Sprintf("catalog: package indexdefs has accepted the index %q: %v", r.Def.Name, err))
	}
	x := &Index{Index: index.New(r.Def, st.Heap), id: r.ID, def: r.Def, db: st.DB(r.DB), extractor: extractor}
	x.readers.Store(new([]*Reader))
	x.build.first = created
	if !x.db.Empty() && !(created && r.Def.SkipInitialScan) {
		x.build.start(x.db)
	}
	return x
}

func (x *Index) close() {
	x.closed.Store(true)
	x.Close()
}

func (x *Index) covers(k changedKey) bool { return k.db == x.db && x.def.Covers(k.name) }

// cursors keeps the store.Obj of update off the Go heap.
var cursors = sync.Pool{New: func() any { return new(store.Obj) }}

// find points o at a key, and reports whether that is of the index's type.
func (x *Index) find(k changedKey, o *store.Obj) bool {
	return x.db.Find(k.slot, store.Hash(k.name), k.name, o) && x.extractor.Fits(o)
}

// update indexes those of the keys that x covers, in one batch. The caller holds their locks.
func (x *Index) update(keys []changedKey, nowMs int64) {
	b, o := x.NewBatch(), cursors.Get().(*store.Obj)
	defer cursors.Put(o)
	for _, k := range keys {
		if !x.covers(k) {
			continue
		}
		var changesAt int64
		var err error
		if !x.find(k, o) {
			b.Delete(k.name)
		} else if changesAt, err = x.extractor.Put(b, o, nowMs); err != nil {
			x.noteFailure(k.name, err)
		}
		if changesAt != 0 || x.expiring.any() {
			defer x.expiring.set(k, changesAt) // until the commit, queries must find the old time
		}
	}
	version, err := b.Commit()
	if err != nil {
		x.build.lost.Store(true)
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

// Failures returns the failures since the index was last built.
func (x *Index) Failures() Failures {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.failures
}
