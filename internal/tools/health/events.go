package health

import (
	"slices"
	"strings"
)

// sentences rewrites the journal's shortest entries, which suit a log with attributes, so that they
// name their subject. $by is the node that reports an event; $node and $other are the event's.
// The key is the beginning of an event's text, and the rest of the text is kept.
var sentences = [][2]string{
	{"failure reported", "$other reports that $node is unreachable"},
	{"reported back online", "$other reports that $node is reachable again"},
	{"node suspected", "$node does not answer and is suspected of having failed"},
	{"suspicion withdrawn", "$node answers again"},
	{"node failed: told by a member", "$node has failed, according to $other"},
	{"node failed: quorum reached", "$node has failed, according to a majority of the voters"},
	{"connections refused, the process is gone", "$node refuses connections, so its process has ended"},
	{"node is back", "$node is reachable again"},
	{"node is a replica now", "$node is now a replica of $other"},
	{"node is a primary now", "$node is now a primary"},
	{"this node is a replica now", "$by is now a replica of $node"},
	{"this node is a primary now", "$by is now a primary in place of $other"},
	{"own slots were claimed, becoming a replica", "$by follows $node, which has taken over the slots of its shard"},
	{"vote granted", "$by votes for $node to replace $other"},
	{"handshake completed", "$by has met $node"},
	{"learnt a node from gossip", "$by has heard of $node from another node"},
	{"forgotten by command", "$node was removed with CLUSTER FORGET"},
	{"forgotten on a peer's word", "$node was removed at another node's request"},
	{"address changed", "$node has a new address"},
	{"leads its shard", "$by is confirmed as the primary of its shard"},
	{"woke from a pause", "$by resumed after a pause"},
	{"no cluster configuration found, created a new node", "$by found no cluster configuration and starts as a new node"},
	{"Node configuration loaded, I'm", "$by has loaded its cluster configuration and has the ID"},
	{"cluster state: ok", "$by serves clients (cluster_state:ok)"},
	{"cluster state: fail", "$by refuses clients (cluster_state:fail)"},
	{"cluster id", "$by has a new cluster ID"},
	{"a node of another cluster was refused", "$by refused $node, which belongs to another cluster"},
	{"handshake timed out", "$by gave up meeting a node that does not answer"},
	{"node does not connect back, meeting it again", "$node does not connect to $by, which repeats CLUSTER MEET"},
	{"another node answers at this address", "A different node answers at the address of $node"},
	{"another node answers where this one was", "A different node answers at the former address of $node"},
	{"gossip ignored: invalid node id", "$by ignored gossip from $node that has an invalid node ID"},
	{"left its shard by command", "$by has left its shard at an operator's request"},
	{"reset hard: new node id", "$by has a new node ID after CLUSTER RESET HARD"},

	{"election scheduled", "$by prepares an election to replace $node"},
	{"election started", "$by asks the primaries for their votes"},
	{"election won", "$by has won the election to replace $node"},
	{"election cancelled: a newer epoch was claimed", "$by cancels its election, because $node claims a newer epoch"},
	{"failover not possible yet", "$by cannot replace $node yet"},
	{"vote refused", "$by refuses to vote for $node"},
	{"forced manual failover", "$by starts a forced failover to replace $node"},
	{"taking over without votes", "$by replaces $node without an election"},
	{"manual failover: asking the primary to pause", "$by asks $node to pause writes for a manual failover"},
	{"manual failover: pausing writes for a replica", "$by pauses writes for a manual failover to $node"},
	{"manual failover: primary paused", "$node has paused writes for a manual failover to $by"},
	{"manual failover: all data received", "$by has all data of $node and can take over"},
	{"manual failover timed out", "$by has given up a manual failover that took too long"},
	{"migrating to an orphaned primary", "$by becomes a replica of $node, which has no other"},
	{"own primary is a replica, following the top of its chain", "$by now replicates $node, because its own primary has become a replica"},
	{"a majority knows a successor, yielding", "$by steps down, because a majority knows $node as its successor"},
	{"the successor follows this node, being the primary again", "$by is the primary again, because $node replicates it"},
	{"stale demotion ignored", "$by ignored an outdated message that $node is a replica"},
	{"UPDATE about this node ignored", "$by ignored a message from $node about its own slots"},
	{"new configEpoch taken without agreement", "$by has taken a new configuration epoch without an election"},
	{"configEpoch collision resolved", "$by has taken a new configuration epoch, because $node had the same"},

	{"slots taken over with their data", "$by has taken over migrated slots"},
	{"slot with keys had no owner, taking it", "$by claims an unowned slot in which it has keys"},
	{"source gave the importing slot up, taking it", "$by claims a slot that it was importing, because $node has given the slot up"},
	{"keys of a slot may still be at another node", "$node may still have keys of a slot whose migration was interrupted"},
	{"a slot is whole again", "The keys of a slot are no longer divided between $by and $node"},
	{"slot claimed in the middle of a move, keeping the keys that are left", "$node has claimed a slot during its migration, and $by keeps the remaining keys"},
	{"slot claimed too late by whom it was offered to, keeping it", "$by keeps a slot that $node claimed after the migration had ended"},
	{"slot claimed by those whom it was just moved from, keeping it", "$by keeps a migrated slot that its former shard claims through $node"},

	{"safe writes are in force: all primaries take part in them", "Safe writes are in force, because all primaries have cluster-safe-writes"},
	{"safe writes are not in force: this primary does not have cluster-safe-writes", "Safe writes are not in force, because $node does not have cluster-safe-writes"},
	{"in-sync set changes", "$by changes the in-sync set of its shard"},
	{"lead refused", "$by refuses to confirm $node as the primary of its shard"},
	{"the voters do not confirm this primary's term, asking for another", "$by asks the other primaries again to confirm it as the primary of its shard"},
	{"the voters know a later in-sync set of this shard", "$by has learned of a newer in-sync set of its shard from $node"},
	{"started without all acknowledged data, hands over", "$by has restarted without all acknowledged writes and hands its slots to $node"},
	{"the primary has lost data that is here", "$by has data that its primary $node has lost"},
}

// details rewrites what follows the beginning of such an entry.
var details = strings.NewReplacer(
	": delayMs=", ": delay in ms ", " rank=", ", replica rank ", " failedPrimaryRank=", ", shard rank ", ": offset=", ": offset ", " offset=", ", offset ",
	": pauseMs=", ", duration in ms ", ": votes=", ", votes received ", " quorum=", ", needed ", ": members=", ", members ", ": slots=", ", count ",
	": id=", ", cluster ID ", ": requestEpoch=", ", requested epoch ", " expected=", ", expected ", " replicaOffset=", ", replica's offset ",
	": replicaIP=", ": replica at ", " replicaPort=", ", port ",
	"its epoch is older than ours", "the candidate's epoch is outdated",
	"already voted in this epoch", "a vote was already given in this epoch",
	"voted about this primary not long ago", "a vote to replace the same primary was given recently",
	"data too old", "its data is too old", "election expired", "the election has expired",
)

// summary returns an event's text with the nodes that it is about.
func (p *Picture) summary(e Event) string {
	for _, s := range sentences {
		rest, ok := strings.CutPrefix(e.Text, s[0])
		if ok && (e.Node != "" || !strings.Contains(s[1], "$node")) && (e.Other != "" || !strings.Contains(s[1], "$other")) {
			return strings.NewReplacer("$by", p.shortName(e.By), "$node", p.shortName(e.Node), "$other", p.shortName(e.Other)).Replace(s[1]) + details.Replace(rest)
		}
	}
	var about []string
	for _, id := range []string{e.Node, e.Other} {
		if name := p.shortName(id); id != "" && !slices.Contains(about, name) {
			about = append(about, name)
		}
	}
	if len(about) == 0 {
		return details.Replace(e.Text)
	}
	return details.Replace(e.Text) + " (" + strings.Join(about, ", ") + ")"
}

// shortName is name without the host, if all nodes are on one machine.
func (p *Picture) shortName(id string) string {
	name := p.name(id)
	host := name[:strings.LastIndexByte(name, ':')+1]
	if slices.ContainsFunc(p.Nodes, func(n *Node) bool { return !strings.HasPrefix(n.Addr, host) }) {
		return name
	}
	return name[len(host):]
}

// sameEventMillis is the time within which equal reports of several nodes count as one event.
const sameEventMillis = 2000

// distinct leaves out the events that another node has just reported in the same words.
func distinct(events []Event) (out []Event) {
	last := map[string]Event{} // by summary
	for _, e := range events {
		if first, ok := last[e.Summary]; !ok || first.By == e.By || e.At-first.At >= sameEventMillis {
			last[e.Summary] = e
			out = append(out, e)
		}
	}
	return out
}
