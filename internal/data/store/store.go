// Package store is the keyspace: databases of 16384 slots, each slot a hash
// index of records in off-heap memory. It finds, creates, changes and deletes
// records, keeps the expiry of keys, scans, and takes point-in-time snapshots.
//
// The packages above (command, engine) decide what commands mean, what is replicated and
// when keys expire; the one below (ds) decides how values are encoded inside a record.
// store reads no clock: times are arguments, in Unix milliseconds. Only LockWorld and
// AwaitFree use timers.
//
// Read store.go (locks), record.go and apart.go (one key), db.go (slots), expire.go,
// scan.go, ttl.go, hidden.go, snapshot.go, turn.go, reading.go, lazyfree.go, touch.go.
//
// # Locks
//
// Slots share striped locks. Everything that takes a slot number needs that
// slot's stripe locked, unless its comment says otherwise. A caller that needs
// several stripes takes them in ascending order (LockSlots does). LockWorld
// takes them all, in the same order, so the two cannot deadlock. No other lock
// is taken while acquiring one.
package store

import (
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
)

// Slots is the number of hash slots of a database.
const Slots = hashslot.Count

// Stripes is the number of slot locks: enough that two of a few hundred busy
// connections rarely meet, few enough that LockWorld takes microseconds.
const Stripes = 1024

type stripe struct {
	mu sync.Mutex
	_  [56]byte // one cache line each
}

// Store is a set of databases that share memory and slot locks.
type Store struct {
	Heap *mem.Heap

	dbs     []atomic.Pointer[DB] // replaced only under the world lock
	seen    atomic.Int32         // how many of them clients can use
	stripes [Stripes]stripe
	stray   sync.Mutex // held by a Stray
	snap    snapshotState
	hidden  hiddenSlots
	lazy    lazyFreer
	access  accessSettings

	lazyDelete atomic.Bool
}

// New returns a store of n empty databases in heap.
func New(heap *mem.Heap, n int) *Store {
	st := &Store{Heap: heap, dbs: make([]atomic.Pointer[DB], n)}
	tables := tablesOf(heap, n)
	for i := range st.dbs {
		st.dbs[i].Store(&DB{st: st, index: i, table: &tables[i]})
	}
	st.seen.Store(int32(n))
	st.lazy.start(st)
	return st
}

// tablesOf returns the slots of n databases, 512 KiB each. Only pages with slots that
// were used take memory, so a large n costs nothing. With huge pages it would; only the
// databases that are used most get them.
func tablesOf(heap *mem.Heap, n int) [][Slots]slot {
	const size = int(unsafe.Sizeof([Slots]slot{}))
	b := heap.Zeroes(n*size, 16*size)
	return unsafe.Slice((*[Slots]slot)(unsafe.Pointer(unsafe.SliceData(b))), n)
}

// Close stops the background freeing. The heap remains the caller's to close.
func (st *Store) Close() { st.lazy.stop() }

// DBs returns the number of databases.
func (st *Store) DBs() int { return int(st.seen.Load()) }

// MaxDBs returns how many databases there can be.
func (st *Store) MaxDBs() int { return len(st.dbs) }

// Reserve hides all databases but the first n until Reach asks for them. It must be
// called before anyone uses the store.
func (st *Store) Reserve(n int) { st.seen.Store(int32(n)) }

// Reach makes sure that database i exists, for data that another server or a file has
// there. It returns false if there cannot be one.
func (st *Store) Reach(i int) bool {
	for {
		n := st.seen.Load()
		switch {
		case i < 0 || i >= len(st.dbs):
			return false
		case i < int(n) || st.seen.CompareAndSwap(n, int32(i+1)):
			return true
		}
	}
}

// SlotKeys returns the number of keys in a slot, over all databases; see DB.SlotLen.
func (st *Store) SlotKeys(slot uint16) (n int) {
	for i := range st.DBs() {
		n += st.DB(i).SlotLen(slot)
	}
	return n
}

// DB returns database i. SwapDB changes the pointer, so do not keep it across commands.
func (st *Store) DB(i int) *DB { return st.dbs[i].Load() }

// SwapDB exchanges two databases. The caller holds the world lock.
func (st *Store) SwapDB(i, j int) {
	a, b := st.dbs[i].Load(), st.dbs[j].Load()
	a.index, b.index = j, i
	st.dbs[i].Store(b)
	st.dbs[j].Store(a)
}

// StripeOf returns the number of a slot's lock, which is also its allocation shard.
func StripeOf(slot uint16) int { return int(slot) & (Stripes - 1) }

// Lock takes the lock of one slot.
func (st *Store) Lock(slot uint16) { st.stripes[StripeOf(slot)].mu.Lock() }

// TryLock takes the lock of one slot if it is free, and reports whether it did.
func (st *Store) TryLock(slot uint16) bool { return st.stripes[StripeOf(slot)].mu.TryLock() }

// Unlock releases the lock of one slot.
func (st *Store) Unlock(slot uint16) { st.stripes[StripeOf(slot)].mu.Unlock() }

// LockStripe and UnlockStripe take and release one lock by its number.
func (st *Store) LockStripe(i int)   { st.stripes[i].mu.Lock() }
func (st *Store) UnlockStripe(i int) { st.stripes[i].mu.Unlock() }

// PassWorld waits while somebody has the world lock. The caller holds no locks.
func (st *Store) PassWorld() {
	st.Lock(0)
	st.Unlock(0)
}

// LockWorld takes every slot lock, so that nothing else reads or changes data. If a slow
// command holds one for long, LockWorld releases the others while it waits.
func (st *Store) LockWorld() {
	for patience := worldPatience; ; patience = min(2*patience, time.Minute) {
		if st.tryWorld(patience) {
			return
		}
	}
}

// worldPatience is how long LockWorld at first waits for a lock while it holds others. It
// grows with each try, so that LockWorld succeeds even on a server where some slow
// command is always running.
const worldPatience = 2 * time.Millisecond

// tryWorld takes all locks and returns true. If one is held for longer than patience, it
// releases all, waits until that one is free, and returns false.
func (st *Store) tryWorld(patience time.Duration) bool {
	for i := range st.stripes {
		mu := &st.stripes[i].mu
		if mu.TryLock() {
			continue
		}
		// Lock in a goroutine, since a wait for a mutex cannot be given up; and wait in
		// the mutex's queue, since TryLock never finds a lock free that is always wanted.
		got := make(chan struct{})
		go func() {
			mu.Lock()
			close(got)
		}()
		timer := time.NewTimer(patience)
		select {
		case <-got:
			timer.Stop()
		case <-timer.C:
			for j := range i {
				st.stripes[j].mu.Unlock()
			}
			<-got
			mu.Unlock()
			return false
		}
	}
	return true
}

// UnlockWorld releases every slot lock.
func (st *Store) UnlockWorld() {
	for i := range st.stripes {
		st.stripes[i].mu.Unlock()
	}
}

// Pass returns when everyone who held a lock of the set at the start has released it. It
// holds one lock at a time, and only for an instant, so it holds up nobody. Not under
// slot locks.
func (st *Store) Pass(set *StripeSet) {
	for left := *set; ; {
		busy := -1
		for w := range left {
			for word := left[w]; word != 0; word &= word - 1 {
				i := w<<6 + trailingZeros(word)
				switch mu := &st.stripes[i].mu; {
				case mu.TryLock():
					mu.Unlock()
					left.remove(i)
				case busy < 0:
					busy = i
				}
			}
		}
		if busy < 0 {
			return
		}
		// The other locks are released meanwhile, so most are free on the next round.
		st.LockStripe(busy)
		st.UnlockStripe(busy)
		left.remove(busy)
	}
}

func (st *Store) arena(slot uint16) ds.Arena {
	return ds.Arena{Heap: st.Heap, Shard: StripeOf(slot)}
}

// Hash is the hash of a key by which its slot's index finds it.
func Hash(key []byte) uint64 { return ds.Hash(key) }
