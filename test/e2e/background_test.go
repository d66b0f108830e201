package e2e

import (
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// FLUSHALL frees memory without holding other clients up, and answers when that is done. Under a limit
// on memory it frees it in place.
func TestFlushFreesBesideClients(t *testing.T) {
	for limit, freed := range map[string]string{"0": "200000", "1gb": "0"} {
		n := proc.StartNode(t, proc.Skein(t), "--maxmemory", limit)
		n.Must("EVAL", "for i = 1, 200000 do redis.call('SET', i, i) end return 1", 0)
		n.Must("FLUSHALL", "SYNC")
		if m := n.Info("memory"); m["lazyfree_pending_objects"] != "0" || m["lazyfreed_objects"] != freed {
			t.Errorf("maxmemory %s: %s objects wait, %s were freed in the background; want 0 and %s", limit, m["lazyfree_pending_objects"], m["lazyfreed_objects"], freed)
		}
	}
}

// A rewrite that was cancelled is in the way of nothing, although it takes a moment to end.
func TestCancelledRewriteIsOver(t *testing.T) {
	n := proc.StartNode(t, proc.Skein(t), "--appendonly", "yes")
	n.Must("SET", "k", "v")
	n.Must("CONFIG", "SET", "rdb-key-save-delay", 10_000_000)
	n.Must("BGREWRITEAOF")
	proc.Wait(t, proc.Patience, "the rewrite", func() string {
		if n.Info("stats")["total_forks"] == "0" {
			return "has not begun"
		}
		return ""
	})
	n.Must("CONFIG", "SET", "appendonly", "no", "rdb-key-save-delay", 0)
	n.Must("BGREWRITEAOF")
}
