package commands

import (
	"cmp"
	"strconv"

	"github.com/skeindb/skein/internal/base/config"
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
	return cl.standalone(v) && v.Open.Empty() && len(v.Safe.Moves) == 0 && (cl.opt.Moving == nil || cl.opt.Moving() == "")
}

// CountSpan implements route.Router.
func (r *router) CountSpan() { r.cl.crossSlot.Add(1) }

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

// SentinelsUseTLS reports whether the Sentinel port uses TLS.
func (cl *Cluster) SentinelsUseTLS() bool {
	return cl.opt.Config.Port.Get() == 0 || cl.opt.Config.TLSReplication.Get()
}

// Shown implements bus.Clients. Sentinel clients look for the primary only when they connect. So the
// primary of the only shard closes their connections when it is demoted or cut off.
func (cl *Cluster) Shown(v *model.View, demoted bool) {
	if cl.opt.Shown != nil {
		cl.opt.Shown(v)
	}
	cutOff := cl.served && v.Myself().Health.Any(model.HealthCutOff)
	cl.served = v.State == model.StateOK || cl.served && !cutOff
	if (demoted || cutOff) && cl.oneShard && v.Voters.Mode.Auto() && cl.opt.Config.ClusterStandalone.Get() {
		cl.demoted.Store((demoted && cl.hadSlots) || cl.demoted.Load())
		cl.opt.Engine.KillPlainClients(SwitchChannel)
	}
	cl.hadSlots = cl.hadSlots || !v.Mine.Empty()
	cl.oneShard = cl.opt.Engine.View().OneShard
}

// ReportsStandalone implements route.Router.
func (r *router) ReportsStandalone() bool {
	cfg := r.cl.opt.Config
	mode := cfg.ClusterReportedMode.Get()
	return r.Standalone() && (mode == config.ReportStandalone || mode == config.ReportAuto && cfg.ClusterSentinelPort.Get() != 0)
}
