package proxy

import (
	"slices"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/gate"
)

// pausedHere reports whether CLIENT PAUSE holds a command back. It then waits on this node, and not on a link.
func (c *Client) pausedHere(r request) bool {
	g := c.p.o.Engine.Gates.Load()
	if !g.ForwardingPaused() {
		return false
	}

	stopped := func(r request) bool {
		flags := r.Spec.Flags
		if r.Spec.Program != nil {
			flags = r.Spec.CallFlags(r.Spec.Program(r.Argv))
		}
		return g.Stops(gate.AccessOf(flags))
	}
	return stopped(r) || (r.Spec.Proxy == command.CommitsMulti && slices.ContainsFunc(c.tx.queue, stopped))
}

// sitOutPause is backOff without a limit, because proxy-timeout does not apply to CLIENT PAUSE.
func (c *Client) sitOutPause() bool {
	c.heldBack.Store(true)
	defer c.heldBack.Store(false)
	time.Sleep(20 * time.Millisecond)
	c.troubled, c.gaveUp = time.Time{}, time.Time{}
	return c.backOff() && !c.leaving()
}
