package clusteradmin

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// With three zones of equal size, in any order and on one host or many, no shard has two nodes in one zone, and no
// zone has most of the primaries.
func TestShardsSpreadOverZones(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for round := range 200 {
		replicas, shards := 1+rng.IntN(2), 3+3*rng.IntN(2)
		var addrs []string
		zones := map[string]string{}
		for i, n := range rng.Perm(shards * (1 + replicas)) {
			addr := fmt.Sprintf("host%d:%d", round%2*i, i)
			addrs, zones[addr] = append(addrs, addr), fmt.Sprint("zone", n%3)
		}
		all, err := seats(addrs, replicas)
		if err != nil {
			t.Fatal(err)
		}
		spreadOverZones(all, zones)

		nodes, primaries := map[string]int{}, map[string]int{}
		for i, s := range all {
			zone := zones[s.addr]
			place := fmt.Sprint(s.primary, zone)
			nodes[place]++
			if s.primary == i {
				primaries[zone]++
			}
			if nodes[place] > 1 || 2*primaries[zone] > shards {
				t.Fatalf("%s is crowded in %v, with zones %v", zone, all, zones)
			}
		}
	}
}
