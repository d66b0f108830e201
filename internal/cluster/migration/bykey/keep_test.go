package bykey

import (
	"cmp"
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// scriptedTarget is a target with one replica, and what the source knows of it.
type scriptedTarget struct {
	replies              map[string]string // by command; the default is +OK
	replaced, slotClosed bool
	closesAtDel          bool // the slot stops migrating when the copies are withdrawn
	deleted              atomic.Bool
}

const hangUp = "hang up"

func (s *scriptedTarget) Of(_, _ string) int         { return 1 }
func (s *scriptedTarget) Replaced(_, _ string) bool  { return s.replaced }
func (s *scriptedTarget) Await(int64, time.Duration) {}
func (s *scriptedTarget) Migrating(uint16) bool {
	return !s.slotClosed && !(s.closesAtDel && s.deleted.Load())
}

func (s *scriptedTarget) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	replies := make(chan string, 8) // more than MIGRATE sends at once
	go func() {
		defer far.Close()
		for reply := range replies {
			if reply == hangUp {
				return
			}
			time.Sleep(10 * time.Millisecond)
			io.WriteString(far, reply+"\r\n")
		}
	}()
	go func() {
		defer close(replies)
		for in := resp.NewReader(far); ; {
			v, err := in.Next()
			if err != nil {
				return
			}
			name := v.Elems[0].Text()
			if name == "DEL" {
				if s.deleted.Store(true); s.closesAtDel {
					s.replies["WAIT"] = ":1"
				}
			}
			replies <- cmp.Or(s.replies[name], "+OK")
		}
	}()
	return near, nil
}

func TestKeyStaysUnlessTheTargetsShardHasIt(t *testing.T) {
	type replies = map[string]string
	for name, tt := range map[string]struct {
		target *scriptedTarget
		want   string
	}{
		"the replica confirms":          {&scriptedTarget{replies: replies{"WAIT": ":1"}}, "OK"},
		"the replica stalls":            {&scriptedTarget{replies: replies{"WAIT": ":0"}}, "NOREPLICAS"},
		"and the copy cannot be erased": {&scriptedTarget{replies: replies{"WAIT": ":0", "DEL": "-NOPERM"}}, "NOREPLICAS"},
		"and clients can reach it":      {&scriptedTarget{replies: replies{"WAIT": ":0"}, slotClosed: true}, "NOREPLICAS"},
		"the slot closes meanwhile":     {&scriptedTarget{replies: replies{"WAIT": ":0"}, closesAtDel: true}, "TRYAGAIN"},
		"the target was replaced":       {&scriptedTarget{replies: replies{"WAIT": ":1"}, replaced: true}, "has replaced it"},
		"the target dies during WAIT":   {&scriptedTarget{replies: replies{"WAIT": hangUp}}, "IOERR"},
		"the target dies during ROLE":   {&scriptedTarget{replies: replies{"WAIT": ":0", "ROLE": hangUp}}, "IOERR"},
		"the target dies during ASKING": {&scriptedTarget{replies: replies{"WAIT": ":0", "ASKING": hangUp}}, "IOERR"},
		"it lists a replica that lags":  {&scriptedTarget{replies: replies{"WAIT": ":0", "ROLE": "*3\r\n+master\r\n:1\r\n*1\r\n*0"}}, "NOREPLICAS"},
		"it lists no replica":           {&scriptedTarget{replies: replies{"WAIT": ":0", "ROLE": "*3\r\n+master\r\n:1\r\n*0"}}, "OK"},
		"the database is refused":       {&scriptedTarget{replies: replies{"WAIT": ":1", "SELECT": "-ERR no"}}, "ERR no"},
		"the target is no Redis":        {&scriptedTarget{replies: replies{"WAIT": ":1", "RESTORE-ASKING": "HTTP/1.1 400"}}, "IOERR"},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, m := labtest.New(t, labtest.NewDisk(), 16<<20), New(Options{Dial: tt.target.dial, Cluster: true, Replicas: tt.target})
			n.Serve(m.Specs())
			defer n.Close()
			defer m.Close()
			c := n.Client()
			c.Do("SET k v")
			reply := c.Do("MIGRATE target 1 k 0 3000")
			if stays := c.Reply("EXISTS k").Int == 1; !strings.Contains(reply, tt.want) || stays == (tt.want == "OK") {
				t.Errorf("%s: the reply is %q, and the key stays: %v", name, reply, stays)
			}
			if tt.target.slotClosed && tt.target.deleted.Load() {
				t.Errorf("%s: the target's key was deleted", name)
			}
		})
	}
}

// demotingWait is a target beside which the source is demoted while it waits for its own replicas.
type demotingWait struct {
	*scriptedTarget
	e *engine.Engine
}

func (d demotingWait) Await(int64, time.Duration) { d.e.SetView(&route.View{Replica: true}) }

func TestSourceThatIsDemotedWhileItWaitsSendsNothing(t *testing.T) {
	n := labtest.New(t, labtest.NewDisk(), 16<<20)
	defer n.Close()
	dial := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	m := New(Options{Dial: dial, Cluster: true, Replicas: demotingWait{new(scriptedTarget), n.E}})
	defer m.Close()
	n.Serve(m.Specs())
	m.unconfirmed.Store(1)
	n.Client().Do("SET k v")
	if got := n.Client().Do("MIGRATE target 1 k 0 3000"); !strings.HasPrefix(got, "-UNBLOCKED") {
		t.Errorf("got %q", got)
	}
}

// A target that has answered may have applied the request, and its clients may have changed the keys since.
func TestRequestIsRepeatedOnlyBeforeTheFirstReply(t *testing.T) {
	for hangsUpAt, want := range map[string]int{"SELECT": 2, "RESTORE-ASKING": 1} {
		synctest.Test(t, func(t *testing.T) {
			target, dials := &scriptedTarget{replies: map[string]string{hangsUpAt: hangUp}}, 0
			dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
				dials++
				return target.dial(ctx, network, addr)
			}
			n, m := labtest.New(t, labtest.NewDisk(), 16<<20), New(Options{Dial: dial, Cluster: true})
			n.Serve(m.Specs())
			defer n.Close()
			defer m.Close()
			c := n.Client()
			c.Do("SET k v")
			if reply := c.Do("MIGRATE target 1 k 0 3000 REPLACE"); !strings.Contains(reply, "IOERR") || dials != want {
				t.Errorf("the target hangs up at %s: got %q after %d attempts, want IOERR after %d", hangsUpAt, reply, dials, want)
			}
		})
	}
}
