package transfer

import (
	"context"
	"errors"
	"slices"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/tools/keywriter"
)

// layoutOf returns the layout that the node at addr has described. Without nodes, that one takes all keys.
func layoutOf(addr string, nodes []client.Node, pins hashslot.Pins) *keywriter.Layout {
	l := &keywriter.Layout{Source: addr, Pins: pins}
	if nodes != nil {
		l.Owners = make([]string, hashslot.Count)
	}

	for _, n := range nodes {
		if n.Addr != "" {
			l.Nodes = append(l.Nodes, n.Addr)
		}
		for _, span := range n.Slots {
			for slot := span[0]; slot <= span[1]; slot++ {
				l.Owners[slot] = n.Addr
			}
		}
	}
	return l
}

// readLayout is the keywriter.ReadFunc of a cluster.
func (t *Target) readLayout(ctx context.Context, addr string) (*keywriter.Layout, error) {
	nodes, err := t.Login.Nodes(ctx, addr)
	if err != nil {
		return nil, err
	}
	c, err := t.Login.Open(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	info, err := c.Info("cluster")
	if err != nil {
		return nil, err
	}

	l := layoutOf(addr, nodes, hashslot.PinsOf(info))
	if nodes == nil || slices.Contains(l.Owners, "") {
		return nil, errors.New(addr + " does not know an owner for every slot")
	}
	return l, nil
}

// SetPins records that databases have become unsharded. No writer may be at work.
func (t *Target) SetPins(pins hashslot.Pins) {
	l := *t.Routes.Layout()
	t.Pins, l.Pins = pins, pins
	t.Routes = keywriter.NewRoutes(&l, t.readLayout)
}

// LostPrimary reports whether Routes has found that one of the primaries has no slots any more.
func (t *Target) LostPrimary() bool {
	now := t.Routes.Layout()
	return slices.ContainsFunc(t.Primaries, func(p Primary) bool { return !now.Serves(p.Addr) })
}
