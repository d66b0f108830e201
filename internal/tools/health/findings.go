package health

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/reasons"
)

// examination collects the findings of a picture.
type examination struct {
	p     *Picture
	flags string // that every recommended command needs
	found []Finding

	seed            string // a node that answers
	voters, running int    // all voters, and those of them that can vote
}

func (e *examination) run() []Finding {
	p := e.p
	if len(p.Nodes) > 0 && !slices.ContainsFunc(p.Nodes, (*Node).Running) {
		n := p.Nodes[0]
		e.add(noCopyLeft, n, "No node answers: "+n.Error, ConnectionAdvice(n.Addr, n.Cause), "")
		return e.found
	}
	if i := slices.IndexFunc(p.Nodes, func(n *Node) bool { return n.Up }); i >= 0 {
		e.seed = p.Nodes[i].Addr
	}
	e.voters, e.running = p.voters()
	e.slots()
	e.unsettledSlots()
	e.conflictingSlots()
	for _, s := range p.Shards {
		if n := p.Nodes[s.Primary]; e.serves(s) && !n.Running() {
			e.primaryDown(s, n)
		} else if !n.Running() {
			e.spareDown(n, n.title()+" "+n.absence()+". It owns no slots")
		}
	}
	outage := slices.ContainsFunc(e.found, func(f Finding) bool { return f.severity >= notServed })
	for _, s := range p.Shards {
		if n := p.Nodes[s.Primary]; e.serves(s) && n.Running() {
			e.refusals(n, writesRefused, notServed)
			e.clusterDown(s, n, outage)
			e.failover(s, n)
			e.slowedWriters(n)
		} else if n.Running() {
			e.refusals(n, degraded, degraded)
			e.cutOff(n, outage)
		}
	}
	e.majority()
	e.places()
	e.takeovers()
	e.databases()
	e.definitions()
	e.clocks()
	e.releases()
	e.formats()
	outage = slices.ContainsFunc(e.found, func(f Finding) bool { return f.severity >= notServed })
	for _, n := range p.Nodes {
		if n.Replica {
			e.replica(n, outage)
			e.compression(n)
			e.room(n)
		} else if n.Witness {
			e.witness(n, outage)
		}
		if n.Up {
			e.resources(n)
			e.switchedOff(n)
			e.valuesOnDisk(n)
			e.absentReplicas(n)
			e.compressedInUse(n)
		}
	}
	e.logins()
	return e.found
}

// add notes a finding. If there is a command, the advice is the beginning of a sentence that
// leads to it.
func (e *examination) add(s severity, n *Node, text, advice, command string) {
	f := Finding{Level: Warning, Text: strings.TrimRight(text, ".?") + ".", Advice: advice, Command: command, severity: s}
	if s >= writesRefused {
		f.Level = Alarm
	}
	if n != nil {
		f.Node = n.Addr
	}
	switch {
	case command == "":
	case strings.HasSuffix(advice, "then"), strings.HasSuffix(advice, " and"):
		f.Advice += " run:"
	default:
		f.Advice += ", run:"
	}
	e.found = append(e.found, f)
}

// cli returns the command line that sends a command to a node.
func (e *examination) cli(n *Node, command string) string {
	host, port, _ := net.SplitHostPort(n.Addr)
	return client.Suggest("skein cli", e.flags, "-h", host, "-p", port) + " " + command
}

// cluster returns the command line of a subcommand of "skein cluster".
func (e *examination) cluster(name string, args ...string) string {
	return client.Suggest("skein cluster "+name, e.flags, args...)
}

// newNode is the placeholder for the address of a node that the operator has to start.
const newNode = "NEW-HOST:PORT"

func (e *examination) serves(s Shard) bool { return s.Count > 0 || !e.p.Cluster }

// slots reports slots that have no owner or are open.
func (e *examination) slots() {
	switch p := e.p; {
	case p.Cluster && e.voters == 0:
		e.add(noCopyLeft, p.Nodes[0], "Node "+e.seed+" is not a member of a cluster: no node that it knows owns slots",
			"To form a new cluster, use "+e.cluster("create")+". To join one", e.cluster("add", "MEMBER-HOST:PORT", e.seed))
	case len(p.Free) > 0:
		e.add(noCopyLeft, nil, "No node owns "+SlotsText(p.Free), "To assign the slots to a primary", e.cluster("fix", e.seed))
	}
	if moves := e.p.Moves; len(moves) > 0 {
		m := moves[0]
		text := fmt.Sprintf("The migration of slot %d from %s to %s is not finished", m.Slot, e.p.name(m.From), e.p.name(m.To))
		if len(moves) > 1 {
			text += fmt.Sprintf(", and %d slots are open in all", len(moves))
		}
		e.add(degraded, e.p.ByID(m.From), text, "If no tool is moving slots now", e.cluster("fix", e.seed))
	}
}

// noneInSync reports whether every running replica of a shard says that it is outside the in-sync set.
func (e *examination) noneInSync(s Shard) bool {
	return !slices.ContainsFunc(s.Replicas, func(i int) bool {
		return e.p.Nodes[i].Running() && !slices.Contains(e.p.Nodes[i].health, "not-in-sync")
	})
}

// primaryDown reports a primary that owns slots and does not run, and how its shard can recover.
func (e *examination) primaryDown(s Shard, n *Node) {
	down, best := n.title()+" "+n.absence(), e.p.Successor(s)
	if n.othersReach() {
		e.outOfReach(notServed, n)
		return
	}
	if best == nil {
		if !e.p.Cluster {
			e.add(noCopyLeft, n, down, "Start it again.", "")
			return
		}
		advice, command := "accept the loss of the shard's data, then", e.cluster("abandon", e.seed, n.ID)
		if !slices.ContainsFunc(e.p.Shards, func(o Shard) bool { return e.p.Nodes[o.Primary].Up }) { // no primary could take the slots
			advice, command = "accept the loss of the shard's data, start an empty node, then", e.cluster("abandon", "--to", newNode, e.seed, n.ID)
		}
		e.add(noCopyLeft, n, down+" and has no running replica. No node serves "+SlotsText(s.Slots),
			"Start a node of this shard with its data directory. If all are gone for good, "+advice, command)
		return
	}
	const forGood = "Start the primary again. If it is gone for good, accept the loss of writes that the replica lacks, then"
	switch stalled := best.stall; {
	case !e.p.Cluster:
		e.add(notServed, n, down, "Start it again, or wait for Sentinel. To promote replica "+best.Addr+" yourself", e.cli(best, "REPLICAOF NO ONE"))
	case !e.p.HasMajority() && e.p.mainSiteLost() && strings.HasPrefix(best.Kind, "skein") && len(best.Site.WithoutEras) == 0:
		e.add(notServed, n, down+", and only standbys are running",
			"Start the main site again. If it is lost, accept the loss of writes that the standbys lack, then", e.cluster("promote-site", best.Addr))
	case !e.p.HasMajority():
		e.add(notServed, n, fmt.Sprintf("%s, and replica %s cannot be elected: only %d of %d %s can vote", down, best.Addr, e.running, e.voters, e.p.VotersNoun()),
			forGood, e.cli(best, "CLUSTER FAILOVER TAKEOVER"))
	case stalled.option != "":
		e.add(notServed, n, fmt.Sprintf("%s, and replica %s cannot be elected: %s", down, best.Addr, stalled.reason), forGood, e.cli(best, "CLUSTER FAILOVER "+stalled.option))
	case best.needsTakeover():
		e.add(notServed, n, fmt.Sprintf("%s, and replica %s reports: %s", down, best.Addr, best.Refuses), forGood, e.cli(best, "CLUSTER FAILOVER TAKEOVER"))
	case e.noneInSync(s):
		e.add(notServed, n, down+", and no running replica is in the in-sync set, so none can be elected", forGood, e.cli(best, "CLUSTER FAILOVER TAKEOVER"))
	case best.noFailover:
		e.add(notServed, n, fmt.Sprintf("%s, and replica %s has cluster-replica-no-failover yes", down, best.Addr),
			"Start the primary again. To promote the replica instead", e.cli(best, "CLUSTER FAILOVER FORCE"))
	default:
		option := "FORCE"
		if best.Safe { // FORCE is refused outside the in-sync set, whose members are elected anyway
			option = "TAKEOVER"
		}
		e.add(notServed, n, down+". Replica "+best.Addr+" is expected to take over",
			"Wait for the election, which begins after cluster-node-timeout. If none succeeds and the primary is gone for good", e.cli(best, "CLUSTER FAILOVER "+option))
	}
}

// othersReach reports whether the other nodes have a link to a node that does not answer here, and do not suspect it.
func (n *Node) othersReach() bool { return n.linked && !n.Replaced }

// outOfReach reports such a node. It may serve its clients well, so the advice changes nothing.
func (e *examination) outOfReach(s severity, n *Node) {
	e.add(s, n, n.title()+" cannot be reached, but the cluster has not marked it as failed: "+n.Error, "Check that this machine can reach "+n.Addr+
		". If the node hangs, the cluster notices after cluster-node-timeout. To see the cluster's view", e.cli(&Node{Addr: e.seed}, "CLUSTER NODES"))
}

// refusals reports why a running node refuses its clients.
func (e *examination) refusals(n *Node, ofWrites, ofReads severity) {
	if n.Loading {
		e.add(ofReads, n, n.title()+" is loading its data", "Wait until it has finished. To see the progress", e.cli(n, "INFO persistence"))
	}
	if n.stalled {
		e.add(ofReads, n, n.title()+" makes its clients wait: no write has been confirmed for a node timeout",
			"Look for a long command, a stalled disk or a broken replication link in its shard. To see how far the replicas are", e.cli(n, "INFO replication"))
	}
	for _, r := range n.refusals {
		if r.writes && e.p.Cluster && !n.Replica && len(n.slots) == 0 {
			continue // without slots it gets no writes
		}
		s, command := ofReads, ""
		if r.writes {
			s = ofWrites
		}
		if r.raise != (raise{}) {
			r.advice, command = e.shortOfFiles(n, r.raise)+r.advice, e.raiseInShard(n, r.raise)
		} else if r.command != "" {
			command = e.cli(n, r.command)
		}
		if r.code == maxClientsCode {
			r.text += n.mostConnections()
		}
		if r.code == "MISCONF" {
			r.advice = n.diskAdvice(r.advice)
		}
		e.add(s, n, n.title()+" "+r.text, r.advice, command)
	}
}

// clusterDown reports a primary that answers CLUSTERDOWN, unless that only follows from an outage
// that has been reported.
func (e *examination) clusterDown(s Shard, n *Node, outage bool) {
	if n.Loading {
		return
	}
	text, best := n.title()+" refuses clients with "+n.downCode+": "+n.Refuses, e.p.Successor(s)
	is := func(codes ...reasons.Code) bool { return slices.Contains(codes, n.reason) }
	switch {
	case is(reasons.VotersUnreachable, reasons.RestartedWithoutVoters):
		if e.p.HasMajority() { // the voters run, so a reset could split the cluster
			e.add(notServed, n, text, e.busAdvice(), e.cli(n, "CLUSTER NODES"))
		} else if !outage {
			e.add(notServed, n, text, "Start the missing voters. If they are gone for good", e.cli(n, "CLUSTER VOTERS RESET"))
		}
	case is(reasons.Restored, reasons.RestoredIncomplete):
		e.add(notServed, n, text, "To serve the restored data", e.cli(n, "CLUSTER ACCEPTDATA"))
	case is(reasons.ReplicaLacksVotes) && best != nil:
		e.add(notServed, n, text, "Start the missing "+e.p.VotersNoun()+". To promote the replica without their votes", e.cli(best, "CLUSTER FAILOVER TAKEOVER"))
	case is(reasons.ReplicaLacksVotes, reasons.NoSafeSuccessor):
		e.add(notServed, n, text, "Start the missing nodes of its shard. If they are gone for good", e.cli(n, "CLUSTER FAILOVER TAKEOVER"))
	case is(reasons.ReplicaNewer, reasons.ReplicaNoFailover) && best != nil:
		e.add(notServed, n, text, "To keep the replica's data", e.cli(best, "CLUSTER FAILOVER FORCE"))
	case is(reasons.ReplicaNewer, reasons.ReplicaLoading):
		e.add(notServed, n, text, "Wait for the replica. To serve now and drop any newer data", e.cli(n, "CLUSTER ACCEPTDATA"))
	case is(reasons.SafeWritesMixed):
		e.add(notServed, n, text, "To turn safe writes on at all nodes", e.cluster("call", e.seed, "CONFIG", "SET", "cluster-safe-writes", "yes"))
	case outage:
	case n.Refuses != "":
		e.add(notServed, n, text, e.busAdvice(), e.cli(n, "CLUSTER NODES"))
	case n.Failed:
		e.add(notServed, n, n.title()+" is running, but the other nodes have marked it as failed", e.busAdvice(), e.cli(n, "CLUSTER NODES"))
	}
}

// failover reports a running primary that no replica could succeed.
func (e *examination) failover(s Shard, n *Node) {
	if !e.p.Cluster || !n.Up || n.withholdsData() && len(s.Replicas) > 0 {
		return
	}
	var inSync []*Node
	for _, i := range s.Replicas {
		if r := e.p.Nodes[i]; r.InSync() {
			inSync = append(inSync, r)
		}
	}
	switch {
	case slices.ContainsFunc(s.Replicas, func(i int) bool { return !e.p.Nodes[i].Running() && e.p.Nodes[i].othersReach() }): // its state is unknown
	case len(s.Replicas) == 0:
		e.add(atRisk, n, n.title()+" has no replica, so it cannot fail over", "Start an empty node, then", e.cluster("add", "--replica-of", n.Addr, n.Addr, newNode))
	case len(inSync) == 0, n.Unprotected():
		r := e.p.Nodes[s.Replicas[0]]
		e.add(atRisk, n, n.title()+" has no replica in sync, so it cannot fail over",
			"Bring replica "+r.Addr+" back in sync, or start an empty node, then", e.cluster("add", "--replica-of", n.Addr, n.Addr, newNode))
	case !slices.ContainsFunc(inSync, func(r *Node) bool { return !r.noFailover }):
		advice, command := "If that is not intended, change the setting. If the replica is a standby at a second site, start an empty node at the main site, then",
			e.cluster("add", "--replica-of", n.Addr, n.Addr, newNode)
		if n.noFailover { // so both are at one site
			advice, command = "To let the replica take over", e.cli(inSync[0], "CONFIG SET cluster-replica-no-failover no")
		}
		e.add(layoutRisk, n, n.title()+" cannot fail over automatically: replica "+inSync[0].Addr+" has cluster-replica-no-failover yes", advice, command)
	}
}

// MinVoters is the smallest number of primaries of which a majority is left when one fails.
const MinVoters = 3

// majority reports a cluster that has replicas, but is too small to elect one.
func (e *examination) majority() {
	if e.voters == 0 || e.voters >= MinVoters || e.running < e.voters {
		return
	}
	for _, s := range e.p.Shards {
		if n := e.p.Nodes[s.Primary]; s.Count > 0 && len(s.Replicas) > 0 && n.noVotersCode != reasons.OnlyStandbys {
			advice, command := "To give slots to all primaries", e.cluster("rebalance", e.seed)
			if n.noVotersCode == reasons.TooFewNodes || (n.noVoters != "" && len(e.p.Nodes) < MinVoters) {
				advice, command = "Start an empty third node, then", e.cluster("add", "--replica-of", n.Addr, e.seed, newNode)
			} else if len(e.p.Shards) < MinVoters {
				advice, command = "Add primaries until there are 3. For each, start an empty node, then", e.cluster("add", e.seed, newNode)
			}
			text := fmt.Sprintf("%s cannot fail over automatically: an election needs at least %d primaries with slots, and the cluster has %d", n.title(), MinVoters, e.voters)
			if n.noVoters != "" {
				text += ". Replicas do not vote, because " + n.noVoters
			} else if !n.autoVoters && slices.ContainsFunc(e.p.Nodes, func(o *Node) bool { return o.Witness && o.Up }) {
				advice, command = "To let the replicas and the witness vote", e.cli(n, "CLUSTER VOTERS AUTO")
			} else if len(e.p.Nodes) >= MinVoters && len(e.p.Shards) < MinVoters {
				text += ". If all nodes run Skein, CLUSTER VOTERS AUTO lets replicas vote instead"
			}
			e.add(layoutRisk, n, text, advice, command)
			return
		}
	}
}

// replica reports a replica that is down, refuses clients or is not in sync.
func (e *examination) replica(n *Node, outage bool) {
	primary := e.p.ByID(n.Primary)
	switch {
	case !n.Running() && (!e.p.Cluster || primary != nil && !primary.Running()):
		e.add(nodeDown, n, n.title()+" "+n.absence(), "Start it again.", "")
		return
	case !n.Running():
		e.spareDown(n, n.title()+" "+n.absence())
		return
	}
	e.refusals(n, degraded, degraded)
	switch failure := syncErrorOf(n, primary); {
	case !n.Up, n.Loading, primary != nil && !primary.Running(): // reported already
	case n.Syncing && failure.at != nil:
		e.failedSync(n, failure)
	case n.Syncing:
		e.add(degraded, n, n.title()+" is receiving a full copy of its primary's data", "Wait until it has finished. To see the progress", e.cli(n, "INFO replication"))
	case n.noPrimaryPort && primary != nil:
		e.add(degraded, n, n.title()+" cannot connect to primary "+primary.Addr+": tls-replication does not match the primary's ports",
			"Set tls-replication yes on every node if they accept only TLS, and no if they have no tls-port.", "")
	case e.p.LacksMasterAuth(n):
		e.add(degraded, n, n.title()+" cannot log in to primary "+primary.Addr+": masterauth is not set",
			"Add masterauth to the configuration of every node. To set it now", e.cli(n, "CONFIG SET masterauth PASSWORD"))
	case !n.LinkUp && primary != nil && primary.withholdsData(): // reported already
	case !n.LinkUp && failure.at != nil:
		e.failedSync(n, failure)
	case !n.LinkUp:
		e.add(degraded, n, n.title()+" has no link to primary "+e.p.name(n.Primary), "Check masterauth and the network. To see why the link fails", e.cli(n, n.diagnosis()))
	case n.linkSilent():
		e.add(degraded, n, n.title()+" cannot reach primary "+e.p.name(n.Primary)+", or is busy: it has read nothing from its replication link for "+n.info["master_last_io_seconds_ago"]+" s",
			"Check the network between the two, and their disks. To see the link's state", e.cli(n, "INFO replication"))
	case n.suspectsPrimary && !n.Failed && n.Refuses == "" && !outage:
		e.add(degraded, n, n.title()+" cannot reach primary "+e.p.name(n.Primary)+" on the cluster bus", e.busAdvice(), e.cli(n, "CLUSTER NODES"))
	case n.LagMillis >= lateMillis && primary != nil:
		e.lateReplica(n, primary)
		e.cutOff(n, outage)
	default:
		e.cutOff(n, outage)
	}
}

// linkSilent reports whether a replica is behind and receives nothing. Its link counts as up until
// repl-timeout. An idle link is silent too, by default for up to 10 s.
func (n *Node) linkSilent() bool {
	seconds := number(n.info["master_last_io_seconds_ago"])
	return n.Lag > 0 && (seconds >= 12 || (seconds >= 2 && !n.Standby && slices.Contains(n.health, "not-in-sync")))
}

// witness reports a witness that is down, refuses clients or is cut off.
func (e *examination) witness(n *Node, outage bool) {
	if !n.Running() {
		e.spareDown(n, n.title()+" "+n.absence())
		return
	}
	e.refusals(n, degraded, degraded)
	e.cutOff(n, outage)
}

// cutOff reports a running node without slots that has lost contact with the others, unless that
// only follows from an outage that has been reported.
func (e *examination) cutOff(n *Node, outage bool) {
	switch {
	case outage:
	case n.Failed:
		e.add(degraded, n, n.title()+" is running, but the other nodes have marked it as failed"+e.missingVote(n), e.busAdvice(), e.cli(n, "CLUSTER NODES"))
	case n.Refuses != "":
		e.add(degraded, n, n.title()+" reports cluster_state:fail: "+n.Refuses, e.busAdvice(), e.cli(n, "CLUSTER NODES"))
	}
}

// missingVote returns a sentence for the finding about a failed node, if the node is a listed voter
// and no other can be spared.
func (e *examination) missingVote(n *Node) string {
	if slices.Contains(e.p.VoterList(), n.ID) && e.p.lastVotes() {
		return ". It is a voter, and the cluster stops if another voter fails"
	}
	return ""
}

const frozenAdvice = "It may be frozen or cut off. Check its machine, its disk and the network: it rejoins by itself once it runs again."

// spareDown reports a member that is down and owns no slots, and how to replace it.
func (e *examination) spareDown(n *Node, text string) {
	if n.othersReach() {
		e.outOfReach(nodeDown, n)
		return
	}

	advice, successor := "Start it again with its data directory. If that is lost, start an empty node, then", newNode
	if client.TimedOut(n.Cause) && !n.Replaced {
		advice = frozenAdvice + " If its machine is gone for good, start an empty node, then"
		if n.Witness {
			advice = frozenAdvice + " If its machine is gone for good, start an empty node with cluster-witness yes, then"
		}
	} else if n.Witness && !n.Replaced {
		advice = "Start it again with its data directory. If that is lost, start an empty node with cluster-witness yes, then"
	} else if n.Replaced && n.HasAddr() {
		advice, successor = "Restart it with its own data directory. Or, if the node at its address is empty and should replace it", n.Addr
	} else if n.FormerAddr != "" {
		advice, successor = "Restart it with its own data directory. If that is lost, and the new node at its address should replace it", n.FormerAddr
	} else if n.Replaced {
		advice = "Restart it with its own data directory. To replace it with an empty node, such as the one at its old address"
	}
	e.add(nodeDown, n, text+e.missingVote(n), advice, e.cluster("replace", e.seed, n.ID, successor))
}

// ConnectionAdvice says what to check after a connection to addr has failed with the given error.
func ConnectionAdvice(addr string, failure error) string {
	switch {
	case client.BadServerCertificate(failure):
		return "Check --cacert, --sni and the expiry date of the server's certificate."
	case client.HandshakeRefused(failure):
		return "Give a client certificate that the server trusts, with --cert and --key."
	}
	return "Check that a server runs at " + addr + ", and whether it requires --tls."
}

// resources reports trouble with memory, connections and the disk that does not make the node
// refuse clients yet.
func (e *examination) resources(n *Node) {
	refused := func(code string) bool {
		return slices.ContainsFunc(n.refusals, func(r refusal) bool { return r.code == code })
	}
	switch room := number(n.info["mem_container_room"]); {
	case refused("OOM"):
	case n.UsesDisk() && n.info["disk_nothing_to_move"] != "1": // its memory is always nearly full
		e.diskNearlyFull(n)
	case buffersFill(n.info):
		e.add(atRisk, n, n.title()+" is short of memory: "+buffersText(n.info), buffersAdvice, e.cli(n, "CLIENT LIST"))
	case room > 0 && (n.MaxMemory == 0 || n.MaxMemory > room):
		if n.Memory > room/10*9 && nothingToEvict(n.info) {
			e.add(atRisk, n, fmt.Sprintf("%s has used %d%% of the memory that its container allows for data, and cannot evict keys", n.title(), 100*n.Memory/room),
				"Delete keys, add a shard, or raise the container's memory limit.", "")
		}
	case !n.Replica && n.MaxMemory > 0 && n.Memory > n.MaxMemory/10*9 && nothingToEvict(n.info):
		e.add(atRisk, n, fmt.Sprintf("%s has used %d%% of maxmemory and cannot evict keys", n.title(), 100*n.Memory/n.MaxMemory), moreMemoryAdvice, e.raiseInShard(n, moreMemory(n.Memory)))
	}
	if nearMaxClients(n.info) && !refused(maxClientsCode) {
		e.nearlyFull(n)
	}
	if n.unsaved {
		e.add(degraded, n, n.title()+" cannot save nodes.conf, so it takes no part in elections and failovers can fail", n.diskAdvice(snapshotAdvice), e.cli(n, "CLUSTER SAVECONFIG"))
	}
	switch {
	case refused("MISCONF"):
	case n.info["skein_dir_not_writable"] == "1":
		e.add(degraded, n, n.title()+" may not write to its dir, so it cannot save and a stop loses its data", "Let the server's user write to that directory, then", e.cli(n, "BGSAVE"))
	case n.info["rdb_last_bgsave_status"] == "err":
		e.add(degraded, n, n.title()+" could not save its last snapshot", n.diskAdvice(snapshotAdvice), e.cli(n, "BGSAVE"))
	case n.info["aof_enabled"] == "1" && (n.info["aof_last_write_status"] == "err" || n.info["aof_last_bgrewrite_status"] == "err"):
		e.add(degraded, n, n.title()+" could not write its append-only file", n.diskAdvice(snapshotAdvice), e.cli(n, "BGREWRITEAOF"))
	}
}

// withholdsData reports whether a primary may be refusing its replicas as well as its clients.
func (n *Node) withholdsData() bool {
	return !n.Replica && len(n.slots) > 0 && n.Refuses != "" || n.Loading
}

// title returns the node as the subject of a sentence.
func (n *Node) title() string {
	switch {
	case n.Replica:
		return "Replica " + n.Addr
	case n.Witness:
		return "Witness " + n.Addr
	case n.roleKnown:
		return "Primary " + n.Addr
	case !n.HasAddr():
		return fmt.Sprintf("Node %.8s", n.ID)
	}
	return "Node " + n.Addr
}

// diagnosis returns the command that tells most about a node's trouble.
func (n *Node) diagnosis() string {
	if strings.HasPrefix(n.Kind, "skein") {
		return "CLUSTER EVENTS COUNT 10"
	}
	return "INFO replication"
}

// absence says how a node that does not run is missing.
func (n *Node) absence() string {
	switch {
	case n.Replaced:
		return "is down (" + n.Error + ")"
	case client.TimedOut(n.Cause):
		return "does not answer"
	}
	return "is down"
}
