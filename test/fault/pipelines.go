package fault

import (
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

// With an append-only file, the batches of a long pipeline end together, so a write's reply waits for later batches.

// padding fills a batch of the server, and begins the next.
var padding = slices.Repeat([][]string{{"PING"}}, 130)

// exchangeWithPadding sends some requests of the workloads as the start of a long pipeline. It leaves out the replies to the rest.
func (c *client) exchangeWithPadding(conn *connection, pipeline [][]string) ([]resp.Reply, error) {
	const every = 8
	if c.lastID%every != 0 || !conn.server.cfg.AppendOnly.Get() {
		return conn.exchange(clientTimeout, pipeline...)
	}
	replies, err := conn.exchange(clientTimeout, slices.Concat(pipeline, padding)...)
	return replies[:len(pipeline)], err
}

// sendSlowPipeline sends a write, and in a later batch a script that takes long and uses no key. The node may acknowledge the
// write at once. But if it does so only when it has long been replaced, the write must not be lost.
func (r *run) sendSlowPipeline(n *node, args []string) {
	c, length := r.newClient(r.groups[number(args[0])]), duration(args[1])
	r.clients++
	go func() {
		defer func() { r.clients-- }()
		conn := c.connection(n)
		if conn == nil {
			return
		}
		defer conn.Close()

		id := c.newID("key:")
		w := &write{command: []string{"SET", c.key(id), id}, outcome: unknown, node: n, shard: n.shard, sent: c.now()}
		c.g.items = append(c.g.items, &item{set: keySet, id: id, add: w})
		var input []byte
		for _, command := range slices.Concat([][]string{w.command}, padding, [][]string{{"EVAL", sleepCall, "0", "", length.String()}}) {
			input = resp.AppendCommandStrings(input, command...)
		}

		conn.SetDeadline(time.Now().Add(length + clientTimeout))
		conn.Write(input)
		reply, err := conn.reader.Next()
		w.answered = c.now()
		if err == nil && reply.Err() == nil {
			w.outcome = acked
			w.stale = c.g.owner != n && w.answered-c.g.ownedAt > time.Second
		}
	}()
}
