package importer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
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

	polls    sync.Mutex // guards the next two
	counters *counters  // at the last checkUntracked
	swapped  bool       // SWAPDB may have run

	flushed atomic.Bool // keys have gone that were not named
	lost    atomic.Bool // changes are unknown: all keys must be copied again

	feed  *link // tells of changes
	asks  sync.Mutex
	pongs chan struct{}
}

// Limits of what waits in memory.
const (
	maxChanged = 1_000_000 // more changes at a time make a new pass over all keys cheaper
	maxPages   = 20        // each of some 500 keys
	takeMost   = 200       // keys that a worker takes at a time
)

func newShard(o *origin, addr string) *shard {
	s := &shard{o: o, addr: addr, changed: map[key]struct{}{}, due: map[key]struct{}{}, busy: map[key]struct{}{}, dbs: map[int]bool{}, streams: map[key]struct{}{}, pongs: make(chan struct{}, 1)}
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

// listen asks the server to tell of each key that changes, by any client, by expiry or by
// eviction, and returns when the connection ends.
func (s *shard) listen(ctx context.Context, ready func()) error {
	l, err := s.o.open(ctx, s.addr)
	if err != nil {
		return err
	}
	defer l.Close()
	stop := context.AfterFunc(ctx, func() { l.Close() })
	defer stop()
	for _, args := range [][]string{{"HELLO", "3"}, {"CLIENT", "TRACKING", "ON", "BCAST"}} {
		if _, err := l.one(args...); err != nil {
			return err
		}
	}
	s.feed = l
	ready()
	for {
		if err := l.SetReadDeadline(time.Now().Add(replyTime)); err != nil {
			return err
		}
		v, err := l.Next()
		switch {
		case err != nil:
			return fmt.Errorf("%s: the connection that tells of changes is lost: %w", s.addr, err)
		case v.Kind != resp.Push:
			select {
			case s.pongs <- struct{}{}:
			default:
			}
		case len(v.Elems) == 2 && v.Elems[0].Text() == "invalidate" && v.Elems[1].Null:
			s.locked(func() {
				for k := range s.busy { // these may reach the target after the sweep
					s.mark(k)
				}
			})
			s.flushed.Store(true)
		case len(v.Elems) == 2 && v.Elems[0].Text() == "invalidate":
			s.locked(func() {
				for _, e := range v.Elems[1].Elems {
					for db := range s.dbs { // it does not say in which
						s.mark(key{db, e.Text()})
					}
				}
			})
		}
	}
}

// heard waits until all changes made before the call have been told. The reply to a PING may
// overtake what changed right before it, that to the next cannot.
func (s *shard) heard(ctx context.Context) error {
	s.asks.Lock()
	defer s.asks.Unlock()
	for range 2 {
		select {
		case <-s.pongs: // of an earlier call
		default:
		}
		if _, err := s.feed.Write(resp.AppendCommandStrings(nil, "PING")); err != nil {
			return err
		}
		select {
		case <-s.pongs:
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(replyTime):
			return errors.New(s.addr + " does not answer")
		}
	}
	return nil
}
