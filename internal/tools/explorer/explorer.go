// Package explorer reads data and runs commands for a user of the dashboard. Each request opens its
// own connections and sends AUTH on them, so the nodes enforce the user's present ACL rights. Only
// the descriptions of commands may come through the watcher's login.
//
// In a cluster, a request is a client of one node's proxy, which routes its commands. It connects to the nodes themselves
// only for a line of the console that is meant for one node, or if the proxy cannot reach all shards, as with Redis nodes or during an outage.
//
// Read explorer.go (connections), keys.go, value.go, analysis.go, largest.go, search.go with vectors.go, and console.go with
// caution.go. A User may be used on any goroutine.
package explorer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/prompt"
	"github.com/skeindb/skein/internal/tools/terminal"
)

const (
	connectTime   = 5 * time.Second
	replyTime     = 30 * time.Second
	maxReplyBytes = 16 << 20 // the dashboard runs inside a node, and uses its memory
	maxRedirects  = 5
	pageSize      = 100  // keys or elements
	cellBytes     = 2000 // shown of a name or an element
)

// ErrLogin says that a node does not accept the user's name and password.
var ErrLogin = errors.New("the login was refused")

var errNoNode = errors.New("no node answers")

// ProxyFunc connects to a node as a client of its proxy port, and returns the node's ordinary address. If the node
// cannot reach all shards, it fails or the connection is closed.
type ProxyFunc func(context.Context) (conn net.Conn, addr string, err error)

// User is an ACL user who has logged in.
type User struct {
	name, password string
	watcher        *health.Watcher
	dial           client.DialFunc
	proxy          ProxyFunc
	manual         atomic.Pointer[prompt.Manual] // nil until the console needs it
}

// LogIn checks a name and password at one of the watched nodes.
func LogIn(ctx context.Context, w *health.Watcher, dial client.DialFunc, proxy ProxyFunc, name, password string) (*User, error) {
	u := &User{name: cmp.Or(name, "default"), password: password, watcher: w, dial: dial, proxy: proxy}
	l := u.link(ctx, 0)
	defer l.close()
	if l.enter() {
		return u, nil
	}
	err := errNoNode
	for _, n := range append(l.primaries(), l.picture.Nodes...) {
		if !n.Running() || n.Witness {
			continue
		}
		if err = l.connect(n.Addr); err == nil {
			return u, nil
		} else if errors.Is(err, ErrLogin) {
			break
		}
	}
	return nil, err
}

// Name returns the name of the ACL user.
func (u *User) Name() string { return u.name }

// link is the connection of one request, to one node at a time. It is closed when ctx ends.
type link struct {
	ctx     context.Context
	user    *User
	picture *health.Picture
	db      int
	addr    string       // where the next command goes
	conn    *client.Conn // to addr, or nil
	release func() bool
	name    string // of its connections
	proxied bool   // conn leads to the proxy of addr
}

// open returns a link that goes through the proxy if it can.
func (u *User) open(ctx context.Context, db int) *link {
	l := u.link(ctx, db)
	l.enter()
	return l
}

// openAll is open for a walk over all keys. If a shard hangs or refuses the proxy, as when it lacks the user,
// the link connects to the nodes themselves, so that the other shards can be shown.
func (u *User) openAll(ctx context.Context, db int) *link {
	l := u.open(ctx, db)
	if l.proxied {
		if _, err := l.conn.Ask(connectTime, "DBSIZE"); err != nil && !client.HasCode(err, "NOPERM") {
			l.close()
			return u.link(ctx, db)
		}
	}
	return l
}

// link returns a link to a running node, if possible a primary. It connects on first use.
func (u *User) link(ctx context.Context, db int) *link {
	u.watcher.AwaitFirstLook(ctx)
	u.watcher.Refresh(ctx)
	l := &link{ctx: ctx, user: u, picture: u.watcher.Picture(), db: db, name: resp.DashboardName}
	nodes := l.primaries()
	for _, n := range l.picture.Nodes {
		if n.Seed {
			nodes = append(nodes, n)
		}
	}
	if i := slices.IndexFunc(nodes, (*health.Node).Running); i >= 0 {
		l.addr = nodes[i].Addr
	}
	return l
}

// enter connects to the proxy, and reports whether that has accepted the user and the database.
func (l *link) enter() bool {
	l.close()
	conn, addr, err := l.user.proxy(l.ctx)
	if err != nil {
		return false
	}
	if i := slices.IndexFunc(l.picture.Nodes, func(n *health.Node) bool { return n.Seed }); i >= 0 && !l.isMember(addr) {
		addr = l.picture.Nodes[i].Addr
	}
	if l.proxied = l.logIn(conn, addr) == nil; l.proxied {
		l.addr = addr
	}
	return l.proxied
}

func (l *link) isMember(addr string) bool {
	return slices.ContainsFunc(l.picture.Nodes, func(n *health.Node) bool { return n.Addr == addr && !n.Replaced })
}

// sources returns what a walk over all keys must visit: the proxy alone, or else the primaries.
func (l *link) sources() []*health.Node {
	if l.proxied {
		return []*health.Node{{ID: "proxy", Addr: "the cluster"}}
	}
	return l.primaries()
}

// owner returns the primary of a slot, or nil.
func (l *link) owner(slot int) *health.Node {
	for _, s := range l.picture.Shards {
		if slices.ContainsFunc(s.Slots, func(r health.Range) bool { return r[0] <= slot && slot <= r[1] }) {
			return l.picture.Nodes[s.Primary]
		}
	}
	return nil
}

// place returns the slot of a key, or nil if that is unknown, and its node. Without the proxy, the last command has found that node.
func (l *link) place(key []byte) (slot *uint16, addr string) {
	knowsPins := l.db == 0 || slices.ContainsFunc(l.primaries(), func(n *health.Node) bool { return n.Up })
	if l.picture.Cluster && knowsPins {
		slot = new(l.picture.Pins().Slot(l.db, key))
	}
	if !l.proxied {
		return slot, l.addr
	} else if slot != nil && l.owner(int(*slot)) != nil {
		addr = l.owner(int(*slot)).Addr
	}
	return slot, addr
}

// primaries returns the nodes that together hold all keys of the database. Outside a cluster, the picture also has
// former replicas, which are other databases by now.
func (l *link) primaries() (nodes []*health.Node) {
	if slot, ok := l.picture.Pins()[l.db]; ok && l.owner(int(slot)) != nil {
		return []*health.Node{l.owner(int(slot))}
	}
	seed := func(i int) bool { return l.picture.Nodes[i].Seed }
	for _, s := range l.picture.Shards {
		if s.Count > 0 || !l.picture.Cluster && (seed(s.Primary) || slices.ContainsFunc(s.Replicas, seed)) {
			nodes = append(nodes, l.picture.Nodes[s.Primary])
		}
	}
	return nodes
}

func (l *link) close() {
	if l.conn != nil {
		l.release()
		l.conn.Close()
		l.conn = nil
	}
}

// connect turns to a node. The address may come from the browser or a redirect, so it must be a member's.
func (l *link) connect(addr string) error {
	if l.conn != nil && addr == l.addr {
		return nil
	} else if l.proxied {
		return net.ErrClosed
	}
	l.close()
	if addr == "" {
		return errNoNode
	}
	if !l.isMember(addr) {
		return fmt.Errorf("the cluster has no node %s", addr)
	}
	ctx, cancel := context.WithTimeout(l.ctx, connectTime)
	defer cancel()
	conn, err := l.user.dial(ctx, addr)
	if err != nil {
		return fmt.Errorf("cannot connect to %s: %w", addr, err)
	}
	l.addr = addr
	return l.logIn(conn, addr)
}

func (l *link) logIn(conn net.Conn, addr string) (err error) {
	l.conn, l.release = client.New(conn), context.AfterFunc(l.ctx, func() { conn.Close() })
	l.conn.MaxBytes = maxReplyBytes
	// Even an empty password is sent: the connection may have a node's login, or that of its certificate.
	if _, err = l.conn.Ask(connectTime, "AUTH", l.user.name, l.user.password); client.Refused(err) {
		err = fmt.Errorf("%w by %s: %s", ErrLogin, addr, err.Error())
	} else if err == nil {
		if _, err = l.conn.Ask(connectTime, "HELLO", "2", "SETNAME", l.name); client.Refused(err) {
			err = nil // the server works without the name
		}
	}
	if err == nil {
		err = l.conn.KeepClusterErrors(connectTime)
	}
	if err == nil && l.db != 0 {
		_, err = l.conn.Ask(connectTime, "SELECT", strconv.Itoa(l.db))
	}
	if err != nil {
		l.close()
	}
	return err
}

// visit is connect for a walk over all sources, which must not wait for those that are down.
func (l *link) visit(n *health.Node) error {
	if l.proxied {
		return l.connect(l.addr)
	} else if !n.Running() {
		return errors.New(n.Error)
	}
	return l.connect(n.Addr)
}

// do runs a command and follows redirects. An error reply is also returned as an error.
func (l *link) do(args ...string) (v resp.Reply, err error) {
	to := client.Redirect{Addr: l.addr}
	for range maxRedirects {
		if err := l.connect(to.Addr); err != nil {
			return resp.Reply{}, err
		}
		if to.Ask {
			if v, err := l.conn.Ask(replyTime, "ASKING"); err != nil {
				return v, err
			}
		}
		if v, err = l.conn.Ask(replyTime, args...); err != nil && !client.Refused(err) {
			l.close()
			return resp.Reply{}, fmt.Errorf("cannot read the reply of %s (the dashboard's limits are %v and %s): %w", l.addr, replyTime, terminal.Size(maxReplyBytes), err)
		}
		var redirected bool
		if to, redirected = client.ParseRedirect(err, l.addr); !redirected || l.proxied {
			break
		}
		if !slices.ContainsFunc(l.picture.Nodes, func(n *health.Node) bool { return n.Addr == to.Addr }) {
			to.Addr = cmp.Or(l.holder(to), to.Addr) // the redirect has a host name
		}
	}
	return v, err
}

// holder returns the address of the member that a redirect should lead to, or "".
func (l *link) holder(to client.Redirect) string {
	for _, m := range l.picture.Moves {
		if n := l.picture.ByID(m.To); to.Ask && m.Slot == to.Slot && n != nil {
			return n.Addr
		}
	}
	if n := l.owner(to.Slot); n != nil {
		return n.Addr
	}
	return ""
}

// show returns data as one line of limited length, with control characters and invalid UTF-8 escaped.
func show(data string) string {
	if len(data) > cellBytes {
		return fmt.Sprintf("%s… (%d bytes)", terminal.Escape(data[:cellBytes]), len(data))
	}
	return terminal.Escape(data)
}

// flatten returns a reply as one line.
func flatten(v resp.Reply) string {
	if v.Null {
		return ""
	}
	if !prompt.IsAggregate(v) {
		return show(v.Text())
	}
	var parts []string
	for _, e := range v.Elems {
		parts = append(parts, flatten(e))
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

// rowsOf cuts a flat list into rows of the given width.
func rowsOf(list []resp.Reply, width int) (rows [][]string) {
	for cells := range slices.Chunk(list, width) {
		row := make([]string, width)
		for i, cell := range cells {
			row[i] = flatten(cell)
		}
		rows = append(rows, row)
	}
	return rows
}

// pairLines returns a flat list of fields and values with one pair on each line.
func pairLines(list []resp.Reply) string {
	var lines []string
	for _, pair := range rowsOf(list, 2) {
		lines = append(lines, pair[0]+": "+pair[1])
	}
	return strings.Join(lines, "\n")
}

// elem returns an element of a reply, or the zero Reply.
func elem(v resp.Reply, i int) resp.Reply {
	if i < 0 || i >= len(v.Elems) {
		return resp.Reply{}
	}
	return v.Elems[i]
}
