package sim

import (
	"encoding/binary"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// A flaw breaks one rule of safe writes, to show that the checks can fail. The state machine has no
// code for that. The simulator falsifies its messages instead.

// leaseRequestLen is the length of what precedes the set in SafePropose.
const leaseRequestLen = 8

// falsify applies Options.Flaw to a message that n is about to send.
func (n *node) falsify(msg *model.Message) {
	switch flaw := n.w.opt.Flaw; {
	case flaw == "vote" && msg.IsModule(model.SafeModule, model.SafePropose):
		n.addOutsiders(msg.Module)
	case flaw == "record" && msg.IsModule(model.SafeModule, model.SafePropose):
		b := msg.Module.Payload
		if set, ok := model.ParseInSync(b[leaseRequestLen:]); ok && set.Settled {
			answer := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(slices.Clone(set.Shard[:]), set.Term), set.Number)
			n.forgeAnswers(model.SafeRecorded, append(answer, b[:leaseRequestLen]...))
		}
	case flaw == "move" && msg.IsModule(model.SafeModule, model.SafeWhose):
		n.forgeAnswers(model.SafeYours, msg.Module.Payload)
	}
}

// addOutsiders adds all nodes of n's shard to a proposed set, so that voters vote for those
// that lack writes too.
func (n *node) addOutsiders(proposal *model.Module) {
	set, ok := model.ParseInSync(proposal.Payload[leaseRequestLen:])
	if !ok || !set.Settled {
		return
	}
	for _, o := range n.w.nodes {
		if o.m != nil && o.view != nil && o.view.Myself().ShardID == set.Shard && !set.Has(o.id) {
			set.Members = append(set.Members, model.Member{ID: o.id, Life: o.m.Life()})
		}
	}
	proposal.Payload = model.AppendInSync(slices.Clone(proposal.Payload[:leaseRequestLen]), set)
}

// forgeAnswers gives n a message in the name of each other primary, whether or not that can be reached.
func (n *node) forgeAnswers(kind uint8, payload []byte) {
	n.later(ms, func() {
		for _, o := range n.w.nodes {
			if n.m == nil || o == n || o.m == nil || o.view == nil || !o.view.Myself().Flags.Has(model.FlagPrimary) {
				continue
			}
			if known := n.view.Node(o.id); known != nil {
				msg := o.view.Header(model.TypeModule, o.repl.offset)
				msg.Module = &model.Module{ID: model.SafeModule, Kind: kind, Payload: payload}
				n.step(model.Recv{Link: known.Link, Msg: msg})
			}
		}
	})
}
