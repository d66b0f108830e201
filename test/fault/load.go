package fault

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

// The clients of a run without faults. They are patient, and any error or disconnection fails the run.

const proxyPortText = "6380"

// loadConn is the connection of such a client.
type loadConn struct {
	*connection
	r    *run
	name string
}

func (r *run) dialLoad(n *node, port string) *loadConn {
	name := n.name + ":" + port
	raw, err := r.office.Dial(context.Background(), n.ip+":"+port)
	if err != nil {
		r.fail(checkOverload, "a client cannot connect to %s: %v", name, err)
	}
	return &loadConn{&connection{Conn: raw, reader: resp.NewReader(raw)}, r, name}
}

func (c *loadConn) send(command ...string) {
	c.buffer = resp.AppendCommandStrings(c.buffer[:0], command...)
	if _, err := c.Write(c.buffer); err != nil {
		c.r.fail(checkOverload, "a client of %s cannot send %s: %v", c.name, command[0], err)
	}
}

// next returns the next reply or message; what names it for a failure.
func (c *loadConn) next(what string) resp.Reply {
	c.SetReadDeadline(time.Now().Add(drainWithin))
	reply, err := c.reader.Next()
	if err == nil {
		err = reply.Err()
	}
	if err != nil {
		c.r.fail(checkOverload, "a client of %s waits for %s, and gets: %v", c.name, what, err)
	}
	return reply
}

func (c *loadConn) call(command ...string) resp.Reply {
	c.send(command...)
	return c.next(command[0])
}

// sendCounted sends a write that stores a value and returns how many such writes the key has had. Its
// marker is not replicated, since the script does not use it.
func (c *loadConn) sendCounted(g *group, key, value string) {
	const script = "redis.call('HSET', KEYS[1], 'value', ARGV[2]) return redis.call('HINCRBY', KEYS[1], 'count', 1)"
	c.send("EVAL", script, "1", key, c.r.newMarker(g), value)
}

func (c *loadConn) expectCount(want int) {
	reply := c.next("the reply to a write")
	if reply.Int != int64(want) {
		c.r.fail(checkOverload, "write %d of a client of %s has run as number %d", want, c.name, reply.Int)
	}
	c.r.writes++
}

// startLoad runs a client in the background.
func (r *run) startLoad(n *node, port string, client func(*loadConn)) {
	r.loads++
	go func() {
		conn := r.dialLoad(n, port)
		client(conn)
		conn.Close()
		r.loads--
	}()
}

// filler returns a value that does not compress.
func (r *run) filler(kb int) string {
	b := make([]byte, kb<<10)
	for i := range b {
		b[i] = 'A' + byte(r.rnd.Uint32()&63)
	}
	return string(b)
}

// offerWrites lets several clients write at a fixed rate, without waiting for replies.
func (r *run) offerWrites(n *node, args []string) {
	const clients, valueKB = 8, 16
	g, value := r.groups[number(args[0])], r.filler(valueKB)
	period := time.Second * clients * valueKB / time.Duration(number(args[1]))
	count := 1 + int(duration(args[2])/period)
	for range clients {
		r.startLoad(n, proxyPortText, func(c *loadConn) {
			key := g.tag + r.newID("load:")
			for range count {
				c.sendCounted(g, key, value)
				time.Sleep(period)
			}
			for i := range count {
				c.expectCount(i + 1)
			}
		})
	}
}

// offerValue writes one large value, and reads it back.
func (r *run) offerValue(n *node, args []string) {
	g, value := r.groups[number(args[0])], r.filler(number(args[1]))
	r.startLoad(n, proxyPortText, func(c *loadConn) {
		key := g.tag + r.newID("load:")
		c.sendCounted(g, key, value)
		c.expectCount(1)
		reply := c.call("HGET", key, "value")
		if reply.Text() != value {
			r.fail(checkOverload, "a value of %d bytes is read back changed", len(value))
		}
	})
}

// offerMessages publishes a burst, which subscribers at both ports of all nodes must get in order.
func (r *run) offerMessages(n *node, args []string) {
	count, text, channel := number(args[1]), r.filler(number(args[2])), r.newID("burst:")
	subscribing := 0
	for _, other := range r.founders() { // a later node may still be joining
		for _, port := range []string{clientPortText, proxyPortText} {
			subscribing++
			r.startLoad(other, port, func(c *loadConn) {
				c.call("SUBSCRIBE", channel)
				subscribing--
				for i := range count {
					serial, got, _ := strings.Cut(c.next("message " + strconv.Itoa(i)).Elems[2].Text(), " ")
					if serial != strconv.Itoa(i) || got != text {
						r.fail(checkOverload, "a subscriber at %s gets message %.10s of %d bytes in place of message %d", c.name, serial, len(got), i)
					}
				}
			})
		}
	}

	r.startLoad(n, args[0], func(c *loadConn) {
		r.await(drainWithin, func() bool { return subscribing == 0 })
		for i := range count {
			c.send("PUBLISH", channel, strconv.Itoa(i)+" "+text)
		}
		for range count {
			c.next("the reply to PUBLISH")
		}
	})
}

// offerReconnects lets many clients connect, send one write and close. All these writes must run.
func (r *run) offerReconnects(n *node, args []string) {
	g, count := r.groups[number(args[0])], args[1]
	key := g.tag + r.newID("load:")
	for range number(count) {
		r.startLoad(n, proxyPortText, func(c *loadConn) { c.sendCounted(g, key, "") })
	}

	r.startLoad(n, proxyPortText, func(c *loadConn) {
		got := ""
		all := r.await(drainWithin/2, func() bool {
			got = c.call("HGET", key, "count").Text()
			return got == count
		})
		if !all {
			r.fail(checkOverload, "%s clients of %s have sent a write and closed, but the count is %q", count, c.name, got)
		}
	})
}
