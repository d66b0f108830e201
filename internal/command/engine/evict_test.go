package engine_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/evict"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/data/store"
)

// TestEvictionKeepsTheLimit writes far more than the limit allows under each
// order and looks at what is left; without a key to take, writes are refused.
func TestEvictionKeepsTheLimit(t *testing.T) {
	const limit = 1 << 20
	for _, tt := range []struct {
		name string
		set  evict.Settings
		ttl  bool
		oom  bool
	}{
		{"idle keys", evict.Settings{Limit: limit, Order: evict.LRU, Samples: 5}, false, false},
		{"keys not used much", evict.Settings{Limit: limit, Order: evict.LFU, Samples: 5, Lazy: true}, false, false},
		{"random keys", evict.Settings{Limit: limit, Order: evict.Random, Samples: 5}, false, false},
		{"soonest to expire", evict.Settings{Limit: limit, Order: evict.TTL, Volatile: true, Samples: 5}, true, false},
		{"volatile, none expires", evict.Settings{Limit: limit, Order: evict.LRU, Volatile: true, Samples: 5}, false, true},
		{"nothing", evict.Settings{Limit: limit, Samples: 5}, false, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			e, s := benchEngine(t, 0)
			v := &evict.Evictor{Engine: e, Used: e.Store.Heap.Used, Settings: func() evict.Settings { return tt.set }}
			e.Evictor = v
			e.Gates.Set(gate.CheckOOM, true)
			val := make([]byte, 1000)
			for i := range 5000 {
				args := [][]byte{[]byte("SET"), fmt.Appendf(nil, "k%d", i), val}
				if tt.ttl {
					args = append(args, []byte("EX"), fmt.Appendf(nil, "%d", 10000+i))
				}
				s.Feed(resp.AppendCommand(nil, args...))
			}
			if used := e.Store.Heap.Used(); used > limit+64<<10 {
				t.Errorf("%d bytes are used, the limit is %d", used, limit)
			}
			if got := e.Gates.Closed(gate.OOM); got != tt.oom {
				t.Errorf("writes are refused: %v, want %v", got, tt.oom)
			}
			if n := e.Stats.Evicted(); (n == 0) != tt.oom {
				t.Errorf("%d keys were evicted", n)
			}
			if keys, _ := e.Store.DB(0).Len(false); keys < 500 {
				t.Errorf("only %d keys are left", keys)
			}
		})
	}
}

// A budget ends a run before memory is under the limit; nobody is refused, ticks do
// the rest, and the time that it took is counted.
func TestEvictionBudget(t *testing.T) {
	e, s := benchEngine(t, 0)
	for i := range 5000 {
		s.Feed(resp.AppendCommand(nil, []byte("SET"), fmt.Appendf(nil, "k%d", i), make([]byte, 1000)))
	}
	limit := e.Store.Heap.Used() / 4
	v := &evict.Evictor{Engine: e, Used: e.Store.Heap.Used, Settings: func() evict.Settings {
		return evict.Settings{Limit: limit, Order: evict.Random, Samples: 5, Budget: time.Nanosecond}
	}}
	v.Run(engine.Waiter{})
	if n := e.Stats.Evicted(); n < 1 || n > 16 {
		t.Errorf("%d keys were evicted", n)
	}
	if _, now := e.Stats.OverLimit(); now <= 0 || e.Gates.Closed(gate.OOM) {
		t.Errorf("over the limit for %v, writes refused: %v", now, e.Gates.Closed(gate.OOM))
	}
	for end := time.Now().Add(patience); e.Store.Heap.Used() > limit; v.Tick() {
		if time.Now().After(end) {
			t.Fatalf("%d bytes are used, the limit is %d", e.Store.Heap.Used(), limit)
		}
	}
	v.Tick()
	if total, now := e.Stats.OverLimit(); now != 0 || total <= 0 {
		t.Errorf("over the limit for %v, %v in all", now, total)
	}
}

// sink takes records and keeps nothing.
type sink struct{}

func (sink) Record(int, *store.Obj) {}

// Memory that a snapshot keeps of a flushed database goes before any key does, and
// before a write is refused.
func TestEvictionEndsSnapshot(t *testing.T) {
	e, s := benchEngine(t, 0)
	for i := range 5000 {
		s.Feed(resp.AppendCommand(nil, []byte("SET"), fmt.Appendf(nil, "k%d", i), make([]byte, 1000)))
	}
	limit := e.Store.Heap.Used() / 4
	e.Store.LockGlobal()
	snap, err := e.Store.BeginSnapshot(sink{})
	if err != nil {
		t.Fatal(err)
	}
	e.FlushLocked(0, false)
	e.Store.UnlockGlobal()
	if used := e.Store.Heap.Used(); used <= limit {
		t.Fatalf("%d bytes are used: nothing is kept for the snapshot", used)
	}
	s.Feed(resp.AppendCommand(nil, []byte("SET"), []byte("k"), []byte("v")))
	v := &evict.Evictor{Engine: e, Used: e.Store.Heap.Used, Settings: func() evict.Settings { return evict.Settings{Limit: limit} }}
	v.Run(engine.Waiter{})
	if used := e.Store.Heap.Used(); used > limit || e.Gates.Closed(gate.OOM) {
		t.Errorf("%d bytes are used, the limit is %d; writes refused: %v", used, limit, e.Gates.Closed(gate.OOM))
	}
	if err := snap.Walk(func() error { return nil }); !errors.Is(err, store.ErrSnapshotAborted) {
		t.Errorf("the walk ended with %v, want %v", err, store.ErrSnapshotAborted)
	}
	if keys, _ := e.Store.DB(0).Len(false); keys != 1 {
		t.Errorf("%d keys, want 1", keys)
	}
}

// The pool of candidates makes few samples come near to the order: with 5 of 2000
// keys sampled at a time, what goes are the keys used least.
func TestEvictionPool(t *testing.T) {
	e, s := benchEngine(t, 0)
	e.Store.SetAccess(store.AccessIdle, nil, 10, 1)
	now := e.Now() / 1000
	const keys = 2000
	for i := range keys {
		s.Feed(resp.AppendCommand(nil, []byte("SET"), fmt.Appendf(nil, "k%d", i), make([]byte, 1000)))
	}
	for slot := range store.Slots {
		e.Store.DB(0).ScanSlot(uint16(slot), 0, 1<<20, func(o *store.Obj) {
			var i int
			fmt.Sscanf(string(o.Key()), "k%d", &i)
			o.SetAccessFacts(uint32(now), int64(1+100*i), -1)
		})
	}
	limit := e.Store.Heap.Used() * 3 / 4
	v := &evict.Evictor{Engine: e, Used: e.Store.Heap.Used, Settings: func() evict.Settings {
		return evict.Settings{Limit: limit, Order: evict.LRU, Samples: 5}
	}}
	v.Run(engine.Waiter{})
	old, left := 0, 0
	for slot := range store.Slots {
		e.Store.DB(0).ScanSlot(uint16(slot), 0, 1<<20, func(o *store.Obj) {
			var i int
			fmt.Sscanf(string(o.Key()), "k%d", &i)
			left++
			if i >= keys/2 {
				old++
			}
		})
	}
	// A quarter goes; of the older half half is left at best, and nearly that.
	gone := keys - left
	if fresh := gone - (keys/2 - old); fresh > gone/10 {
		t.Errorf("%d of %d evicted keys are of the younger half", fresh, gone)
	}
}

// A client that makes all together take more than maxmemory-clients is closed when its
// commands have run, not at the next tick.
func TestCrowdedClientIsClosedAtOnce(t *testing.T) {
	l := newLab(t)
	l.Log = slog.New(slog.DiscardHandler)
	l.Node = fakeNode{}
	l.LimitClients(100_000)
	small, big := l.dial(), l.dial()
	big.do("MULTI")
	big.send("SET k " + strings.Repeat("x", 200_000))
	select {
	case <-big.done:
	case <-time.After(patience):
		t.Error("the client that holds a big transaction is still there")
	}
	if got := small.do("PING"); got != "+PONG\r\n" {
		t.Errorf("the other client: %q", got)
	}
}

// A reply that no client may have waiting is not made to its end.
func TestReplyBeyondTheLimitEnds(t *testing.T) {
	l := newLab(t)
	l.Log = slog.New(slog.DiscardHandler)
	l.Env.ReplyLimit.Store(100_000)
	for _, command := range []string{"SRANDMEMBER s -999999999", "HRANDFIELD h -999999999", "ZRANDMEMBER z -999999999", "KEYS *"} {
		c := l.dial()
		for i := range 1000 {
			c.do(fmt.Sprintf("SET a-key-with-a-name-so-long-that-a-thousand-make-a-hundred-thousand-bytes-%030d 1", i))
		}
		c.do("SADD s a")
		c.do("HSET h f v")
		c.do("ZADD z 1 a")
		c.send(command)
		select {
		case <-c.done:
		case <-time.After(patience):
			t.Errorf("%s: the client is still there", command)
		}
	}
}

// A run that must not delete keys at the moment deletes none, and leaves no refusal behind.
func TestEvictionStopsWithoutRefusing(t *testing.T) {
	for name, interrupt := range map[string]func(*engine.Engine){
		"a pause":    func(e *engine.Engine) { e.BeginPause(gate.ClientPause, gate.Forever, false) },
		"a demotion": func(e *engine.Engine) { e.SetView(&route.View{Replica: true}) },
	} {
		e, s := benchEngine(t, 0)
		s.Feed([]byte("SET a 1\r\nSET b 1\r\n"))
		v := &evict.Evictor{Engine: e, Used: e.Store.Heap.Used, Settings: func() evict.Settings {
			interrupt(e)
			return evict.Settings{Limit: 1, Order: evict.LRU, Samples: 5}
		}}
		v.Tick()
		if e.Stats.Evicted() != 0 || e.Gates.Closed(gate.OOM) {
			t.Errorf("%s: %d keys were evicted, writes are refused: %v", name, e.Stats.Evicted(), e.Gates.Closed(gate.OOM))
		}
	}
}

// Memory that a pipeline frees counts for the transaction that follows in it.
func TestTransactionSeesFreedMemory(t *testing.T) {
	l := newLab(t)
	c := l.dial()
	c.is("SETRANGE big 100000 x", ":100001")
	v := &evict.Evictor{Engine: l.Engine, Used: l.Store.Heap.Used, Settings: func() evict.Settings { return evict.Settings{Limit: 50_000} }}
	c.hangUp()
	l.Evictor = v
	l.Gates.Set(gate.CheckOOM, true)
	v.Tick()
	c = l.dial()
	c.send("DEL big", "MULTI", "GET big", "EXEC")
	c.want(":1 +OK +QUEUED *1 $-1")
}

// An absurd number of samples does not stall writes.
func TestSamplesAreBounded(t *testing.T) {
	e, s := benchEngine(t, 0)
	s.Feed([]byte("SET a 1\r\n"))
	v := &evict.Evictor{Engine: e, Used: e.Store.Heap.Used, Settings: func() evict.Settings {
		return evict.Settings{Limit: 1, Order: evict.LRU, Samples: 2_000_000_000}
	}}
	v.Run(engine.Waiter{})
	if e.Stats.Evicted() != 1 {
		t.Errorf("%d keys were evicted", e.Stats.Evicted())
	}
}

// A search among protected keys costs a thousand samples. Only a key that loses its mark shows whether one has run.
func TestRefusedWritersShareOneFutileSearchPerMillisecond(t *testing.T) {
	e, s := benchEngine(t, 1)
	now := e.Now()
	e.Now = func() int64 { return now }
	v := &evict.Evictor{Engine: e, Used: e.Store.Heap.Used, Settings: func() evict.Settings { return evict.Settings{Limit: 1, Order: evict.LRU, Samples: 5} }}
	evictedAfter := func(action string) int64 {
		s.Feed(resp.AppendCommandStrings(nil, "BLESS", action, "key:000000000000", "NO-EVICT"))
		v.Run(engine.Waiter{})
		return int64(e.Stats.Evicted())
	}

	if evictedAfter("SET") != 0 || !e.Gates.Closed(gate.OOM) {
		t.Fatal("want the key to stay, and writes to be refused")
	}
	if evictedAfter("CLEAR") != 0 {
		t.Error("a second search has run in the same millisecond")
	}
	now++
	if evictedAfter("CLEAR") != 1 {
		t.Error("no search has run in the next millisecond")
	}
}
