package clusteradmin

import (
	"net"
	"slices"

	"github.com/skeindb/skein/internal/tools/health"
)

// roster is the cluster as a member sees it, by the names that fit was given.
type roster struct {
	*health.Picture
	of    map[string]*health.Node // by address or by host name and port
	named map[*health.Node]bool   // they announce a host name

	primaries []*health.Node
	owned     map[*health.Node][]int // the slots of each primary
}

// roster asks a member for the cluster. It knows nodes by their names, also those that are down.
func (t *tool) roster(seed string, shards [][]string) (*roster, error) {
	p, err := t.look(seed)
	if err != nil {
		return nil, err
	}
	r := &roster{Picture: p, of: map[string]*health.Node{}, named: map[*health.Node]bool{}}
	r.primaries, r.owned = primaries(p)
	byID := map[string]*health.Node{}
	for _, n := range p.Nodes {
		byID[n.ID] = n
		if !n.Replaced {
			r.of[n.Addr] = n
		}
	}
	table, err := t.table(seed)
	if err != nil {
		return nil, err
	}
	for _, line := range table {
		n := byID[line.ID]
		if n == nil || n.Replaced {
			continue
		}
		if _, port, err := net.SplitHostPort(line.Addr); err == nil && line.Hostname != "" {
			if name := net.JoinHostPort(line.Hostname, port); r.of[name] == nil || !r.of[name].Up {
				r.of[name] = n
			}
			r.named[n] = true
		}
	}
	for _, addr := range slices.Concat(shards...) {
		// A node may be listed under a name that it does not announce. And a new node may have
		// taken the name of a dead one, as a pod does that has lost its volume.
		if n := r.of[addr]; n == nil || !n.Up {
			if id, err := t.do(addr, "CLUSTER", "MYID"); err == nil {
				r.of[addr] = byID[id.Text()]
			}
		}
	}
	return r, nil
}

// head returns the node that is, or becomes, a shard's primary: the one that has slots, or
// else the first one.
func (r *roster) head(shard []string) *health.Node {
	var head *health.Node
	for _, addr := range shard {
		if n := r.of[addr]; n != nil && (head == nil || len(r.owned[n]) > len(r.owned[head])) {
			head = n
		}
	}
	return head
}

// strangers returns the nodes that belong to no shard.
func (r *roster) strangers(shards [][]string) []*health.Node {
	var named []*health.Node
	for _, addr := range slices.Concat(shards...) {
		named = append(named, r.of[addr])
	}
	return slices.DeleteFunc(slices.Clone(r.Nodes), func(n *health.Node) bool { return slices.Contains(named, n) })
}
