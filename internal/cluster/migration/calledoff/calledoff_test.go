package calledoff

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

const slot = 3300 // of {b}

// move is an owner that has the key {b}here, and a target that has that key, {b}gone and {b}moved.
type move struct {
	*Sweeper
	db        *store.DB
	inherited bool
	lagging   bool // a replica of the owner does not acknowledge

	mu      sync.Mutex
	keys    []string      // of the target
	down    bool          // it refuses connections
	owns    bool          // it takes itself for the owner
	holdDel chan struct{} // DEL waits for it, if it is not nil
	swept   bool
}

func idOf(letter string) model.NodeID {
	id, _ := model.ParseID(strings.Repeat(letter, 40))
	return id
}

func newMove(t *testing.T) *move {
	n := labtest.New(t, labtest.NewDisk(), 16<<20)
	t.Cleanup(n.Close)
	n.Serve()
	n.Client().Do("SET {b}here 1")
	m := &move{db: n.E.Store.DB(0), keys: []string{"{b}here", "{b}gone", "{b}moved"}}
	m.Sweeper = New(Options{Engine: n.E, Clock: new(clock.Clock), Log: n.Log, Open: m.open,
		Replicated: func(context.Context, time.Duration) bool { return !m.lagging },
		Swept:      func(model.Swept) { m.change(func() { m.swept = true }) }})
	t.Cleanup(m.Close)
	m.Shown(viewAs(model.FlagPrimary))
	m.Shown(viewOf(false))
	return m
}

// viewAs returns a view without slots.
func viewAs(role model.Flags) *model.View {
	return &model.View{Nodes: []*model.NodeView{{ID: idOf("a"), Flags: role}}, Mine: new(model.SlotSet)}
}

// viewOf returns a view in which the slot migrates, or in which that has been called off.
func viewOf(calledOff bool) *model.View {
	v := &model.View{Nodes: []*model.NodeView{{ID: idOf("a")}, {ID: idOf("b"), Skein: true}}}
	model.AddSlot(&v.Mine, slot)
	v.Open = v.Mine
	if calledOff {
		v.DividedNodes, v.UnsweptSlots = map[uint16]uint16{slot: 1}, v.Mine
	} else {
		v.Targets = map[uint16]uint16{slot: 1}
	}
	return v
}

// calledOff returns the view after STABLE.
func (m *move) calledOff() *model.View {
	v := viewOf(true)
	if m.inherited {
		v.InheritedSlots = v.Mine
	}
	return v
}

func (m *move) change(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *move) open(context.Context, model.NodeID) (*client.Conn, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.down {
		return nil, errors.New("down")
	}
	near, far := net.Pipe()
	go func() {
		for in := resp.NewReader(far); ; {
			request, err := in.Next()
			if err != nil {
				return
			}
			far.Write(m.answer(request.Elems))
		}
	}()
	return client.New(near), nil
}

func (m *move) answer(args []resp.Reply) []byte {
	if args[0].Text() == "DEL" && m.holdDel != nil {
		<-m.holdDel
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case args[0].Text() == "DEL":
		m.keys = slices.DeleteFunc(m.keys, func(key string) bool { return key == args[1].Text() })
		return []byte(":1\r\n")
	case len(args) == 1:
		return []byte("+OK\r\n")
	case args[1].Text() == "NODES":
		owners := []any{" 3300", ""}
		if m.owns {
			slices.Reverse(owners)
		}
		return resp.AppendBulkString(nil, fmt.Sprintf(idOf("a").String()+" a:1@2 master - 0 0 1 connected%s\n"+idOf("b").String()+" b:1@2 myself,master - 0 0 2 connected%s\n", owners...))
	case args[1].Text() == "COUNTKEYSINSLOT":
		return fmt.Appendf(nil, ":%d\r\n", len(m.keys))
	}
	return resp.AppendCommandStrings(nil, m.keys...)
}

// after lets time pass, and returns the target's keys.
func (m *move) after(d time.Duration) (keys string) {
	time.Sleep(d)
	synctest.Wait()
	m.change(func() { keys = strings.Join(m.keys, " ") })
	return keys
}

func (m *move) migrate(o Outcome) {
	o.DB = m.db
	m.BeginMigrate(slot)
	m.EndMigrate(slot, o)
}

func TestWhichCopiesAreDeleted(t *testing.T) {
	gone := [][]byte{[]byte("{b}gone")}
	for _, tt := range []struct {
		name   string
		before func(*move)
		want   string
	}{
		{"those of keys that are here", func(*move) {}, "{b}gone {b}moved"},
		{"and of keys that were sent without an answer", func(m *move) { m.migrate(Outcome{Unanswered: gone}) }, "{b}moved"},
		{"unless they have moved since", func(m *move) {
			m.migrate(Outcome{Unanswered: gone})
			m.migrate(Outcome{Accepted: gone})
		}, "{b}gone {b}moved"},
		{"or a client was sent to the copy", func(m *move) {
			m.migrate(Outcome{Unanswered: gone})
			m.Serves(viewOf(false), slot, m.db, gone[0], false, true)
		}, "{b}gone {b}moved"},
		{"or this node was demoted in between", func(m *move) {
			m.migrate(Outcome{Unanswered: gone})
			m.Shown(viewAs(model.FlagReplica))
		}, "{b}gone {b}moved"},
		{"those of keys that were deleted while the target was down", func(m *move) {
			m.down = true
			m.Shown(viewOf(true))
			m.Serves(viewOf(true), slot, m.db, gone[0], true, true)
			m.after(time.Hour)
			m.change(func() { m.down = false })
		}, "{b}moved"},
		{"those that arrive late", func(m *move) {
			m.Shown(viewOf(true))
			m.after(quietTime / 2)
			m.change(func() { m.keys = append(m.keys, "{b}here") })
		}, "{b}gone {b}moved"},
		{"none of a move that this node has inherited", func(m *move) { m.inherited = true }, "{b}here {b}gone {b}moved"},
		{"even after a write that changes nothing", func(m *move) {
			m.inherited = true
			m.Serves(m.calledOff(), slot, m.db, []byte("{b}here"), true, true)
		}, "{b}here {b}gone {b}moved"},
		{"until the key is changed here", func(m *move) {
			m.inherited = true
			m.Shown(m.calledOff())
			m.after(time.Hour)
			m.Changed(m.calledOff(), slot, m.db, []byte("{b}here"))
		}, "{b}gone {b}moved"},
		{"none if the target owns the slot", func(m *move) { m.owns = true }, "{b}here {b}gone {b}moved"},
		{"none while this node loads", func(m *move) { m.o.Engine.Gates.Set(gate.Recovery, true) }, "{b}here {b}gone {b}moved"},
		{"none while a replica may lack the keys", func(m *move) { m.lagging = true }, "{b}here {b}gone {b}moved"},
		{"none while MIGRATE runs", func(m *move) { m.BeginMigrate(slot) }, "{b}here {b}gone {b}moved"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMove(t)
				tt.before(m)
				m.Shown(m.calledOff())
				got := m.after(time.Minute)
				m.change(func() {
					if got != tt.want || m.swept == strings.Contains(got, "here") {
						t.Errorf("the target has %q, want %q; swept: %v", got, tt.want, m.swept)
					}
				})
			})
		})
	}
}

func TestMigrateWaitsWhileCopiesAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMove(t)
		m.holdDel = make(chan struct{})
		m.Shown(viewOf(true))
		m.after(time.Second)
		m.Shown(viewOf(false)) // the move is resumed

		busy := m.BeginMigrate(slot)
		served := m.Serves(viewOf(false), slot, m.db, []byte("{b}here"), false, true) // it has expired
		close(m.holdDel)
		if busy == nil || !served {
			t.Fatalf("while a DEL is on its way, MIGRATE waits: %v; clients stay here: %v", busy != nil, served)
		}
		<-busy
		if m.BeginMigrate(slot) != nil {
			t.Error("MIGRATE still waits")
		}
	})
}

// The login of an unanswered MIGRATE is for a target that refuses masteruser.
func TestLoginOfMigrateIsUsedOnlyIfTheFirstFails(t *testing.T) {
	for _, tt := range []struct {
		name   string
		before func(*move)
		used   bool
	}{
		{"masteruser succeeds", func(*move) {}, false},
		{"masteruser fails", func(m *move) { m.down = true }, true},
		{"a MIGRATE runs", func(m *move) { m.BeginMigrate(slot) }, false},
		{"a replica lags", func(m *move) { m.lagging = true }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, used := newMove(t), false
				m.migrate(Outcome{Unanswered: [][]byte{[]byte("{b}here")}, Login: func(context.Context) (*client.Conn, error) {
					m.change(func() { used = true })
					return nil, errors.New("the password has changed")
				}})
				tt.before(m)

				m.Shown(m.calledOff())
				m.after(time.Minute)
				m.change(func() {
					if used != tt.used {
						t.Errorf("the login of MIGRATE was used: %v, want %v", used, tt.used)
					}
				})
			})
		})
	}
}

// A view may end a sweep, and drop the slot's state, just after a pass has got its turn.
func TestPassAfterTheEndOfItsSweepDoesNothing(t *testing.T) {
	m := newMove(t)
	if _, deleted, err := m.pass(t.Context(), slot, newPass()); deleted != 0 || !errors.Is(err, errNotLeading) {
		t.Errorf("%d keys were deleted; the error is %v, want %v", deleted, err, errNotLeading)
	}
}
