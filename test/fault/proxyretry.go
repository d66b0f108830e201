package fault

import (
	"strconv"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

// In a run without excuses, each proxy port also has clients that give up on it and go on elsewhere. What they have
// left behind must have no effect once the windows of docs/reference/outages.md are over.
const (
	writeWindow = 5*time.Second + 100*time.Millisecond // the node timeout
	busyWindow  = 15 * time.Second                     // proxy-timeout, which is added if the owner was busy
	popWindow   = 3*time.Second + 100*time.Millisecond
)

// impatient is such a client.
type impatient struct {
	*client
	home *node
	port string
	conn *connection // to home, or nil
	step int
}

func (r *run) startImpatientClients(port string) {
	for _, n := range r.members() {
		for _, act := range []func(*impatient){(*impatient).advance, (*impatient).leaveQueue, (*impatient).leaveQueue} {
			c := &impatient{client: r.newClient(r.groups[0]), home: n, port: port}
			r.loop(c.g, func(*client) { act(c) })
		}
	}
}

// atHome sends a command to the client's own node. It hangs up unless that succeeds in time.
func (c *impatient) atHome(transaction bool, command ...string) (resp.Reply, bool) {
	if c.conn == nil {
		c.conn = c.connectToProxy(c.home, c.port)
	}
	if c.conn == nil {
		return resp.Reply{}, false
	}
	exchange := c.conn.exchange
	if transaction {
		exchange = c.conn.exchangeInTransactions
	}
	replies, err := exchange(clientTimeout, command)
	if err != nil || firstError(replies) != "" {
		c.conn.Close()
		c.conn = nil
	}
	return replies[0], c.conn != nil
}

// anywhere repeats a command at any node until it succeeds, or the run ends.
func (c *impatient) anywhere(command ...string) (resp.Reply, bool) {
	for ; !c.stopping; time.Sleep(c.thinkTime()) {
		members := c.members()
		other := impatient{client: c.client, home: members[c.rnd.IntN(len(members))], port: c.port}
		if reply, ok := other.atHome(false, command...); ok {
			other.conn.Close()
			return reply, true
		}
	}
	return resp.Reply{}, false
}

// advanceScript stores a rising number. It returns a number that has arrived after a higher one, if any ever has.
const advanceScript = `
local late = tonumber(ARGV[1]) < tonumber(redis.call('HGET', KEYS[1], 'step') or 0)
redis.call('HSET', KEYS[1], late and 'late' or 'step', ARGV[1])
return redis.call('HGET', KEYS[1], 'late')`

// advance takes an order to its next step, which no earlier attempt may undo.
func (c *impatient) advance() {
	c.step++
	sent := c.now()
	command := []string{"EVAL", advanceScript, "1", c.key("order:" + c.home.name), strconv.Itoa(c.step)}
	reply, ok := c.atHome(c.rnd.IntN(2) == 0, command...)
	if !ok {
		reply, ok = c.anywhere(command...)
		time.Sleep(writeWindow)
		homeStalled := c.home.process != nil && (c.home.paused() || c.home.resumedAt >= sent)
		if c.diskAt >= sent || (c.pauseAt >= sent && !homeStalled) {
			time.Sleep(busyWindow)
		}
	}
	if ok && !reply.Null {
		c.fail(checkData, "write %s of a client of %s has run after a later one", reply.Text(), c.home)
	}
}

// leaveQueue waits at an empty queue and gives up. A job that comes later must stay there.
func (c *impatient) leaveQueue() {
	queue := c.key(c.newID("queue:"))
	c.atHome(false, "BRPOP", queue, "0")
	left, home := c.now(), c.home.process
	c.clients++
	go func() {
		defer func() { c.clients-- }()
		time.Sleep(popWindow)
		// A withdrawal can wait behind other forwarded commands. If the node fails meanwhile, the window begins then.
		if home != nil && (c.home.process != home || home.pausedAt > left) {
			time.Sleep(popWindow)
		}
		c.anywhere("LPUSH", queue, "job")
		time.Sleep(time.Second) // for a node to put the job back
		if reply, ok := c.anywhere("LLEN", queue); ok && reply.Int == 0 {
			c.fail(checkLost, "the job in %s has gone to a worker that left %s at %s", queue, c.home, seconds(left))
		}
	}()
}
