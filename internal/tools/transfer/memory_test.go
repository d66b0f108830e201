package transfer

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/testkit/testseed"
)

// Databases that have filled their shards exactly fit into such shards again.
func TestPackFindsTheLayoutOfTheSource(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range 300 {
		sizes, room := make([]int64, r.IntN(10)), make([]int64, 1+r.IntN(4))
		for i := range sizes {
			sizes[i] = 1 + r.Int64N(1000)
			room[r.IntN(len(room))] += sizes[i]
		}
		slices.Sort(sizes)
		slices.Reverse(sizes)
		for n, i := range pack(sizes, room) {
			room[i] -= sizes[n]
		}
		if slices.Min(room) != 0 {
			t.Fatalf("the sizes %v leave %v", sizes, room)
		}
	}
}

func TestEvictedCountsOnlyOurKeys(t *testing.T) {
	for _, tt := range []struct {
		policy, after string
		expiring      bool
		want          int64
	}{
		{"allkeys-lru", "evicted_keys:9", false, 4},
		{"volatile-lru", "evicted_keys:9", true, 4},
		{"volatile-lru", "evicted_keys:9", false, 0},
		{"allkeys-lru", "evicted_keys:2", false, 2}, // after a reset
		{"allkeys-lru", "evicted_keys:9\nevicted_keys_db0:count=8\nevicted_keys_db1:count=1", true, 1},
	} {
		info := func(text string) map[string]string { return client.Fields(text + "\nmaxmemory_policy:" + tt.policy) }
		if got := Evicted(info("evicted_keys:5"), info(tt.after), func(db int) bool { return db == 1 }, tt.expiring); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}
