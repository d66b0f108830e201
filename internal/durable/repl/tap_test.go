package repl

import (
	"sync/atomic"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
)

// followFake makes n a replica of a scripted primary, at offset 100.
func followFake(t *testing.T, n *node) *wire {
	t.Helper()
	f := newFakePrimary(t)
	n.repl.Follow("127.0.0.1", f.port, true)
	w := f.accept()
	w.shake(n.port)
	w.expect("PSYNC ? -1")
	w.send("+FULLRESYNC " + idA + " 100\r\n$EOF:" + mark + "\r\n" + string(snapshotOf(t, map[string]string{"k": "v"})) + mark)
	w.expect("REPLCONF ACK 100")
	return w
}

// A replica whose data has lost its place in the stream, while its link is still up, refuses
// a full sync to its own replicas.
func TestChainedSyncWithoutAPlace(t *testing.T) {
	t.Parallel()
	for name, hello := range map[string][]string{
		"snapshot":       {"REPLCONF capa eof"},
		"functions only": {"REPLCONF capa eof", "REPLCONF rdb-filter-only functions"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, nil)
			followFake(t, n)
			n.repl.log.MarkMissedWrites()
			c := n.client()
			for _, line := range hello {
				c.want(line, "+OK")
			}
			c.want("PSYNC ? -1", noSnapshot)
		})
	}
}

// A client that reads a replicated change must find it in the log of the append-only file.
func TestTapGetsAChangeBeforeItsKeyIsUnlocked(t *testing.T) {
	t.Parallel()
	p, n := newNode(t, nil), newNode(t, nil)
	n.repl.Follow("127.0.0.1", p.port, false)
	waitForSync(t, p, n)

	var entries atomic.Int32
	slot := hashslot.Slot([]byte("k"))
	n.repl.log.SetTap(func(_, _ int, cmds []byte, _ int64) {
		entries.Add(1)
		if n.e.Store.TryLockFor(nil, slot) {
			n.e.Store.Unlock(slot)
			t.Errorf("the key can be read before the tap has %q", cmds)
		}
	})
	c := p.client()
	for _, line := range []string{"SET k 1", "MULTI", "INCR k", "INCR k", "EXEC", "DEL k"} {
		c.do(line)
	}
	waitForSync(t, p, n)
	if got := entries.Load(); got != 3 {
		t.Errorf("the tap has got %d entries, want 3", got)
	}
}
