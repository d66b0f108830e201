package index

import (
	"time"

	"github.com/skeindb/skein/internal/search/query"
)

// Scope says which documents a query may see, and what it may spend.
type Scope struct {
	NowMs int64 // documents that expired before this are left out
	// Slot and Key, unless they are nil, select documents. They are called under the index's lock.
	Slot func(int) bool
	Key  func([]byte) bool

	Only [][]byte // unless it is nil, the only keys that are tested; not with KNN

	Memory        *Account
	Deadline      time.Time // none if zero
	MinPrefix     int       // shorter prefixes and suffixes match nothing; 2 if 0
	MaxExpansions int       // a pattern that matches more terms is an error; 200 if 0
}

// A reader is one running query. It holds the read lock except within spend and proceed. Across those,
// only the entries and records of visible documents stay valid, and other views must be sought again.
type reader struct {
	*Index
	Scope
	version uint64
	lastDoc uint32
	only    []uint32 // the documents of Only
	pauses  int
	noPause bool
	work    int
	held    int // bytes of intermediate results
	err     error

	scoring
	lines     []uintptr        // a buffer for mem.Prefetch
	hidesDocs bool             // there are documents outside the scope's slots
	clauses   int              // what testing a document costs
	ranges    []*vectorMatcher // that yield a distance
}

// A unit of work is about that of testing a document against one clause, some 10 ns.
const workBetweenChecks = 1024

// maxHeldBytes bounds the lists of documents that a query's clauses build, beyond heldPerDoc for each document.
const maxHeldBytes, heldPerDoc = 256 << 20, 64

// read runs f on a snapshot. f may end early by query.Fail.
func (x *Index) read(s Scope, f func(*reader)) (err error) {
	x.mu.RLock()
	r := &reader{Index: x, Scope: s, version: x.version, lastDoc: x.docs.Last()}
	defer r.finish()
	if x.closed {
		return ErrClosed
	}
	defer query.Catch(&err)
	r.findOnly()
	f(r)
	return nil
}

func (r *reader) finish() {
	if r.pauses == 0 {
		r.mu.RUnlock()
		return
	}
	r.pausedMu.Lock()
	delete(r.paused, r)
	r.pausedMu.Unlock()
	kept := len(r.removed) > 0
	if r.mu.RUnlock(); kept {
		r.sweep()
	}
}

// spend counts work. It may pause for a writer, or end the query.
func (r *reader) spend(work int) {
	if r.work += work; r.work >= workBetweenChecks && !r.proceed(0) {
		panic(r.err)
	}
}

// proceed is spend for callers that must clean up. It sets r.err if it returns false.
func (r *reader) proceed(work int) bool {
	if r.work += work; r.work < workBetweenChecks {
		return true
	}
	if r.work = 0; r.waiting.Load() && !r.noPause {
		r.pause()
	}
	if r.closed {
		r.err = ErrClosed
	} else if !r.Deadline.IsZero() && time.Until(r.Deadline) < 0 {
		r.err = ErrTimeout
	}
	return r.err == nil
}

func (r *reader) pause() { r.pauseFor(func() {}) }

func (r *reader) pauseFor(f func()) {
	if r.pauses++; r.pauses == 1 {
		r.pausedMu.Lock()
		r.paused[r] = struct{}{}
		r.pausedMu.Unlock()
	}
	r.mu.RUnlock()
	defer r.mu.RLock() // queues behind a waiting writer
	f()
}

// hold counts memory that the query keeps until it ends.
func (r *reader) hold(bytes int) {
	r.Memory.Take(int64(bytes))
	if r.held += bytes; r.held > maxHeldBytes+heldPerDoc*int(r.lastDoc) {
		query.Fail("Query needs too much memory: use fewer ranges and patterns")
	}
}

// exists reports whether a document is part of the snapshot and has not expired.
func (r *reader) exists(d *document) bool { return r.NowMs <= d.expireAtMs && r.inSnapshot(d) }

func (r *reader) inSnapshot(d *document) bool {
	if d.added&removedFlag == 0 {
		return d.added != 0 && d.added <= r.version
	}
	return d.added&^removedFlag <= r.version && r.version < r.removals[d].version
}

// allowed reports whether the scope selects a document that exists.
func (r *reader) allowed(d *document) bool {
	return (r.Slot == nil || r.Slot(int(d.slot))) && (r.Key == nil || r.Key(r.key(d)))
}

// each visits the visible documents that match, in the order of their numbers, until visit returns false.
func (r *reader) each(m matcher, visit func(id uint32, d *document, score float64) bool) {
	if r.Only != nil {
		r.eachOfKeys(m, visit)
		return
	}
	terms := make([]*termMatcher, 0, 8)
	if r.scorer != DisMax && eachTerm(m, func(t *termMatcher) { terms = append(terms, t) }) && (len(terms) > 1 || m.estimate() > rareTerm) {
		r.eachOfTerms(terms, visit)
		return
	}
	for id := m.next(1); id <= r.lastDoc; id = m.next(id + 1) {
		if d := r.docs.At(id); r.exists(d) {
			if score, ok := m.match(id, d); ok && r.allowed(d) && !visit(id, d, score) {
				return
			}
		}
		r.spend(1 + r.clauses)
	}
}
