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
	eventually(t, "narrow cursors beside an older primary", replica.e.Env.NarrowCursors.Load, replica.infoText)

	replica.client().do("REPLICAOF NO ONE")
	if !replica.narrowAfter(0) {
		t.Error("the format changes as soon as the older server is gone")
	}
	eventually(t, "wide cursors again", func() bool { return !replica.narrowAfter(2 * narrowCursorsTime) }, replica.infoText)
}
