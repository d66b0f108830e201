// Package sentinel answers the SENTINEL commands with which clients find a primary. Every node of a
// cluster with one shard acts as a Sentinel that monitors that shard. The answers come from the
// node's view of the cluster, with the health that each node reports.
//
// sentinel.go has the SENTINEL command, and events.go the events. port.go and client.go serve both on a
// port of their own too.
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
	silent          = model.FlagPFail | model.FlagFail
)

// A role is what a node is described as. Each node is a Sentinel besides its role in the shard.
type role string

const (
	asMaster   role = "master"
	asReplica  role = "slave"
	asSentinel role = "sentinel"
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
	proxied bool                // the client uses the proxy port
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
	{"failover", "master-name", true, "Promotes the best replica.", func(q query) {
		q.admin(model.SwitchOver{Primary: q.primary.ID})
	}},
}

// Spec returns the SENTINEL command of a cluster node.
func Spec(cl *commands.Cluster, cfg *config.Config) *command.Spec {
	spec := &command.Spec{Name: "sentinel", Group: command.Cluster, Since: "2.8.4", Arity: -2, Proxy: command.AtClient, Complexity: "Depends on the subcommand",
		Summary: "A container for the commands with which Sentinel clients find the primary."}
	for _, sub := range subcommands {
		flags := command.Session | command.Stale | command.Loading | command.NoScript
		if sub.admin {
			flags |= command.Admin
		}
		one := &command.Spec{Name: sub.name, Group: command.Cluster, Since: "2.8.4", Arity: sub.arity(), Flags: flags,
			Syntax: sub.syntax, Summary: sub.summary, Complexity: "O(N) with the number of nodes", Run: func(c *command.Ctx) {
				engine.SessionOf(c).Client.SetAskedSentinel()
				conn := engine.SessionOf(c).Client.Conn()
				q := newQuery(c, cl, cfg, conn.LocalIP(), conn.TLS())
				q.proxied = engine.SessionOf(c).Dispatcher() != nil
				q.admin = func(cmd model.Command) {
					engine.SessionOf(c).Client.SetTool()
					cl.Admin(c, cmd)
				}
				q.answer(sub, string(c.Arg(sub.arity()-1)))
			}}
		if sub.admin {
			one.Audited(command.AllArgs)
		}
		spec.Subs = append(spec.Subs, one)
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
	return q.view.Voters.List != nil && (len(q.nodes(q.isReachableVoter)) < q.quorum() || q.primary == q.view.Myself() && q.view.State != model.StateOK)
}

func (q query) usableVoters() int {
	return len(q.nodes(func(n *model.NodeView) bool {
		return q.isReachableVoter(n) && !n.Health.Any(model.HealthConfUnsaved)
	}))
}

func (q query) isReachableVoter(n *model.NodeView) bool {
	return q.view.IsVoter(n) && !n.Flags.Any(silent)
}

func (q query) quorum() int { return q.view.Voters.Count/2 + 1 }

// down reports whether clients should avoid a node in a role. A disk error does not keep a replica
// from serving reads.
func (q query) down(as role, n *model.NodeView) bool {
	switch as {
	case asMaster:
		return n.Flags.Any(silent) || n.Health.Any(model.HealthCannotServe|model.HealthCutOff) || q.outdated()
	case asReplica:
		return n.Flags.Any(silent) || n.Health.Any(model.HealthBlocked|model.HealthUnsynced|model.HealthLoading)
	}
	return n.Flags.Any(silent)
}

// linked reports whether a replica receives its primary's writes.
func (q query) linked(n *model.NodeView) bool {
	return !n.Flags.Any(silent) && !q.primary.Flags.Any(silent) && !n.Health.Any(model.HealthLinkDown|model.HealthUnsynced)
}

// status returns the state of the primary in the words of INFO.
func (q query) status() string {
	switch {
	case q.primary.Flags.Has(model.FlagFail):
		return "odown"
	case q.down(asMaster, q.primary):
		return "sdown"
	}
	return "ok"
}

func (q query) masters() {
	if q.proxied && q.primary == nil { // even an empty list makes some clients take this port for a Sentinel
		q.Error("ERR This is the proxy port of a cluster without a single primary, so it does not answer as a Sentinel")
		return
	}
	if q.primary == nil {
		q.Array(0)
		return
	}
	q.Array(1)
	q.master()
}

func (q query) master() {
	q.describe(asMaster, q.primary,
		"role-reported", "master",
		"config-epoch", strconv.FormatUint(q.primary.ConfigEpoch, 10),
		"num-slaves", strconv.Itoa(len(q.nodes(q.isReplica))),
		"num-other-sentinels", strconv.Itoa(len(q.nodes(q.isOtherSentinel))),
		"quorum", strconv.Itoa(q.quorum()))
}

func (q query) replicas() {
	list := q.nodes(q.isReplica)
	host, port := q.addr(q.primary)
	q.Array(len(list))
	for _, n := range list {
		link, priority := "ok", "100"
		if !q.linked(n) {
			link = "err"
		}
		if n.Flags.Has(model.FlagNoFailover) {
			priority = "0"
		}
		q.describe(asReplica, n, "role-reported", "slave", "master-link-status", link,
			"master-host", host, "master-port", port, "slave-priority", priority)
	}
}

func (q query) sentinels() {
	list := q.nodes(q.isOtherSentinel)
	q.Array(len(list))
	for _, n := range list {
		q.describe(asSentinel, n)
	}
}

func (q query) checkQuorum() {
	switch usable := q.usableVoters(); {
	case q.view.Voters.List == nil:
		q.Error("NOQUORUM Only the primary votes, so there is no automatic failover. It needs three nodes and CLUSTER VOTERS AUTO")
	case usable < q.quorum():
		q.Error(fmt.Sprintf("NOQUORUM %d usable Sentinels. Not enough available Sentinels to reach the majority and authorize a failover", usable))
	case q.primary.Flags.Any(silent) && len(q.nodes(q.isElectable)) == 0, q.primary.Health.Any(model.HealthCannotServe) && len(q.nodes(q.isHealthyReplica)) == 0:
		q.Error(fmt.Sprintf("NOGOODSLAVE %d usable Sentinels, but the primary is down and no replica can replace it%s. See skein status", usable, q.replicaStates()))
	default:
		q.Simple(fmt.Sprintf("OK %d usable Sentinels. Quorum and failover authorization can be reached", usable))
	}
}

func (q query) follows(n *model.NodeView) bool { return n.Primary == q.primary.ID }

func (q query) isElectable(n *model.NodeView) bool {
	return q.follows(n) && !n.Flags.Any(silent|model.FlagNoFailover) && !n.Health.Any(model.HealthNotElectable)
}

func (q query) isHealthyReplica(n *model.NodeView) bool {
	return q.isElectable(n) && n.Health == model.HealthKnown
}

// replicaStates says for each replica why it may not be promoted.
func (q query) replicaStates() (text string) {
	for _, n := range q.nodes(q.follows) {
		state := n.Health.String()
		if n.Flags.Any(silent) {
			state = "unreachable"
		} else if n.Flags.Has(model.FlagNoFailover) {
			state = "cluster-replica-no-failover"
		}
		name, _, _ := q.identify(asReplica, n)
		text += fmt.Sprintf(" (%s %s)", name, state)
	}
	return text
}

// isReplica selects the replicas from which clients may read. If there are none,
// client libraries read from the primary.
func (q query) isReplica(n *model.NodeView) bool {
	return n.Primary == q.primary.ID && q.cluster.ReplicasServeSentinelClients()
}

func (q query) isOtherSentinel(n *model.NodeView) bool {
	if q.onPort {
		return n != q.view.Myself() && n.SentinelPort != 0
	}
	return n != q.view.Myself() && (n.RunsSkein() || q.view.IsVoter(n))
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

// identify returns the name and the address of a node in a role.
func (q query) identify(as role, n *model.NodeView) (name, host, port string) {
	host, port = q.addr(n)
	switch {
	case as == asMaster:
		return q.cfg.ClusterSentinelName.Get(), host, port
	case as == asReplica:
		return host + ":" + port, host, port
	case q.onPort && n.SentinelPort != 0:
		port = strconv.Itoa(int(n.SentinelPort))
	}
	return n.ID.String(), host, port
}

// describe replies with the fields that every instance has, and with more names and values.
func (q query) describe(as role, n *model.NodeView, more ...string) {
	flags := string(as)
	if as == asMaster && n.Flags.Has(model.FlagFail) {
		flags = "o_down," + flags
	}
	if q.down(as, n) {
		flags = "s_down," + flags
	}
	if n != q.view.Myself() && !n.Answers {
		flags += ",disconnected" // node-redis would otherwise keep dialling a node that has just died
	}
	name, host, port := q.identify(as, n)
	fields := append([]string{"name", name, "ip", host, "port", port, "runid", n.ID.String(), "flags", flags,
		"down-after-milliseconds", strconv.FormatInt(q.cfg.NodeTimeout().Milliseconds(), 10)}, more...)
	q.Map(len(fields) / 2)
	for _, f := range fields {
		q.BulkString(f)
	}
}
