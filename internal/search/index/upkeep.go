package index

import (
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/skeindb/skein/internal/search/vector"
)

// Backlog is the work that an index has put off.
type Backlog struct {
	Parked, Dead int  // vectors, as in package vector
	Sparse       bool // so much was deleted that a new index would be far smaller
	Docs         int
}

// Backlog returns the present backlog.
func (x *Index) Backlog() Backlog {
	x.mu.RLock()
	defer x.mu.RUnlock()
	b, _ := x.backlog()
	return b
}

// backlog also returns about how many bytes will be freed when it is done.
func (x *Index) backlog() (b Backlog, spare int64) {
	for i := range x.fields {
		if v := x.fields[i].vectors; v != nil {
			parked, dead := v.Pending()
			if b.Parked, b.Dead = b.Parked+parked, b.Dead+dead; dead > 0 {
				spare += int64(v.Graph.Blocks.Bytes()) / int64(int(v.Graph.Count)+parked) * int64(dead)
			}
		}
	}
	const least, lookupBytes, termBytes = 512, 12, 16
	docs := int(x.docs.Last()) - x.docs.Len()
	usedTerms, terms := x.terms.Entries()
	if b.Docs, b.Sparse = x.live, docs > max(x.docs.Len()*2/3, least) || terms > max(usedTerms+x.docs.Len(), 4*least); b.Sparse {
		spare += int64(docs*(int(unsafe.Sizeof(document{}))+lookupBytes) + terms*(termBytes+lookupBytes))
	}
	return b, spare
}

// ReportSpare makes the index keep the bytes that will soon be freed in a sum. With all set, that is the whole index.
func (x *Index) ReportSpare(sum *atomic.Int64, all bool) {
	x.change(func() { x.spareSum, x.allSpare = sum, all })
}

// change runs f as the only writer.
func (x *Index) change(f func()) {
	x.writer.Lock()
	defer x.writer.Unlock()
	x.lock()
	defer x.unlock()
	f()
}

// unlock ends a change.
func (x *Index) unlock() {
	_, spare := x.backlog()
	if x.allSpare {
		spare = x.info().Bytes
	}
	if x.spareSum != nil && spare != x.spare {
		x.spareSum.Add(spare - x.spare)
		x.spare = spare
	}
	x.mu.Unlock()
}

// Link links a few parked vectors of each field, on several goroutines.
func (x *Index) Link(workers int) {
	const perWorker = 4
	for i := range x.fields {
		set := x.fields[i].vectors
		if set == nil {
			continue
		}
		x.writer.Lock()
		links := set.NextLinks(workers * perWorker)
		x.writer.Unlock()
		x.locate(set, links, workers)
		for i := range links {
			x.change(func() { set.FinishLink(&links[i]) })
		}
	}
}

func (x *Index) locate(set *vector.Set, links []vector.Link, workers int) {
	var wg sync.WaitGroup
	var taken atomic.Int64
	work := func() {
		for n := taken.Add(1); n <= int64(len(links)); n = taken.Add(1) {
			x.mu.RLock()
			set.LocateLink(&links[n-1])
			x.mu.RUnlock()
		}
	}
	for range min(workers, len(links)) - 1 {
		wg.Go(work)
	}
	work()
	wg.Wait()
}

// Repair frees a dead vector of each field.
func (x *Index) Repair() {
	x.change(func() {
		for i := range x.fields {
			if set := x.fields[i].vectors; set != nil {
				set.Repair()
			}
		}
	})
}
