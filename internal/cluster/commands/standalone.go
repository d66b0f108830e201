package commands

import (
	"cmp"
	"strconv"

	"github.com/skeindb/skein/internal/cluster/model"
)

// A cluster of one shard with CLUSTER VOTERS AUTO can stand in for a standalone server with Sentinels.

// standalone reports whether the cluster of a view behaves like a standalone server.
func (cl *Cluster) standalone(v *model.View) bool {
	return v.Voters.Mode.Auto() && cl.opt.Config.ClusterStandalone.Get() && v.SoleOwner() != nil
}

// SpansSlots implements route.Router. A migration copies the writes of some slots only, so none may
// span slots meanwhile.
func (r *router) SpansSlots() bool {
	v, cl := r.v, r.cl
	if !cl.standalone(v) || !v.Open.Empty() || len(v.Safe.Moves) > 0 || cl.opt.Moving != nil && cl.opt.Moving() != "" {
		return false
	}
	cl.crossSlot.Add(1)
	return true
}

// Standalone implements route.Router.
func (r *router) Standalone() bool { return r.cl.standalone(r.v) }

// ClientAddr returns the address of a node for a client that has connected to localIP.
func (cl *Cluster) ClientAddr(n *model.NodeView, localIP string, tls bool) (host, port string) {
	if host = endpoint(n, localIP, cl.redirects().Endpoint); host == "" || host == "?" {
		host = clientIP(n, localIP)
	}
	// A node without peers has not learned its address.
	return cmp.Or(host, localIP), strconv.Itoa(int(clientPort(n, tls)))
}

// SwitchChannel is where Sentinels announce a new primary.
const SwitchChannel = "+switch-master"

// SentinelsUseTLS reports whether the Sentinel port uses TLS, and SwitchChannel names the TLS ports.
func (cl *Cluster) SentinelsUseTLS() bool {
	return cl.opt.Config.Port.Get() == 0 || cl.opt.Config.TLSReplication.Get()
}

// Shown implements bus.Clients. It does what Sentinel does when the primary of the only shard changes: it publishes
// +switch-master, and closes the client connections of a primary that has been demoted. Subscribers
// stay, because messages reach them on any node.
func (cl *Cluster) Shown(v *model.View, demoted bool) {
	old, now := cl.soleOwner, v.SoleOwner()
	if demoted && old != nil && v.Voters.Mode.Auto() && cl.opt.Config.ClusterStandalone.Get() {
		cl.demoted.Store(true)
		cl.opt.Engine.KillNormalClients()
	}
	if now == nil {
		if v.Size > 1 && v.State == model.StateOK {
			cl.soleOwner = nil
		}
		return
	}
	if cl.soleOwner = now; old == nil || old.ID == now.ID || !v.Voters.Mode.Auto() {
		return
	}
	tls := now.Addr.Port == 0 || cl.SentinelsUseTLS()
	oldHost, oldPort := cl.ClientAddr(old, "", tls)
	host, port := cl.ClientAddr(now, "", tls)
	text := cl.opt.Config.ClusterSentinelName.Get() + " " + oldHost + " " + oldPort + " " + host + " " + port
	cl.opt.Engine.PubSub.Deliver(false, []byte(SwitchChannel), []byte(text))
	if cl.opt.Switched != nil {
		cl.opt.Switched(text)
	}
}
