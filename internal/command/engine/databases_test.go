package engine_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/command/effects"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/evict"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/data/store"
)

func (c *client) fill(prefix string, n int, rest string) {
	for i := range n {
		c.is(fmt.Sprint("SET ", prefix, i, " ", rest), "+OK")
	}
}

func onlySlot(slot uint16) *engine.SlotSet {
	var set engine.SlotSet
	set[slot>>6] = 1 << (slot & 63)
	return &set
}

// Writes are refused only when each database has lost all that its own policy allows.
func TestEvictionFollowsEachDatabasesPolicy(t *testing.T) {
	l := newLab(t)
	c := l.dial()
	for db := range 4 {
		c.do(fmt.Sprint("SELECT ", db))
		c.fill("job", 50, "x")
		c.fill("lock", 50, "x EX 1000")
	}
	set := evict.Settings{Limit: 1, Samples: 5, Own: map[int]evict.Policy{1: {Order: evict.LRU}, 2: {Order: evict.TTL, Volatile: true}, 3: {Order: evict.LFU}}}
	v := &evict.Evictor{Engine: l.Engine, Used: l.Store.Heap.Used, Settings: func() evict.Settings { return set }}
	v.Run(engine.Waiter{})
	if !l.Gates.Closed(gate.OOM) {
		t.Error("writes are not refused")
	}
	for db, want := range []int{100, 0, 50, 0} {
		if got := l.Store.DB(db).Keys(); got != want {
			t.Errorf("database %d has %d keys, want %d", db, got, want)
		}
	}
}

// slowReplica is a change log whose reader calls a function whenever it is waited for.
type slowReplica struct {
	fakeNode
	unread, most int
	awaited      func()
}

func (r *slowReplica) Append(_, _ int, cmds []byte) int64 {
	r.unread += len(cmds)
	r.most = max(r.most, r.unread)
	return 0
}

func (r *slowReplica) AwaitLogReaders(time.Duration) bool {
	r.unread = 0
	r.awaited()
	return true
}

func TestTrimOfALargeSlot(t *testing.T) {
	for _, comesBack := range []bool{false, true} {
		l, slot := newLab(t), slotOf("a")
		c, left := l.dial(), 0
		c.fill("{a}"+strings.Repeat("k", 1000), 2000, "x")
		r := &slowReplica{awaited: func() {
			c.is("DBSIZE", ":0")
			c.is("GET {a}other", "$-1") // needs the slot's lock
			if comesBack {              // a whole import between two steps
				l.HideSlots(onlySlot(slot), true)
				l.HideSlots(onlySlot(slot), false)
				left = l.Store.SlotKeys(slot)
			}
		}}
		l.Node = r
		l.Effects.SetLog(r)
		l.Effects.SetLogOn(true)
		l.DropSlot(slot)
		if n := l.Store.SlotKeys(slot); n != left || l.Store.SlotHidden(slot) || r.most == 0 || r.most > 1<<20 {
			t.Errorf("comes back %v: %d keys, want %d; hidden: %v; %d bytes were buffered", comesBack, n, left, l.Store.SlotHidden(slot), r.most)
		}
	}
}

// From the hand-over of a slot on, only its new owner announces that a key has expired.
func TestNoExpiryEventAfterAHandOver(t *testing.T) {
	l := newLab(t)
	c, listener, slots := l.dial(), l.dial(), onlySlot(slotOf("a"))
	flags, _ := effects.ParseNotify("Ex")
	l.Effects.SetNotify(flags)
	listener.do("SUBSCRIBE __keyevent@0__:expired")
	c.do("SET a 1 PX 1")
	l.PauseSlotWritesAndWait(slots, func() {})
	l.until("the key to expire", func() bool { return strings.HasPrefix(c.do("GET a"), "$-1") })
	l.expirer.Cycle(func() bool { return false })
	c.is("DBSIZE", ":1")
	l.SetView(&route.View{Gone: func(uint16) bool { return true }})
	l.ResumeSlots(slots)
	l.until("the deletion", func() bool {
		l.expirer.Cycle(func() bool { return false })
		return l.Store.DB(0).Empty()
	})
	listener.is("PING", "*2 $4 pong $0 ")
}

// A scan that began before its database was unsharded misses no key.
func TestScanAcrossUnsharding(t *testing.T) {
	l := newLab(t)
	c, db, seen := l.dial(), l.Store.DB(1), map[string]bool{}
	c.do("SELECT 1")
	c.fill("k", 300, "x")
	visit := func(o *store.Obj) { seen[string(o.Key())] = true }
	cursor := db.Scan(0, 100, false, visit)
	for l.Pin(1, 5, true); cursor != 0; {
		cursor = db.Scan(cursor, 1, false, visit)
	}
	if len(seen) != 300 || db.SlotLen(5) != 300 {
		t.Errorf("of 300 keys, %d were seen and %d are in the slot", len(seen), db.SlotLen(5))
	}
}
