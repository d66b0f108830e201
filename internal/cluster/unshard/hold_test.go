package unshard

import (
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/testkit/labtest"
	"github.com/skeindb/skein/internal/types"
)

type fullDisk struct{}

func (fullDisk) Read(string) (string, error) { return "", nil }
func (fullDisk) Append(_, _ string) error    { return syscall.ENOSPC }
func (fullDisk) Write(_, _ string) error     { return syscall.ENOSPC }

// newKeeper returns the Keeper of a primary, and a client of its database 1.
func newKeeper(t *testing.T, more ...*command.Spec) (*Keeper, *labtest.Client) {
	n, v := labtest.New(t, labtest.NewDisk(), 16<<20), &model.View{State: model.StateOK, Mine: new(model.SlotSet), Open: new(model.SlotSet)}
	t.Cleanup(n.Close)
	v.Mine.Add(7)
	view := func() *model.View { return v }
	catalog := definitions.New(definitions.Options{Log: n.Log, Clock: new(clock.Clock), Files: fullDisk{}, View: view,
		Syncs: func() bool { return false }, Saved: func(definitions.Table) error { return nil }}, nil)
	k := New(Options{Engine: n.E, Clock: new(clock.Clock), Log: n.Log, Catalog: catalog, View: view, Moving: func() bool { return false }, Announce: func() {}})
	n.Serve(more)
	c := n.Client()
	c.Do("SELECT 1")
	all := [256]uint64(slices.Repeat([]uint64{1<<64 - 1}, 256))
	n.E.SetView(&route.View{Cluster: true, Own: &all})
	return k, c
}

func wantReply(t *testing.T, got, want string) {
	if t.Helper(); !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHoldNoticesAWriteThatWasAlreadyRunning(t *testing.T) {
	set := command.NewTable(types.Specs()).ByName("set")
	slow, running := *set, make(chan struct{})
	var k *Keeper
	slow.Name, slow.Run = "slowset", func(c *command.Ctx) {
		for close(running); !k.busy.Load(); {
			time.Sleep(time.Millisecond)
		}
		set.Run(c)
	}
	k, c := newKeeper(t, &slow)
	var writer sync.WaitGroup
	writer.Go(func() { c.Do("SLOWSET a value") })
	<-running
	wantReply(t, k.hold(1), "has keys")
	writer.Wait()
	wantReply(t, c.Do("GET a"), "value")
}

func TestHoldKeepsTheDatabaseEmptyUntilItEnds(t *testing.T) {
	k, c := newKeeper(t)
	wantReply(t, k.hold(1), "")
	wantReply(t, c.Do("SET a 1"), "TRYAGAIN")
	wantReply(t, k.MayMove(nil), "cannot move")
	k.o.Clock.Move(2 * holdTime)
	wantReply(t, k.set(1, rule{2, 7}), "is not held")
	wantReply(t, c.Do("SET a 1"), "OK")
}

func TestNoHoldWhileKeysMayArrive(t *testing.T) {
	k, _ := newKeeper(t)
	k.o.Moving = func() bool { return true }
	wantReply(t, k.hold(1), "being migrated")
	k, _ = newKeeper(t)
	k.o.View().Open.Add(7)
	wantReply(t, k.hold(1), "If slot 7 stays open, run skein cluster fix")
}

// After SETSLOT STABLE, the target of a move drains the slot for a minute, with or without keys.
func TestCalledOffMoveIsInTheWayOnlyIfKeysHaveArrived(t *testing.T) {
	const slot = 15495 // of "a"
	for _, tt := range []struct {
		name                  string
		hasKey, importsAgain  bool
		wantHold, wantPrepare string
	}{
		{name: "no key has arrived"},
		{name: "a key has arrived", hasKey: true, wantHold: "run skein cluster fix", wantPrepare: "being migrated"},
		{name: "the slot is imported again", importsAgain: true, wantHold: "run skein cluster fix", wantPrepare: "being migrated"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			k, c := newKeeper(t)
			if tt.hasKey {
				c.Do("SELECT 0")
				c.Do("SET a value")
			}

			v := k.o.View()
			v.Sole, v.DrainingSlots = new(model.NodeView), new(model.SlotSet)
			v.DrainingSlots.Add(slot)
			v.Open.Add(slot)
			if tt.importsAgain {
				v.Nodes, v.Sources = []*model.NodeView{v.Sole}, map[uint16]uint16{slot: 0}
			}

			wantReply(t, k.prepare(1), tt.wantPrepare)
			k.release(1)
			wantReply(t, k.hold(1), tt.wantHold)
		})
	}
}

func TestRuleThatIsNotSavedIsNoSuccess(t *testing.T) {
	k, _ := newKeeper(t)
	wantReply(t, k.hold(1), "")
	wantReply(t, k.set(1, rule{2, 7}), "cannot be saved")
}

// After a crash or a failover, a primary may have the rule and not yet the pin.
func TestKeysAreGatheredOnlyOnOneShard(t *testing.T) {
	k, c := newKeeper(t)
	c.Do("SET a value")
	wantReply(t, k.prepare(1), "several shards")
	k.take(1, rule{2, 7})
	k.apply()
	wantReply(t, c.Do("GET a"), "CLUSTERDOWN")

	k.o.View().Sole = new(model.NodeView)
	k.demand()
	wantReply(t, c.Do("GET a"), "value")
	wantReply(t, k.MayMove(nil), "cannot move")
	k.apply()
	wantReply(t, c.Do("GET a"), "value")
	wantReply(t, k.o.Engine.Store.Pins().String(), "db1=7")
	wantReply(t, k.MayMove(nil), "")
}

type slowScript struct{ engine.Watchdog }

func (slowScript) SlowScript(bool) bool { return true }

// The script may still write to the database.
func TestNoHoldBesideABusyScript(t *testing.T) {
	k, c := newKeeper(t)
	e := k.o.Engine
	e.Watchdog = slowScript{}
	e.Store.Lock(7)
	wantReply(t, k.hold(1), "BUSY")
	e.Store.Unlock(7)
	e.Watchdog = nil
	wantReply(t, k.set(1, rule{2, 7}), "is not held")
	wantReply(t, c.Do("SET a 1"), "OK")
}

func TestRuleForADatabaseThatTheNodeLacksIsNotConfirmed(t *testing.T) {
	k, _ := newKeeper(t)
	k.take(k.o.Engine.Store.MaxDBs(), rule{2, 7})
	k.apply()
	wantReply(t, k.MayMove(nil), "cannot move")
}
