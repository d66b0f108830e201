package fault

import (
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

// clientTimeout is how long a client waits for a reply.
const clientTimeout = 2500 * time.Millisecond

// connection is a client connection to a node.
type connection struct {
	net.Conn
	server *process
	reader *resp.Reader
	buffer []byte
	login  [][]string // commands to send ahead of the next pipeline
	// dismissed: the last reply was one after which a node of the only shard may close the connection.
	dismissed bool
}

func (r *run) connect(n *node) (*connection, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
	defer cancel()
	conn, err := r.office.Dial(ctx, n.ip+":"+clientPortText)
	if err != nil {
		return nil, err
	}
	return &connection{Conn: conn, server: n.process, reader: resp.NewReader(conn)}, nil
}

// exchange sends a pipeline and reads its replies.
func (c *connection) exchange(timeout time.Duration, pipeline ...[]string) ([]resp.Reply, error) {
	ahead := len(c.login)
	pipeline, c.login = append(c.login, pipeline...), nil
	c.buffer = c.buffer[:0]
	for _, command := range pipeline {
		c.buffer = resp.AppendCommandStrings(c.buffer, command...)
	}
	c.SetDeadline(time.Now().Add(timeout))
	_, err := c.Write(c.buffer)
	replies := make([]resp.Reply, len(pipeline))
	for i := 0; i < len(replies) && err == nil; i++ {
		replies[i], err = c.reader.Next()
	}
	return replies[ahead:], err
}

// A client sends commands about one group. Like a cluster client it stays with a node until it is
// redirected or the node fails it, and then tries another.
type client struct {
	*run
	g     *group
	at    *node
	conns map[*node]*connection
}

func (r *run) newClient(g *group) *client {
	return &client{run: r, g: g, at: g.owner, conns: map[*node]*connection{}}
}

// write sends a command that changes data, or several as a transaction, and returns the last reply.
func (c *client) write(commands ...[]string) (*write, resp.Reply) {
	w, reply, p := c.send(commands)
	if w.is(acked) {
		c.writes++
		c.markIfStale(c.g, w, p)
	}
	return w, reply
}

// read sends a command that changes nothing. It reports whether the group's primary has answered.
func (c *client) read(command ...string) (resp.Reply, bool) {
	w, reply, _ := c.send([][]string{command})
	return reply, c.authoritative(w)
}

// authoritative reports whether a reply comes from the node that has been the group's primary
// since the command was sent.
func (c *client) authoritative(w *write) bool {
	return w.is(acked) && w.node == c.g.owner && !w.node.replica() && c.g.ownedAt < w.sent
}

func (c *client) send(commands [][]string) (w *write, reply resp.Reply, p *process) {
	w = &write{command: commands[0]}
	if len(commands) > 1 {
		commands = append(append([][]string{{"MULTI"}}, commands...), []string{"EXEC"})
	}
	n, pipeline := c.at, commands
	for range 3 {
		conn := c.connection(n)
		if conn == nil {
			break
		}
		w.node, w.shard, w.sent = n, n.shard, c.now()
		replies, err := c.exchangeWithPadding(conn, pipeline)
		w.answered = c.now()
		c.mix(uint64(w.answered))
		if err != nil {
			conn.Close()
			delete(c.conns, n)
			if !conn.dismissed && !dismisses(n, firstError(replies)) || errors.Is(err, os.ErrDeadlineExceeded) {
				c.checkSilence(w, conn.server, err)
			}
			w.outcome = unknown
			break
		}
		problem := firstError(replies)
		conn.dismissed = dismisses(n, problem)
		if problem == "" {
			clear(conn.server.refusals)
			w.outcome = acked
			return w, replies[len(replies)-1], conn.server
		}
		words := strings.Fields(problem)
		if words[0] != "MOVED" && words[0] != "ASK" {
			c.checkRefusal(c.g, w, conn.server, problem)
			if words[0] == "NOGROUP" || words[0] == "BUSYGROUP" || words[0] == "TRYAGAIN" {
				return w, replies[len(replies)-1], nil
			}
			break
		}
		ip, _, _ := strings.Cut(words[2], ":")
		if n = c.byIP[ip]; n == nil || !n.member {
			break
		}
		if pipeline = append([][]string{{"ASKING"}}, commands...); words[0] == "MOVED" {
			c.at, pipeline = n, commands
		}
	}
	members := c.members()
	if c.NoFaults { // a node that is being added may not know the cluster yet
		members = c.founders()
	}
	c.at = members[c.rnd.IntN(len(members))]
	return w, resp.Reply{}, nil
}

// connection returns a connection on which the client has logged in, or nil.
func (c *client) connection(n *node) *connection {
	if conn := c.conns[n]; conn != nil || !n.member {
		return conn
	}
	conn, err := c.connect(n)
	if err != nil {
		return nil
	}
	replies, err := conn.exchange(clientTimeout, c.login()...)
	if err != nil || firstError(replies) != "" || conn.server == nil {
		conn.Close()
		return nil
	}
	c.conns[n] = conn
	return conn
}

func (c *client) login() [][]string {
	return [][]string{{"AUTH", "app", "app"}, {"SELECT", strconv.Itoa(c.g.db)}}
}

// firstError returns the text of the first error reply, also inside the reply to EXEC, or "".
func firstError(replies []resp.Reply) string {
	for _, reply := range replies {
		if err := reply.Err(); err != nil {
			return err.Error()
		}
		if problem := firstError(reply.Elems); problem != "" {
			return problem
		}
	}
	return ""
}

// texts returns the elements of an array reply.
func texts(reply resp.Reply) (all []string) {
	for _, e := range reply.Elems {
		all = append(all, e.Text())
	}
	return all
}
