package bykey

import (
	"context"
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
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

const slotOfK = 7629

var onBoth = keySet{names: map[string]bool{"{k}both": true}}

// move is a slot that migrates to a scripted Redis node. That node has {k}moved, and a copy of the owner's {k}both.
type move struct {
	*Settler
	view *model.View
	node *labtest.Node

	mu           sync.Mutex
	hasCopy      bool
	ownerIsKnown bool   // to the target
	rivalEpoch   int    // if not 0, the target has the owner's replica as a primary without slots; the owner's epoch is 2
	replicated   bool   // the owner's replicas confirm
	confirmed    int    // by the target's one replica
	refused      string // the target refuses the commands that begin so
	heard        []string
}

func (*move) DataUsable() <-chan struct{} {
	usable := make(chan struct{})
	close(usable)
	return usable
}
func (*move) LiveReplicas(string, uint16) int { return 1 }
func (*move) Settled(uint16)                  {}
func (*move) Ticket() int64                   { return 1 }
func (*move) LastTicket() int64               { return 1 }

func newMove(t *testing.T) *move {
	n := labtest.New(t, labtest.NewDisk(), 16<<20)
	t.Cleanup(n.Close)
	n.Serve()
	n.Client().Do("MSET {k}both v {k}here v")

	m := &move{node: n, hasCopy: true, ownerIsKnown: true, replicated: true, confirmed: 1}
	m.Settler = NewSettler(SettlerOptions{Engine: n.E, Clock: new(clock.Clock), Log: n.Log, Enabled: func() bool { return true },
		OpenAsMasterUser: m.open,
		Replicated: func(context.Context, time.Duration) bool {
			m.mu.Lock()
			defer m.mu.Unlock()
			return m.replicated
		}})
	t.Cleanup(m.Close)
	m.Start(m)

	m.view = &model.View{Mine: new(model.SlotSet), Owners: new([model.SlotCount]uint16)}
	m.view.Mine.Add(slotOfK)
	for _, letter := range []string{"a", "b"} {
		id, _ := model.ParseID(strings.Repeat(letter, model.IDLen))
		m.view.Nodes = append(m.view.Nodes, &model.NodeView{ID: id, ShardID: id, Flags: model.FlagPrimary})
	}
	replica, _ := model.ParseID(strings.Repeat("c", model.IDLen))
	m.view.Nodes = append(m.view.Nodes, &model.NodeView{ID: replica, ShardID: m.view.Nodes[0].ID, Flags: model.FlagReplica})
	m.BeforeView(m.view)
	opened := *m.view
	opened.Targets = map[uint16]uint16{slotOfK: 1}
	m.BeforeView(&opened)
	return m
}

func (m *move) open(context.Context, model.NodeID) (*client.Conn, error) {
	near, far := net.Pipe()
	replies := make(chan string, 8) // more than a pass sends at once
	go func() {
		for reply := range replies {
			far.Write([]byte(reply + "\r\n"))
		}
	}()
	go func() {
		defer close(replies)
		in := resp.NewReader(far)
		for request, err := in.Next(); err == nil; request, err = in.Next() {
			var args []string
			for _, arg := range request.Elems {
				args = append(args, arg.Text())
			}
			replies <- m.answer(args)
		}
	}()
	return client.New(near), nil
}

func (m *move) answer(args []string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	line := strings.Join(args, " ")
	m.heard = append(m.heard, line)
	switch {
	case m.refused != "" && strings.HasPrefix(line, m.refused):
		return "-ERR no"
	case line == "CLUSTER NODES":
		owner, target, slots := m.view.Nodes[0].ID, m.view.Nodes[1].ID, "1"
		if m.ownerIsKnown {
			slots = "0-16383"
		}
		table := fmt.Sprintf("%s :1@2 master - 0 0 2 connected %s\n%s :3@4 myself,master - 0 0 5 connected [%d-<-%s]\n", owner, slots, target, slotOfK, owner)
		if !m.ownerIsKnown {
			table += fmt.Sprintf("%s :5@6 master - 0 0 3 connected %d\n", strings.Repeat("d", model.IDLen), slotOfK)
		}
		if m.rivalEpoch != 0 {
			table += fmt.Sprintf("%s :7@8 master - 0 0 %d connected\n", m.view.Nodes[2].ID, m.rivalEpoch)
		}
		return fmt.Sprintf("$%d\r\n%s", len(table), table)
	case strings.HasPrefix(line, "CLUSTER GETKEYSINSLOT") && m.hasCopy:
		return "*2\r\n+{k}both\r\n+{k}moved"
	case strings.HasPrefix(line, "CLUSTER GETKEYSINSLOT"):
		return "*1\r\n+{k}moved"
	case line == "DEL {k}both":
		m.hasCopy = false
	case args[0] == "WAIT":
		return fmt.Sprint(":", m.confirmed)
	case args[0] == "ROLE":
		return "*3\r\n+master\r\n:9\r\n*1\r\n*3\r\n+host\r\n+1\r\n+5"
	}
	return ":1"
}

func (m *move) change(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// want checks the state after a long time.
func (m *move) want(t *testing.T, deleted, settled bool) {
	t.Helper()
	time.Sleep(time.Minute)
	synctest.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.hasCopy == deleted || m.Unsettled(slotOfK) == settled || slices.Contains(m.heard, "DEL {k}moved") {
		t.Errorf("the target has the copy: %v, unsettled: %v; it has got %q", m.hasCopy, m.Unsettled(slotOfK), m.heard[:min(len(m.heard), 20)])
	}
}

func TestWhenCopiesAreDeleted(t *testing.T) {
	for _, tt := range []struct {
		name     string
		obstacle func(m *move, on bool)
		deleted  bool // in spite of it
	}{
		{"the owner has been replaced", func(m *move, on bool) { m.change(func() { m.ownerIsKnown = !on }) }, false},
		{"its replica has been promoted", func(m *move, on bool) { // and then replaced in turn
			m.change(func() { m.rivalEpoch = map[bool]int{true: 4, false: 1}[on] })
		}, false},
		{"its replica lacks the keys", func(m *move, on bool) { m.change(func() { m.replicated = !on }) }, false},
		{"the replica of the target keeps the copies", func(m *move, on bool) {
			m.change(func() { m.confirmed = map[bool]int{false: 1}[on] })
		}, true},
		{"another MIGRATE is running", func(m *move, on bool) {
			if on {
				m.beginMigrate(slotOfK)
			} else {
				m.endMigrate(slotOfK, outcome{})
			}
		}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMove(t)
				tt.obstacle(m, true)
				m.beginMigrate(slotOfK)
				m.endMigrate(slotOfK, outcome{copies: unknownCopies, left: onBoth})
				m.want(t, tt.deleted, false)
				if m.beginMigrate(slotOfK) {
					t.Fatal("a MIGRATE begins, whose keys a pass would take for copies")
				}

				tt.obstacle(m, false)
				m.want(t, true, true)
			})
		})
	}
}

func TestCopyOfAKeyThatHasGoneSinceItsMigrate(t *testing.T) {
	for name, movedSince := range map[string]bool{"is deleted": false, "stays if another MIGRATE may have moved the key": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMove(t)
				m.node.Client().Do("DEL {k}both {k}here")
				if movedSince {
					m.beginMigrate(slotOfK)
				}
				m.beginMigrate(slotOfK)
				m.endMigrate(slotOfK, outcome{copies: unknownCopies, left: onBoth})
				if movedSince {
					m.endMigrate(slotOfK, outcome{moved: [][]byte{[]byte("{k}both")}})
				}
				m.want(t, !movedSince, true)
			})
		})
	}
}

// The tool that has asked for the copy may go on to delete the owner's key.
func TestKnownCopyOutlastsAnUnansweredMigrate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMove(t)
		m.beginMigrate(slotOfK)
		m.endMigrate(slotOfK, outcome{copied: [][]byte{[]byte("{k}both")}})
		m.beginMigrate(slotOfK)
		m.endMigrate(slotOfK, outcome{copies: unknownCopies})
		m.want(t, false, true)
		if !m.Refuses(slotOfK, route.KeyWrite{Name: []byte("{k}both"), Exists: true}) {
			t.Error("the key takes writes beside its copy")
		}
	})
}

func TestOnlyACopyAtTheOtherNodeOfAMoveStopsWrites(t *testing.T) {
	for _, tt := range []struct {
		key, receiver string
		refuses       bool
	}{{"{k}both", "b", true}, {"{k}both", "e", false}, {"{stays}", "b", false}} {
		synctest.Test(t, func(t *testing.T) {
			m := newMove(t)
			migrator := New(Options{Cluster: true, Settler: m.Settler, Dial: dialTarget(func(request string) string {
				return map[string]string{"CLUSTER MYID": "+" + strings.Repeat(tt.receiver, model.IDLen)}[request]
			})})
			t.Cleanup(migrator.Close)
			m.node.Serve(migrator.Specs())
			c, key := m.node.Client(), []byte(tt.key)
			c.Do("SET " + tt.key + " v")

			reply := c.Reply("MIGRATE 127.0.0.1 9 " + tt.key + " 0 1000 COPY").Text()
			if refuses := m.Refuses(hashslot.Slot(key), route.KeyWrite{Name: key, Exists: true}); reply != "OK" || refuses != tt.refuses {
				t.Errorf("%+v: MIGRATE replies %q, and writes are refused: %v", tt, reply, refuses)
			}
		})
	}
}

func TestStaleCopyIsDeletedOnceItsKeyIsGone(t *testing.T) {
	for name, o := range map[string]outcome{"BUSYKEY": {refused: [][]byte{[]byte("{k}both")}}, "unknown origin": {copies: unknownCopies}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMove(t)
				m.beginMigrate(slotOfK)
				m.endMigrate(slotOfK, o)
				m.want(t, false, true)
				m.node.Client().Do("FLUSHALL")
				m.want(t, true, true)
			})
		})
	}
}

func TestOriginsAreNotedOnlyForAnOwnerThatRunsSkein(t *testing.T) {
	for skein, want := range map[bool]command.KeyOrigin{true: command.Copied, false: command.UnknownOrigin} {
		synctest.Test(t, func(t *testing.T) {
			m := newMove(t)
			importing := *m.view
			importing.Mine, importing.Owners, importing.Sources = new(model.SlotSet), new([model.SlotCount]uint16), map[uint16]uint16{slotOfK: 1}
			importing.Owners[slotOfK], importing.Nodes[1].Skein = 1, skein
			m.BeforeView(&importing)

			copies, key := &m.node.E.Env.Copies, command.Key{Slot: slotOfK}
			copies.Note(0, key, command.Copied)
			if got := copies.Origin(0, key); got != want {
				t.Errorf("Skein: %v; the origin is %c, want %c", skein, got, want)
			}
		})
	}
}

// Redis has no tickets, and may read the keys of the MIGRATE after the requests of a pass.
func TestPassWaitsForTheEndOfAMigrateWithoutTicket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMove(t)
		m.hasCopy = false
		near, far := net.Pipe()
		go func() {
			time.Sleep(lingerLimit / 2)
			m.change(func() { m.hasCopy = true })
			far.Close()
		}()
		m.beginMigrate(slotOfK)
		m.endMigrate(slotOfK, outcome{copies: unknownCopies, left: onBoth, lingering: &conn{Conn: client.New(halfClosing{near})}})
		m.want(t, true, true)
	})
}

type halfClosing struct{ net.Conn }

func (halfClosing) CloseWrite() error { return nil }

// Redis does not say how the copy has come there.
func TestDifferingCopyOfUnknownOriginOutlastsALossOfWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMove(t)
		calledOff := *m.view
		calledOff.DividedNodes = map[uint16]uint16{slotOfK: 1}
		model.AddSlot(&calledOff.OutdatedSlots, slotOfK)
		m.BeforeView(&calledOff)
		m.want(t, false, true)
		if got := m.node.Client().Reply("GET {k}both").Text(); got != "v" || len(m.ConflictingSlots()) != 1 {
			t.Errorf("the key is %q, and the conflicting slots are %v", got, m.ConflictingSlots())
		}
	})
}
