package eligibility

import (
	"cmp"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/membership"
)

// Offsets compare only within one history, as in changelog.Mark. A replica that has yet to sync with its
// new primary may have the greatest offset of its shard, in a history that was abandoned. A header has
// only the offset, so while a link is down, siblings ask each other for their positions.

const (
	positionPeriod model.Millis = 500  // between two such questions
	positionLife   model.Millis = 5000 // for which an answer counts
)

// Ranking orders the replicas of self's shard by their data.
type Ranking struct {
	*deps
	answers  membership.PerNode[positionAnswer]
	askedAt  model.Millis
	unlinked bool // self has a new primary, and has not synced with it
}

type positionAnswer struct {
	model.ReplicaStatus
	at model.Millis
}

// Compare returns a positive number if a has more data than b, a negative one if it has less, and else 0.
// Either may be self.
func (rk *Ranking) Compare(a, b *node) int {
	order, _ := rk.byHistory(a, b)
	return cmp.Or(order, cmp.Compare(rk.offset(a), rk.offset(b)))
}

// GoesLast reports whether self must let all siblings stand for election first. That is so if it has not
// synced with its primary, and a sibling that may have does not tell its history, as Redis does not.
func (rk *Ranking) GoesLast() bool {
	return rk.unlinked && slices.ContainsFunc(rk.self.Primary.Replicas, func(r *node) bool {
		if r == rk.self || r.Offset == 0 || r.IsFail() || r.Is(model.FlagNoFailover) || r.Health.Any(model.HealthNotElectable) {
			return false
		}
		_, known := rk.byHistory(rk.self, r)
		return !known
	})
}

// NewPrimary notes that self has begun to follow another node.
func (rk *Ranking) NewPrimary() { rk.unlinked = true }

// HearStatus stores the position in a PeerStatus message.
func (rk *Ranking) HearStatus(sender *node, payload []byte) {
	if _, status, ok := model.ParseStatus(payload); ok {
		*rk.answers.Of(sender) = positionAnswer{status, rk.env.Now.Mono}
	}
}

// byHistory is Compare for nodes in different histories. It returns 0 if the offsets have to decide. known
// is false if that is only for lack of information.
func (rk *Ranking) byHistory(a, b *node) (order int, known bool) {
	p, q := rk.position(a), rk.position(b)
	related := p.PrevID == q.ID || q.PrevID == p.ID || (p.Generation != 0 && q.Generation != 0)
	switch {
	case p.ID == "" || q.ID == "":
		return 0, false
	case p.ID == q.ID:
		return 0, true
	case !related:
		return 0, false
	}

	if p.Ahead(&q) {
		order++
	}
	if q.Ahead(&p) {
		order--
	}
	return order, true
}

// position returns where a node's copy of the shard is. Its ID is "" if that is unknown.
func (rk *Ranking) position(n *node) model.Position {
	answer := *rk.answers.Of(n)
	if n == rk.self {
		answer = positionAnswer{rk.env.OwnStatus(), rk.env.Now.Mono}
	}
	if answer.Loading || answer.Unsynced || rk.env.Since(answer.at) > positionLife {
		return model.Position{}
	}
	return answer.Position
}

func (rk *Ranking) offset(n *node) uint64 {
	if n == rk.self {
		return rk.env.Local.ReplOffset
	}
	return n.Offset
}

// tick asks the siblings that may be in another history than self, and a primary that says that it is a replica.
func (rk *Ranking) tick() {
	p, local := rk.self.Primary, &rk.env.Local
	rk.unlinked = rk.unlinked && !local.PrimaryLinkUp
	if p == nil || local.Position.ID == "" || rk.env.Since(rk.askedAt) < positionPeriod {
		return
	}

	orphaned := !local.PrimaryLinkUp || !rk.nodes.Answers(p)
	for _, r := range p.Replicas {
		if r != rk.self && (orphaned || r.Health.Any(model.HealthLinkDown)) {
			rk.ask(r)
		}
	}
	if p.Health.Any(model.HealthLinkDown) {
		rk.ask(p)
	}
}

func (rk *Ranking) ask(n *node) {
	if n.Health != 0 && rk.nodes.Answers(n) {
		rk.askedAt = rk.env.Now.Mono
		rk.links.Send(n.Out, rk.links.PeerMessage(model.PeerAskStatus, nil))
	}
}
