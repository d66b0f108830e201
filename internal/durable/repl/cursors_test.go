package repl

import (
	"fmt"
	"strings"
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
	eventually(t, "narrow cursors beside an older primary", replica.e.Env.NarrowCursors.Load, replica.infoText)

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
	for _, n := range []*node{right, belowRight, follow(primary)} {
		eventually(t, "narrow cursors in another branch", n.e.Env.NarrowCursors.Load, n.infoText)
	}

	left.client().do("CLIENT KILL TYPE replica")
	for _, n := range []*node{left, primary, right, belowRight} {
		eventually(t, "no older replica", func() bool { return !n.repl.cursors.olderBelow.Load() }, n.infoText)
	}

	older := newFakePrimary(t)
	left.client().do(fmt.Sprint("REPLICAOF 127.0.0.1 ", older.port))
	older.accept().shake(left.port)
	eventually(t, "an older primary", left.repl.olderAbove, left.infoText)
	if got := left.client().do("REPLCONF capa " + wideCursorsCapa); strings.Contains(got, wideCursorsCapa) {
		t.Errorf("below an older primary, a replica's replica is told %q", got)
	}
}
