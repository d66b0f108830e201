package bus

import (
	"errors"
	"math"

	"github.com/skeindb/skein/internal/cluster"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
)

// DebugSubcommands returns the subcommands of DEBUG that act on the bus. b is nil in standalone
// mode, where they are accepted as in Redis, and have no effect.
func (b *Bus) DebugSubcommands() []command.DebugSubcommand {
	all := []command.DebugSubcommand{
		{Name: "DROP-CLUSTER-PACKET-FILTER", Syntax: "<type>", Help: "Drop received bus messages of a type. -1 drops none, and -2 all.", Run: b.debugDropPackets},
		command.DebugSwitch("CLOSE-CLUSTER-LINK-ON-PACKET-DROP", "With 1, also close the link of a dropped message.", b.CloseOnDrop),
		command.DebugSwitch("DISABLE-CLUSTER-RANDOM-PING", "With 1, stop pinging random nodes.", func(off bool) { b.SetRandomPing(!off) }),
		command.DebugSwitch("DISABLE-CLUSTER-RECONNECTION", "With 1, open no new links to other nodes.", func(off bool) { b.SetDialing(!off) }),
	}
	if b == nil {
		for i := range all {
			all[i].Help, all[i].Run = "No effect in standalone mode.", func(c *command.Ctx) { c.OK() }
		}
	}
	return append(all, command.DebugSubcommand{Name: "CLUSTERLINK KILL", Syntax: "<to|from|all> <node-id>",
		Help: "Close the bus links to or from a node.", Run: b.debugKillLinks})
}

func (b *Bus) debugDropPackets(c *command.Ctx) {
	n, ok := command.ParseInt(c.Arg(2))
	if !ok {
		c.Error(command.ErrNotInteger)
		return
	}
	b.DropPackets(int(n))
	c.OK()
}

func (b *Bus) debugKillLinks(c *command.Ctx) {
	if b == nil {
		c.Error("ERR Debug option only available for cluster mode enabled setup!")
		return
	}
	dir := c.Arg(3)
	all := command.Word(dir, "all")
	to, from := all || command.Word(dir, "to"), all || command.Word(dir, "from")
	if !to && !from {
		c.Error("ERR Unknown direction " + string(dir[:min(len(dir), 128)]))
		return
	}
	if err := b.KillLinks(to, from, string(c.Arg(4))); err != nil {
		c.Error("ERR " + err.Error())
		return
	}
	c.OK()
}

// KillLinks closes the links to or from a node (DEBUG CLUSTERLINK KILL). The
// error is the reply.
func (b *Bus) KillLinks(to, from bool, node string) error {
	err := errors.New("Unknown node " + node)
	id, ok := model.ParseID([]byte(node))
	if !ok {
		return err
	}
	b.call(untilRun, func(m *cluster.Machine, now model.Times) {
		if m.View().Node(id) == nil {
			return
		}
		err = nil
		for _, l := range m.LinkStatus(now, nil) {
			if l.Node == id && (l.Link.Inbound() && from || !l.Link.Inbound() && to) {
				b.links.close(l.Link)
				m.Step(now, model.LinkDown{Link: l.Link})
			}
		}
	})
	return err
}

// DropPackets makes the bus ignore received messages of one type; -1: none, -2: all.
func (b *Bus) DropPackets(messageType int) {
	b.dropFilter.Store(int32(max(min(messageType, math.MaxInt32), -2)))
}

// CloseOnDrop makes the bus also close the link of an ignored message.
func (b *Bus) CloseOnDrop(on bool) { b.dropClose.Store(on) }

// SetRandomPing turns the ping of a random node on or off.
func (b *Bus) SetRandomPing(on bool) {
	b.noRandomPing.Store(!on)
	b.call(untilRun, func(m *cluster.Machine, now model.Times) { m.Configure(now, b.settings()) })
}

// SetDialing lets new connections to other nodes be made, or fail.
func (b *Bus) SetDialing(on bool) { b.noDial.Store(!on) }

var errNoDial = errors.New("bus: DEBUG DISABLE-CLUSTER-RECONNECTION is on")
