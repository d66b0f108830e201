package clients

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// conn keeps what is pushed to it.
type conn struct {
	Conn
	pushed string
	closed bool
}

func (c *conn) Push(b []byte) { c.pushed += string(b) }
func (c *conn) Close()        { c.closed = true }

func newRoster() *Roster {
	r := new(Roster)
	r.Init()
	return r
}

func connect(r *Roster) (*Client, *conn) {
	cl, c := new(Client), new(conn)
	cl.Init(r, c, 1)
	cl.Listed()
	return cl, c
}

func TestHeldPushesKeepTheirOrder(t *testing.T) {
	cl, c := connect(newRoster())
	cl.Push([]byte("a"))
	cl.HoldPushes()
	cl.Push([]byte("b"))
	cl.TakePushes(func(held []byte) { c.pushed += "[" + string(held) + "]" })
	cl.Push([]byte("c"))
	c.pushed += "reply"
	cl.ReleasePushes()
	cl.Push([]byte("d"))

	if want := "a[b]replycd"; c.pushed != want {
		t.Errorf("got %q, want %q", c.pushed, want)
	}
}

func TestTooManyHeldPushesCloseTheConnection(t *testing.T) {
	cl, c := connect(newRoster())
	cl.HoldPushes()
	cl.Push(make([]byte, maxHeld))
	if c.closed {
		t.Fatal("closed at the limit")
	}
	cl.Push([]byte("x"))
	if !c.closed {
		t.Error("open beyond the limit")
	}
}

func TestKilledClientIsNotCountedAgain(t *testing.T) {
	r := newRoster()
	replica, _ := connect(r)
	replica.Become(KindReplica)
	subscriber, _ := connect(r)
	subscriber.Special |= SpecialSub
	subscriber.PublishState()
	killed, _ := connect(r)
	killed.Kill()
	killed.PublishState()

	if clients, subscribers, replicas := r.Count(); clients != 1 || subscribers != 1 || replicas != 1 {
		t.Errorf("%d clients, %d subscribers and %d replicas, want one of each", clients, subscribers, replicas)
	}
}

func TestKillerWaitsForTheRunningCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoster()
		victim, _ := connect(r)
		killer, _ := connect(r)
		victim.Begin()
		victim.Kill()

		var over atomic.Bool
		go func() {
			victim.AwaitRest(killer)
			over.Store(true)
		}()
		synctest.Wait()
		if over.Load() {
			t.Fatal("the wait has ended while the victim runs")
		}

		victim.Rest()
		synctest.Wait()
		if !over.Load() || victim.Begin() {
			t.Error("the killer still waits, or the victim may run again")
		}
	})
}

func TestNoKindBecomesAClientAgain(t *testing.T) {
	for k := KindClient + 1; k < endOfKinds; k++ {
		cl, _ := connect(newRoster())
		if k == KindLane { // no connection becomes one
			owner := cl
			owner.Become(KindPrimary)
			cl = new(Client)
			cl.InitLane(owner, owner.Conn())
		} else {
			cl.Become(k)
		}
		if cl.Rule() != &kindRules[k] || cl.Become(KindClient) {
			t.Errorf("kind %d cannot be reached, or can be left", k)
		}
	}
}

// Redis and standalone servers have no login that marks them as nodes.
func TestReplicationBelongsToANodeWithoutALogin(t *testing.T) {
	for _, k := range []Kind{KindReplica, KindPrimary} {
		cl, _ := connect(newRoster())
		cl.Become(k)
		if !cl.BelongsToNode() {
			t.Errorf("kind %d is taken for an application", k)
		}
	}
}

func TestSkipTurnsOffOneReply(t *testing.T) {
	cl, _ := connect(newRoster())
	cl.SetReplyMode(ReplySkip)
	for i, want := range []bool{true, false} {
		cl.AdvanceReplyMode()
		if cl.RepliesOff() != want {
			t.Errorf("reply %d is off: %v", i, !want)
		}
	}
}
