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
	{"node failed: quorum reached", "$node has failed, according to a majority of the primaries"},
	{"connections refused, the process is gone", "$node refuses connections, so its process has ended"},
	{"node is back", "$node is reachable again"},
	{"node is a replica now", "$node is now a replica of $other"},
	{"node is a primary now", "$node is now a primary"},
	{"this node is a replica now", "$by is now a replica of $node"},
	{"this node is a primary now", "$by is now a primary in place of $other"},
	{"own slots were claimed, becoming a replica", "$by has lost its slots to $node and becomes its replica"},
	{"vote granted", "$by votes for $node to replace $other"},
	{"handshake completed", "$by has met $node"},
	{"learnt a node from gossip", "$by has heard of $node from another node"},
	{"forgotten by command", "$node was removed with CLUSTER FORGET"},
	{"forgotten on a peer's word", "$node was removed at another node's request"},
	{"address changed", "$node has a new address"},
	{"leads its shard", "$by is confirmed as the primary of its shard"},
	{"woke from a pause", "$by resumed after a pause"},
}

// summary returns an event's text with the nodes that it is about.
func (p *Picture) summary(e Event) string {
	for _, s := range sentences {
		rest, ok := strings.CutPrefix(e.Text, s[0])
		if ok && (e.Node != "" || !strings.Contains(s[1], "$node")) && (e.Other != "" || !strings.Contains(s[1], "$other")) {
			return strings.NewReplacer("$by", p.shortName(e.By), "$node", p.shortName(e.Node), "$other", p.shortName(e.Other)).Replace(s[1]) + rest
		}
	}
	var about []string
	for _, id := range []string{e.Node, e.Other} {
		if name := p.shortName(id); id != "" && !slices.Contains(about, name) {
			about = append(about, name)
		}
	}
	if len(about) == 0 {
		return e.Text
	}
	return e.Text + " (" + strings.Join(about, ", ") + ")"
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
