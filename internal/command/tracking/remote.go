package tracking

import (
	"slices"

	"github.com/skeindb/skein/internal/command"
)

// A client of the proxy port reads keys on several nodes. Its own Client only keeps the options and delivers the
// invalidations. Each primary has a stand-in for it, with a negative ID.

// Remote is the state of a connection that takes part in that.
type Remote struct {
	// Exists is set for a client of the proxy port. It reports whether any node has the client that a REDIRECT names.
	Exists func(id int64) bool
	// StandIn is set while a link runs the commands of such a client.
	StandIn *Client
}

func (c *Client) proxied() bool {
	r := c.conn.Remote()
	return r != nil && r.Exists != nil
}

func (c *Client) mayRedirectTo(id int64) bool {
	if c.proxied() {
		return c.conn.Remote().Exists(id)
	}
	return c.table.host.Find(id) != nil
}

// Options returns what a stand-in must know. There are prefixes exactly in broadcasting mode.
func (c *Client) Options() (noloop bool, prefixes []string) {
	if o := c.options.Load(); o != nil {
		return o.noloop, o.prefixes
	}
	return false, nil
}

// Command returns the command that gives another connection this one's options, except REDIRECT. Tracking must be on.
func (c *Client) Command() []string {
	o, args := c.options.Load(), []string{"client", "tracking", "on"}
	switch {
	case o.bcast:
		args = append(args, "bcast")
	case o.optin:
		args = append(args, "optin")
	case o.optout:
		args = append(args, "optout")
	}
	if o.noloop {
		args = append(args, "noloop")
	}
	for _, prefix := range o.prefixes {
		args = append(args, "prefix", prefix)
	}
	return args
}

// Mirror starts a stand-in, or gives it newer options. It keeps the keys that were read so far.
func (c *Client) Mirror(noloop bool, prefixes []string) {
	_, old := c.Options()
	o := &options{bcast: len(prefixes) > 0, noloop: noloop}
	for _, p := range slices.Compact(slices.Sorted(slices.Values(prefixes))) {
		if _, has := slices.BinarySearch(old, p); !has {
			o.prefixes = append(o.prefixes, p)
		}
	}
	c.start(o)
}

// actor returns the client whose command the connection is running.
func (c *Client) actor() *Client {
	if r := c.conn.Remote(); r != nil && r.StandIn != nil {
		return r.StandIn
	}
	return c
}

// is reports whether a writer, which may be nil, is the other client or acts for it.
func (c *Client) is(other *Client) bool { return c != nil && c.actor() == other }

// Marked reports whether CLIENT CACHING applies to the next command.
func (c *Client) Marked() bool { return c.caching }

// Marks reports whether CLIENT CACHING would succeed with this argument.
func (c *Client) Marks(mode []byte) bool {
	o := c.options.Load()
	return o != nil && (o.optin && command.Word(mode, "yes") || o.optout && command.Word(mode, "no"))
}

// Remembers reports whether the keys of a read are tracked, with or without CLIENT CACHING before it.
func (c *Client) Remembers(marked bool) bool {
	o := c.options.Load()
	return o != nil && !o.bcast && !(o.optin && !marked) && !(o.optout && marked)
}

// find returns a client or a stand-in, or nil.
func (t *Table) find(id int64) *Client {
	if id > 0 {
		return t.host.Find(id)
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.clients[id]
}
