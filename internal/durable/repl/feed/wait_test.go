package feed

import (
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/role"
)

// Each replica's acknowledgement may wake the same wait, and the last of them can come late.
func TestLateWakeLeavesTheNextWaitAlone(t *testing.T) {
	t.Parallel()
	p := newNode(t)
	blocked := func() bool { return p.e.Stats.Blocked() == 1 }
	c := p.connect("WAIT 1 0\r\nWAIT 1 0\r\n", nil)
	p.eventually("the first WAIT blocks", blocked)
	first := p.waits()[0]
	first.parking.Wake()
	p.eventually("the second WAIT blocks", blocked)
	first.parking.Wake()
	if !blocked() {
		t.Error("the second WAIT has ended without a replica")
	}
	c.Close()
	p.eventually("a client that has left is forgotten", func() bool { return len(p.waits()) == 0 })
}

// The role or appendonly can change after a command has checked them, and before it waits.
func TestWaitThatBeginsTooLate(t *testing.T) {
	t.Parallel()
	p, a := newNode(t), newNode(t)
	a.role.Follow(role.Address{Host: "127.0.0.1", Port: 1})
	for _, tt := range []struct {
		on    *node
		local int
		want  string
	}{{a, 0, command.ErrUnblockedRole}, {p, 1, errWaitAOFLocal}} {
		tt.on.e.Table.ByName("wait").Run = func(c *command.Ctx) {
			tt.on.replicas.park(c, &wait{s: engine.SessionOf(c).Waiter(), want: 2, local: tt.local}, 0, func() { c.Int(0) })
		}
		if got, err := resp.NewReader(tt.on.connect("WAIT 2 0\r\n", nil)).Next(); err != nil || got.String() != "-"+tt.want {
			t.Errorf("got %s, %v; want %s", got, err, tt.want)
		}
	}
}

// heldConn sends no reply until release is closed.
type heldConn struct {
	clients.Conn
	release chan struct{}
}

func (c heldConn) Reply(b []byte) (bool, error) {
	<-c.release
	return c.Conn.Reply(b)
}

// WAIT returns the number of replicas that woke it, even if its reply is sent later.
func TestWaitCountsAReplicaThatLeavesBeforeTheReply(t *testing.T) {
	t.Parallel()
	p := newNode(t)
	held := make(chan struct{})
	release := sync.OnceFunc(func() { close(held) })
	defer release()
	conn := p.connect("SET k v\r\nWAIT 1 0\r\n", func(c clients.Conn) clients.Conn { return heldConn{c, held} })
	p.eventually("WAIT begins", func() bool { return len(p.waits()) == 1 })

	replica := p.attach()
	p.replicas.checkWaits()
	replica.Close()
	p.eventually("the replica leaves", func() bool { return p.replicas.Online() == 0 })
	release()
	wantOneReplica(t, conn)
}

// wantOneReplica reads the replies to SET and WAIT.
func wantOneReplica(t *testing.T, conn net.Conn) {
	t.Helper()
	conn.SetDeadline(time.Now().Add(patience))
	replies := resp.NewReader(conn)
	for _, want := range []string{"+OK", ":1"} {
		if got, err := replies.Next(); err != nil || got.String() != want {
			t.Fatalf("got %v, %v; want %s", got, err, want)
		}
	}
}

func (n *node) waits() []*wait {
	n.replicas.mu.Lock()
	defer n.replicas.mu.Unlock()
	return slices.Concat(slices.Collect(maps.Values(n.replicas.waits))...)
}

func TestAcknowledgementVisitsOnlyTheWaitsThatItEnds(t *testing.T) {
	start, q := newNode(t).replicas.log.End(), waitQueues{}
	for _, offset := range rand.New(rand.NewPCG(1, 2)).Perm(1000) {
		q.add(&wait{target: start.At(int64(offset)), want: 1})
		q.add(&wait{target: start.At(int64(offset)), want: 2})
	}

	for acknowledged := int64(9); acknowledged < 1000; acknowledged += 10 {
		visits := 0
		met := q.met(func(w *wait) bool {
			visits++
			return w.want == 1 && start.At(acknowledged).Covers(w.target)
		})
		if len(met) != 10 || visits > 12 {
			t.Fatalf("offset %d ends %d waits, and visits %d", acknowledged, len(met), visits)
		}
		for _, w := range slices.Backward(met) {
			q.remove(w)
			q.remove(w)
		}
	}
	if len(q) != 1 {
		t.Errorf("%d queues are left, want that for two replicas", len(q))
	}
}
