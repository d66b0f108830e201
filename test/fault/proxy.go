package fault

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

// If a schedule sets proxy-port, each group also has a client without cluster support, which sends
// pipelines to any node. Its writes are in the same ledger as those of the others.

// proxyTimeout is longer than the nodes' proxy-timeout.
const proxyTimeout = 12 * time.Second

// WithProxy gives the nodes of a generated schedule a proxy port.
func WithProxy(s Schedule) Schedule {
	g := &generator{Schedule: s}
	g.config("all", "proxy-port "+proxyPortText)
	return g.Schedule
}

func (r *run) startProxyClients() {
	i := slices.IndexFunc(r.Config, func(s Setting) bool { return s.Name == "proxy-port" })
	if i < 0 {
		return
	}
	r.startModels(r.Config[i].Value)
	if slices.Contains(r.Clients, "queue") {
		r.startWorkers(r.Config[i].Value)
	}
	if r.NoExcuses {
		r.startImpatientClients(r.Config[i].Value)
		for _, n := range r.nodes {
			r.watchPreferred(n, r.Config[i].Value)
		}
	}
	for _, g := range r.groups {
		var conn *connection
		var at *node
		r.loop(g, func(c *client) {
			if conn == nil {
				members := c.members()
				at = members[c.rnd.IntN(len(members))]
				conn = c.connectToProxy(at, r.Config[i].Value)
			} else if !c.pushThrough(at, conn) {
				conn.Close()
				conn = nil
			}
		})
	}
}

func (c *client) connectToProxy(n *node, port string) *connection {
	ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
	defer cancel()
	raw, err := c.office.Dial(ctx, n.ip+":"+port)
	if err != nil {
		return nil
	}
	conn := &connection{Conn: raw, server: n.process, reader: resp.NewReader(raw)}
	if replies, err := conn.exchange(clientTimeout, c.login()...); err != nil || firstError(replies) != "" {
		conn.Close()
		return nil
	}
	return conn
}

// watchPreferred fails the run if a replaced primary keeps telling a load balancer to prefer it.
func (r *run) watchPreferred(n *node, port string) {
	g, rightAt := r.groups[0], r.now()
	r.loop(g, func(c *client) {
		if g.owner == n || r.longCommands > 0 || !c.prefers(n, port) {
			rightAt = r.now()
		} else if r.now()-rightAt > 2*n.timeout() {
			r.fail(checkServes, "%s has been replaced, but has said proxy_preferred:yes since %s", n, seconds(rightAt))
		}
	})
}

// prefers reports whether a load balancer would send new clients to n.
func (c *client) prefers(n *node, port string) bool {
	conn := c.connectToProxy(n, port)
	if conn == nil {
		return false
	}
	defer conn.Close()
	replies, err := conn.exchange(clientTimeout, []string{"RESET"}, []string{"INFO", "proxy-health"}) // as the default user
	return err == nil && strings.Contains(replies[1].Text(), "proxy_preferred:yes")
}

// pushThrough appends to the group's list in one pipeline, and reports whether the connection is still good.
func (c *client) pushThrough(at *node, conn *connection) bool {
	var pipeline [][]string
	var items []*item
	for i := range 3 {
		id := c.newID("e")
		command := []string{"RPUSH", c.key(listSet), id}
		if i == 0 { // while the slot moves key by key, only this one is refused
			command = []string{"EVAL", "return redis.call('RPUSH', KEYS[1], ARGV[1])", "2", c.key(listSet), c.key("absent"), id}
		}
		pipeline = append(pipeline, command)
		items = append(items, &item{set: listSet, id: id, add: &write{command: command, outcome: unknown, sent: c.now()}})
	}
	c.g.items = append(c.g.items, items...)
	exchange := conn.exchange
	if c.rnd.IntN(2) == 0 {
		exchange = conn.exchangeInTransactions
	}
	replies, err := exchange(proxyTimeout, pipeline...)
	c.sample()
	// A primary that has not heard of its successor runs the commands itself, and is judged as at its ordinary port.
	replaced := at != c.g.owner && at.shard == c.g.shard && at.process == conn.server && at.claims(c.g)
	for i, it := range items {
		w, problem := it.add, firstError(replies[i:i+1])
		w.node, w.shard, w.answered = c.g.owner, c.g.owner.shard, c.now()
		switch code, _, _ := strings.Cut(problem, " "); {
		case code == "MOVED" || code == "ASK" || code == "TRYAGAIN" || (code != "" && c.NoFaults):
			c.fail(checkServes, "a client of the proxy port got %s", problem)
		case code != "":
			w.outcome = refused
		case replies[i].Kind == resp.Integer:
			w.outcome, c.g.inOrder = acked, append(c.g.inOrder, it.id)
			c.writes++
			if replaced {
				w.node = at
				c.markIfStale(c.g, w, conn.server)
			} else if c.g.ownedAt < w.sent {
				c.g.lastAcked = w.answered
			}
		}
	}
	return err == nil
}

// exchangeInTransactions is exchange with each command in a transaction of its own.
func (c *connection) exchangeInTransactions(timeout time.Duration, commands ...[]string) ([]resp.Reply, error) {
	var pipeline [][]string
	for _, command := range commands {
		pipeline = append(pipeline, []string{"MULTI"}, command, []string{"EXEC"})
	}
	all, err := c.exchange(timeout, pipeline...)
	replies := make([]resp.Reply, len(commands))
	for i := range replies {
		replies[i] = all[3*i+2]
		if len(replies[i].Elems) == 1 {
			replies[i] = replies[i].Elems[0]
		}
	}
	return replies, err
}

// auditOrder checks that the list has the acknowledged writes of the proxy client in the order in which it sent them.
func (r *run) auditOrder(g *group, list []string) {
	last := -1
	for _, id := range g.inOrder {
		if at := slices.Index(list, id); at >= 0 && at < last {
			r.fail(checkData, "%s%s has %s before %s, which was sent first", g.tag, listSet, id, list[last])
		} else {
			last = max(last, at)
		}
	}
}
