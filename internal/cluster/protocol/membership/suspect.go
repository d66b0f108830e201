package membership

import (
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/step"
)

// Suspicion: how a node comes to think that another has failed, and how it tells others.
//
// In all implementations a node is suspected after T of silence. With CrashDetection it is
// also suspected when its host refuses connections, which means that the process is gone.
// Either way those who need to know are told at once. Redis and Valkey let reports travel
// with the next pings, which takes up to T/2 more.

// suspect sets PFAIL.
func (fd *Detector) suspect(n *Node) {
	n.Flags |= model.FlagPFail
	fd.pfails++ // gossip must have room for all suspects
	fd.out.Log(model.LevelDebug, "node suspected", n)
	fd.nodes.Changed(n)
	fd.out.Todo |= step.TodoState
	if fd.voters.IsVoter(fd.self) {
		fd.suspects = append(fd.suspects, n)
		fd.markFailIfAgreed(n)
	}
}

// refusal notes that n's host refused a connection. Refusals are evidence of a crash only
// if they go on for RefusedPeriod while nothing comes from n on other links.
func (fd *Detector) refusal(n *Node) {
	now := fd.env.Now.Mono
	if n.refusedSince == 0 || n.DataRecv > n.refusedSince {
		n.refusedSince = now
	}
	n.refusedLast = now
	if !fd.env.Cfg.CrashDetection || n.Is(model.FlagPFail|model.FlagFail|model.FlagHandshake|model.FlagNoAddr) ||
		n.refusedLast-n.refusedSince < fd.env.Cfg.RefusedPeriod {
		if due := n.refusedSince + fd.env.Cfg.RefusedPeriod; fd.env.Cfg.CrashDetection && due > now && (fd.redialAt == 0 || due < fd.redialAt) {
			fd.redialAt = due
		}
		return
	}
	fd.out.Log(model.LevelInfo, "connections refused, the process is gone", n)
	fd.suspect(n)
}

// redial dials the hosts again that by now have refused for long enough, if they refuse
// once more.
func (fd *Detector) redial() {
	fd.redialAt = 0
	for _, n := range fd.nodes.All {
		if n.refusedSince != 0 && n.Out == nil && fd.env.Now.Mono-n.refusedSince >= fd.env.Cfg.RefusedPeriod &&
			!n.Is(model.FlagPFail|model.FlagFail|model.FlagNoAddr) && n.Addr.IP != "" {
			fd.links.dial(n)
		}
	}
}

const (
	// maxCollectors limits how many voters are told of a suspicion at once. All nodes tell
	// the same ones, so that the reports come together there. The first to count a majority
	// tells everyone with FAIL.
	maxCollectors = 16
	// With many suspects in one step, as when half of a large cluster is cut off, fewer
	// voters are told, because the messages are then long.
	manySuspects  = 8
	fewCollectors = 4
)

// TellSuspects sends this step's suspicions to the nodes that can turn them into FAIL, the
// other voters, and to the suspects' replicas, which wait for that.
func (fd *Detector) TellSuspects() {
	list := fd.suspects
	fd.suspects = nil
	list = slices.DeleteFunc(list, func(n *Node) bool { return !n.IsPFail() })
	if len(list) == 0 || !fd.voters.IsVoter(fd.self) {
		return
	}
	limit := maxCollectors
	to := make([]*Node, 0, maxCollectors)
	reachable := func(n *Node) bool {
		return n != fd.self && n.Out != nil && n.Out.Up && !n.Is(model.FlagPFail|model.FlagFail|model.FlagHandshake)
	}
	if len(list) > manySuspects {
		limit = fewCollectors
	} else {
		for _, n := range list {
			for _, r := range n.Replicas {
				if reachable(r) {
					to = append(to, r)
				}
			}
		}
	}
	to = append(to, fd.collectors(list[0].ID, limit, reachable)...)
	gossip := make([]model.GossipEntry, len(list))
	for i, n := range list {
		gossip[i] = fd.gossip.gossipEntry(n)
	}
	for _, n := range to {
		msg := fd.links.Header(model.TypePong)
		msg.MFlags |= model.MFlagExtData
		msg.Gossip = append(msg.Gossip, gossip...) // copied, as the message's memory is reused
		if n.Is(model.FlagExtensions) {
			fd.gossip.extend(&msg.Ext, n)
		}
		fd.links.Send(n.Out, msg)
	}
}

// collectors returns up to limit usable voters, those whose ids follow id in a ring.
func (fd *Detector) collectors(id model.NodeID, limit int, usable func(*Node) bool) []*Node {
	var list []*Node
	for _, n := range fd.nodes.All {
		if fd.voters.IsVoter(n) && usable(n) {
			list = append(list, n)
		}
	}
	if len(list) <= limit {
		return list
	}
	slices.SortFunc(list, func(a, b *Node) int {
		behind := id.Less(a.ID)
		switch {
		case behind == id.Less(b.ID):
			return CompareID(a, b)
		case behind:
			return -1
		}
		return 1
	})
	return list[:limit]
}

// DueAt returns when a node will have been silent or refusing for long enough, if that is before the
// next tick. Otherwise it returns 0.
func (fd *Detector) DueAt() model.Millis {
	at := fd.silentAt
	if fd.redialAt != 0 && (at == 0 || fd.redialAt < at) {
		at = fd.redialAt
	}
	return at
}

// JudgeDue does what has become due since the last tick.
func (fd *Detector) JudgeDue() {
	if fd.silentAt != 0 && fd.env.Now.Mono >= fd.silentAt {
		fd.silentAt = 0
		for _, n := range fd.nodes.All {
			if n != fd.self && n.Flags&(model.FlagNoAddr|model.FlagHandshake) == 0 {
				fd.judgeSilence(n)
			}
		}
	}
	if fd.redialAt != 0 && fd.env.Now.Mono >= fd.redialAt {
		fd.redial()
	}
}
