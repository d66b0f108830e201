package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/keywriter"
	"github.com/skeindb/skein/internal/tools/transfer"
)

// target is where the keys go: one server, or a cluster of any shape.
type target struct {
	place
	once  sync.Once
	known *keywriter.Routes // see routes
}

// routes returns where the keys belong. Until learn, that is the named server.
func (t *target) routes() *keywriter.Routes {
	t.once.Do(func() { t.known = keywriter.NewRoutes(&keywriter.Layout{Source: t.addr}, t.readLayout) })
	return t.known
}

// learn asks who has which slots.
func (t *target) learn(ctx context.Context) error { return t.routes().Refresh(ctx) }

// readLayout is the target's keywriter.ReadFunc.
func (t *target) readLayout(ctx context.Context, addr string) (*keywriter.Layout, error) {
	info, err := t.info(ctx, addr)
	switch {
	case err != nil:
		return nil, err
	case info["cluster_enabled"] == "1":
	case t.routes().Layout().Owners != nil:
		return nil, errors.New(addr + " is no longer a node of a cluster")
	case info["role"] != "master":
		return nil, errors.New(addr + " is a replica: name its primary")
	default:
		return &keywriter.Layout{Source: addr}, nil
	}

	l, err := t.open(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer l.Close()
	owners, err := slotOwners(l, addr)
	if err != nil {
		return nil, err
	}
	if slot := slices.Index(owners, ""); slot >= 0 {
		return nil, fmt.Errorf("%s: slot %d has no owner; run %s", addr, slot, client.Suggest("skein cluster fix", t.flags, addr))
	}

	layout := &keywriter.Layout{Source: addr, Owners: owners, Nodes: append(distinct(owners), t.addr), Pins: hashslot.PinsOf(info)}
	v, _ := l.one("CLUSTER", "NODES") // without it, only primaries can be asked later
	nodes, _ := client.ParseNodes(v.Text(), addr)
	for _, n := range nodes {
		layout.Nodes = append(layout.Nodes, n.Addr)
	}
	return layout, nil
}

// primaryInfo returns the INFO of a primary. It stops waiting for one that has been replaced.
func (t *target) primaryInfo(ctx context.Context, addr string) (map[string]string, error) {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	stop := t.routes().Watch(ctx, addr, hangUp)
	defer stop()
	return t.info(ctx, addr)
}

// inspect returns the target for a plan. Its primaries keep the addresses that CLUSTER SLOTS gives to clients.
func (t *target) inspect(ctx context.Context) (*transfer.Target, error) {
	layout := t.routes().Layout()
	seed, owners := layout.Source, layout.Owners
	l, err := t.open(ctx, seed)
	if err != nil {
		return nil, err
	}
	l.Close()
	var nodes []client.Node
	if owners != nil {
		if nodes, err = l.login.Nodes(ctx, seed); err != nil {
			nodes = []client.Node{{Failed: true}} // only unsharding needs the others
		}
		nodes = slices.DeleteFunc(nodes, func(n client.Node) bool { return len(n.Slots) > 0 })
	}
	for slot, addr := range owners {
		i := slices.IndexFunc(nodes, func(n client.Node) bool { return n.Addr == addr })
		if i < 0 {
			i, nodes = len(nodes), append(nodes, client.Node{Addr: addr})
		}
		nodes[i].Slots = append(nodes[i].Slots, [2]int{slot, slot})
	}
	return transfer.OpenTarget(ctx, l.login, seed, nodes)
}

// primaries returns the addresses of all primaries that have slots.
func (t *target) primaries() []string {
	if owners := t.routes().Layout().Owners; owners != nil {
		return distinct(owners)
	}
	return []string{t.addr}
}

// distinct returns each of the owners of the slots once.
func distinct(owners []string) (addrs []string) {
	for _, addr := range slices.Compact(slices.Clone(owners)) {
		if !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// writer sends commands to the nodes of the target. One goroutine uses it.
type writer struct {
	out     keywriter.Writer
	firstDB int // the target's number for database 0
}

func (t *target) writer() *writer {
	open := func(ctx context.Context, addr string) (*client.Conn, error) {
		l, err := t.open(ctx, addr)
		if err != nil {
			return nil, err
		}
		return l.Conn, nil
	}
	return &writer{keywriter.Writer{Routes: t.routes(), Open: open, Patience: steadyTime}, t.db}
}

func (w *writer) close() { w.out.Close() }

// steadyTime is how long the target may be busy with itself, for instance with a failover.
const steadyTime = time.Minute

// keyOf returns the key of a command as this package sends them.
func keyOf(args []string) string {
	if args[0] == "XINFO" || args[0] == "BLESS" {
		return args[2]
	}
	return args[1]
}

// run sends each command to the node that has its key, and passes on the replies. It repeats
// what a cluster that changes refuses.
func (w *writer) run(ctx context.Context, db int, cmds [][]string, each func(i int, v resp.Reply)) error {
	w.out.Reply = func(_ string, c *keywriter.Command, v resp.Reply) error {
		each(int(c.Tag), v)
		return nil
	}

	var err error
	c := keywriter.Command{DB: w.firstDB + db}
	for i := 0; i < len(cmds) && err == nil; i++ {
		c.Bytes = resp.AppendCommandStrings(c.Bytes[:0], cmds[i]...)
		c.Slot, c.Tag = hashslot.Slot([]byte(keyOf(cmds[i]))), int64(i)
		err = w.out.Put(ctx, c)
	}
	if err == nil {
		err = w.out.Flush(ctx)
	}

	if err != nil {
		w.close()
	}
	return err
}
