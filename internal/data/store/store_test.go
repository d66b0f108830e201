package store

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

func newTest(t testing.TB, dbs int) *Store {
	t.Helper()
	h, err := mem.New(mem.Options{Reserve: 256 << 20, Shards: 4, Poison: true})
	if err != nil {
		t.Fatal(err)
	}
	st := New(h, testTypes, dbs)
	t.Cleanup(func() {
		st.Close()
		if err := h.Check(); err != nil {
			t.Error(err)
		}
		h.Close()
	})
	return st
}

// put sets key to a raw string as the SET command does.
func put(db *DB, key, val string, expireAt int64) {
	k := []byte(key)
	slot, hash := hashslot.Slot(k), Hash(k)
	db.st.Lock(slot)
	defer db.st.Unlock(slot)
	var o Obj
	if db.Find(slot, hash, k, &o) {
		db.Write(&o)
		copy(o.Reset(Raw, len(val)), val)
		o.SetExpire(expireAt)
		return
	}
	copy(db.Create(slot, hash, k, Raw, len(val), expireAt, 0, &o), val)
}

func get(db *DB, key string) (val string, expireAt int64, ok bool) {
	k := []byte(key)
	slot := hashslot.Slot(k)
	db.st.Lock(slot)
	defer db.st.Unlock(slot)
	var o Obj
	if !db.Find(slot, Hash(k), k, &o) {
		return "", 0, false
	}
	return string(o.Bytes()), o.ExpireAt(), true
}

func del(db *DB, key string) bool {
	k := []byte(key)
	slot := hashslot.Slot(k)
	db.st.Lock(slot)
	defer db.st.Unlock(slot)
	var o Obj
	if !db.Find(slot, Hash(k), k, &o) {
		return false
	}
	db.Delete(&o)
	return true
}

// TestModel runs random operations on a database and on a Go map and compares
// them; keys share few slots, so indexes grow, shrink and collide.
func TestModel(t *testing.T) {
	st := newTest(t, 1)
	db := st.DB(0)
	rnd := rand.New(rand.NewSource(1))
	type val struct {
		s  string
		at int64
	}
	model := map[string]val{}
	for i := 0; i < 60000; i++ {
		key := fmt.Sprintf("{t%d}%0*d", rnd.Intn(3), 1+rnd.Intn(4), rnd.Intn(2000))
		if rnd.Intn(50) == 0 {
			key += string(bytes.Repeat([]byte{'k'}, 250+rnd.Intn(300))) // around the long-key limit
		}
		switch rnd.Intn(6) {
		case 0, 1, 2:
			v := val{s: string(bytes.Repeat([]byte{byte('a' + rnd.Intn(26))}, rnd.Intn(300)))}
			if rnd.Intn(3) == 0 {
				v.at = int64(1 + rnd.Intn(1000))
			}
			put(db, key, v.s, v.at)
			model[key] = v
		case 3:
			_, want := model[key]
			if got := del(db, key); got != want {
				t.Fatalf("delete %q = %v, want %v", key, got, want)
			}
			delete(model, key)
		case 4:
			s, at, ok := get(db, key)
			w, want := model[key]
			if ok != want || s != w.s || at != w.at {
				t.Fatalf("get %q = %q %d %v, want %q %d %v", key, s, at, ok, w.s, w.at, want)
			}
		case 5: // append through Splice and Grow, toggle the expiry
			w, ok := model[key]
			if !ok {
				continue
			}
			k := []byte(key)
			slot := hashslot.Slot(k)
			st.Lock(slot)
			var o Obj
			db.Find(slot, Hash(k), k, &o)
			off := rnd.Intn(len(w.s) + 1)
			copy(o.Splice(off, 0, 3)[off:], "xyz")
			w.s = w.s[:off] + "xyz" + w.s[off:]
			cut := rnd.Intn(4)
			o.Splice(0, cut, 0)
			w.s = w.s[min(cut, len(w.s)):]
			n := len(w.s)
			copy(o.Grow(n + 5)[n:], "growf")
			w.s += "growf"
			w.at = int64(rnd.Intn(2) * 77)
			o.SetExpire(w.at)
			st.Unlock(slot)
			model[key] = w
		}
	}
	volatile := 0
	for key, w := range model {
		if s, at, ok := get(db, key); !ok || s != w.s || at != w.at {
			t.Fatalf("in the end %q = %q %d %v, want %q %d", key, s, at, ok, w.s, w.at)
		}
		if w.at != 0 {
			volatile++
		}
	}
	if k, v := db.Len(false); k != len(model) || v != volatile || db.Expiring() != volatile || db.Keys() != len(model) {
		t.Fatalf("Len = %d %d, Expiring = %d, Keys = %d; want %d keys, %d with an expiry", k, v, db.Expiring(), db.Keys(), len(model), volatile)
	}
	seen := map[string]bool{}
	for cur := uint64(0); ; {
		if cur = db.Scan(cur, 7, false, func(o *Obj) { seen[string(o.Key())] = true }); cur == 0 {
			break
		}
	}
	if len(seen) != len(model) {
		t.Fatalf("scan met %d keys of %d", len(seen), len(model))
	}
	st.LockGlobal()
	if n := db.Clear(false); n != len(model) {
		t.Fatalf("Clear = %d, want %d", n, len(model))
	}
	st.UnlockGlobal()
	if used := st.Heap.Used(); used != 0 {
		t.Fatalf("%d bytes are still in use after Clear", used)
	}
}

// TestExpireSweep checks that a sweep deletes just what is due, and that a slot
// without due keys is passed over.
func TestExpireSweep(t *testing.T) {
	st := newTest(t, 1)
	db := st.DB(0)
	for i := 0; i < 3000; i++ {
		put(db, fmt.Sprintf("{x}%d", i), "v", int64(100+i%300))
	}
	slot := hashslot.Slot([]byte("{x}"))
	sweep := func(now int64) (n int) {
		var c ExpireCursor
		for done := false; !done; {
			done = db.ExpireStep(slot, now, &c, 10, func(o *Obj) { db.Delete(o); n++ })
		}
		return n
	}
	if db.DueSlot(slot, 99) {
		t.Error("due before any key is")
	}
	if n := sweep(199); n != 1000 {
		t.Errorf("sweep at 199 deleted %d, want 1000", n)
	}
	if db.DueSlot(slot, 199) || !db.DueSlot(slot, 200+3000/looksPerMilli) {
		t.Error("the next expiry was not found by the sweep")
	}
	put(db, "{x}early", "v", 150)
	if !db.DueSlot(slot, 150) {
		t.Error("a new earlier expiry did not make the slot due")
	}
	if n := sweep(1000); n != 2001 {
		t.Errorf("last sweep deleted %d, want 2001", n)
	}
	if db.slot(slot).volatile.Load() != 0 || !db.Empty() {
		t.Error("keys are left")
	}
}

// Writers pay for these steps, and in a small slot each deletes only a key or two.
func TestExpireStepDoesNotAllocate(t *testing.T) {
	db := newTest(t, 1).DB(0)
	for i := range 20 {
		put(db, fmt.Sprintf("{x}%d", i), "v", int64(100+10*i))
	}
	slot, now, c := hashslot.Slot([]byte("{x}")), int64(90), new(ExpireCursor)
	deleted := 0
	expire := func(o *Obj) { db.Delete(o); deleted++ }
	allocs := testing.AllocsPerRun(19, func() {
		now += 10
		db.ExpireStep(slot, now, c, 100, expire)
	})
	if allocs != 0 || deleted != 20 {
		t.Errorf("each step allocates %v times, and all delete %d of 20 keys", allocs, deleted)
	}
}

// Goal: the bounds of groups hide no slot that is due.
// Method: keys get times, lose them and are swept at random; NextDue is compared with a look at every slot.
func TestNextDue(t *testing.T) {
	db, rnd := newTest(t, 1).DB(0), rand.New(rand.NewSource(3))
	found := 0
	for now := int64(1); now < 300; now++ {
		for range 20 {
			put(db, fmt.Sprint(rnd.Intn(1500)), "v", (now+rnd.Int63n(100))*rnd.Int63n(2))
		}
		next := db.NextDue(0, now)
		for slot := range uint16(Slots) {
			if due := db.DueSlot(slot, now); due != (next == int(slot)) {
				t.Fatalf("at %d: slot %d is due: %v; NextDue says %d", now, slot, due, next)
			} else if !due {
				continue
			}
			if found++; rnd.Intn(3) > 0 {
				for c := new(ExpireCursor); !db.ExpireStep(slot, now, c, 10, db.Delete); {
				}
			}
			next = db.NextDue(int(slot)+1, now)
		}
	}
	if found < 1000 {
		t.Errorf("only %d slots were due", found)
	}
}

// Goal: the list of upcoming keys loses no expiry, and saves most sweeps.
// Method: keys of one slot expire one by one while others get earlier or later times, or lose them.
func TestUpcomingKeys(t *testing.T) {
	db, rnd := newTest(t, 1).DB(0), rand.New(rand.NewSource(4))
	slot, times := hashslot.Slot([]byte("x")), map[string]int64{}
	set := func(i int, at int64) {
		key := fmt.Sprint("{x}", i)
		put(db, key, "v", at)
		times[key] = at
	}
	const keys, step = 1000, 100
	for i := range keys {
		set(i, int64(1+i)*step)
	}
	stripe, deleted := &db.st.stripes[StripeOf(slot)], 0
	for now := int64(step); now <= 2*keys*step; now += step {
		if rnd.Intn(10) == 0 {
			set(rnd.Intn(keys), (now+step*(1+rnd.Int63n(keys/2)))*min(rnd.Int63n(5), 1))
		}
		for c := new(ExpireCursor); db.DueSlot(slot, now); {
			db.ExpireStep(slot, now, c, 10, func(o *Obj) {
				if at := times[string(o.Key())]; at != now {
					t.Fatalf("%s expires at %d, and is deleted at %d", o.Key(), at, now)
				}
				delete(times, string(o.Key()))
				db.Delete(o)
				deleted++
			})
		}
		for key, at := range times {
			if at != 0 && at <= now {
				t.Fatalf("%s expires at %d, and is still there at %d", key, at, now)
			}
		}
	}
	if int(stripe.sweep) > deleted/4 {
		t.Errorf("%d sweeps for %d keys", stripe.sweep, deleted)
	}
}

// Short locks that are released in time cause no sweep of their slot, and one that is not released expires.
func TestReleasedLocksCauseNoSweep(t *testing.T) {
	db, slot := newTest(t, 1).DB(0), hashslot.Slot([]byte("x"))
	for i := range 200 {
		put(db, fmt.Sprint("{x}", i), "v", 1e9)
	}
	expired := 0
	for now := int64(1); now <= 1000; now++ {
		key := fmt.Appendf(nil, "{x}lock%d", now)
		put(db, string(key), "v", now+10)
		var o Obj
		if db.Find(slot, Hash(key), key, &o); now != 500 {
			db.Delete(&o)
		}
		for c := new(ExpireCursor); db.DueSlot(slot, now); {
			db.ExpireStep(slot, now, c, 10, func(o *Obj) {
				db.Delete(o)
				expired += int(now)
			})
		}
	}
	if sweeps := db.st.stripes[StripeOf(slot)].sweep; sweeps != 0 || expired != 510 {
		t.Errorf("%d sweeps, and the lock has expired at %d; want 0 and 510", sweeps, expired)
	}
}

// counter is a Sink that counts the bytes of values.
type counter int

func (c *counter) Record(_ int, o *Obj) { *c += counter(len(o.Bytes())) }

// A walk leaves a slot after a bucket of long values, and makes no garbage for each bucket.
func TestWalkInSmallSteps(t *testing.T) {
	st := newTest(t, 1)
	for i := range 2000 {
		put(st.DB(0), fmt.Sprint("{x}", i), strings.Repeat("v", 8<<10), 0)
	}
	var written, most counter
	allocs := testing.AllocsPerRun(2, func() {
		err := cut(t, st, &written).Walk(func() error {
			most, written = max(most, written), 0
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	})
	if most == 0 || most > 32*8<<10 || allocs > 50 {
		t.Errorf("%d bytes in one step, and %v allocations", most, allocs)
	}
}

// A key with an expiry is found among many without: by the index alone, and any of them.
func TestRandomVolatile(t *testing.T) {
	st := newTest(t, 1)
	db := st.DB(0)
	slot := hashslot.Slot([]byte("{x}"))
	var o Obj
	for i := range 20_000 {
		put(db, fmt.Sprintf("{x}%d", i), "v", 0)
	}
	if db.RandomVolatile(slot, 1, &o) {
		t.Errorf("found %q, which has no expiry", o.Key())
	}
	for i := range 8 {
		put(db, fmt.Sprintf("{x}volatile%d", i), "v", 100)
	}
	seen := map[string]int{}
	for i := range uint64(1000) {
		if !db.RandomVolatile(slot, i<<54, &o) || o.ExpireAt() != 100 {
			t.Fatalf("draw %d: %v", i, o.Exists())
		}
		seen[string(o.Key())]++
	}
	if len(seen) < 5 { // one that follows another closely in the index may be hidden by it
		t.Errorf("drawn: %v", seen)
	}
}

// To clear a slot or a database takes the keys that are there, in any order.
func TestClearSlot(t *testing.T) {
	st := newTest(t, 3)
	slot := hashslot.Slot([]byte("{x}"))
	for i := range 30_000 {
		put(st.DB(1), fmt.Sprintf("{x}%d", i), "v", int64(i%2))
	}
	put(st.DB(1), "other", "v", 0)
	n := 0
	if got := st.DB(1).ClearSlot(slot, func(o *Obj) { n++ }); got != 30_000 || n != got {
		t.Errorf("%d keys cleared, %d told of", got, n)
	}
	if keys, volatile := st.DB(1).Len(false); keys != 1 || volatile != 0 {
		t.Errorf("%d keys are left, %d with an expiry", keys, volatile)
	}
}

// Clearing tells of each key once, also while the index is moving to a larger table, to a
// smaller one, or to one in another order after deletions in the order of a scan.
func TestClearSlotWhileIndexMoves(t *testing.T) {
	st := newTest(t, 1)
	db, slot := st.DB(0), hashslot.Slot([]byte("{x}"))
	for size := 1; size < 9000; size += 1 + size/9 {
		for _, deleted := range []int{0, size / 3, size * 4 / 5, size * 9 / 10} {
			for i := range size {
				put(db, fmt.Sprintf("{x}%d", i), "v", int64(i%2))
			}
			left := size
			for pos := uint64(0); left > size-deleted; {
				pos = db.ScanSlot(slot, pos, 1, func(o *Obj) {
					if left > size-deleted {
						db.Delete(o)
						left--
					}
				})
			}
			told := map[string]bool{}
			if n := db.ClearSlot(slot, func(o *Obj) { told[string(o.Key())] = true }); n != left || len(told) != left {
				t.Fatalf("%d of %d keys left: %d cleared, %d told of", left, size, n, len(told))
			}
			if keys, volatile := db.Len(false); keys != 0 || volatile != 0 || st.Heap.Used() != 0 {
				t.Fatalf("%d keys are left, %d with an expiry, %d bytes", keys, volatile, st.Heap.Used())
			}
		}
	}
}

// recorder is a snapshot sink.
type recorder struct {
	mu   sync.Mutex
	keys map[string]string
	dups int
}

func (r *recorder) Record(db int, o *Obj) {
	r.mu.Lock()
	defer r.mu.Unlock()
	k := string(o.Key())
	if _, dup := r.keys[k]; dup {
		r.dups++
	}
	r.keys[k] = string(o.Bytes())
}

// cut begins a snapshot.
func cut(t *testing.T, st *Store, sink Sink) *Snapshot {
	t.Helper()
	st.LockGlobal()
	defer st.UnlockGlobal()
	s, err := st.BeginSnapshot(sink)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestSnapshotIsExactAtTheCut lets writers move amounts between accounts, two
// keys under their slots' locks at a time, while snapshots are walked: in each
// the sum must be that of the cut.
func TestSnapshotIsExactAtTheCut(t *testing.T) {
	st := newTest(t, 1)
	db := st.DB(0)
	const accounts, sum = 500, 500 * 1000
	for i := 0; i < accounts; i++ {
		put(db, fmt.Sprint("acct", i), "1000", 0)
	}
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for w := 0; w < 3; w++ {
		wg.Add(1)
		go func() {
			defer wg.Done()
			rnd := rand.New(rand.NewSource(int64(w)))
			for {
				select {
				case <-stop:
					return
				default:
				}
				a, b := fmt.Sprint("acct", rnd.Intn(accounts)), fmt.Sprint("acct", rnd.Intn(accounts))
				if a == b {
					continue
				}
				var set StripeSet
				ka, kb := []byte(a), []byte(b)
				sa, sb := hashslot.Slot(ka), hashslot.Slot(kb)
				set.Add(sa)
				set.Add(sb)
				st.LockSet(&set)
				var oa, ob Obj
				db.Find(sa, Hash(ka), ka, &oa)
				db.Find(sb, Hash(kb), kb, &ob)
				var va, vb int
				fmt.Sscan(string(oa.Bytes()), &va)
				fmt.Sscan(string(ob.Bytes()), &vb)
				d := rnd.Intn(100)
				set1 := func(o *Obj, slot uint16, key []byte, v int) {
					if rnd.Intn(4) == 0 { // delete and make anew
						db.Delete(o)
						s := fmt.Sprint(v)
						copy(db.Create(slot, Hash(key), key, Raw, len(s), 0, 0, o), s)
						return
					}
					db.Write(o)
					s := fmt.Sprint(v)
					copy(o.Reset(Raw, len(s)), s)
				}
				set1(&oa, sa, ka, va-d)
				db.Find(sb, Hash(kb), kb, &ob)
				set1(&ob, sb, kb, vb+d)
				st.UnlockSet(&set)
			}
		}()
	}
	for i := 0; i < 20; i++ {
		r := &recorder{keys: map[string]string{}}
		s := cut(t, st, r)
		if err := s.Walk(func() error { return nil }); err != nil {
			t.Fatal(err)
		}
		total := 0
		for _, v := range r.keys {
			var n int
			fmt.Sscan(v, &n)
			total += n
		}
		if r.dups != 0 || len(r.keys) != accounts || total != sum {
			t.Fatalf("snapshot %d: %d keys, %d twice, sum %d; want %d, 0, %d", i, len(r.keys), r.dups, total, accounts, sum)
		}
	}
	close(stop)
	wg.Wait()
}

// A snapshot has what databases held at the cut, also of one that was cleared and
// filled anew under way, twice; the memory goes when it ends.
func TestSnapshotOfClearedDatabase(t *testing.T) {
	st := newTest(t, 2)
	const keys = 3000
	fill := func(db int, value string) {
		for i := range keys {
			put(st.DB(db), fmt.Sprint(db, "/", i), value, 0)
		}
	}
	clear := func(db int, async bool) {
		st.LockGlobal()
		defer st.UnlockGlobal()
		if got := st.DB(db).Clear(async); got != keys {
			t.Errorf("%d keys cleared, want %d", got, keys)
		}
	}
	fill(0, "round 0")
	fill(1, "round 0")
	used := st.Heap.Used()
	for round, at := range []int{1, 3, 2000, 4000} { // pieces after which it happens
		r := &recorder{keys: map[string]string{}}
		s := cut(t, st, r)
		next := fmt.Sprint("round ", round+1)
		n := 0
		if err := s.Walk(func() error {
			if n++; n == at {
				for db := range 2 {
					clear(db, db == 0)
					fill(db, next)
				}
				clear(1, false)
				fill(1, next)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if n < at {
			t.Fatalf("only %d pieces", n)
		}
		if len(r.keys) != 2*keys || r.dups != 0 {
			t.Errorf("cleared after %d pieces: %d keys in the snapshot, %d twice, want %d", at, len(r.keys), r.dups, 2*keys)
		}
		for k, v := range r.keys {
			if v != fmt.Sprint("round ", round) {
				t.Errorf("cleared after %d pieces: %s is %q", at, k, v)
			}
		}
	}
	for end := time.Now().Add(testlimit.Patience); st.LazyfreePending() > 0 && time.Now().Before(end); time.Sleep(time.Millisecond) {
	}
	if now := st.Heap.Used(); now > used+used/10 {
		t.Errorf("%d bytes used at the end, %d at first", now, used)
	}
}

// A walk does not go on when it is told so.
func TestAbortSnapshot(t *testing.T) {
	st := newTest(t, 1)
	for i := 0; i < 2000; i++ {
		put(st.DB(0), fmt.Sprint(i), "v", 0)
	}
	s := cut(t, st, &recorder{keys: map[string]string{}})
	n := 0
	err := s.Walk(func() error {
		if n++; n == 3 {
			st.LockGlobal()
			st.AbortSnapshot("test")
			st.DB(0).Clear(false)
			st.UnlockGlobal()
		}
		return nil
	})
	if !errors.Is(err, ErrSnapshotAborted) {
		t.Fatalf("the walk ended with %v, want %v", err, ErrSnapshotAborted)
	}
	cut(t, st, &recorder{keys: map[string]string{}}) // another one can begin
}

// While one lock is held for long, who wants all of them leaves the others free, and
// gets all in the end.
func TestLockGlobalLeavesOthersFree(t *testing.T) {
	st := newTest(t, 1)
	const slow, other = Stripes / 2, Stripes / 4
	st.Lock(uint16(slow))
	have := make(chan struct{})
	go func() {
		st.LockGlobal()
		close(have)
	}()
	free := make(chan struct{})
	go func() {
		defer close(free)
		for start := time.Now(); time.Since(start) < 50*globalPatience; time.Sleep(globalPatience / 4) {
			st.Lock(uint16(other))
			st.Unlock(uint16(other))
		}
	}()
	select {
	case <-free:
	case <-have:
		t.Fatal("all locks were taken while one was held")
	case <-time.After(testlimit.Patience):
		t.Fatal("another lock is not to be had while one is held")
	}
	st.Unlock(uint16(slow))
	select {
	case <-have:
	case <-time.After(testlimit.Patience):
		t.Fatal("all locks were never taken")
	}
	if st.TryLock(uint16(other)) || st.TryLock(uint16(slow)) {
		t.Error("not all locks are held")
	}
	st.UnlockGlobal()
}

// Pass waits for each holder of a lock of its set, for no one else, and holds up nobody.
func TestPass(t *testing.T) {
	st := newTest(t, 1)
	var set StripeSet
	set.AddAll()
	const first, second, outside = 3, 700, 900
	set.remove(outside)
	for _, i := range []int{first, second, outside} {
		st.Lock(uint16(i))
	}
	passed := make(chan struct{})
	go func() {
		st.Pass(&set)
		close(passed)
	}()
	for range 20 {
		for i := range Stripes {
			if i != first && i != second && i != outside {
				st.Lock(uint16(i))
				st.Unlock(uint16(i))
			}
		}
	}
	st.Unlock(uint16(first))
	select {
	case <-passed:
		t.Fatal("passed a lock that is held")
	case <-time.After(20 * time.Millisecond):
	}
	st.Unlock(uint16(second))
	select {
	case <-passed:
	case <-time.After(testlimit.Patience):
		t.Fatal("waits although no lock of the set is held")
	}
	st.Unlock(uint16(outside))
}

// Locks that are taken again and again by others do not keep it from an end.
func TestLockGlobalUnderContention(t *testing.T) {
	st := newTest(t, 1)
	var stop atomic.Bool
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			for !stop.Load() {
				st.Lock(uint16(i % 4))
				for start := time.Now(); time.Since(start) < 3*globalPatience/2; {
				}
				st.Unlock(uint16(i % 4))
			}
		})
	}
	began := time.Now()
	for range 3 {
		st.LockGlobal()
		st.UnlockGlobal()
	}
	if took := time.Since(began); took > testlimit.Patience {
		t.Errorf("three times took %v", took)
	}
	stop.Store(true)
	wg.Wait()
}

func TestWalkPutsOffALockedSlot(t *testing.T) {
	st := newTest(t, 1)
	put(st.DB(0), "b", "v", 0)
	put(st.DB(0), "a", "v", 0)
	first := hashslot.Slot([]byte("b"))

	var written counter
	snap := cut(t, st, &written)
	st.Lock(first)
	rescue := time.AfterFunc(time.Minute, func() {
		t.Error("the walk waits for the first slot")
		st.Unlock(first)
	})
	err := snap.Walk(func() error {
		held := rescue.Stop()
		if held {
			st.Unlock(first)
		}
		return nil
	})
	if err != nil || written != 2 {
		t.Errorf("Walk = %v, with %d of 2 keys", err, written)
	}
}

func TestSweepOfABigSlotReturnsWhenManyKeysHaveExpired(t *testing.T) {
	db, slot := newTest(t, 1).DB(0), hashslot.Slot([]byte("x"))
	for i := range 20_000 {
		put(db, fmt.Sprint("{x}", i), "v", int64(1+i/1000))
	}
	for _, now := range []int64{1, 30} {
		for c := new(ExpireCursor); db.DueSlot(slot, now); {
			db.ExpireStep(slot, now, c, 10, db.Delete)
		}
	}
	if left := db.slot(slot).n.Load(); left != 0 {
		t.Errorf("%d expired keys are left", left)
	}
}
