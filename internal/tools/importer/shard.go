package importer

import (
	"context"
	"sync"
	"sync/atomic"
)

// key is a key of the origin.
type key struct {
	db   int
	name string
}

// shard is one primary of the origin, with what must still be copied from it. A key is
// copied by one worker at a time, and again if it has changed meanwhile, so the last copy is
// the newest.
type shard struct {
	o    *origin
	addr string

	mu      sync.Mutex
	wake    sync.Cond
	changed map[key]struct{} // since the last turn of rounds
	due     map[key]struct{} // changed, to be copied now
	pages   [][]key          // found by a scan
	busy    map[key]struct{} // being copied
	scans   int              // that are under way
	ended   bool
	noted   map[key]struct{} // all that changed since the check began; nil: none is noted
	many    bool             // they were too many to be noted
	dbs     map[int]bool     // that have or had keys
	streams map[key]struct{} // the copied keys that are streams

	polls    sync.Mutex // guards counters
	counters *counters  // at the last checkUntracked

	swapped atomic.Bool // keys may have changed unreported, as by SWAPDB: all keys must be copied again at the hand-over
	flushed atomic.Bool // keys have gone that were not named
	lost    atomic.Bool // changes are unknown: all keys must be copied again
	// onlyExpires is set while one database is paused. Its keys go on expiring, and so do their copies.
	onlyExpires atomic.Bool

	feed feed // set before the round's goroutines start; nil if the origin reports no changes
}

// Limits of what waits in memory.
const (
	maxChanged = 1_000_000 // more changes at a time make a new pass over all keys cheaper
	maxPages   = 20        // each of some 500 keys
	takeMost   = 200       // keys that a worker takes at a time
)

func newShard(o *origin, addr string) *shard {
	s := &shard{o: o, addr: addr, changed: map[key]struct{}{}, due: map[key]struct{}{}, busy: map[key]struct{}{}, dbs: map[int]bool{}, streams: map[key]struct{}{}}
	s.wake.L = &s.mu
	return s
}

// locked runs f under the lock and wakes all who wait.
func (s *shard) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	s.wake.Broadcast()
}

func (s *shard) end() { s.locked(func() { s.ended = true }) }

// mark notes that a key has changed.
func (s *shard) mark(k key) {
	s.changed[k] = struct{}{}
	if len(s.changed) > maxChanged {
		clear(s.changed)
		s.lost.Store(true)
	}
	if s.noted != nil {
		s.noted[k] = struct{}{}
	}
	if len(s.noted) > maxChanged {
		s.noted, s.many = nil, true
	}
}

// markName notes that a key of this name has changed in some database.
func (s *shard) markName(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for db := range s.dbs {
		s.mark(key{db, name})
	}
}

// markFlush notes that a database was emptied.
func (s *shard) markFlush() {
	s.locked(func() {
		for k := range s.busy { // these may reach the target after the sweep
			s.mark(k)
		}
	})
	s.flushed.Store(true)
}

// turn makes what has changed due. Between two turns a key that changes all the time is
// copied once.
func (s *shard) turn() {
	s.locked(func() {
		if len(s.due) == 0 {
			s.due, s.changed = s.changed, s.due
		}
	})
}

// take returns keys to copy, all of one database, and nil at the end. Pages and changes take
// turns.
func (s *shard) take() (batch []key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		if s.ended {
			return nil
		}
		if n := len(s.pages); n > 0 {
			for _, k := range s.pages[n-1] {
				if _, taken := s.busy[k]; taken {
					s.changed[k] = struct{}{}
					continue
				}
				delete(s.due, k)
				batch = append(batch, k)
			}
			s.pages = s.pages[:n-1]
		}
		for k := range s.due {
			if len(batch) >= takeMost {
				break
			}
			if _, taken := s.busy[k]; taken || len(batch) > 0 && k.db != batch[0].db {
				continue
			}
			delete(s.due, k)
			batch = append(batch, k)
		}
		for _, k := range batch {
			s.busy[k] = struct{}{}
		}
		if len(batch) > 0 {
			s.wake.Broadcast() // for a scan that waits for room
			return batch
		}
		s.wake.Wait()
	}
}

func (s *shard) done(batch []key) {
	s.locked(func() {
		for _, k := range batch {
			delete(s.busy, k)
		}
	})
}

// left returns how many changed keys are older at the target, and whether a pass over all
// keys goes on.
func (s *shard) left() (keys int, passing bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.changed) + len(s.due) + len(s.busy), s.scans > 0 || len(s.pages) > 0
}

// scanAll finds all keys of the databases that have not been looked at yet, or of all.
func (s *shard) scanAll(ctx context.Context, again bool) error {
	s.locked(func() { s.scans++ })
	defer s.locked(func() { s.scans-- })
	l, err := s.o.open(ctx, s.addr)
	if err != nil {
		return err
	}
	defer l.Close()
	sizes, err := databases(l)
	if err != nil {
		return err
	}
	for db := range sizes {
		known := false
		s.locked(func() { known, s.dbs[db] = s.dbs[db], true })
		if known && !again {
			continue
		}
		err := scan(l, db, func(names []string) error {
			page := make([]key, len(names))
			for i, name := range names {
				page[i] = key{db, name}
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			for len(s.pages) >= maxPages && !s.ended {
				s.wake.Wait()
			}
			if s.ended {
				return context.Canceled
			}
			s.pages = append(s.pages, page)
			s.wake.Broadcast()
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
