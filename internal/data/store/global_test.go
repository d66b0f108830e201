package store

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

func mustTryGlobal(t *testing.T, st *Store) {
	t.Helper()
	if !st.TryLockGlobal() {
		t.Fatal("TryLockGlobal fails although all locks are free")
	}
}

func TestGlobalFlagKeepsOutEveryAttempt(t *testing.T) {
	const slot = 700
	var set StripeSet
	set.Add(slot)
	st := newTest(t, 1)
	mustTryGlobal(t, st)
	defer st.UnlockGlobal()

	for name, took := range map[string]bool{
		"TryLock":       st.TryLock(slot),
		"TryLockFor":    st.TryLockFor(nil, slot+1),
		"TryLockSet":    st.TryLockSet(&set),
		"TryLockGlobal": st.TryLockGlobal(),
		"LockUnless":    st.LockUnless(slot+2, func() bool { return true }),
		"seemsFree":     st.lockOf(slot + 3).seemsFree(),
	} {
		if took {
			t.Errorf("%s succeeds under the global lock", name)
		}
	}
	watch := st.NewLockWatch()
	watch.Look()
	if _, looks := watch.Look(); looks != 1 {
		t.Error("the watch does not notice the global lock")
	}
}

func TestGlobalFlagYieldsToEachSlotLock(t *testing.T) {
	st := newTest(t, 1)
	for slot := range uint16(Stripes) {
		st.Lock(slot)
		if st.TryLockGlobal() {
			t.Fatalf("got the global lock while slot %d is locked", slot)
		}
		st.Unlock(slot)
	}
	mustTryGlobal(t, st)
	st.UnlockGlobal()
}

// Someone who waits for the flag goes before the next taker of the global lock.
func TestGlobalFlagStarvesNobody(t *testing.T) {
	const slot = 9
	st := newTest(t, 1)
	mustTryGlobal(t, st)
	var served atomic.Bool
	var waiter sync.WaitGroup
	defer waiter.Wait()
	waiter.Go(func() {
		st.Lock(slot)
		served.Store(true)
		st.Unlock(slot)
	})
	for start := time.Now(); st.lockOf(slot).idle() && !served.Load() && time.Since(start) < testlimit.Patience; {
		runtime.Gosched()
	}

	early := served.Load()
	st.UnlockGlobal()
	st.LockGlobal()
	defer st.UnlockGlobal()
	if early || !served.Load() {
		t.Errorf("served during the first hold: %v; before the second: %v", early, served.Load())
	}
}

// Writers keep a counter odd while they hold their lock. A holder of the global lock must never see that,
// and the race detector must find all accesses ordered.
func TestGlobalLockExcludesWriters(t *testing.T) {
	st := newTest(t, 1)
	slots := []uint16{0, 511, Stripes - 1}
	counters := make([]int, len(slots))
	var all sync.WaitGroup
	for i, slot := range slots {
		all.Go(func() {
			for round := range 3000 {
				if round%2 == 0 || !st.TryLock(slot) {
					st.Lock(slot)
				}
				counters[i]++
				runtime.Gosched()
				counters[i]++
				st.Unlock(slot)
				runtime.Gosched()
			}
		})
	}
	for range 2 {
		all.Go(func() {
			for range 1000 {
				st.LockGlobal()
				for i := range counters {
					before := counters[i]
					runtime.Gosched()
					if before%2 != 0 || counters[i] != before {
						t.Errorf("counter %d goes from %d to %d under the global lock", i, before, counters[i])
					}
					counters[i] += 2
				}
				st.UnlockGlobal()
			}
		})
	}
	all.Wait()
}

func TestGlobalFlagPublishesEveryStripe(t *testing.T) {
	st := newTest(t, 1)
	got := make([]Count, 1)
	for n := range 5 * Stripes {
		key := fmt.Append(nil, "k", n)
		mustTryGlobal(t, st)
		st.DB(0).Create(hashslot.Slot(key), Hash(key), key, Raw, 0, 0, 0, new(Obj))
		st.UnlockGlobal()
		st.Counts(got, 0, false)
		if got[0].Keys != n+1 {
			t.Fatalf("%d keys are published, want %d", got[0].Keys, n+1)
		}
	}
}

func BenchmarkGlobalLock(b *testing.B) {
	st := new(Store)
	for name, lock := range map[string]func(func() bool) bool{"flag": st.LockGlobalUnless, "each": st.LockEachUnless} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				lock(nil)
				st.UnlockGlobal()
			}
		})
	}
}
