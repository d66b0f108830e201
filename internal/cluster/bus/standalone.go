package bus

import (
	"cmp"
	"strconv"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
)

// A cluster of one shard with CLUSTER VOTERS AUTO can stand in for a standalone server with Sentinels.

// standalone reports whether the cluster of a view behaves like a standalone server.
func (b *Bus) standalone(v *model.View) bool {
	return v.Voters.Mode.Auto() && b.opt.Config.ClusterStandalone.Get() && v.SoleOwner() != nil
}

// SpansSlots implements route.Router. A migration copies the writes of some slots only, so none may
// span slots meanwhile.
func (r *router) SpansSlots() bool {
	v, b := r.v, r.b
	if !b.standalone(v) || !v.Open.Empty() || len(v.Safe.Moves) > 0 || b.opt.Moving != nil && b.opt.Moving() != "" {
		return false
	}
	b.crossSlot.Add(1)
	return true
}

// Standalone implements route.Router.
func (r *router) Standalone() bool { return r.b.standalone(r.v) }

// ClientAddr returns the address of a node for a client that has connected to localIP.
func (b *Bus) ClientAddr(n *model.NodeView, localIP string, tls bool) (host, port string) {
	if host = endpoint(n, localIP, b.redirects().Endpoint); host == "" || host == "?" {
		host = clientIP(n, localIP)
	}
	// A node without peers has not learned its address.
	return cmp.Or(host, localIP), strconv.Itoa(int(clientPort(n, tls)))
}

// SwitchChannel is where Sentinels announce a new primary.
const SwitchChannel = "+switch-master"

// SentinelsUseTLS reports whether the Sentinel port uses TLS, and SwitchChannel names the TLS ports.
func (b *Bus) SentinelsUseTLS() bool {
	return b.opt.Config.Port.Get() == 0 || b.opt.Config.TLSReplication.Get()
}

// announceSwitch does what Sentinel does when the primary of the only shard changes: it publishes
// +switch-master, and closes the client connections of a primary that has been demoted. Subscribers
// stay, because messages reach them on any node.
func (a *applier) announceSwitch(v *model.View, demoted bool) {
	b, old, now := a.b, a.soleOwner, v.SoleOwner()
	if demoted && old != nil && v.Voters.Mode.Auto() && b.opt.Config.ClusterStandalone.Get() {
		b.demoted.Store(true)
		b.opt.Engine.KillNormalClients()
	}
	if now == nil {
		if v.Size > 1 && v.State == model.StateOK {
			a.soleOwner = nil
		}
		return
	}
	if a.soleOwner = now; old == nil || old.ID == now.ID || !v.Voters.Mode.Auto() {
		return
	}
	tls := now.Addr.Port == 0 || b.SentinelsUseTLS()
	oldHost, oldPort := b.ClientAddr(old, "", tls)
	host, port := b.ClientAddr(now, "", tls)
	text := b.opt.Config.ClusterSentinelName.Get() + " " + oldHost + " " + oldPort + " " + host + " " + port
	b.opt.Engine.PubSub.Deliver(false, []byte(SwitchChannel), []byte(text))
	if b.opt.Switched != nil {
		b.opt.Switched(text)
	}
}

// AdminFor carries out a command of the machine for a client.
func (b *Bus) AdminFor(c *command.Ctx, cmd model.Command) { b.admin(c, cmd) }
