// Package sentinel answers the SENTINEL commands with which clients find a primary. Every node of a
// cluster with one shard acts as a Sentinel that monitors that shard. The answers come from the node's
// view of the cluster; package commands publishes +switch-master.
//
// sentinel.go has the SENTINEL command. port.go and client.go serve it on a port of its own too.
package sentinel

import (
	"fmt"
	"strconv"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/commands"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

const (
	errNoSuchMaster = "ERR No such master with that name"
	down            = model.FlagPFail | model.FlagFail
)

// replier takes a reply, on the client port or on the Sentinel port.
type replier interface {
	Array(n int)
	NullArray()
	Map(n int)
	BulkString(s string)
	Simple(s string)
	Error(text string)
}

// query is one SENTINEL command with the state that answers it.
type query struct {
	replier
	cluster *commands.Cluster
	cfg     *config.Config
	view    *model.View
	primary *model.NodeView // nil: no single node owns all slots

	localIP string // that the client has connected to
	tls     bool
	onPort  bool                // the client uses the Sentinel port
	admin   func(model.Command) // carries out a command, and replies
}

func newQuery(to replier, cl *commands.Cluster, cfg *config.Config, localIP string, tls bool) query {
	view := cl.Bus().Current()
	return query{replier: to, cluster: cl, cfg: cfg, view: view, primary: view.SoleOwner(), localIP: localIP, tls: tls}
}

// subcommand describes a subcommand of SENTINEL.
type subcommand struct {
	name    string
	syntax  string // "", or the name of its one argument
	admin   bool
	summary string
	run     func(query)
}

func (s subcommand) arity() int { return 2 + min(len(s.syntax), 1) }

var subcommands = []subcommand{
	{"get-master-addr-by-name", "master-name", false, "Returns the address of the primary.", query.address},
	{"master", "master-name", false, "Describes the primary.", query.master},
	{"masters", "", false, "Lists the primary, if one node owns all slots.", query.masters},
	{"replicas", "master-name", false, "Lists the replicas.", query.replicas},
	{"slaves", "master-name", false, "Lists the replicas. Older name of SENTINEL REPLICAS.", query.replicas},
	{"sentinels", "master-name", false, "Lists the other nodes, which also answer as Sentinels.", query.sentinels},
	{"ckquorum", "master-name", false, "Checks that enough voters are reachable for a failover.", query.checkQuorum},
	{"myid", "", false, "Returns this node's ID.", func(q query) { q.BulkString(q.view.Myself().ID.String()) }},
	{"failover", "master-name", true, "Promotes the best replica without losing writes.", func(q query) {
		q.admin(model.SwitchOver{Primary: q.primary.ID})
	}},
}

// Spec returns the SENTINEL command of a cluster node.
func Spec(cl *commands.Cluster, cfg *config.Config) *command.Spec {
	spec := &command.Spec{Name: "sentinel", Group: command.Cluster, Since: "2.8.4", Arity: -2, Complexity: "Depends on the subcommand",
		Summary: "A container for the commands with which Sentinel clients find the primary."}
	for _, sub := range subcommands {
		flags := command.Session | command.Stale | command.Loading | command.NoScript
		if sub.admin {
			flags |= command.Admin
		}
		spec.Subs = append(spec.Subs, &command.Spec{Name: sub.name, Group: command.Cluster, Since: "2.8.4", Arity: sub.arity(), Flags: flags,
			Syntax: sub.syntax, Summary: sub.summary, Complexity: "O(N) with the number of nodes", Run: func(c *command.Ctx) {
				conn := engine.SessionOf(c).Conn()
				q := newQuery(c, cl, cfg, conn.LocalIP(), conn.TLS())
				q.admin = func(cmd model.Command) { cl.Admin(c, cmd) }
				q.answer(sub, string(c.Arg(sub.arity()-1)))
			}})
	}
	return spec
}

// answer runs a subcommand. name is its argument, if it has one.
func (q query) answer(sub subcommand, name string) {
	switch {
	case sub.syntax == "" || q.primary != nil && name == q.cfg.ClusterSentinelName.Get():
		sub.run(q)
	case sub.name == "get-master-addr-by-name":
		q.NullArray()
	default:
		q.Error(errNoSuchMaster)
	}
}

// addr returns the address of a node as the client should use it.
func (q query) addr(n *model.NodeView) (host, port string) {
	return q.cluster.ClientAddr(n, q.localIP, q.tls)
}

func (q query) address() {
	if q.outdated() {
		q.NullArray()
		return
	}
	host, port := q.addr(q.primary)
	q.Array(2)
	q.BulkString(host)
	q.BulkString(port)
}

// outdated reports whether the voters may have elected a primary of which this node has not heard. The
// node then names none, so that the client asks the next Sentinel.
func (q query) outdated() bool {
	return q.view.Voters.List != nil && (!q.hasQuorum() || q.primary == q.view.Myself() && q.view.State != model.StateOK)
}

func (q query) usableVoters() int {
	return len(q.nodes(func(n *model.NodeView) bool { return q.view.IsVoter(n) && !n.Flags.Any(down) }))
}

func (q query) hasQuorum() bool { return q.usableVoters() > q.view.Voters.Count/2 }

// status returns the state of the primary in the words of INFO.
func (q query) status() string {
	switch {
	case q.primary.Flags.Has(model.FlagFail):
		return "odown"
	case q.primary.Flags.Any(down) || q.outdated():
		return "sdown"
	}
	return "ok"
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
	host, port := q.addr(q.primary)
	q.Array(len(list))
	for _, n := range list {
		link, priority := "ok", "100"
		if n.Flags.Any(down) || q.primary.Flags.Any(down) {
			link = "err"
		}
		if n.Flags.Has(model.FlagNoFailover) {
			priority = "0"
		}
		h, p := q.addr(n)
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
	switch usable := q.usableVoters(); {
	case q.view.Voters.List == nil:
		q.Error("NOQUORUM Only the primary votes, so there is no automatic failover. It needs three nodes and CLUSTER VOTERS AUTO")
	case !q.hasQuorum():
		q.Error(fmt.Sprintf("NOQUORUM %d usable Sentinels. Not enough available Sentinels to reach the majority and authorize a failover", usable))
	default:
		q.Simple(fmt.Sprintf("OK %d usable Sentinels. Quorum and failover authorization can be reached", usable))
	}
}

// isReplica selects the replicas from which clients may read. With safe writes there are none, and
// client libraries then read from the primary.
func (q query) isReplica(n *model.NodeView) bool {
	return n.Primary == q.primary.ID && !q.view.Safe.On
}

func (q query) isOtherSentinel(n *model.NodeView) bool {
	if q.onPort {
		return n != q.view.Myself() && n.SentinelPort != 0
	}
	return n != q.view.Myself() && (n.Skein || q.view.IsVoter(n))
}

// nodes returns the members with an address that a test selects.
func (q query) nodes(selects func(*model.NodeView) bool) (list []*model.NodeView) {
	for _, n := range q.view.Nodes {
		if !n.Flags.Any(model.FlagHandshake|model.FlagNoAddr) && selects(n) {
			list = append(list, n)
		}
	}
	return list
}

// describe replies with the fields that every instance has, and with more names and values.
func (q query) describe(n *model.NodeView, name, role string, more ...string) {
	flags := role
	if role == "master" && n.Flags.Has(model.FlagFail) {
		flags = "o_down," + flags
	}
	if n.Flags.Any(down) || role == "master" && q.outdated() {
		flags = "s_down," + flags
	}
	host, port := q.addr(n)
	if role == "sentinel" && q.onPort {
		port = strconv.Itoa(int(n.SentinelPort))
	}
	fields := append([]string{"name", name, "ip", host, "port", port, "runid", n.ID.String(), "flags", flags,
		"down-after-milliseconds", strconv.FormatInt(q.cfg.NodeTimeout().Milliseconds(), 10)}, more...)
	q.Map(len(fields) / 2)
	for _, f := range fields {
		q.BulkString(f)
	}
}
