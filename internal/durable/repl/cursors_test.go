package repl

import (
	"fmt"
	"testing"
	"time"
)

func (n *node) narrowAfter(d time.Duration) bool {
	n.repl.tickCursors(time.Now().Add(d))
	return n.e.Env.NarrowCursors.Load()
}

func TestCursorsAreNarrowOnlyBesideAnOlderServer(t *testing.T) {
	t.Parallel()
	primary, replica := newNode(t, nil), newNode(t, nil)
	replica.client().do(fmt.Sprint("REPLICAOF 127.0.0.1 ", primary.port))
	waitForSync(t, primary, replica)
	if primary.narrowAfter(0) || replica.narrowAfter(0) {
		t.Fatal("servers of this release use narrow cursors")
	}

	asReplica(primary, "REPLCONF capa eof capa psync2 version 9.1.2").send("PSYNC ? -1\r\n")
	eventually(t, "narrow cursors beside an older replica", primary.e.Env.NarrowCursors.Load, primary.infoText)

	older := newFakePrimary(t)
	replica.client().do(fmt.Sprint("REPLICAOF 127.0.0.1 ", older.port))
	older.accept().shake(replica.port)
	eventually(t, "the handshake", func() bool { return replica.repl.follower.Load().cursors.load() == narrowCursors }, replica.infoText)
	if !replica.narrowAfter(0) {
		t.Error("cursors are wide beside an older primary")
	}

	replica.client().do("REPLICAOF NO ONE")
	if !replica.narrowAfter(0) {
		t.Error("the format changes as soon as the older server is gone")
	}
	eventually(t, "wide cursors again", func() bool { return !replica.narrowAfter(2 * narrowCursorsTime) }, replica.infoText)
}

// A scan can move between any two servers of a tree, so all must hear of an older one, wherever it is.
func TestAllServersOfATreeHearOfAnOlderOne(t *testing.T) {
	t.Parallel()
	follow := func(primary *node) *node {
		n := newNode(t, nil)
		n.client().do(fmt.Sprint("REPLICAOF 127.0.0.1 ", primary.port))
		waitForSync(t, primary, n)
		return n
	}
	primary := newNode(t, nil)
	left, right := follow(primary), follow(primary)
	belowRight := follow(right)

	asReplica(left, "REPLCONF capa eof capa psync2 version 9.1.2").send("PSYNC ? -1\r\n")
	eventually(t, "narrow cursors two levels above an older replica", primary.e.Env.NarrowCursors.Load, primary.infoText)
	for _, n := range []*node{right, belowRight} {
		eventually(t, "narrow cursors in another branch", n.e.Env.NarrowCursors.Load, n.infoText)
		if !n.narrowAfter(2 * narrowCursorsTime) {
			t.Error("a replica that hears nothing more returns to wide cursors")
		}
	}
	if syncs := primary.repl.Stats.Full.Load() + primary.repl.Stats.PartialOK.Load(); syncs != 2 {
		t.Errorf("two replicas synced %d times, so they heard of it only when they connected again", syncs)
	}
	for _, n := range []*node{follow(primary), follow(right)} {
		if !n.e.Env.NarrowCursors.Load() {
			t.Error("a new replica begins with wide cursors")
		}
	}

	left.client().do("CLIENT KILL TYPE replica")
	eventually(t, "no older replica", func() bool { return !primary.repl.cursors.olderBelow.Load() }, primary.infoText)
	primary.repl.mu.Lock()
	primary.repl.cursors.narrowUntil = time.Time{}
	primary.repl.mu.Unlock()
	for _, n := range []*node{primary, left, right, belowRight} {
		eventually(t, "wide cursors again", func() bool { return !n.e.Env.NarrowCursors.Load() }, n.infoText)
	}

	silent := newFakePrimary(t)
	left.client().do(fmt.Sprint("REPLICAOF 127.0.0.1 ", silent.port))
	eventually(t, "narrow cursors before the handshake", left.e.Env.NarrowCursors.Load, left.infoText)
}
