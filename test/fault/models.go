package fault

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

// Eight models of client libraries use the proxy port together, at the first primary and at the last node. They write
// to the first group, and those with one connection also use the last. modelchecks.go judges what they see.

const (
	modelName     = "model"
	modelPause    = 400 * time.Millisecond // between two commands
	poolTimeout   = 2 * time.Second
	modelPatience = 50 * time.Second // of the clients that have no timeout
)

// modelClient is one of those clients.
type modelClient struct {
	*client
	home  *node
	other *group
	conn  *connection // nil until connected

	closes      int // of its connection since closesSince
	closesSince time.Duration

	lostLocks int // attempts to take a lock that got no reply
}

func (r *run) startModels(port string) {
	r.models = models{port: port, writes: map[string]*modelWrite{}, troubledAt: longAgo, crashedAt: never}
	go r.watchTrouble()
	founders := r.founders()
	for _, home := range []*node{founders[0], founders[len(founders)-1]} {
		shared, cache := new(multiplexer), new(cacheClient)
		for _, act := range []func(*modelClient){
			(*modelClient).usePool, shared.act, (*modelClient).takeJob, (*modelClient).useWatch, cache.act, (*modelClient).sendAndClose,
			(*modelClient).usePipeline, (*modelClient).useLock,
		} {
			r.clients++
			go (&modelClient{client: r.newClient(r.groups[0]), home: home, other: r.groups[groupCount-1]}).repeat(act)
		}
	}
}

func (c *modelClient) repeat(act func(*modelClient)) {
	for ; !c.stopping; time.Sleep(modelPause) {
		connected := c.connect(c.home)
		if connected {
			act(c)
		}
	}
	c.hangUp()
	c.clients--
}

// connect makes sure that the client has a connection, and reports whether it has.
func (c *modelClient) connect(n *node) bool {
	if c.conn == nil && n.member {
		c.conn = c.connectToProxy(n, c.models.port)
		if c.conn != nil {
			c.call(poolTimeout, []string{"CLIENT", "SETNAME", modelName})
		}
	}
	return c.conn != nil
}

func (c *modelClient) hangUp() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// call runs a pipeline, and hangs up unless all replies arrive in time.
func (c *modelClient) call(timeout time.Duration, pipeline ...[]string) ([]resp.Reply, error) {
	replies, err := c.conn.exchange(timeout, pipeline...)
	if err != nil {
		c.hangUp()
	}
	c.checkError(firstError(replies))
	return replies, err
}

// usePool writes like Jedis. After a timeout, it closes the connection and tries another node.
func (c *modelClient) usePool() {
	for at := c.home; !c.stopping; {
		w, entry := c.newWrite(c.g), c.conn.server
		_, err := c.call(poolTimeout, w.send())
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			if at != c.home {
				c.hangUp()
			}
			return
		}
		if at == c.g.owner && c.longCommands > 0 { // it waits for a lock at its own node
			w.mustRun = true
		} else {
			w.gaveUpAt, w.entry, w.entryProcess = c.now(), at, entry
		}

		members := c.members()
		at = members[c.rnd.IntN(len(members))]
		connected := c.connect(at)
		if !connected {
			return
		}
	}
}

// takeJob waits at a queue that stays empty. The workers of queue.go account for jobs.
func (c *modelClient) takeJob() {
	replies, err := c.call(modelPatience, []string{"BLPOP", c.key("no-jobs"), "1"})
	problem := firstError(replies)
	if c.hidesErrors() && strings.HasPrefix(problem, "LOADING") {
		c.fail(checkClients, "a blocking command at %s got %s, which stops a stream listener", c.home, problem)
	}
	if problem != "" || err != nil {
		c.checkWholeWait("a blocking command", fmt.Sprint(problem, err))
	}
}

// useWatch writes like arq, which drops its job if EXEC fails.
func (c *modelClient) useWatch() {
	replies, err := c.call(modelPatience, []string{"WATCH", c.key("unchanged")})
	if err == nil && firstError(replies) == "" {
		time.Sleep(50 * time.Millisecond)
		replies, err = c.call(modelPatience, []string{"MULTI"}, c.newWrite(c.g).send(), []string{"EXEC"})
	}
	if problem := firstError(replies); problem != "" {
		c.checkWholeWait("a watched transaction", problem)
	} else if err == nil && replies[2].Null && c.models.crashedAt != never {
		c.checkWholeWait("a watched transaction", "a null reply")
	}
}

// sendAndClose writes like a shell script.
func (c *modelClient) sendAndClose() {
	w := c.newWrite(c.g)
	c.conn.Write(resp.AppendCommandStrings(nil, w.send()...))
	c.hangUp()
	w.mustRun = true
	time.Sleep(modelPause)
}

// multiplexer has one connection for all commands. Like ioredis and Lettuce, it sends the unanswered ones again.
type multiplexer struct {
	reading *connection
	open    []openCommand
}

type openCommand struct {
	args    func() []string
	at      time.Duration
	healthy bool // it reads the other group
}

func (m *multiplexer) act(c *modelClient) {
	const mostOpen = 400
	sent := len(m.open)
	if m.reading != c.conn {
		m.reading, sent = c.conn, 0
		c.conn.SetDeadline(time.Time{})
		go m.read(c, c.conn)
	}
	if len(m.open) < mostOpen {
		fixed := func(args ...string) func() []string { return func() []string { return args } }
		m.open = append(m.open,
			openCommand{args: c.newWrite(c.g).send},
			openCommand{args: fixed("DEL", c.key("page"), c.other.tag+"page")},
			openCommand{args: c.newWrite(c.other).send},
			openCommand{args: fixed("GET", c.other.tag+"page"), at: c.now(), healthy: true})
	}

	var requests []byte
	for i, one := range m.open {
		if i >= sent {
			requests = resp.AppendCommandStrings(requests, one.args()...)
		}
		if one.healthy {
			c.checkStall(one.at)
		}
	}
	c.conn.Write(requests)
}

func (m *multiplexer) read(c *modelClient, conn *connection) {
	for {
		reply, err := conn.reader.Next()
		if c.conn != conn {
			return
		}
		if err != nil {
			c.checkClose(conn.server)
			c.hangUp()
			return
		}
		c.checkError(firstError([]resp.Reply{reply}))
		m.open = m.open[1:]
	}
}

// cacheClient caches a key of the other group, and writes to the first on the same connection.
type cacheClient struct {
	reading   *connection
	open      int           // commands without a reply
	cached    bool          // the key
	reads     int           // that have filled the cache
	changing  bool          // another client has begun to change the cached value
	changedAt time.Duration // when that was acknowledged, or 0
}

func (k *cacheClient) act(c *modelClient) {
	key := c.other.tag + "cached:" + c.home.name
	if k.reading != c.conn {
		replies, err := c.call(modelPatience, []string{"HELLO", "3"}, []string{"CLIENT", "TRACKING", "ON"})
		if err != nil || firstError(replies) != "" || replies[1].Kind == resp.Push {
			c.hangUp()
			return
		}
		*k = cacheClient{reading: c.conn, reads: k.reads + 1}
		c.conn.SetDeadline(time.Time{})
		go k.read(c, c.conn)
	}

	switch {
	case k.open == 0:
		requests := resp.AppendCommandStrings(nil, "HSET", c.key("visits"), "last", "now")
		if !k.cached {
			requests = resp.AppendCommandStrings(nil, "MGET", key)
		}
		k.open++
		c.conn.Write(requests)
	case k.cached && !k.changing: // the write waits
		k.changing = true
		go k.change(c, key, k.reads)
	}
	if k.cached && k.changedAt != 0 {
		c.checkStale(k.changedAt)
	}
}

func (k *cacheClient) change(c *modelClient, key string, reads int) {
	_, err := c.inDatabase(c.other.owner, c.g, "INCR", key)
	if err == nil && k.reads == reads {
		k.changedAt = c.now()
	}
}

func (k *cacheClient) read(c *modelClient, conn *connection) {
	for {
		reply, err := conn.reader.Next()
		switch {
		case c.conn != conn:
			return
		case err != nil:
			c.hangUp()
			return
		case reply.Kind == resp.Push:
			k.cached = false
		case reply.Kind == resp.Array:
			*k = cacheClient{reading: conn, cached: true, reads: k.reads + 1}
		default:
			k.open--
		}
	}
}
