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
	"github.com/skeindb/skein/internal/tools/transfer"
)

// target is where the keys go: one server, or a cluster of any shape.
type target struct {
	place
	mu     sync.Mutex
	owners []string // by slot; nil outside of a cluster
	pins   hashslot.Pins
}

// learn asks who has which slots.
func (t *target) learn(ctx context.Context) error {
	info, err := t.info(ctx, t.addr)
	if err != nil {
		return err
	}
	if info["cluster_enabled"] != "1" {
		if info["role"] != "master" {
			return errors.New(t.addr + " is a replica: name its primary")
		}
		return nil
	}
	l, err := t.open(ctx, t.addr)
	if err != nil {
		return err
	}
	defer l.Close()
	owners, err := slotOwners(l, t.addr)
	if err != nil {
		return err
	}
	for slot, addr := range owners {
		if addr == "" {
			return fmt.Errorf("%s: slot %d has no owner; run skein cluster fix %[1]s", t.addr, slot)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.owners, t.pins = owners, hashslot.PinsOf(info)
	return nil
}

// inspect returns the target for a plan. Its primaries keep the addresses that CLUSTER SLOTS gives to clients.
func (t *target) inspect(ctx context.Context) (*transfer.Target, error) {
	l, err := t.open(ctx, t.addr)
	if err != nil {
		return nil, err
	}
	l.Close()
	t.mu.Lock()
	owners := t.owners
	t.mu.Unlock()
	var nodes []client.Node
	if owners != nil {
		if nodes, err = l.login.Nodes(ctx, t.addr); err != nil {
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
	return transfer.OpenTarget(ctx, l.login, t.addr, nodes)
}

func (t *target) owner(db int, name string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.owners == nil {
		return t.addr
	}
	return t.owners[t.pins.Slot(t.db+db, []byte(name))]
}

// primaries returns the addresses of all primaries that have slots.
func (t *target) primaries() (addrs []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.owners == nil {
		return []string{t.addr}
	}
	seen := map[string]bool{}
	for _, addr := range t.owners {
		if !seen[addr] {
			seen[addr] = true
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// writer sends commands to the nodes of the target. One goroutine uses it.
type writer struct {
	t     *target
	links map[string]*link
}

func (t *target) writer() *writer { return &writer{t, map[string]*link{}} }

func (w *writer) close() {
	for _, l := range w.links {
		l.Close()
	}
}

func (w *writer) link(ctx context.Context, addr string) (*link, error) {
	if l := w.links[addr]; l != nil {
		return l, nil
	}
	l, err := w.t.open(ctx, addr)
	if err == nil {
		w.links[addr] = l
	}
	return l, err
}

// steadyTime is how long the target may be busy with itself, for instance with a failover.
const steadyTime = time.Minute

// passing are the errors of a cluster that changes, or of a node that is not ready.
var passing = []string{"MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "READONLY", "MASTERDOWN", "BUSY"}

// keyOf returns the key of a command as this package sends them.
func keyOf(args []string) string {
	if args[0] == "XINFO" {
		return args[2]
	}
	return args[1]
}

// run sends each command to the node that has its key, and passes on the replies. It repeats
// what a cluster that changes refuses.
func (w *writer) run(ctx context.Context, db int, cmds [][]string, each func(i int, v resp.Reply)) error {
	todo := make([]int, len(cmds))
	for i := range todo {
		todo[i] = i
	}
	for end := time.Now().Add(steadyTime); ; {
		by := map[string][]int{}
		for _, i := range todo {
			addr := w.t.owner(db, keyOf(cmds[i]))
			by[addr] = append(by[addr], i)
		}
		todo = todo[:0:0]
		var why error
		for addr, list := range by {
			answered := 0
			l, err := w.link(ctx, addr)
			if err == nil {
				part := make([][]string, len(list))
				for n, i := range list {
					part[n] = cmds[i]
				}
				err = l.run(db, part, func(n int, v resp.Reply) {
					answered++
					if client.HasCode(v.Err(), passing...) {
						todo, why = append(todo, list[n]), fmt.Errorf("%s: %s", addr, v.Text())
						return
					}
					each(list[n], v)
				})
			}
			if client.Refused(err) {
				return err // there is no such database
			}
			if err != nil {
				if l != nil {
					l.Close()
				}
				delete(w.links, addr)
				todo, why = append(todo, list[answered:]...), err
			}
		}
		if len(todo) == 0 {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("the target refuses the data: %w", why)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
		w.t.learn(ctx) // if that fails, the next try says so
	}
}
