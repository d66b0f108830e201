package repl

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/durable/insync"
	"github.com/skeindb/skein/internal/durable/repl/feed"
)

// followWith attaches a follower that sends REPLCONF with the given options, and then only the acknowledgements of the test.
func followWith(n *node, options string) (ack func(words ...any)) {
	c, before := n.client(), n.repl.Feed.Count()
	c.want("REPLCONF capa eof "+options, "+OK")
	c.want(fmt.Sprint("PSYNC ", n.info("master_replid"), " ", n.repl.Offset()+1), "+CONTINUE")
	eventually(n.t, "the follower is attached", func() bool { return n.repl.Feed.Count() > before }, n.infoText)
	return func(words ...any) { io.WriteString(c.c, "REPLCONF ACK "+fmt.Sprintln(words...)) }
}

// Method: a fit replica lacks the last write, which one other follower has acknowledged.
func TestOnlyAFitFollowerEndsTheWaitForASuccessor(t *testing.T) {
	t.Parallel()
	heirID, otherID := strings.Repeat("1", 40), strings.Repeat("2", 40)
	const redis = "listening-port 7002"
	skein := redis + " version 9.1.2 set-cluster-node-id " + otherID
	member := func(change func(*feed.Member)) *feed.Member {
		m := &feed.Member{ID: otherID, IP: "127.0.0.1", Ports: [2]int{7002}, Answers: true}
		change(m)
		return m
	}
	asIs := func(*feed.Member) {}

	for name, tt := range map[string]struct {
		options    string
		member     *feed.Member
		safe       bool
		fit, holds bool // holds: its copy is that of a server
		ordered    string
	}{
		"Skein or Valkey 9":         {options: skein, member: member(asIs), fit: true, holds: true, ordered: otherID},
		"not known on the bus":      {options: skein, holds: true, ordered: otherID},
		"without failover":          {options: skein, member: member(func(m *feed.Member) { m.Unfit = true }), holds: true, ordered: otherID},
		"outside the in-sync set":   {options: skein, member: member(asIs), safe: true, holds: true},
		"Redis":                     {options: redis, member: member(asIs), fit: true, holds: true},
		"Redis with TLS":            {options: redis, member: member(func(m *feed.Member) { m.Ports, m.Answers = [2]int{0, 7002}, false }), fit: true, holds: true},
		"Redis at another address":  {options: redis, member: member(func(m *feed.Member) { m.IP = "192.0.2.1" }), fit: true, holds: true},
		"Redis without failover":    {options: redis, member: member(func(m *feed.Member) { m.Unfit = true }), holds: true},
		"a server that is no node":  {options: redis},
		"the same, beside a member": {options: redis, member: member(func(m *feed.Member) { m.IP, m.Skein = "192.0.2.1", true })},
		"a tool":                    {member: member(asIs)},
		"a backup":                  {options: redis + " capa skein-observer", member: member(asIs)},
	} {
		t.Run(name, func(t *testing.T) {
			members := []feed.Member{{ID: heirID, Skein: true, Answers: true}}
			if tt.member != nil {
				members = append(members, *tt.member)
			}
			n := newNodeWith(t, func(o *Options) { o.Feed.Members = func() []feed.Member { return members } }, nil)

			keepQuiet(n)
			heir := followWith(n, "listening-port 7001 version 9.1.2 set-cluster-node-id "+heirID)
			other := followWith(n, tt.options)
			n.client().want("SET a 1", "+OK")
			n.e.Pause(gate.Failover, n.e.Now()+failoverPauseMs, false) // so that the offset stays
			end := n.repl.Offset()
			acknowledged := func(count int) {
				eventually(t, "the acknowledgement", func() bool {
					return strings.Count(n.infoText(), fmt.Sprintf(",offset=%d,", end)) == count
				}, n.infoText)
			}
			other(end)
			acknowledged(1)
			if tt.safe {
				n.repl.held.SetState(&insync.State{On: true, Leads: true, Must: []insync.Member{{ID: [40]byte([]byte(heirID))}}})
			}

			if can, lacks := n.repl.Feed.CanHandOver(), n.repl.Feed.SuccessorLacksWrites(); can != tt.fit || lacks == tt.fit {
				t.Errorf("CanHandOver() = %v, SuccessorLacksWrites() = %v", can, lacks)
			}
			if _, lacks := n.repl.Feed.Unreplicated(); lacks == tt.holds {
				t.Errorf("Unreplicated() = %v", lacks)
			}
			ordered, preferred, lastResorts := n.repl.Feed.Successors()
			if ordered != tt.ordered || !slices.Contains(preferred, heirID) || (tt.safe && len(preferred)+len(lastResorts) > 1) {
				t.Errorf("Successors() = %q, %q, %q", ordered, preferred, lastResorts)
			}

			heir(end)
			acknowledged(2)
			if !n.repl.Feed.CanHandOver() || n.repl.Feed.SuccessorLacksWrites() {
				t.Error("the fit replica has everything, and the wait goes on")
			}
			if ordered, _, _ := n.repl.Feed.Successors(); !tt.fit && ordered == otherID {
				t.Error("the order goes to the last resort")
			}
		})
	}
}

// A replica answers a GETACK before it counts it. If the hand-over asked for more, it would pass that replica over.
func TestAHandOverAsksForNoMoreThanItHasWaitedFor(t *testing.T) {
	t.Parallel()
	n := newNode(t, nil)
	keepQuiet(n)
	ack := followWith(n, "listening-port 7001")
	n.client().want("SET a 1", "+OK")
	written := n.repl.Offset()
	n.repl.Feed.AskAcks()
	ack(written)
	eventually(t, "the end of the wait", n.repl.Feed.CanHandOver, n.infoText)

	if id, offset := n.repl.Feed.Needed(); id != n.info("master_replid") || offset != written || n.repl.Offset() == written {
		t.Errorf("Needed() = %s, %d; the write ends at %d, and the stream at %d", id, offset, written, n.repl.Offset())
	}
}

// Method: the replica has everything, and a second one that is always fit lacks a write.
func TestPrimaryLearnsWhichReplicaHasPriorityZero(t *testing.T) {
	t.Parallel()
	p, r := newNode(t, nil), newNode(t, nil)
	keepQuiet(p)
	r.change(func(s *Settings) { s.Timeout = time.Hour })
	attach(t, p, r)
	followWith(p, "listening-port 7001")
	p.client().want("SET a 1", "+OK")

	for _, priority := range []int{10, 0, 10} {
		r.change(func(s *Settings) { s.Priority = priority })
		eventually(t, fmt.Sprint("the rank for priority ", priority), func() bool { return p.repl.Feed.CanHandOver() == (priority != 0) }, p.infoText)
	}
}
