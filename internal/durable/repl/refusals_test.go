package repl

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/replclient"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/durable/insync"
	"github.com/skeindb/skein/internal/durable/repl/feed"
)

// The refusals of PSYNC.
const (
	errNoPrimaryLink = "NOMASTERLINK Can't SYNC while not connected with my master"
	errFailingOver   = "NOMASTERLINK Can't SYNC while failing over"
	errRecovering    = "LOADING This primary is checking whether a replica has newer data"
	noSnapshot       = "-ERR BGSAVE failed, replication can't continue"
)

// A full sync replaces a replica's data, so a node whose own is in doubt gives none.
func TestNodeWithDoubtfulDataServesNoReplica(t *testing.T) {
	t.Parallel()
	barring := func(id string) func(*node) {
		return func(n *node) {
			n.repl.SetSafe(insync.State{On: true, Loose: true, Barred: [][40]byte{[40]byte([]byte(id))}})
		}
	}
	for name, tt := range map[string]struct {
		doubt func(*node)
		want  string
	}{
		"another replica may be ahead": {barring(idB), "+FULLRESYNC"},
		"this replica may be ahead":    {barring(idA), errNoPrimaryLink},
		"the node is behind":           {func(n *node) { n.repl.SetSafe(insync.State{On: true, Loose: true, Behind: true}) }, errNoPrimaryLink},
		"it has restarted":             {func(n *node) { n.repl.log.BeginRecovery() }, errRecovering},
		"it has loaded a part":         {func(n *node) { n.st.SetIncomplete(true) }, noSnapshot},
	} {
		t.Run(name, func(t *testing.T) {
			for _, filter := range []string{"", "rdb-filter-only functions"} {
				n := newNode(t, nil)
				c := n.client()
				c.want("REPLCONF capa eof set-cluster-node-id "+idA+" "+filter, "+OK")
				tt.doubt(n)
				if got := c.do("PSYNC ? -1"); !strings.Contains(got, tt.want) {
					t.Errorf("with the filter %q: got %s, want %s", filter, got, tt.want)
				} else if got[0] == '-' && !n.st.Incomplete() {
					c.want("PING", "+PONG") // no snapshot follows
				}
			}
		})
	}
}

func TestReplicaTakesOverOnlyFromItsOwnHistory(t *testing.T) {
	t.Parallel()
	n := newNode(t, nil)
	n.repl.Follow("127.0.0.1", newFakePrimary(t).port, false)
	n.client().want("PSYNC "+idA+" 1 FAILOVER", "-ERR PSYNC FAILOVER replid must match my replid.")
	if _, err := n.repl.Feed.OpenTail(func() error { return nil }); err != feed.ErrNotPrimary {
		t.Errorf("OpenTail: got %v, want %v", err, feed.ErrNotPrimary)
	}
}

// silentReplica connects a replica with the node ID idA, which acknowledges only what the test tells it to.
func silentReplica(n *node, port int) (ack func(words string)) {
	keepQuiet(n)
	c := n.client()
	c.want(fmt.Sprint("REPLCONF version 9.1.2 set-cluster-node-id ", idA, " listening-port ", port), "+OK")
	c.want(fmt.Sprint("PSYNC ", n.info("master_replid"), " ", n.repl.Offset()+1), "+CONTINUE")
	n.awaitInfo("state=online")
	return func(words string) { io.WriteString(c.c, "REPLCONF ACK "+words+"\r\n") }
}

// keepQuiet lets followers join n at its present offset, which only writes advance.
func keepQuiet(n *node) {
	n.change(func(s *Settings) { s.Timeout, s.PingPeriod = time.Hour, time.Hour })
	n.repl.log.StartBacklog(1 << 20)
	n.repl.log.UpdateEngine()
}

func TestRejectedFailoverLeavesThePrimaryInPlace(t *testing.T) {
	t.Parallel()
	n, target := newNode(t, nil), newFakePrimary(t)
	ack, c := silentReplica(n, target.port), n.client()
	c.want("SET a 1", "+OK")
	c.want("FAILOVER", "+OK")
	n.client().want("PSYNC ? -1", "-"+errFailingOver)
	ack(fmt.Sprint(n.repl.Offset()))
	w := target.accept()
	w.shake(n.port)
	w.command()
	w.send("-ERR no\r\n")
	c.want("INCR a", ":2")
}

func TestWriteIsConfirmedOnlyByTheDisksOfMembers(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(s *Settings) { s.AwaitDisks, s.SafeTimeout = true, time.Hour })
	ack := silentReplica(n, 0)
	n.client().want("SET a 1", "+OK")
	n.e.Pause(gate.Failover, n.e.Now()+failoverPauseMs, false) // so that the offset stays
	end := n.repl.Offset()
	n.repl.SetSafe(insync.State{On: true, Leads: true, Must: []insync.Member{{ID: [40]byte([]byte(idA)), Life: 1}}})
	confirms := func(words string, want int64) {
		ack(fmt.Sprint(end, " skein-life 1 ", words))
		confirmed := n.repl.held.Confirmed
		eventually(t, words, func() bool { return confirmed() >= want }, n.infoText)
		if confirmed() != want {
			t.Fatalf("%s confirms %d, want %d", words, confirmed(), want)
		}
	}
	awaits := func(when string, change func(*Settings), want bool) {
		n.change(change)
		if n.repl.Feed.AwaitMembers(t.Context(), 0) != want {
			t.Errorf("%s: AwaitMembers does not return %v", when, want)
		}
	}
	confirms("fack 5", 5)
	confirms("fack 5 skein-safe 7", 7)
	awaits("the member lags", func(s *Settings) { s.AwaitDisks = false }, false)
	confirms(fmt.Sprint("skein-safe ", end), end)
	awaits("it has everything", func(*Settings) {}, true)
	awaits("the primary's disk lags", func(s *Settings) { s.AwaitDisks = true }, false)
	awaits("too few members", func(s *Settings) { s.AwaitDisks, s.SafeReplicas = false, 2 }, false)
	if write, read := n.repl.AwaitConfirmed(engine.Waiter{}, true), n.repl.AwaitConfirmed(engine.Waiter{}, false); write || !read {
		t.Errorf("with too few members, a write is answered: %v, and a read: %v", write, read)
	}

	member, _, _ := n.repl.Feed.Successors()
	n.repl.SetSafe(insync.State{On: true, Leads: true})
	if outsider, _, _ := n.repl.Feed.Successors(); member != idA || outsider != "" {
		t.Errorf("the successor is %q while the replica is a member, and then %q", member, outsider)
	}
}

func TestCutOffReplicaDoesNotVouchForUnconfirmedWrites(t *testing.T) {
	t.Parallel()
	p, r := newNode(t, nil), newNode(t, nil)
	r.repl.Follow("127.0.0.1", p.port, false)
	waitForSync(t, p, r)
	p.client().want("SET a 1", "+OK")
	waitForSync(t, p, r)
	r.repl.SetSafe(insync.State{On: true})
	r.links.cut(true)
	if r.repl.AwaitConfirmed(engine.Waiter{}, false) || !r.e.Gates.Closed(gate.Unconfirmed) {
		t.Error("the replica answers reads")
	}
}

// With two connections, the stream must continue exactly the snapshot that the other one brings.
func TestStreamOfAnotherHistoryDoesNotFollowASnapshot(t *testing.T) {
	t.Parallel()
	answer := func(w *wire, command, reply string) {
		for got := w.command(); !strings.HasPrefix(got, command); got = w.command() {
			w.send("+PONG\r\n")
		}
		w.send(reply + "\r\n")
	}
	for _, reply := range []string{"+CONTINUE " + idB, "+FULLRESYNC " + idA + " 500"} {
		n, f := newNode(t, func(s *Settings) { s.DualChannel, s.Timeout = true, time.Hour }), newFakePrimary(t)
		n.repl.Follow("127.0.0.1", f.port, true)
		main := f.accept()
		answer(main, "PSYNC", "+DUALCHANNELSYNC")
		answer(f.accept(), "SYNC", replclient.EndOff+"100 "+idA+" 0 7")
		answer(main, "PSYNC", reply)
		f.accept() // the replica begins again
	}
}

// A primary that hands over forgets its in-sync set before commands see the view that redirects them.
func TestResigningPrimaryDoesNotLackReplicas(t *testing.T) {
	t.Parallel()
	n := newNode(t, func(s *Settings) { s.SafeReplicas = 1 })
	for _, step := range []struct {
		state   insync.State
		refuses bool
	}{
		{insync.State{On: true, Leads: true, Must: []insync.Member{{ID: [40]byte([]byte(idA)), Life: 1}}}, false},
		{insync.State{On: true}, false},
		{insync.State{On: true, Leads: true}, true},
	} {
		n.repl.SetSafe(step.state)
		if n.e.Gates.Closed(gate.MinReplicas) != step.refuses {
			t.Errorf("in the state %+v, want NOREPLICAS: %v", step.state, step.refuses)
		}
	}
}

// A tick that has read the settings just before CONFIG SET must not put the gates back after it.
func TestTickUndoesNoChangeOfTheSettings(t *testing.T) {
	t.Parallel()
	n := newNode(t, nil)
	var ticks sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer ticks.Wait()
	defer stop()
	for range 4 {
		ticks.Go(func() {
			for ctx.Err() == nil {
				n.repl.Refresh()
				runtime.Gosched()
			}
		})
	}

	for i := range 5000 {
		on := i%2 == 1
		n.change(func(s *Settings) { s.MinReplicas, s.ReadOnly = i%2, on })
		runtime.Gosched()
		few, readOnly := n.e.Gates.Closed(gate.MinReplicas), n.e.Gates.Closed(gate.ReadOnly)
		if few != on || readOnly != on {
			t.Fatalf("change %d: too few replicas %v, read-only %v, want both %v", i, few, readOnly, on)
		}
	}
}
