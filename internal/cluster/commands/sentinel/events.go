package sentinel

import (
	"fmt"
	"strconv"

	"github.com/skeindb/skein/internal/cluster/commands"
	"github.com/skeindb/skein/internal/cluster/model"
)

// An event is a message on one of Sentinel's channels. Its text has addresses, so it depends on how
// the subscriber is connected.
type event struct {
	channel string
	text    func(subscriber query) string
}

// Shown publishes how the replies to SENTINEL differ between the last view and this one. One goroutine
// calls it with each view. It does not block.
func (p *Port) Shown(v *model.View) {
	was := p.shown
	now := query{cluster: p.Cluster, cfg: p.Config, view: v, primary: v.SoleOwner()}
	if now.primary != nil || v.Size > 1 && v.State == model.StateOK { // otherwise a failover may be half known
		p.shown = now
	}
	if was.primary == nil || now.primary == nil || !v.Voters.Mode.Auto() {
		return
	}
	for _, e := range changes(was, now) {
		p.Engine.Announce(e.channel, func(localIP string, tls bool) string {
			return e.text(query{cluster: p.Cluster, cfg: p.Config, localIP: localIP, tls: tls})
		})
		p.publish(e)
	}
}

// changes returns the events that lead from one state of the shard to the next.
func changes(was, now query) (events []event) {
	about := func(channel string, as role, n, primary *model.NodeView, suffix string) {
		events = append(events, event{channel, func(q query) string { return q.instance(as, n, primary) + suffix }})
	}
	flip := func(name string, before, after bool, as role, n *model.NodeView) {
		if before != after {
			about(map[bool]string{true: "+", false: "-"}[after]+name, as, n, now.primary, "")
		}
	}
	old, primary := was.primary, now.primary
	switched := old.ID != primary.ID
	if epoch := primary.ConfigEpoch; epoch > old.ConfigEpoch {
		events = append(events, event{"+new-epoch", func(query) string { return strconv.FormatUint(epoch, 10) }})
	}
	if switched {
		about("+failover-end", asMaster, old, old, "")
	}
	if switched || primary.Addr.IP != "" && now.addrs(old) != now.addrs(primary) {
		events = append(events, event{commands.SwitchChannel, func(q query) string {
			oldHost, oldPort := q.addr(old)
			host, port := q.addr(primary)
			return fmt.Sprint(q.cfg.ClusterSentinelName.Get(), " ", oldHost, " ", oldPort, " ", host, " ", port)
		}})
	}
	flip("sdown", !switched && was.down(asMaster, old), now.down(asMaster, primary), asMaster, primary)
	if failed := !switched && old.Flags.Has(model.FlagFail); !failed && primary.Flags.Has(model.FlagFail) {
		about("+odown", asMaster, primary, primary, fmt.Sprintf(" #quorum %d/%[1]d", now.quorum()))
	} else {
		flip("odown", failed, primary.Flags.Has(model.FlagFail), asMaster, primary)
	}
	for _, n := range now.nodes(now.isReplica) {
		before := was.view.Node(n.ID)
		known := !switched && before != nil && was.isReplica(before) && now.addrs(before) == now.addrs(n)
		if !known {
			about("+slave", asReplica, n, primary, "")
		}
		flip("sdown", known && was.down(asReplica, before), now.down(asReplica, n), asReplica, n)
		if now.linked(n) && !(known && was.linked(before)) {
			about("+slave-reconf-done", asReplica, n, primary, "")
		}
	}
	for _, n := range now.nodes(now.isOtherSentinel) {
		before := was.view.Node(n.ID)
		known := before != nil && was.isOtherSentinel(before) && now.addrs(before) == now.addrs(n) && before.SentinelPort == n.SentinelPort
		if !known {
			about("+sentinel", asSentinel, n, primary, "")
		}
		flip("sdown", known && was.down(asSentinel, before), now.down(asSentinel, n), asSentinel, n)
	}
	return events
}

// addrs returns the hosts and ports that clients of any kind are given for a node.
func (q query) addrs(n *model.NodeView) (all [4]string) {
	all[0], all[1] = q.cluster.ClientAddr(n, "127.0.0.1", false)
	all[2], all[3] = q.cluster.ClientAddr(n, "::1", true)
	return all
}

// instance names a node as Sentinel's events do.
func (q query) instance(as role, n, primary *model.NodeView) string {
	name, host, port := q.identify(as, n)
	text := fmt.Sprintf("%s %s %s %s", as, name, host, port)
	if as != asMaster {
		name, host, port = q.identify(asMaster, primary)
		text += fmt.Sprintf(" @ %s %s %s", name, host, port)
	}
	return text
}
