package engine_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types"
)

// holdLock takes the lock of a key, as a slow command would. The result releases it.
func (l *lab) holdLock(key string) (release func()) {
	slot := hashslot.Slot([]byte(key))
	l.Store.Lock(slot)
	release = sync.OnceFunc(func() { l.Store.Unlock(slot) })
	l.t.Cleanup(release)
	return release
}

func TestReadsOfUnnamedKeysWaitForTheLocksThatTheyNeed(t *testing.T) {
	long := strings.Repeat("p", 100)
	for _, tt := range []struct{ locked, command, want string }{
		{"w1", "KEYS w*", "*1 $2 w1"},
		{"ids", "SORT ids BY w*", "*2 $1 2 $1 1"},
		{"w1", "SORT ids BY w*", "*2 $1 2 $1 1"},
		{"w2", "SORT ids BY w*", "*2 $1 2 $1 1"}, // which does not exist yet
		{"h2", "SORT_RO ids BY w* GET h*->name", "*2 $-1 $-1"},
		{long + "2", "SORT ids GET " + long + "*", "*2 $-1 $-1"},
		{"other", "SORT ids BY w* STORE result", ":2"},
	} {
		t.Run(tt.locked, func(t *testing.T) {
			l := newLab(t)
			c := l.dial()
			c.is("RPUSH ids 1 2", ":2")
			c.is("SET w1 9", "+OK")

			release := l.holdLock(tt.locked)
			c.send(tt.command)
			l.until("a wait for the global lock", l.Store.LocksWanted)
			release()
			c.want(tt.want)
		})
	}
}

func TestKeysWaitsForACommandThatHasEmptiedASlotForAMoment(t *testing.T) {
	l := newLab(t)
	c := l.dial()
	c.is("SET a 1", "+OK")

	release := l.holdLock("a")
	db, key := l.Store.DB(0), []byte("a")
	var o store.Obj
	db.Find(hashslot.Slot(key), store.Hash(key), key, &o)
	db.Delete(&o)
	c.send("KEYS *")
	l.until("a wait for the global lock", l.Store.LocksWanted)

	db.Create(hashslot.Slot(key), store.Hash(key), key, store.Raw, 0, 0, 0, &o)
	release()
	c.want("*1 $1 a")
}

func TestReadsOfUnnamedKeysSeeWholeTransactions(t *testing.T) {
	l := newLab(t)
	c := l.dial()
	c.is("RPUSH ids 0 1", ":2")
	c.is("SET k0 v", "+OK")

	var done atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		s := l.Open(&nullConn{})
		defer s.Close()
		for i := 0; !done.Load(); i++ {
			s.Feed(fmt.Appendf(nil, "MULTI\r\nDEL k%d\r\nSET k%d v\r\nEXEC\r\n", i%2, (i+1)%2))
		}
	})
	defer writer.Wait()
	defer done.Store(true)

	for range 200 {
		if got := c.do("KEYS k*"); !strings.HasPrefix(got, "*1\r\n") {
			t.Fatalf("KEYS: %q", got)
		}
		if got := c.do("SORT ids GET k*"); strings.Count(got, "v") != 1 {
			t.Fatalf("SORT: %q", got)
		}
	}
}

func TestOnlySmallDatabasesAreFreedUnderTheGlobalLock(t *testing.T) {
	l := newLab(t)
	c := l.dial()
	var pairs strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&pairs, " name-of-a-member-%d %d", i, i)
	}
	smallHead := "RPUSH l x" + strings.Repeat(" "+strings.Repeat("v", 20_000), 10)
	for db, fill := range []string{"MSET a 1 b 2", "MSET" + pairs.String(), "SADD s" + pairs.String(), "SETRANGE s 1000000 x", smallHead} {
		c.do(fmt.Sprint("SELECT ", db))
		c.do(fill)

		l.Store.LockGlobal()
		one, all := l.Store.QuickToFree(db), l.Store.QuickToFree(-1)
		l.Store.UnlockGlobal()
		if want := db == 0; one != want || all != want {
			t.Errorf("after %.12s, quick to free: the database %v, all %v", fill, one, all)
		}
	}

	c.is("SELECT 0", "+OK")
	before := l.Store.Heap.Stats().Used
	c.is("FLUSHDB", "+OK")
	c.is("DBSIZE", ":0")
	if used := l.Store.Heap.Stats().Used; used >= before || l.Store.Lazyfreed() != 0 {
		t.Errorf("%d bytes before FLUSHDB and %d after, %d objects freed lazily", before, used, l.Store.Lazyfreed())
	}
}

// The database is too large to be freed under the global lock. Only with ASYNC does nobody wait for its memory.
func TestWhenAFlushFreesMemory(t *testing.T) {
	const keys = 1000
	for _, tt := range []struct {
		input     string
		lazyfreed int64
	}{
		{"FLUSHALL ASYNC;", keys},
		{"FLUSHALL SYNC;PROBE;", 0},
		{"MULTI;FLUSHALL SYNC;PROBE;EXEC;", 0},
	} {
		l := newLab(t, func(o *engine.Options) { o.Store = unlimitedStore(t) })
		l.SetTable(command.NewTable(engine.Specs(), types.Specs(), []*command.Spec{{Name: "probe", Arity: 1, Run: func(c *command.Ctx) {
			if n := l.Store.LazyfreePending(); n != 0 {
				t.Errorf("%s: %d keys still take memory at the next command", tt.input, n)
			}
			c.OK()
		}}}))
		l.dial().fill("k", keys, "v")
		s := l.Open(&takingConn{})

		s.Feed([]byte(strings.ReplaceAll(tt.input, ";", "\r\n")))
		s.Close()
		l.Store.LockGlobal()
		awaitFreeing := l.Store.FreeAside(func() {})
		l.Store.UnlockGlobal()
		awaitFreeing()
		if got := l.Store.Lazyfreed(); got != tt.lazyfreed {
			t.Errorf("%s: lazyfreed_objects is %d, want %d", tt.input, got, tt.lazyfreed)
		}
	}
}

// unlimitedStore has no memory-reserve, under which a flush would always free its memory in place.
func unlimitedStore(t *testing.T) *store.Store {
	h, err := mem.New(mem.Options{Shards: 8})
	if err != nil {
		t.Fatal(err)
	}
	st := store.New(h, types.Table(), 16)
	t.Cleanup(func() {
		st.Close()
		h.Close()
	})
	return st
}
