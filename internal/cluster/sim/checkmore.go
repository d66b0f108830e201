package sim

import (
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Invariants about failures, membership and gossip (11 to 13, 17, 20 to 22, 24, 30). Like
// check.go, this sees only messages, saves and views. What a machine counts is counted here
// independently.

// evidence is what one process has been told.
type evidence struct {
	reports    accusations
	failMsg    model.NodeID // named by the FAIL message being received
	failedAt   map[model.NodeID]model.Millis
	forgotten  map[model.NodeID]model.Millis // until when
	handshakes map[model.NodeID]int64        // since when in the view
}

func newEvidence() evidence {
	return evidence{failedAt: map[model.NodeID]model.Millis{},
		forgotten: map[model.NodeID]model.Millis{}, handshakes: map[model.NodeID]int64{}}
}

func (s *checkState) forgot(id model.NodeID, until model.Millis) { s.known.forgotten[id] = until }

// told records what a message says about other nodes, before the machine sees it.
func (e *evidence) told(known *ids, v *model.View, m *model.Message, now model.Millis) {
	e.failMsg = model.NodeID{}
	if m.Type == model.TypeFail {
		e.failMsg = m.Fail
	}
	by := known.of(&m.Sender)
	for i := range m.Gossip {
		if g := &m.Gossip[i]; g.Flags.Any(model.FlagFail | model.FlagPFail) {
			e.reports.set(by, known.of(&g.Node), now)
		}
	}
	for _, f := range m.Ext.Forgotten { // peers may forget any node but the receiver and its primary
		nv := v.Node(f.Node)
		if nv == nil || nv.Flags.Has(model.FlagMyself) || nv.ID == v.Myself().Primary || v.Node(m.Sender) == nil {
			continue
		}
		e.forgotten[f.Node] = now + model.Millis(min(f.TTLSec, 1<<30))*1000 - 1000
	}
}

// withdrew is called after the machine's step, and records which nodes a message no longer
// calls failing. One kind of message is ignored: it says that its sender is a replica,
// while the view still has the sender as a primary. It was sent before the sender became a
// primary, and was delayed. The machine drops it, and what it says is older than the
// reports. So is an answer by which a handshake turns out to be with a member. The sender runs
// on host from, which usually is also its index in the view.
func (e *evidence) withdrew(known *ids, before, v *model.View, from int, m *model.Message) {
	by := known.of(&m.Sender)
	if !e.reports.some(by) || m.Type == model.TypePong && len(v.Nodes) < len(before.Nodes) {
		return
	}
	old := !m.ReplicaOf.IsZero() // perhaps; checked only if it matters
	for i := range m.Gossip {
		g := &m.Gossip[i]
		if g.Flags.Any(model.FlagFail | model.FlagPFail) {
			continue
		}
		about := known.of(&g.Node)
		if e.reports.at(by, about) == 0 {
			continue
		}
		if old {
			if nv := counterpart(v, from, &m.Sender); nv != nil && nv.Flags.Has(model.FlagPrimary) {
				return
			}
			old = false
		}
		e.reports.withdraw(by, about)
	}
}

// members checks what changed in the list of nodes: 11, 12, 13, 20.
func (c *checker) members(n *node, old, v *model.View) {
	e := &n.state.known
	now := n.times().Mono
	for i, nv := range v.Nodes {
		if i < len(old.Nodes) && old.Nodes[i] == nv {
			continue
		}
		was := counterpart(old, i, &nv.ID)
		if was == nil {
			c.entered(n, old, nv, now)
			continue
		}
		switch failed, before := nv.Flags.Has(model.FlagFail), was.Flags.Has(model.FlagFail); {
		case failed && !before:
			e.failedAt[nv.ID] = now
			if !c.mayFail(n, old, v, nv, now) {
				c.w.fail(n, "11", "%v is FAIL without a quorum, a FAIL message or another node at its address", nv.ID)
			}
		case before && !failed && !n.adminThisStep:
			T := c.w.cfg.NodeTimeout
			at, timed := e.failedAt[nv.ID]
			kept := was.Flags.Has(model.FlagPrimary) && nv.Flags.Has(model.FlagPrimary) && !was.Slots.Empty() && !nv.Slots.Empty()
			if timed && kept && now-at <= 2*T {
				c.w.fail(n, "13", "%v is no longer FAIL after %d ms, with its slots", nv.ID, now-at)
			}
			delete(e.failedAt, nv.ID)
		}
	}
	if len(v.Nodes) != len(old.Nodes) || len(e.handshakes) > 0 {
		c.handshakes(n, v)
	}
}

// mayFail reports whether there was a reason for FAIL (11). It counts only what voting
// primaries said in the last 2T (12). Which nodes vote may have changed in this very step.
func (c *checker) mayFail(n *node, old, v *model.View, nv *model.NodeView, now model.Millis) bool {
	e := &n.state.known
	if e.failMsg == nv.ID || nv.Flags.Has(model.FlagNoAddr) {
		return true
	}
	votes, about := 0, c.w.ids.of(&nv.ID)
	both := v.Nodes
	for i, o := range old.Nodes {
		if counterpart(v, i, &o.ID) == nil {
			both = append(slices.Clip(both), o)
		}
	}
	for i, o := range both {
		if was := counterpart(old, i, &o.ID); !v.IsVoter(o) && (was == nil || !old.IsVoter(was)) {
			continue
		}
		if o.Flags.Has(model.FlagMyself) {
			votes++
		} else if at := e.reports.at(c.w.ids.of(&o.ID), about); at != 0 && now-at <= 2*c.w.cfg.NodeTimeout {
			votes++
		}
	}
	return votes >= min(v.Voters.Count, old.Voters.Count)/2+1
}

// entered checks a new member. A node that was forgotten may come back by a handshake, but
// not through gossip (20).
func (c *checker) entered(n *node, old *model.View, nv *model.NodeView, now model.Millis) {
	e := &n.state.known
	if nv.Flags.Has(model.FlagFail) {
		e.failedAt[nv.ID] = now
	}
	until, forgotten := e.forgotten[nv.ID]
	if !forgotten || nv.Flags.Has(model.FlagHandshake) {
		return
	}
	delete(e.forgotten, nv.ID)
	for _, o := range old.Nodes {
		if o.Flags.Has(model.FlagHandshake) {
			return // it came back by a handshake, or may have
		}
	}
	if now < until {
		c.w.fail(n, "20", "%v was forgotten and is back %d ms before its time", nv.ID, until-now)
	}
}

// handshakes updates the list of unfinished handshakes (21).
func (c *checker) handshakes(n *node, v *model.View) {
	e := &n.state.known
	since := map[model.NodeID]int64{}
	for _, nv := range v.Nodes {
		if nv.Flags.Has(model.FlagHandshake) {
			if since[nv.ID] = c.w.now; e.handshakes[nv.ID] != 0 {
				since[nv.ID] = e.handshakes[nv.ID]
			}
		}
	}
	e.handshakes = since
}

// ticked checks after the cron that no handshake lasts too long (21). The clock may be two
// percent slow, and the cron late.
func (c *checker) ticked(n *node) {
	for id, at := range n.state.known.handshakes {
		limit := max(int64(c.w.cfg.NodeTimeout), 1000)*ms*103/100 + 300*ms
		if since := max(at, n.state.running); c.w.now-since > limit && c.w.now-n.resumedAt > limit {
			c.w.fail(n, "21", "handshake %v lives since %d ms", id, (c.w.now-since)/ms)
		}
	}
}

// gossiping checks the gossip section of a message that is about to be sent. It must not
// contain self or a handshake (21), nor more than N-2 nodes besides suspects (30).
func (c *checker) gossiping(n *node, m *model.Message) {
	healthy := len(m.PongTimes)
	for i := range m.Gossip {
		g := &m.Gossip[i]
		if g.Flags.Any(model.FlagMyself) {
			c.w.fail(n, "30", "gossips about itself")
		}
		if g.Flags.Has(model.FlagHandshake) {
			c.w.fail(n, "21", "gossips handshake %v", g.Node)
		}
		if !g.Flags.Has(model.FlagPFail) {
			healthy++
		}
	}
	if most := max(len(n.view.Nodes), n.members) - 2; healthy > max(most, 0) {
		c.w.fail(n, "30", "%d gossip entries without suspicion, at most %d", healthy, most)
	}
}

// saved checks that a nodes.conf to be written contains no handshake (21).
func (c *checker) saved(n *node, conf *model.NodesConf) {
	for i := range conf.Nodes {
		if conf.Nodes[i].Flags.Has(model.FlagHandshake) {
			c.w.fail(n, "21", "nodes.conf holds handshake %v", conf.Nodes[i].ID)
		}
	}
}

// answered checks that a PING or MEET got its PONG, exactly one if the peer dialled the
// link (22).
func (c *checker) answered(n *node, l model.LinkID, t model.Type, pongs int, open bool) {
	if open && n.up && (pongs == 0 || l.Inbound() && pongs > 1) {
		c.w.fail(n, "22", "%v got %d PONGs", t, pongs)
	}
}

// paused checks that no write is accepted while headers promise that (17).
func (c *checker) paused(n *node) {
	if n.view.Paused && !n.writesPaused && n.view.Myself().Flags.Has(model.FlagPrimary) {
		c.w.fail(n, "17", "takes writes while its headers say PAUSED")
	}
}

// loaded compares what a process starts with to what its predecessor saved (24).
func (c *checker) loaded(n *node, conf *model.NodesConf) {
	v := n.view
	for i := range conf.Nodes {
		cn := &conf.Nodes[i]
		nv := counterpart(v, i, &cn.ID)
		const role = model.FlagPrimary | model.FlagReplica | model.FlagMyself
		switch {
		case nv == nil:
			c.w.fail(n, "24", "%v of nodes.conf is unknown after the start", cn.ID)
		case nv.Flags&role != cn.Flags&role || nv.Primary != cn.Primary || nv.Addr != cn.Addr && !cn.Flags.Has(model.FlagMyself):
			c.w.fail(n, "24", "%v was saved as %x of %v at %v, loaded as %x of %v at %v", cn.ID, cn.Flags, cn.Primary, cn.Addr, nv.Flags, nv.Primary, nv.Addr)
		case cn.Primary.IsZero() && nv.ConfigEpoch != cn.ConfigEpoch:
			c.w.fail(n, "24", "%v was saved with configEpoch %d, loaded with %d", cn.ID, cn.ConfigEpoch, nv.ConfigEpoch)
		case !nv.Slots.Equal(cn.Slots) && !cn.Flags.Has(model.FlagReplica|model.FlagMyself):
			c.w.fail(n, "24", "%v was saved with %d slots, loaded with %d", cn.ID, cn.Slots.Len(), nv.Slots.Len())
		}
	}
}
