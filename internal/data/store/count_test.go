package store

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/skeindb/skein/internal/base/hashslot"
)

// counts returns the published counts, and checks them against the slots. Nothing else may run.
func counts(t *testing.T, st *Store) []Count {
	t.Helper()
	got, want := make([]Count, st.DBs()), make([]Count, st.DBs())
	st.Counts(got, 0, false)
	st.LockGlobal()
	st.Counts(want, 0, true)
	st.UnlockGlobal()
	if !slices.Equal(got, want) {
		t.Errorf("published counts are %v, the slots hold %v", got, want)
	}
	return got
}

func TestStripeFillsOneCacheLine(t *testing.T) {
	if size := unsafe.Sizeof(stripe{}); size != 64 && unsafe.Sizeof(uintptr(0)) == 8 {
		t.Errorf("a stripe has %d bytes", size)
	}
}

// Counts neither waits for a command nor shows any part of it.
func TestCountsShowWholeCommands(t *testing.T) {
	st := newTest(t, 3)
	for i := range 100 {
		put(st.DB(i%2), fmt.Sprint("k", i), "v", int64(i%4/2))
	}
	put(st.DB(0), "one more", "v", 0)
	before, during := counts(t, st), make([]Count, 3)
	st.LockGlobal()
	st.SwapDB(0, 2)
	st.DB(1).Clear(false)
	st.Counts(during, 0, false)
	st.UnlockGlobal()
	if !slices.Equal(during, before) {
		t.Errorf("counts during the command: %v, want %v", during, before)
	}
	if got, want := counts(t, st), []Count{{}, {}, {51, 25}}; !slices.Equal(got, want) {
		t.Errorf("counts after it: %v, want %v", got, want)
	}
}

// A writer creates the next key before it deletes the last, so there are always one or two.
func TestCountsAreOfOneInstant(t *testing.T) {
	st := newTest(t, 1)
	db := st.DB(0)
	put(db, "0", "v", 0)
	var done atomic.Bool
	go func() {
		defer done.Store(true)
		for i := range 20000 {
			put(db, fmt.Sprint(i+1), "v", 0)
			del(db, fmt.Sprint(i))
		}
	}()
	for n := make([]Count, 1); !done.Load(); {
		if st.Counts(n, 0, false); n[0].Keys != 1 && n[0].Keys != 2 && !t.Failed() {
			t.Errorf("counted %d keys", n[0].Keys)
		}
	}
}

// Every key has the same chance, whatever the size of its slot and its database.
func TestRandomSlotIsUniformOverKeys(t *testing.T) {
	st := newTest(t, 3)
	for i := range 1000 {
		put(st.DB(0), fmt.Sprint("{tag}", i), "v", int64(i%10/9))
		put(st.DB(0), fmt.Sprint("spread", i), "v", 0)
		if i < 500 {
			put(st.DB(2), fmt.Sprint("other", i), "v", int64(i%5/4))
		}
	}
	for volatile, want := range map[bool][2]float64{false: {0.4, 0.2}, true: {0.5, 0.5}} {
		const draws = 20000
		var tagged, other float64
		for range draws {
			var d [1]Draw
			switch {
			case !st.Draw(d[:], func(int) (bool, bool) { return true, volatile }):
				t.Fatal("no key was found")
			case d[0].DB == 2:
				other++
			case d[0].Slot == hashslot.Slot([]byte("tag")):
				tagged++
			}
		}
		if math.Abs(tagged/draws-want[0]) > 0.04 || math.Abs(other/draws-want[1]) > 0.04 { // 11 standard deviations
			t.Errorf("volatile %v: shares %.2f and %.2f, want %v", volatile, tagged/draws, other/draws, want)
		}
	}
}

// A key that gets its expiry behind the cursor of a sweep is due at its time.
func TestExpirySetDuringSweep(t *testing.T) {
	st := newTest(t, 1)
	db, slot := st.DB(0), hashslot.Slot([]byte("t"))
	for round := range 20 {
		for i := range 500 {
			put(db, fmt.Sprint("{t}keep", i), "v", 0)
			put(db, fmt.Sprint("{t}old", i), "v", 10)
		}
		var cursor ExpireCursor
		for step, done := 0, false; !done; step++ {
			if step == 10 {
				put(db, fmt.Sprint("{t}keep", round), "v", 500)
			}
			st.Lock(slot)
			done = db.ExpireStep(slot, 20, &cursor, 32, db.Delete)
			st.Unlock(slot)
		}
		if !db.DueSlot(slot, 500) {
			t.Fatalf("the slot is due at %d, want 500", db.NextExpiry(slot))
		}
	}
}

// within fails the test unless f returns.
func within(t *testing.T, what string, f func()) {
	t.Helper()
	done := make(chan struct{})
	go func() { f(); close(done) }()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatalf("%s does not end", what)
	}
}

func setOf(slots ...uint16) *StripeSet {
	set := new(StripeSet)
	for _, s := range slots {
		set.Add(s)
	}
	return set
}

// A waiter that holds locks makes way for a script on undeclared keys at once, however patient it is.
func TestWaiterMakesWayForUndeclaredKeys(t *testing.T) {
	st := newTest(t, 1)
	var held StripeSet
	st.LockUndeclared()
	st.LockMore(&held, setOf(9))
	var waiter sync.WaitGroup
	waiter.Go(func() {
		st.lockInOrder(setOf(1, 9), time.Hour, nil)
		st.UnlockSet(setOf(1, 9))
	})
	for ; st.TryLock(1); time.Sleep(time.Millisecond) {
		st.Unlock(1)
	}
	within(t, "the script", func() { st.LockMore(&held, setOf(1)) })
	st.UnlockSet(&held)
	st.UnlockUndeclared()
	within(t, "the waiter", waiter.Wait)
}

// Two locks that are never free together are taken all the same.
func TestLockSetDoesNotStarve(t *testing.T) {
	st := newTest(t, 1)
	var stop atomic.Bool
	var others sync.WaitGroup
	for i := range uint16(6) {
		others.Go(func() {
			for !stop.Load() {
				st.Lock(i % 2)
				time.Sleep(2 * time.Millisecond)
				st.Unlock(i % 2)
			}
		})
	}
	within(t, "LockSet", func() {
		for range 10 {
			st.LockSet(setOf(0, 1))
			st.UnlockSet(setOf(0, 1))
		}
	})
	stop.Store(true)
	others.Wait()
}

// A waiter that gives up holds nothing, and leaves the lock usable.
func TestGivingUp(t *testing.T) {
	st := newTest(t, 1)
	always := func() bool { return true }
	st.Lock(5)
	if st.LockUnless(5, always) || st.LockSetUnless(setOf(1, 5), always) || st.LockGlobalUnless(always) {
		t.Fatal("got a lock that is held")
	}
	st.Unlock(5)
	within(t, "LockGlobal", st.LockGlobal)
	st.UnlockGlobal()
}

// A caller that did not call LockUndeclared gets further locks, whether that lock is free or not.
func TestLockMoreLate(t *testing.T) {
	st := newTest(t, 1)
	held := setOf(1)
	st.LockSet(held)
	st.LockUndeclared()
	if began, ok := st.LockMoreLate(held, setOf(2)); began || !ok {
		t.Errorf("while the lock is taken: began %v, ok %v", began, ok)
	}
	st.UnlockUndeclared()
	if began, ok := st.LockMoreLate(held, setOf(3)); !began || !ok || *held != *setOf(1, 2, 3) {
		t.Errorf("alone: began %v, ok %v", began, ok)
	}
}

// SWAPDB and FLUSHDB note the keys of all slots at once. Their sum can exceed 32 bits, even within one stripe.
func TestCountsOfBillionsOfKeys(t *testing.T) {
	st := newTest(t, 3)
	const each = 1 << 29
	for _, step := range []struct{ change, want int }{{each, Slots * each}, {-each, 0}} {
		st.LockGlobal()
		for slot := range uint16(Slots) {
			st.note(slot, delta{keys: int32(step.change), volatile: int32(step.change / 2)})
		}
		st.UnlockGlobal()

		var got [1]Count
		st.Counts(got[:], 0, false)
		if want := (Count{step.want, step.want / 2}); got[0] != want {
			t.Errorf("the count is %v, want %v", got[0], want)
		}
	}
}
