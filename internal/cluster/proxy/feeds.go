package proxy

import (
	"bufio"
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/cluster/proxy/link"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/pubsub"
)

// feeds bring a client the lines of MONITOR, and the keyspace events and shard messages of primaries without package courier.
// Each is a connection to a primary. If one fails, or a needed primary has none, the client may have missed
// something. It is then closed, which is how a standalone server's clients learn of such a gap.
type feeds struct {
	c      *Client
	ctx    context.Context
	cancel context.CancelFunc
	conns  map[model.NodeID]*feed

	mu      sync.Mutex     // for check; a leaf
	nodes   []model.NodeID // that have a subscription
	wanted  []subscription
	checked *model.View
}

type feed struct {
	conn      net.Conn
	close     context.CancelFunc
	has       map[subscription]bool
	asked     atomic.Int32 // commands without a reply
	confirmed chan struct{}
}

type subscription struct {
	kind pubsub.Kind
	name string
}

// monitoring stands for MONITOR among a client's subscriptions.
var monitoring = subscription{kind: pubsub.Shard + 1}

// lacksCourier reports whether a node is known to be an older release, or another server.
func (p *Proxy) lacksCourier(n *model.NodeView) bool {
	return !n.Catalog && n.Login != model.LoginUnknown && n.ID != p.o.View().Myself().ID
}

// namesEvents reports whether a command subscribes to keyspace events, or may end such a subscription.
func namesEvents(r request) bool {
	return slices.ContainsFunc(r.Argv[1:], func(name []byte) bool { return pubsub.MayBeEvent(string(name), true) })
}

// Listens reports whether the client is exempt from the idle timeout.
func (c *Client) Listens() bool { return c.monitors.Load() || c.relay.Load() != nil }

func (c *Client) monitor(r request) reply {
	c.monitors.Store(true)
	c.HoldPushes()
	c.updateFeeds(r)
	return okReply()
}

// updateFeeds makes the feeds match the subscriptions, after a command that may have changed these. The
// client gets that command's reply afterwards, and so misses nothing that happens later.
func (c *Client) updateFeeds(r request) {
	if c.feeds == nil && !c.monitors.Load() && !((r.Spec.HasKeys() || namesEvents(r)) && slices.ContainsFunc(c.p.o.View().Nodes, c.p.lacksCourier)) {
		return
	}
	var wanted []subscription
	if c.monitors.Load() {
		wanted = append(wanted, monitoring)
	}
	c.Subscriber().Each(func(kind pubsub.Kind, name string) {
		if kind == pubsub.Shard || pubsub.MayBeEvent(name, kind == pubsub.Pattern) {
			wanted = append(wanted, subscription{kind, name})
		}
	})
	if wanted == nil {
		c.closeFeeds()
		return
	}
	if c.feeds == nil {
		c.feeds = &feeds{c: c, conns: map[model.NodeID]*feed{}}
		c.feeds.ctx, c.feeds.cancel = context.WithCancel(c.p.ctx)
		c.p.watchView(c.feeds)
	}
	for !c.feeds.update(wanted) {
		if !c.backOff() {
			c.Kill()
			return
		}
	}
}

func (c *Client) closeFeeds() {
	if c.monitors.Store(false); c.feeds != nil {
		c.feeds.cancel()
		c.p.unwatchView(c.feeds)
		c.feeds = nil
	}
}

// update subscribes and unsubscribes at the primaries, and reports whether all have confirmed.
func (f *feeds) update(wanted []subscription) bool {
	v := f.c.p.o.View()
	f.check(v)
	var nodes []model.NodeID
	for _, n := range v.Nodes {
		want := map[subscription]bool{}
		for _, s := range wanted {
			if f.needs(n, s) {
				want[s] = true
			}
		}
		if len(want) > 0 {
			if nodes = append(nodes, n.ID); !peers.Reachable(n) || !f.connect(n.ID) || !f.change(f.conns[n.ID], want) {
				return false
			}
		} else if one := f.conns[n.ID]; one != nil {
			one.close()
			delete(f.conns, n.ID)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nodes, f.checked = nodes, nil
	f.wanted = wanted
	return v.State == model.StateOK
}

// needs reports whether a subscription needs a feed from a node.
func (f *feeds) needs(n *model.NodeView, s subscription) bool {
	return hasSlots(n) && (s == monitoring || f.c.p.lacksCourier(n)) && (s.kind != pubsub.Shard || n.Slots.Has(int(hashslot.Slot([]byte(s.name)))))
}

func (f *feeds) connect(node model.NodeID) bool {
	if f.conns[node] != nil {
		return true
	}
	ctx, cancel := context.WithCancel(f.ctx)
	as := f.c.identity
	as.RESP3, as.NoTouch = true, false
	conn, _, err := f.c.p.links.Connect(ctx, link.Key{Node: node, Identity: as, Lane: link.FeedLane}, link.Name, nil)
	if err != nil {
		cancel()
		return false
	}
	one := &feed{conn: conn, close: cancel, has: map[subscription]bool{}, confirmed: make(chan struct{}, 1)}
	f.conns[node] = one
	f.c.p.links.Go(func() {
		if f.relay(ctx, one); ctx.Err() == nil {
			f.c.Kill()
			f.cancel()
		}
	})
	return true
}

func (f *feeds) change(one *feed, want map[subscription]bool) bool {
	var requests []byte
	var n int32
	for s := range one.has {
		if !want[s] {
			requests, n = f.c.p.appendRequest(requests, link.Words([]string{"unsubscribe", "punsubscribe", "sunsubscribe"}[s.kind], s.name)), n+1
		}
	}
	for s := range want {
		if !one.has[s] && s == monitoring {
			requests, n = f.c.p.appendRequest(requests, link.Words("monitor")), n+1
		} else if !one.has[s] {
			requests, n = f.c.p.appendRequest(requests, link.Words([]string{"subscribe", "psubscribe", "ssubscribe"}[s.kind], s.name)), n+1
		}
	}
	one.has = want
	return n == 0 || f.exchange(one, requests, n)
}

// catchUp waits for the messages that are on their way, which the end of a subscription would drop.
func (f *feeds) catchUp() {
	for _, one := range f.conns {
		f.exchange(one, resp.AppendCommandStrings(nil, "CLUSTER", "FORWARD", "SLOTS"), 1)
	}
}

// exchange sends n commands, and waits for their replies.
func (f *feeds) exchange(one *feed, requests []byte, n int32) bool {
	defer time.AfterFunc(f.c.p.timeout(), func() { one.conn.Close() }).Stop()
	one.asked.Add(n)
	one.conn.Write(requests) // if it fails, so does relay
	select {
	case <-one.confirmed:
		return true
	case <-f.ctx.Done():
		return false
	}
}

// relay passes on what a feed brings, until it fails or loses a subscription.
func (f *feeds) relay(ctx context.Context, one *feed) {
	for in := bufio.NewReader(one.conn); ; {
		r, err := link.AppendReply(nil, in)
		if err != nil || r.Failed() || r[0] == engine.Declined || ctx.Err() != nil {
			return
		}
		e, kind := r.Elems(), -1
		if len(e) >= 3 {
			kind = slices.Index([]string{"message", "pmessage", "smessage"}, string(e[0].Text()))
		}
		if kind >= 0 {
			f.c.Subscriber().Relay(pubsub.Kind(kind), e[1].Text(), e[len(e)-2].Text(), e[len(e)-1].Text())
		} else if r[0] == byte(resp.SimpleString) && string(r.Text()) != "OK" {
			f.c.Push(r)
		} else if left := one.asked.Add(-1); left < 0 {
			return
		} else if left == 0 {
			one.confirmed <- struct{}{}
		}
	}
}

// check closes the client if the primaries are no longer those of its feeds.
func (f *feeds) check(v *model.View) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.checked == v {
		return
	}
	f.checked = v
	for _, n := range v.Nodes {
		fed := slices.Contains(f.nodes, n.ID)
		if fed && !(peers.Reachable(n) && n.Flags.Has(model.FlagPrimary)) || !fed && slices.ContainsFunc(f.wanted, func(s subscription) bool { return f.needs(n, s) }) {
			f.c.Kill()
		}
	}
}

func (p *Proxy) appendRequest(dst []byte, argv [][]byte) []byte {
	return resp.AppendCommand(dst, p.links.Renamed(argv)...)
}
