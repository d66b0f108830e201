package engine_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/evict"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/upkeep"
	"github.com/skeindb/skein/internal/command/waits"
)

// newAgingLab returns a lab whose time in milliseconds the test sets.
func newAgingLab(t *testing.T) (*lab, *atomic.Int64) {
	now := new(atomic.Int64)
	now.Store(1e12)
	l := newLab(t, func(o *engine.Options) { o.Now = now.Load })
	l.Expirer = l.expirer
	return l, now
}

// The cycle gets one step in all, so only the writer can delete what has expired.
func TestWritersOfTTLsKeepExpiryInProportion(t *testing.T) {
	for _, write := range []string{"SET k%d v PX 10", "PSETEX {one}%d 10 v", "HSETEX h%d PX 10 FIELDS 1 f v"} {
		l, now := newAgingLab(t)
		c := l.dial()
		const backlog = 1000
		for i := range backlog {
			c.do(fmt.Sprintf(write, i))
		}
		now.Add(1000)
		c.do("PING") // the last batch has ended
		l.expirer.Cycle(func() bool { return true })

		before := l.Store.DB(0).Keys()
		for range 100 {
			c.do("SET lasting v")
			c.do("DEL lasting")
		}
		if keys := l.Store.DB(0).Keys(); keys != before {
			t.Errorf("%s: writes without a TTL have deleted %d keys", write, before-keys)
		}

		for i := range 3 * backlog {
			c.do(fmt.Sprintf(write, backlog+i))
			now.Add(10)
		}
		if keys := l.Store.DB(0).Keys(); keys > 2*backlog {
			t.Errorf("%s: %d keys are stored, of which one is alive", write, keys)
		}
	}
}

func TestExpiredKeysMakeRoomFirst(t *testing.T) {
	for _, order := range []evict.Order{evict.Nothing, evict.LRU} {
		l, now := newAgingLab(t)
		c, value := l.dial(), strings.Repeat("v", 1000)
		for i := range 500 {
			c.do(fmt.Sprintf("SET live%d %s", i, value))
			c.do(fmt.Sprintf("SET dead%d %s PX 10", i, value))
		}
		now.Add(20)
		c.do("PING")

		set := evict.Settings{Limit: l.Store.Heap.Used(), Order: order, Samples: 5}
		l.Evictor = &evict.Evictor{Engine: l.Engine, Used: l.Store.Heap.Used, Reclaim: l.expirer.Reclaim, Settings: func() evict.Settings { return set }}
		l.Gates.Set(gate.CheckOOM, true)
		for i := range 300 {
			c.is(fmt.Sprintf("SET live%d %s", 500+i, value), "+OK")
		}
		for i := range 800 {
			c.is(fmt.Sprintf("EXISTS live%d", i), ":1")
		}
		if expired := l.Stats.Expired.Load(); expired > 400 {
			t.Errorf("300 writes have deleted %d keys", expired)
		}
	}
}

// A slot move over a slow link sets a limit too, however little is written.
func TestWritesLeaveTheSharedLinkOnlyAboveTheirShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c, link := l.dial(), &sharedLink{}
		synctest.Wait()
		c.s.SetDispatcher(link, clients.DispatchOptions{Link: true, NoBlock: true, Diverts: true})
		l.Brake.Limit(nil, upkeep.LeastShare)

		for _, tt := range []struct {
			cost     time.Duration
			declined string
		}{{time.Millisecond, ""}, {time.Second, "SLOW"}, {time.Millisecond, ""}} {
			link.declined = ""
			time.Sleep(time.Minute)
			l.Brake.Count(tt.cost, time.Duration(l.Elapsed())*time.Millisecond)
			c.send("GET a")
			synctest.Wait()
			if link.declined != "" {
				t.Errorf("after writes that cost %v, a read is declined with %q", tt.cost, link.declined)
			}
			c.send("SET a v")
			synctest.Wait()
			if link.declined != tt.declined {
				t.Errorf("after writes that cost %v, the next is declined with %q, want %q", tt.cost, link.declined, tt.declined)
			}
		}
	})
}

// Method: an hour passes while a write waits for a lock, or while it runs.
func TestWriteIsBilledForItsRunTimeAndNotForItsWait(t *testing.T) {
	const share = 1000
	for _, tt := range []struct {
		input  string
		billed bool
	}{
		{"SET busy 1", false},
		{"MSET free 1 busy 1", false},
		{"MULTI; SET free 1; SET busy 1; EXEC", false},
		{"SCRIPTED SET,free,1 SET,busy,1", false},
		{"SCRIPTED SET,free,1 HOLD", true},
	} {
		clk := new(clock.Clock)
		l := newScriptLab(t, func(o *engine.Options) { o.Clock = clk })
		l.Brake.Limit(nil, share)
		c := l.dial()

		commands := strings.Split(tt.input, "; ")
		for _, command := range commands[:len(commands)-1] {
			c.do(command)
		}

		l.Store.Lock(slotOf("busy"))
		c.send(commands[len(commands)-1])
		if tt.billed {
			l.until("HOLD runs", func() bool { return len(l.holds) > 0 })
		} else {
			l.waiting(waits.Lock, 1)
		}
		clk.Move(time.Hour)
		l.Store.Unlock(slotOf("busy"))
		l.goOn()
		c.reply()

		c.hangUp()
		if ran := c.s.Billed() * share; (ran >= time.Hour/2) != tt.billed {
			t.Errorf("%s is billed for %v", tt.input, ran)
		}
	}
}
