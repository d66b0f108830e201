package skeintest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
)

// do runs a command on the node, past its users, faults and Calls.
func (n *Node) do(args ...string) (resp.Reply, error) {
	s := n.server()
	if s == nil {
		return resp.Reply{}, fmt.Errorf("%v is down", n)
	}
	conn, err := s.DialUnrestricted()
	if err != nil {
		return resp.Reply{}, err
	}
	defer conn.Close()
	c, err := client.On(conn, "", "", time.Minute)
	if err != nil {
		return resp.Reply{}, err
	}
	if s.Bus() != nil { // a replica answers for its primary's keys
		if _, err := c.Ask(time.Minute, "READONLY"); err != nil {
			return resp.Reply{}, err
		}
	}
	return c.Ask(time.Minute, args...)
}

// must is do for what cannot fail on a node that runs.
func (n *Node) must(args ...string) resp.Reply {
	n.w.t.Helper()
	v, err := n.do(args...)
	if err != nil {
		n.w.t.Fatalf("skeintest: %v: %s: %v", n, args[0], err)
	}
	return v
}

// Keys returns the names of all keys in database 0, sorted.
func (n *Node) Keys() []string {
	n.w.t.Helper()
	keys := texts(n.must("KEYS", "*").Elems)
	slices.Sort(keys)
	return keys
}

// Keys returns the names of all keys in the cluster, sorted.
func (c *Nodes) Keys() []string {
	c.w.t.Helper()
	owns := map[*Node]bool{}
	for _, n := range c.w.owners() {
		owns[n] = true
	}
	var keys []string
	for _, n := range c.w.nodes {
		if owns[n] && n.server() != nil {
			keys = append(keys, n.Keys()...)
		}
	}
	slices.Sort(keys)
	return keys
}

// Value returns what a key in database 0 holds, nil if there is none:
//
//	string                   string
//	list                     []string
//	set                      []string, sorted
//	hash                     map[string]string
//	sorted set               []string, by rank: member, score, member, score ...
//	stream                   []map[string]string, each entry's fields, and its id as ""
//	array                    map[string]string, from decimal index to element
func (n *Node) Value(key string) any {
	n.w.t.Helper()
	switch kind := n.must("TYPE", key).Text(); kind {
	case "none":
		return nil
	case "string":
		return n.must("GET", key).Text()
	case "list":
		return texts(n.must("LRANGE", key, "0", "-1").Elems)
	case "set":
		all := texts(n.must("SMEMBERS", key).Elems)
		slices.Sort(all)
		return all
	case "hash":
		return pairs(n.must("HGETALL", key).Elems)
	case "zset":
		return texts(n.must("ZRANGE", key, "0", "-1", "WITHSCORES").Elems)
	case "stream":
		var entries []map[string]string
		for _, e := range n.must("XRANGE", key, "-", "+").Elems {
			fields := pairs(e.Elems[1].Elems)
			fields[""] = e.Elems[0].Text()
			entries = append(entries, fields)
		}
		return entries
	case "array":
		elements := map[string]string{}
		for _, e := range n.must("ARSCAN", key, "0", "18446744073709551614").Elems {
			elements[e.Elems[0].Text()] = e.Elems[1].Text()
		}
		return elements
	default:
		n.w.t.Fatalf("skeintest: Value(%q): a value of type %s", key, kind)
		return nil
	}
}

// Value returns what a key in the cluster holds: see Node.Value.
func (c *Nodes) Value(key string) any {
	c.w.t.Helper()
	return c.Owner(key).Value(key)
}

func texts(all []resp.Reply) []string {
	out := make([]string, len(all))
	for i, v := range all {
		out[i] = v.Text()
	}
	return out
}

func pairs(all []resp.Reply) map[string]string {
	out := make(map[string]string, len(all)/2)
	for i := 0; i+1 < len(all); i += 2 {
		out[all[i].Text()] = all[i+1].Text()
	}
	return out
}

// Calls returns the commands of clients with this name, each with its arguments, in the order
// in which they came; an empty name means all. A node remembers the last thousands.
func (n *Node) Calls(command string) [][]string {
	n.faults.mu.Lock()
	defer n.faults.mu.Unlock()
	var calls [][]string
	for _, args := range n.faults.calls {
		if command == "" || strings.EqualFold(args[0], command) {
			calls = append(calls, slices.Clone(args))
		}
	}
	return calls
}

// movedTo is the reply that sends a client to another node.
func movedTo(key string, n *Node) string {
	return fmt.Sprintf("MOVED %d %s", hashslot.Slot([]byte(key)), n.Addr())
}
