// Package sentinel answers the SENTINEL commands with which clients find a primary. Every node of a
// cluster with one shard acts as a Sentinel that monitors that shard. The answers come from the
// node's view of the cluster; package bus publishes +switch-master.
package sentinel

import (
	"fmt"
	"strconv"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster"
	"github.com/skeindb/skein/internal/cluster/bus"
	"github.com/skeindb/skein/internal/command"
)

const (
	errNoSuchMaster = "ERR No such master with that name"
	down            = cluster.FlagPFail | cluster.FlagFail
)

// query is one SENTINEL command with the state that answers it.
type query struct {
	*command.Ctx
	bus     *bus.Bus
	cfg     *config.Config
	view    *cluster.View
	primary *cluster.NodeView // nil: no single node owns all slots
}

// Spec returns the SENTINEL command of a cluster node.
func Spec(b *bus.Bus, cfg *config.Config) *command.Spec {
	const flags = command.Session | command.Stale | command.Loading | command.NoScript
	sub := func(name string, arity int, more command.Flags, summary string, run func(query)) *command.Spec {
		syntax := ""
		if arity == 3 {
			syntax = "master-name"
		}
		return &command.Spec{Name: name, Group: command.Cluster, Since: "2.8.4", Arity: arity, Flags: flags | more, Syntax: syntax,
			Summary: summary, Complexity: "O(N) with the number of nodes", Run: func(c *command.Ctx) {
				q := query{Ctx: c, bus: b, cfg: cfg, view: b.Current()}
				q.primary = q.view.SoleOwner()
				switch known := arity == 2 || q.primary != nil && string(c.Arg(2)) == cfg.ClusterSentinelName.Get(); {
				case known:
					run(q)
				case name == "get-master-addr-by-name":
					c.NullArray()
				default:
					c.Error(errNoSuchMaster)
				}
			}}
	}
	return &command.Spec{Name: "sentinel", Group: command.Cluster, Since: "2.8.4", Arity: -2, Complexity: "Depends on the subcommand",
		Summary: "A container for the commands with which Sentinel clients find the primary.",
		Subs: []*command.Spec{
			sub("get-master-addr-by-name", 3, 0, "Returns the address of the primary.", query.address),
			sub("master", 3, 0, "Describes the primary.", query.master),
			sub("masters", 2, 0, "Lists the primary, if one node owns all slots.", query.masters),
			sub("replicas", 3, 0, "Lists the replicas.", query.replicas),
			sub("slaves", 3, 0, "Lists the replicas. Older name of SENTINEL REPLICAS.", query.replicas),
			sub("sentinels", 3, 0, "Lists the other nodes, which also answer as Sentinels.", query.sentinels),
			sub("ckquorum", 3, 0, "Checks that enough voters are reachable for a failover.", query.checkQuorum),
			sub("myid", 2, 0, "Returns this node's ID.", func(q query) { q.BulkString(q.view.Myself().ID.String()) }),
			sub("failover", 3, command.Admin, "Promotes the best replica without losing writes.", func(q query) {
				b.AdminFor(q.Ctx, cluster.SwitchOver{Primary: q.primary.ID})
			}),
		}}
}

func (q query) address() {
	host, port := q.bus.ClientAddr(q.Ctx, q.primary)
	q.Array(2)
	q.BulkString(host)
	q.BulkString(port)
}

func (q query) masters() {
	if q.primary == nil {
		q.Array(0)
		return
	}
	q.Array(1)
	q.master()
}

func (q query) master() {
	q.describe(q.primary, q.cfg.ClusterSentinelName.Get(), "master",
		"role-reported", "master",
		"config-epoch", strconv.FormatUint(q.primary.ConfigEpoch, 10),
		"num-slaves", strconv.Itoa(len(q.nodes(q.isReplica))),
		"num-other-sentinels", strconv.Itoa(len(q.nodes(q.isOtherSentinel))),
		"quorum", strconv.Itoa(q.view.Voters.Count/2+1))
}

func (q query) replicas() {
	list := q.nodes(q.isReplica)
	host, port := q.bus.ClientAddr(q.Ctx, q.primary)
	q.Array(len(list))
	for _, n := range list {
		link, priority := "ok", "100"
		if n.Flags.Any(down) || q.primary.Flags.Any(down) {
			link = "err"
		}
		if n.Flags.Has(cluster.FlagNoFailover) {
			priority = "0"
		}
		h, p := q.bus.ClientAddr(q.Ctx, n)
		q.describe(n, h+":"+p, "slave", "role-reported", "slave", "master-link-status", link,
			"master-host", host, "master-port", port, "slave-priority", priority)
	}
}

func (q query) sentinels() {
	list := q.nodes(q.isOtherSentinel)
	q.Array(len(list))
	for _, n := range list {
		q.describe(n, n.ID.String(), "sentinel")
	}
}

func (q query) checkQuorum() {
	usable := len(q.nodes(func(n *cluster.NodeView) bool { return q.view.IsVoter(n) && !n.Flags.Any(down) }))
	switch {
	case q.view.Voters.List == nil:
		q.Error("NOQUORUM Only the primary votes, so there is no automatic failover. It needs three nodes and CLUSTER VOTERS AUTO")
	case usable <= q.view.Voters.Count/2:
		q.Error(fmt.Sprintf("NOQUORUM %d usable Sentinels. Not enough available Sentinels to reach the majority and authorize a failover", usable))
	default:
		q.Simple(fmt.Sprintf("OK %d usable Sentinels. Quorum and failover authorization can be reached", usable))
	}
}

func (q query) isReplica(n *cluster.NodeView) bool { return n.Primary == q.primary.ID }

func (q query) isOtherSentinel(n *cluster.NodeView) bool {
	return n != q.view.Myself() && (n.Skein || q.view.IsVoter(n))
}

// nodes returns the members with an address that a test selects.
func (q query) nodes(selects func(*cluster.NodeView) bool) (list []*cluster.NodeView) {
	for _, n := range q.view.Nodes {
		if !n.Flags.Any(cluster.FlagHandshake|cluster.FlagNoAddr) && selects(n) {
			list = append(list, n)
		}
	}
	return list
}

// describe replies with the fields that every instance has, and with more names and values.
func (q query) describe(n *cluster.NodeView, name, role string, more ...string) {
	flags := role
	if role == "master" && n.Flags.Has(cluster.FlagFail) {
		flags = "o_down," + flags
	}
	if n.Flags.Any(down) {
		flags = "s_down," + flags
	}
	host, port := q.bus.ClientAddr(q.Ctx, n)
	fields := append([]string{"name", name, "ip", host, "port", port, "runid", n.ID.String(), "flags", flags,
		"down-after-milliseconds", strconv.FormatInt(q.cfg.NodeTimeout().Milliseconds(), 10)}, more...)
	q.Map(len(fields) / 2)
	for _, f := range fields {
		q.BulkString(f)
	}
}
