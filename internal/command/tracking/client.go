package tracking

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
)

// Conn is a client connection, as this package needs it. Any goroutine may call its methods, except
// SetTracking.
type Conn interface {
	// Push sends b outside of the order of replies. It does not keep b, and never blocks.
	Push(b []byte)
	RESP3() bool
	Subscribed() bool
	Kill()
	// Remote returns nil unless the connection has to do with the proxy port.
	Remote() *Remote
	// SetTracking is called by the client's own command when it starts or stops tracking.
	SetTracking(on bool)
}

// Client is one connection's state of client-side caching. Its methods belong to the connection's
// goroutine unless they say otherwise.
type Client struct {
	table   *Table
	conn    Conn
	id      int64
	options atomic.Pointer[options] // nil: off
	added   atomic.Int64            // pairs that it has put into the table
	broken  atomic.Bool             // the client that invalidations are redirected to has gone
	caching bool                    // CLIENT CACHING came before this command
}

// options are the options of CLIENT TRACKING ON. They are immutable.
type options struct {
	bcast, optin, optout, noloop bool
	redirect                     int64    // 0: none
	prefixes                     []string // sorted
	bytes                        int64    // that the prefixes take
}

// prefixBytes is roughly what a prefix takes in the table's maps, besides its text.
const prefixBytes = 280

// Init connects a new Client with its table and its connection.
func (c *Client) Init(t *Table, conn Conn, id int64) { c.table, c.conn, c.id = t, conn, id }

// Conn returns the client's connection.
func (c *Client) Conn() Conn { return c.conn }

// Status is what CLIENT LIST shows about tracking.
type Status struct {
	On, Broadcast, Broken bool
	Redirect              int64 // -1 if tracking is off
	Prefixes              int
	Bytes                 int64 // MemUsed
}

// Status returns the client's status. Any goroutine may call it.
func (c *Client) Status() Status {
	o := c.options.Load()
	if o == nil {
		return Status{Redirect: -1}
	}
	return Status{On: true, Broadcast: o.bcast, Broken: c.broken.Load(), Redirect: o.redirect, Prefixes: len(o.prefixes), Bytes: o.bytes}
}

// MemUsed returns about how many bytes the client's prefixes take. Any goroutine may call it.
func (c *Client) MemUsed() int64 {
	if o := c.options.Load(); o != nil {
		return o.bytes
	}
	return 0
}

// Remember records the keys that a command has read, under their slots' locks. For a script its
// calls count, not the script itself.
func (c *Client) Remember(cmd *command.Ctx) {
	marked, spec := c.caching, cmd.Spec
	c = c.actor()
	if !c.Remembers(marked) || spec.Flags&command.ReadOnly == 0 || spec.Flags&command.PubSubFlag != 0 || spec.Program != nil {
		return
	}
	for _, k := range cmd.Keys {
		c.table.remember(c, cmd.Argv[k.Arg])
	}
}

// EndCaching ends the effect of CLIENT CACHING, which is for one command or transaction.
func (c *Client) EndCaching() { c.caching = false }

const invalidateChannel = "__redis__:invalidate"

// Invalidate tells the client, or the client that it redirects to, that keys have changed; no keys
// mean all keys. Any goroutine may call it.
func (c *Client) Invalidate(keys ...[]byte) {
	o := c.options.Load()
	if o == nil {
		return
	}
	to := c
	if o.redirect != 0 {
		if to = c.table.host.Find(o.redirect); to == nil {
			c.broken.Store(true)
			if c.conn.RESP3() {
				w := resp.Writer{Proto: 3}
				w.Push(2)
				w.BulkString("tracking-redir-broken")
				w.Int(o.redirect)
				c.conn.Push(w.Buf)
			}
			return
		}
	}
	to.Deliver(o.redirect != 0, keys)
}

// Deliver sends an invalidation to the connection of c. Any goroutine may call it.
func (c *Client) Deliver(redirected bool, keys [][]byte) {
	w := resp.Writer{Proto: 2}
	switch {
	case c.conn.RESP3():
		w.Proto = 3
		w.Push(2)
		w.BulkString("invalidate")
	case redirected && c.conn.Subscribed():
		w.Push(3)
		w.BulkString("message")
		w.BulkString(invalidateChannel)
	default:
		return // a RESP2 client gets invalidations only by redirection
	}
	if len(keys) == 0 {
		w.Null()
	} else {
		w.Array(len(keys))
		for _, key := range keys {
			w.Bulk(key)
		}
	}
	c.conn.Push(w.Buf)
}

// Disconnect closes the connection that Invalidate would write to. Any goroutine may call it.
func (c *Client) Disconnect() {
	if o := c.options.Load(); o != nil {
		cmp.Or(c.table.host.Find(o.redirect), c).conn.Kill()
	}
}

// start replaces the options with new ones, but adds BCAST prefixes to the old.
func (c *Client) start(o *options) {
	t := c.table
	t.mu.Lock()
	old := c.options.Load()
	if old == nil {
		t.clients[c.id] = c
		t.host.SetActive(true)
	}
	for _, p := range o.prefixes {
		if t.prefixes[p] == nil {
			t.prefixes[p] = map[*Client]struct{}{}
			if t.ofLength[len(p)]++; t.ofLength[len(p)] == 1 {
				i, _ := slices.BinarySearch(t.lengths, len(p))
				t.lengths = slices.Insert(t.lengths, i, len(p))
				t.broadcasts.Store(true)
			}
		}
		t.prefixes[p][c] = struct{}{}
		o.bytes += int64(len(p) + prefixBytes)
	}
	if old != nil {
		o.prefixes, o.bytes = merged(old.prefixes, o.prefixes), old.bytes+o.bytes
	}
	c.options.Store(o)
	t.mu.Unlock()
	c.broken.Store(false)
	c.conn.SetTracking(true)
}

// Stop ends tracking, if it is on.
func (c *Client) Stop() {
	t, o := c.table, c.options.Load()
	if o == nil {
		return
	}
	t.mu.Lock()
	for _, p := range o.prefixes {
		if delete(t.prefixes[p], c); len(t.prefixes[p]) > 0 {
			continue
		}
		delete(t.prefixes, p)
		if t.ofLength[len(p)]--; t.ofLength[len(p)] == 0 {
			delete(t.ofLength, len(p))
			i, _ := slices.BinarySearch(t.lengths, len(p))
			t.lengths = slices.Delete(t.lengths, i, i+1)
			t.broadcasts.Store(len(t.lengths) > 0)
		}
	}
	c.options.Store(nil)
	delete(t.clients, c.id)
	t.stale += c.added.Swap(0)
	if len(t.clients) == 0 {
		t.host.SetActive(false)
		t.clear() // under mu, or it would drop the keys of the next client
		t.stale, t.cleaning = 0, 0
	}
	t.mu.Unlock()
	c.caching = false
	c.broken.Store(false)
	c.conn.SetTracking(false)
}

// merged returns two sorted lists as one.
func merged(a, b []string) []string {
	out := make([]string, 0, len(a)+len(b))
	for _, p := range b {
		i, _ := slices.BinarySearch(a, p)
		out = append(append(out, a[:i]...), p)
		a = a[i:]
	}
	return append(out, a...)
}
