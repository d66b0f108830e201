package engine_test

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// slotOf is the slot of a key.
func slotOf(key string) uint16 { return command.MakeKey(0, []byte(key)).Slot }

// without is the view of a primary that serves every slot but those of the keys.
func without(keys ...string) *route.View {
	v := ownAll()
	for _, k := range keys {
		slot := slotOf(k)
		v.Own[slot>>6] &^= 1 << (slot & 63)
	}
	v.Held = v.Own
	v.Router = elsewhere{}
	return v
}

// elsewhere routes all that is asked of it to another node.
type elsewhere struct{}

func (elsewhere) Route(*route.Query) string         { return "MOVED 1 127.0.0.1:1" }
func (elsewhere) Unserved(uint16) bool              { return false }
func (elsewhere) Standalone() bool                  { return false }
func (elsewhere) ReportsStandalone() bool           { return false }
func (elsewhere) Foreign(uint16) bool               { return false }
func (elsewhere) Changed(uint16, *store.DB, []byte) {}
func (elsewhere) CountSpan()                        {}
func (elsewhere) SpansSlots() bool                  { return false }

// A view counts for the next command on every slot while one is held.
func TestViewWaitsForNoCommand(t *testing.T) {
	l := newLab(t)
	l.SetView(without())
	c := l.dial()
	l.Store.Lock(slotOf("a"))
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.SetView(without("b"))
	}()
	select {
	case <-done:
	case <-time.After(patience):
		t.Error("SetView waits for a slot lock")
		l.Store.Unlock(slotOf("a"))
		<-done
		return
	}
	c.is("GET b", "-MOVED^1^127.0.0.1:1")
	c.is("GET c", "$-1")
	l.Store.Unlock(slotOf("a"))
	c.is("GET a", "$-1")
}

// Once a view is shown and the lock of the slot was passed, no command goes by an
// older view: several clients write to a slot that is lost and had again. EXEC and
// roles as well.
func TestNobodyGoesByAnOlderView(t *testing.T) {
	l := newLab(t)
	replica := &route.View{Cluster: true, Own: new([256]uint64), Replica: true, Router: elsewhere{}}
	l.Gates.Set(gate.ReadOnly, true)
	l.SetView(without())
	var stop atomic.Bool
	var served atomic.Int64
	var clients sync.WaitGroup
	for i := range 4 {
		conn := &takingConn{}
		s := l.Open(conn)
		in := "INCR k\r\n"
		if i%2 == 1 {
			in = "MULTI\r\nINCR k\r\nINCR k\r\nEXEC\r\n"
		}
		clients.Go(func() {
			for !stop.Load() {
				conn.out = ""
				s.Feed([]byte(in))
				switch {
				case !strings.Contains(conn.out, "-"):
					served.Add(1)
				case !strings.Contains(conn.out, "MOVED"):
					t.Errorf("%q: %q", in, conn.out)
					return
				}
			}
		})
	}
	slot := slotOf("k")
	value := func() string {
		l.Store.Lock(slot)
		defer l.Store.Unlock(slot)
		o, key := store.Obj{}, command.MakeKey(0, []byte("k"))
		if !l.Store.DB(0).Find(slot, key.Hash, []byte("k"), &o) {
			return ""
		}
		return string(o.Bytes())
	}
	var one store.StripeSet
	one.Add(slot)
	rounds := 300
	if testlimit.Short() {
		rounds = 100
	}
	for i := range rounds {
		for before := served.Load(); served.Load() == before && !t.Failed(); {
			time.Sleep(10 * time.Microsecond)
		}
		if i%2 == 0 {
			l.SetView(without("k"))
		} else {
			l.SetView(replica)
		}
		l.Store.Pass(&one)
		was := value()
		time.Sleep(50 * time.Microsecond)
		if now := value(); now != was {
			t.Errorf("round %d: %s became %s on a slot that is lost", i, was, now)
			break
		}
		l.SetView(without())
	}
	stop.Store(true)
	clients.Wait()
}

// A command that has to make room lets go of its lock meanwhile. If its slot goes to
// another node then, it is sent there.
func TestSlotLostWhileEvicting(t *testing.T) {
	l := newLab(t)
	l.SetView(without())
	l.Gates.Set(gate.CheckOOM, true)
	l.Evictor = onEvict(func() { l.SetView(without("k")) })
	l.dial().is("SET k v", "-MOVED^1^127.0.0.1:1")
}

// What a command has written for longer than the lease, while its slot was lost, is
// not acknowledged: the new owner may have taken the slot without it. On other slots
// it is.
func TestLongWriteToLostSlotIsNotAcknowledged(t *testing.T) {
	const lease = 200 // milliseconds
	for _, tt := range []struct {
		name, before, batch string
		acknowledged        bool
	}{
		{"a command", "", "SET k 1;LONG", false},
		{"a later key of a command", "", "MSET a 1 k 1 b 1;LONG", false},
		{"a command without keys", "SET k 1", "FLUSHALL;LONG", false},
		{"a later key of a transaction", "MULTI;SET a 1;MSET a 1 k 1;SET b 1;LONG", "EXEC", false},
		{"an earlier transaction", "MULTI;SET k 1", "EXEC;MULTI;SET a 1;LONG;EXEC", false},
		{"a transaction without keys", "SET k 1;MULTI;FLUSHALL;LONG", "EXEC", false},
		{"an undeclared key of a script", "", "SCRIPTED SET,a,1 SET,k,1 LONG", false},
		{"a script in a transaction", "MULTI;SET a 1;SCRIPTED SET,k,1;LONG", "EXEC", false},
		{"other slots", "SCRIPTED SET,k,1", "SET a 1;SCRIPTED SET,b,1 GET,k;MULTI;SET c 1;LONG;EXEC", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			v := without()
			v.Router = onlyShard{}
			l := longLab(t, v, func(l *lab) {
				l.Lease.Renew(l.Lease.In(60_000)) // the node did not sleep
				l.pass(lease)
				l.SetView(without("k"))
			})
			conn := &takingConn{}
			s := l.Open(conn)
			feed := func(commands string) {
				conn.out = ""
				s.Feed([]byte(strings.ReplaceAll(commands+";", ";", "\r\n")))
			}
			feed(tt.before)
			l.Lease.Renew(l.Lease.In(lease))
			feed(tt.batch)
			if s.Closing() == tt.acknowledged || (conn.out != "") != tt.acknowledged || strings.Contains(conn.out, "-") {
				t.Errorf("closing %v, got %q", s.Closing(), conn.out)
			}
		})
	}
}

// onlyShard allows commands across slots.
type onlyShard struct{ elsewhere }

func (onlyShard) Standalone() bool { return true }
func (onlyShard) SpansSlots() bool { return true }

// A command on keys of two slots is told so, unless nobody serves the first.
func TestCrossingSlots(t *testing.T) {
	for _, tt := range []struct {
		router route.Router
		want   string
	}{
		{elsewhere{}, "-CROSSSLOT^Keys^in^request^don't^hash^to^the^same^slot"},
		{nowhere{}, "-CLUSTERDOWN^Hash^slot^not^served"},
	} {
		l := newLab(t)
		v := without("b")
		v.Router = tt.router
		l.SetView(v)
		l.dial().is("MGET b a", tt.want)
	}
}

// nowhere knows of no node with slots.
type nowhere struct{ elsewhere }

func (nowhere) Unserved(uint16) bool    { return true }
func (nowhere) Standalone() bool        { return false }
func (nowhere) ReportsStandalone() bool { return false }
func (nowhere) SpansSlots() bool        { return false }
