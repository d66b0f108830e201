package indexing

import (
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/store"
)

// A scan adds the existing keys of a database to the indexes that begin together, as after a restart. Keys that change
// meanwhile are indexed as usual. An index that turns out to be large moves to a later scan, so that the small ones answer first.
// The fields that are not atomic change under the lock of the cursor's slot.
type scan struct {
	db      *store.DB
	after   *scan // must end first
	later   *scan
	members int
	limit   int // of the documents of one member

	cursor  atomic.Uint64 // as in store.CursorOf
	scanned atomic.Int64
	total   int
	done    atomic.Bool

	ahead store.Lookahead // belongs to Catalog.Run
}

const smallIndex, largerBy = 1000, 32

func newScan(db *store.DB) *scan { return &scan{db: db, limit: smallIndex, total: int(db.Keys())} }

// join makes x a member of a scan that has not begun.
func (x *Index) join(s *scan) {
	s.members++
	x.added.Store(0)
	x.scan.Store(s)
}

// nextScan returns the scan that x waits for, or nil.
func (x *Index) nextScan() *scan {
	if x.lost.Load() {
		x.mu.Lock()
		if x.lost.Load() {
			x.join(newScan(x.db))
			x.lost.Store(false)
		}
		x.mu.Unlock()
	}
	s := x.scan.Load()
	if s == nil || s.done.Load() {
		return nil
	}
	for s.after != nil && !s.after.done.Load() {
		s = s.after
	}
	return s
}

// Complete reports whether x has all documents, and so can answer.
func (x *Index) Complete() bool {
	lost, s := x.lost.Load(), x.scan.Load()
	return !lost && (s == nil || s.done.Load() && x.scan.Load() == s)
}

// Built reports whether x is complete, and its vectors are linked.
func (x *Index) Built() bool { return x.Complete() && x.Backlog().Parked == 0 }

// Progress returns the share of the work that is done, which is 1 only if x is built.
func (x *Index) Progress() float64 {
	if x.Built() {
		return 1
	}
	b, share := x.Backlog(), 0.99
	if s := x.scan.Load(); s != nil {
		share = min(s.share(), share)
	}
	return share * max(1-0.9*float64(b.Parked)/float64(b.Docs+1), 0.1)
}

// takesLonger reports whether x will not be complete within some time of its beginning, judging by its pace so far.
func (x *Index) takesLonger(limit time.Duration) bool {
	s, spent := x.scan.Load(), float64(time.Since(x.began))/float64(limit)
	const tooEarlyToTell, nearlyOver = 0.05, 0.9
	return s != nil && !x.Complete() && spent > min(max(s.share(), tooEarlyToTell), nearlyOver)
}

func (s *scan) share() float64 { return float64(s.scanned.Load()) / float64(s.total+1) }

// Starved reports whether the scan of x is waiting for memory. An index that fitted before a restart is rebuilt whatever
// maxmemory says, as its keys are loaded.
func (cat *Catalog) Starved(x *Index) bool {
	return !x.Complete() && (cat.e.Store.Full() || (x.created && cat.e.Gates.Closed(gate.OOM)))
}

// Build works on x until it is complete or the time is up, and links its vectors if they are few. The caller holds the global lock.
func (cat *Catalog) Build(x *Index, most time.Duration) {
	const few = 32
	for end := time.Now().Add(most); !cat.Starved(x) && time.Now().Before(end); {
		if s := x.nextScan(); s != nil {
			cat.step(s)
		} else if parked := x.Backlog().Parked; parked > 0 && parked <= few {
			x.Link(1)
		} else {
			return
		}
	}
}

// step indexes a few keys. The caller holds the lock of the cursor's slot.
func (cat *Catalog) step(s *scan) {
	slot, pos := store.SplitCursor(s.cursor.Load())
	if st, now := cat.state.Load(), cat.now(); s.db.SlotLen(slot) == 0 {
		pos = 0
	} else {
		pos = s.db.ScanSlot(slot, pos, 1, func(o *store.Obj) {
			var few [4]*Index
			s.scanned.Add(1)
			for _, x := range st.covering(few[:0], s.db, o.Key()) {
				if x.scan.Load() == s && x.extractor.Fits(o) {
					s.add(x, changedKey{s.db, slot, o.Key()}, now)
				}
			}
		})
	}
	if pos != 0 {
		s.cursor.Store(store.CursorOf(slot, pos))
	} else if next := s.db.NextOccupied(int(slot) + 1); next < store.Slots {
		s.cursor.Store(store.CursorOf(uint16(next), 0))
	} else {
		s.done.Store(true)
	}
}

func (s *scan) add(x *Index, k changedKey, nowMs int64) {
	if x.original != nil && x.def.SkipInitialScan && !x.original.Has(k.name) {
		return
	}
	if x.put([]changedKey{k}, nowMs, true); x.added.Add(1) > int64(s.limit) && (s.members > 1 || s.later != nil) {
		if s.members--; s.later == nil {
			s.later = newScan(s.db)
			s.later.after, s.later.limit = s, s.limit*largerBy
		}
		x.setFailures(Failures{}) // the later scan counts them again
		if x.join(s.later); s.members == 0 {
			s.done.Store(true)
		}
	}
}
