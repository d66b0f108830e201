package skeintest_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testseed"
	"github.com/skeindb/skein/skeintest"
)

// Whatever is done to a cluster, in any order, it recovers, and what was acknowledged is
// there as long as one node of each shard lives.
func TestAnythingInAnyOrder(t *testing.T) {
	t.Parallel()
	steps := 12
	if testing.Short() {
		steps = 4
	}
	seed := testseed.Get(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	c := skeintest.Cluster(t, 3, 2)
	rdb := clusterClient(t, c)
	written := map[string]string{}
	for n := range steps {
		for range 20 {
			key, value := fmt.Sprintf("key:%d", rnd.IntN(100)), fmt.Sprint(rnd.Uint64())
			set(t, rdb, key, value)
			written[key] = value
		}
		nodes := c.Nodes()
		n1 := nodes[rnd.IntN(len(nodes))]
		key := fmt.Sprintf("key:%d", rnd.IntN(100))
		owner := c.Owner(key)
		began, did := time.Now(), ""
		switch rnd.IntN(7) {
		case 0:
			did = fmt.Sprintf("%v is killed and started", owner)
			owner.Kill()
			owner.Restart()
		case 1:
			did = fmt.Sprintf("%v is killed and started", n1)
			n1.Restart()
		case 2:
			did = fmt.Sprintf("%v takes over, or its replica", n1)
			n1.Failover()
		case 3:
			did = fmt.Sprintf("%v is paused", n1)
			n1.Pause()
			c.Advance(time.Duration(rnd.IntN(60)) * time.Second)
			n1.Resume()
		case 4:
			did = fmt.Sprintf("%v is cut off", n1)
			c.Partition(n1)
			c.Advance(time.Duration(rnd.IntN(60)) * time.Second)
			c.Heal()
		case 5:
			first := rnd.IntN(16000)
			did = fmt.Sprintf("slots from %d on move to %v", first, owner)
			c.MoveSlots(first, first+rnd.IntN(384), owner)
		case 6:
			did = "a day passes"
			c.Advance(24 * time.Hour)
		}
		t.Logf("%d: %s, in %v", n, did, time.Since(began).Round(time.Millisecond))
		for key, value := range written {
			if got := c.Value(key); got != value {
				t.Fatalf("%s at %v is %v, want %s", key, c.Owner(key), got, value)
			}
			if got, err := rdb.Get(context.Background(), key).Result(); got != value {
				t.Fatalf("a client reads %q, %v as %s, want %s", got, err, key, value)
			}
		}
		if keys := c.Keys(); len(keys) != len(written) || !slices.IsSorted(keys) {
			t.Fatalf("there are %d keys, want %d", len(keys), len(written))
		}
	}
}
