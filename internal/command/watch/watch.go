// Package watch implements WATCH: it tells a transaction whether a key has changed.
package watch

import (
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
)

// Key names a key of a database.
type Key struct {
	DB   int
	Name string
}

// Table records which connections watch which keys. Its lock is a leaf.
type Table struct {
	setActive func(on bool)

	// filter counts the watched keys by the hash of their names, so that a write to another key seldom
	// takes the lock. A key is counted under its slot's lock.
	filter [4096]atomic.Int32
	seed   maphash.Seed

	mu    sync.Mutex
	keys  map[Key]map[*Watcher]bool // whether the key had expired when it was watched
	spare []map[*Watcher]bool
	began map[*Watcher]int64 // when each that has keys watched the first
}

// Watcher holds the keys that one connection watches. It belongs to the connection's goroutine;
// any goroutine may call Changed, Len and MemUsed.
type Watcher struct {
	keys    []Key
	bytes   atomic.Int64
	n       atomic.Int32
	changed atomic.Bool
}

// keyBytes is about what a watched key takes besides its name.
const keyBytes = 300

// Keys returns the watched keys.
func (w *Watcher) Keys() []Key { return w.keys }

// Changed reports whether a watched key has changed.
func (w *Watcher) Changed() bool { return w.changed.Load() }

// Len returns the number of watched keys.
func (w *Watcher) Len() int { return int(w.n.Load()) }

// MemUsed returns about how many bytes the watched keys take.
func (w *Watcher) MemUsed() int64 { return w.bytes.Load() }

// Init prepares an empty table. setActive is told whether any key is watched.
func (t *Table) Init(setActive func(on bool)) {
	t.keys, t.setActive, t.seed = map[Key]map[*Watcher]bool{}, setActive, maphash.MakeSeed()
	t.began = map[*Watcher]int64{}
}

func (t *Table) count(hash uint64) *atomic.Int32 { return &t.filter[hash%uint64(len(t.filter))] }

// Len returns the number of watched keys.
func (t *Table) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.keys)
}

// Add makes w watch a key. The caller holds the key's slot lock, so that no change is missed.
func (t *Table) Add(w *Watcher, key Key, expired bool, now int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(w.keys) == 0 {
		t.began[w] = now
	}
	watchers := t.keys[key]
	if watchers == nil {
		if n := len(t.spare) - 1; n >= 0 {
			watchers, t.spare = t.spare[n], t.spare[:n]
		} else {
			watchers = map[*Watcher]bool{}
		}
		t.keys[key] = watchers
		t.count(maphash.String(t.seed, key.Name)).Add(1)
	}
	if _, again := watchers[w]; !again {
		w.keys = append(w.keys, key)
		w.n.Add(1)
		w.bytes.Add(int64(len(key.Name) + keyBytes))
	}
	watchers[w] = expired
	t.setActive(true)
}

// keptForReuse limits the empty maps of a Table, and the room for keys that a Watcher keeps.
const keptForReuse = 8

// Watchers returns how many Watchers have keys.
func (t *Table) Watchers() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.began)
}

// Remove ends all watches of w.
func (t *Table) Remove(w *Watcher) {
	if len(w.keys) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range w.keys {
		watchers := t.keys[key]
		if delete(watchers, w); len(watchers) == 0 {
			if len(t.spare) < keptForReuse {
				t.spare = append(t.spare, watchers)
			}
			delete(t.keys, key)
			t.count(maphash.String(t.seed, key.Name)).Add(-1)
		}
	}
	if len(t.keys) == 0 {
		t.setActive(false)
	}
	delete(t.began, w)
	clear(w.keys)
	if w.keys = w.keys[:0]; cap(w.keys) > keptForReuse {
		w.keys = nil
	}
	w.n.Store(0)
	w.bytes.Store(0)
	w.changed.Store(false)
}

// Touch marks all watchers of a changed key. It does not count as a change when a
// key is deleted that had expired before it was watched.
func (t *Table) Touch(db int, name []byte, event string) {
	if t.count(maphash.Bytes(t.seed, name)).Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	watchers := t.keys[Key{db, string(name)}]
	for w, expired := range watchers {
		if expired && event == "expired" {
			watchers[w] = false
		} else {
			w.changed.Store(true)
		}
	}
}

// WasExpired reports whether the key had already expired when w began to watch it, and is still
// there.
func (t *Table) WasExpired(w *Watcher, key Key) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.keys[key][w]
}

// TouchDB is Touch for the keys of a database whose content is replaced, or of all if db is
// negative. look reports whether a key was there, and whether it will be there afterwards,
// alive or expired.
func (t *Table) TouchDB(db int, look func(db int, name string) (was, alive, expired bool)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, watchers := range t.keys {
		if db >= 0 && key.DB != db {
			continue
		}
		was, alive, expired := look(key.DB, key.Name)
		for w, wasExpired := range watchers {
			if was && !wasExpired || alive {
				w.changed.Store(true)
			}
			watchers[w] = expired
		}
	}
}

// AnySince reports whether a watch that began after a time, and can still succeed, has a key that matches.
func (t *Table) AnySince(began int64, matches func(Key) bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for w, at := range t.began {
		if at > began && !w.Changed() && slices.ContainsFunc(w.keys, matches) {
			return true
		}
	}
	return false
}

// Began returns when w watched the first of its keys.
func (t *Table) Began(w *Watcher) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.began[w]
}
