package clusteradmin

import (
	"fmt"
	"net"
	"slices"

	"github.com/skeindb/skein/internal/base/client"
)

// zones returns the availability-zone of each node that has one.
func (t *tool) zones(addrs []string) map[string]string {
	zones := map[string]string{}
	for _, addr := range addrs {
		info, err := t.do(addr, "INFO", "server")
		if client.HasCode(err, "NOPERM", "ERR") {
			fmt.Fprintf(t.out, "The plan ignores the availability zone of %s: %v\n", addr, err)
		} else if err != nil {
			break // form reports the node
		}

		if zone := client.Fields(info.Text())["availability_zone"]; zone != "" {
			zones[addr] = zone
		}
	}
	return zones
}

// spreadOverZones lets nodes swap seats for as long as that lessens the crowding. The result depends only on the
// arguments, so an interrupted run plans the same again.
func spreadOverZones(all []seat, zones map[string]string) {
	c := crowding{zones: zones, nodes: map[crowd]int{}}
	for i := range all {
		c.count(all, i, 1)
	}

	for improved := len(zones) > 0; improved; {
		improved = false
		for i := len(all) - 1; i > 0; i-- { // replicas first, so that the primaries stay if they can
			for j := i - 1; j >= 0; j-- {
				before := c.squares
				c.swap(all, i, j)
				if slices.Compare(c.squares[:], before[:]) < 0 {
					improved = true
				} else {
					c.swap(all, i, j)
				}
			}
		}
	}
}

// The kinds of crowds, from the most harmful on. Primaries count because a failover needs most of them.
const (
	shardInZone = iota
	shardOnHost
	primariesInZone
	primariesOnHost
	crowdKinds
)

// A crowd is a group of nodes that should not fail together, but share a zone or a host.
type crowd struct {
	kind, shard int
	place       string
}

// crowding rates a plan.
type crowding struct {
	zones   map[string]string
	nodes   map[crowd]int
	squares [crowdKinds]int // the sum of the squares of the crowds' sizes, which is least for an even spread
}

// count adds n nodes to each crowd of seat i.
func (c *crowding) count(all []seat, i, n int) {
	s := all[i]
	host, _, _ := net.SplitHostPort(s.addr)
	zone, known := c.zones[s.addr]
	if !known {
		zone = "host " + host
	}

	crowds := []crowd{{shardInZone, s.primary, zone}, {shardOnHost, s.primary, host}}
	if s.primary == i {
		crowds = append(crowds, crowd{primariesInZone, 0, zone}, crowd{primariesOnHost, 0, host})
	}
	for _, k := range crowds {
		was := c.nodes[k]
		c.nodes[k] = was + n
		c.squares[k.kind] += (was+n)*(was+n) - was*was
	}
}

func (c *crowding) swap(all []seat, i, j int) {
	c.count(all, i, -1)
	c.count(all, j, -1)
	all[i].addr, all[j].addr = all[j].addr, all[i].addr
	c.count(all, i, 1)
	c.count(all, j, 1)
}
