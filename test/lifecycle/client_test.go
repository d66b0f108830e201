package lifecycle

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	wire "github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
)

// disconnected is the test's own error code for a connection that failed.
const disconnected = "DISCONNECTED"

// connectionFailure returns the text for an error of a connection. No event excuses one that hangs.
func connectionFailure(err error) string {
	if wire.TimedOut(err) {
		return "TIMEOUT " + err.Error()
	}
	return disconnected + " " + err.Error()
}

type command []string

// A result is a reply, and what follows from it.
type result struct {
	resp.Reply
	outcome        outcome
	failure        string // the error's text, or ""
	node           string
	sent, answered time.Time
}

// A client follows redirects, except at proxy ports. Unlike a client library it repeats no other request,
// so that it knows the outcome of each one.
type client struct {
	app     *app
	index   int // among the clients of app
	traffic *traffic
	rand    *rand.Rand
	conns   map[string]*wire.Conn
	owners  map[int]string // addresses by slot
	served  atomic.Int64
	waiting time.Time // since the first request after the last success
}

// multi sends commands as a transaction. It counts as refused if its first command fails.
func (c *client) multi(key string, commands ...command) result {
	return c.do(key, slices.Concat([]command{{"MULTI"}}, commands, []command{{"EXEC"}})...)
}

// do sends commands to the owner of key, and returns the last reply.
func (c *client) do(key string, commands ...command) result {
	slot, phase := slotOf(key), c.traffic.phase.Load()
	if c.owners[slot] == "" || c.traffic.balanced {
		c.owners[slot] = c.traffic.entry()
	}
	if c.waiting.IsZero() {
		c.waiting = time.Now()
	}
	r := c.exchange(c.owners[slot], commands)
	for hops := 0; hops < 3 && !c.traffic.balanced; hops++ {
		if f := strings.Fields(r.failure); len(f) == 3 && f[0] == "MOVED" {
			c.owners[slot] = f[2]
			r = c.exchange(f[2], commands)
		} else if len(f) == 3 && f[0] == "ASK" {
			r = c.exchange(f[2], append([]command{{"ASKING"}}, commands...))
		}
	}
	if r.failure != "" {
		delete(c.owners, slot)
		c.judge(r.node, r.failure)
		return r
	}
	c.served.Add(1)
	c.traffic.noteWait(time.Since(c.waiting))
	c.waiting = time.Time{}
	if c.traffic.outageSince(phase) && !c.traffic.lossless {
		r.outcome = uncertain
	}
	return r
}

// judge counts an error, and fails the workload if it is not expected.
func (c *client) judge(node, failure string) {
	if !c.traffic.countError(node, failure) {
		c.app.fail(fmt.Errorf("%s gave an error that the event does not explain: %s", node, failure))
	}
}

// exchange sends a pipeline to one node.
func (c *client) exchange(addr string, commands []command) result {
	r := result{node: addr, outcome: refused, sent: time.Now()}
	conn, err := c.connect(addr)
	if err != nil {
		r.failure = connectionFailure(err)
		return r
	}
	var request []byte
	for _, args := range commands {
		request = fmt.Appendf(request, "*%d\r\n", len(args))
		for _, arg := range args {
			request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	conn.SetDeadline(time.Now().Add(patience))
	_, err = conn.Write(request)
	var refusal error
	for i := 0; i < len(commands) && err == nil; i++ {
		r.Reply, err = conn.Next()
		refusal = cmp.Or(refusal, r.Err())
	}
	if r.answered = time.Now(); len(r.Elems) > 0 {
		refusal = cmp.Or(refusal, r.Elems[0].Err())
	}
	switch {
	case err != nil:
		conn.Close()
		delete(c.conns, addr)
		r.outcome, r.failure = uncertain, connectionFailure(err)
		if c.traffic.graceful {
			r.outcome = refused
		}
	case refusal != nil:
		r.failure = strings.TrimPrefix(refusal.Error(), "EXECABORT Transaction discarded because of: ")
	default:
		r.outcome = acknowledged
	}
	return r
}

func (c *client) connect(addr string) (*wire.Conn, error) {
	if conn := c.conns[addr]; conn != nil {
		return conn, nil
	}
	socket, err := net.DialTimeout("tcp", addr, patience)
	if err != nil {
		return nil, err
	}
	if c.traffic.tls != nil {
		socket = tls.Client(socket, c.traffic.tls.Client)
	}
	conn := wire.New(socket)
	for _, args := range *c.traffic.greeting.Load() {
		if _, err := conn.Ask(patience, args...); err != nil {
			conn.Close()
			return nil, err
		}
	}
	c.conns[addr] = conn
	return conn, nil
}

func (c *client) close() {
	for _, conn := range c.conns {
		conn.Close()
	}
}
