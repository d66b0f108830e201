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
func (n *Node) do(args ...string) (resp.Reply, error) { return n.doIn(0, args...) }

func (n *Node) doIn(db int, args ...string) (resp.Reply, error) {
	s := n.server()
	if s == nil {
		return resp.Reply{}, fmt.Errorf("%v is down", n)
	}
	if n.paused() {
		n.w.t.Logf("skeintest: %v is paused, so %s waits for Resume, for up to a minute", n, args[0])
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
	if db != 0 {
		if _, err := c.Ask(time.Minute, "SELECT", fmt.Sprint(db)); err != nil {
			return resp.Reply{}, err
		}
	}
	return c.Ask(time.Minute, args...)
}

// must is do for what cannot fail on a node that runs.
func (n *Node) must(args ...string) resp.Reply {
	n.w.t.Helper()
	return n.mustIn(0, args...)
}

func (n *Node) mustIn(db int, args ...string) resp.Reply {
	n.w.t.Helper()
	v, err := n.doIn(db, args...)
	if err != nil {
		n.w.t.Fatalf("skeintest: %v: %s: %v", n, args[0], err)
	}
	return v
}

// Keys returns the names of all keys in database 0, sorted.
func (n *Node) Keys() []string {
	n.w.t.Helper()
	return n.DB(0).Keys()
}

// Keys returns the names of all keys in the cluster's database 0, sorted.
func (c *Nodes) Keys() []string {
	c.w.t.Helper()
	return c.DB(0).Keys()
}

// Value returns what a key in database 0 holds: see [Database.Value].
func (n *Node) Value(key string) any {
	n.w.t.Helper()
	return n.DB(0).Value(key)
}

// Value returns what a key in the cluster's database 0 holds: see [Database.Value].
func (c *Nodes) Value(key string) any {
	c.w.t.Helper()
	return c.DB(0).Value(key)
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
