package slots

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/skeindb/skein/test/e2e"
	"github.com/skeindb/skein/test/proc"
)

// Goal: a key that fits into the target's maxmemory only once arrives there, and evicts nothing.
func TestALargeKeyNeedsNoRoomForItsTransfer(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"noeviction", "allkeys-lru"} {
		c := proc.FormShards(t, []int{0, 0}, "--cluster-node-timeout", "60000")
		from, to := c.Nodes[0], c.Nodes[1]
		element := make([]byte, 100_000)
		for range 120 {
			rand.Read(element)
			from.Must("RPUSH", "{b}queue", string(element))
		}
		to.Must("SET", "a", strings.Repeat("x", 1000))
		to.Must("CONFIG", "SET", "maxmemory", "20mb", "maxmemory-policy", policy)

		e2e.AwaitSkein(t, 0, "", "cluster", "move", "--yes", from.Addr(), "--from", from.Addr(), "--to", to.Addr(), "3300-3300")
		to.Must("SET", "{a}next", "v")
		if keys, failures := to.InfoInt("stats", "evicted_keys"), strings.Count(to.Log(), "state=failed"); keys != 0 || failures != 0 {
			t.Errorf("%s: %d keys were evicted, and %d moves have failed", policy, keys, failures)
		}
	}
}
