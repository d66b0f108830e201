package membership

import (
	"net/netip"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol/step"
)

// Admission decides which nodes enter and leave the table, and what their addresses are.
type Admission struct {
	*deps
	blacklist []blacklisted
	storedIP  string // self's address from nodes.conf, until a peer has used it or a MEET has replaced it
}

// Meet is CLUSTER MEET.
func (ad *Admission) Meet(c model.Meet) error {
	if c.Port < 1 || c.Port > 65535 {
		return model.Errorf("Port number is out of range")
	}
	bus := c.BusPort
	if bus == 0 {
		bus = c.Port + model.BusOffset
	}
	if bus < 1 || bus > 65535 {
		return model.Errorf("Cluster bus port number is out of range")
	}
	ip, err := netip.ParseAddr(c.IP)
	if err != nil || ip.Zone() != "" {
		return model.Errorf("Invalid node address specified: %s:%d", c.IP, c.Port)
	}
	a := ad.env.Cfg.AddrFromWire(ip.String(), uint16(c.Port), 0, uint16(bus))
	for _, n := range ad.nodes.All {
		if n.InHandshake() && n.Addr.IP == a.IP && n.Addr.BusPort == a.BusPort &&
			(n.Addr.Port == a.Port && a.Port != 0 || n.Addr.TLSPort == a.TLSPort && a.TLSPort != 0) {
			return nil
		}
	}
	n := ad.nodes.Add(ad.env.RandomID(), model.FlagHandshake|model.FlagMeet)
	n.Addr = a
	return nil
}

// RecvMeet does what is special about MEET. It returns false if the link was closed.
func (ad *Admission) RecvMeet(l *Link, sender *Node, msg *model.Message, peerIP string) bool {
	if sender != nil {
		if sender.Out != nil && ad.env.Since(sender.created) > ad.env.Cfg.HandshakeTimeout() {
			ad.links.Close(sender.Out)
		}
		return !l.closed
	}
	if !l.Id.Inbound() {
		return true
	}
	if l.Node == nil {
		if ad.identity.Foreign(msg) { // the id in the answer tells it why
			ad.gossip.SendGossip(l, model.TypePong)
			return false
		}
		ip := msg.IP
		if ip == "" {
			ip = peerIP
		}
		if ip == "" {
			ad.links.Close(l)
			return false
		}
		n := ad.nodes.Add(ad.env.RandomID(), model.FlagHandshake)
		n.Addr = ad.env.Cfg.AddrFromWire(ip, msg.Port, msg.PPort, msg.BusPort)
		if msg.MFlags&model.MFlagExtData != 0 {
			n.Flags |= model.FlagExtensions
		}
		ad.links.Bind(l, n)
	}
	if l.Node.InHandshake() {
		ad.gossip.TakeGossip(l.Node, msg)
	}
	return true
}

// RecvFromSelf handles a message from this node itself: it met itself, or an address turned
// out to be its own.
func (ad *Admission) RecvFromSelf(l *Link, msg *model.Message, ping bool) {
	if ping {
		ad.gossip.SendGossip(l, model.TypePong)
	}
	if msg.Type > model.TypeMeet || l.Id.Inbound() {
		return
	}
	if l.Node.InHandshake() {
		ad.host.DeleteNode(l.Node)
		return
	}
	ad.wrongNode(l, true)
}

// Identify applies what a PING, PONG or MEET says about who is at the other end of a link. It returns
// false if the rest of the message must be ignored. sender may be nil.
func (ad *Admission) Identify(l *Link, sender *Node, msg *model.Message, peerIP string) bool {
	if sender != nil && sender.Is(model.FlagMeet) {
		sender.Flags &^= model.FlagMeet
		ad.nodes.Changed(sender)
	}
	met := false
	if !l.Id.Inbound() {
		n := l.Node
		switch {
		case n.InHandshake() && sender != nil:
			ad.updateAddr(l, sender, msg, peerIP)
			ad.host.DeleteNode(n)
			return false
		case n.InHandshake():
			if !msg.Sender.Valid() || ad.identity.Foreign(msg) {
				ad.host.DeleteNode(n)
				return false
			}
			ad.completeHandshake(n, msg)
			met = true
		case n != sender:
			ad.wrongNode(l, sender != nil)
			return false
		}
	}
	if sender != nil && (sender.Flags^msg.Flags)&model.FlagNoFailover != 0 {
		sender.Flags ^= model.FlagNoFailover
		ad.nodes.Changed(sender)
	}
	if sender != nil && msg.Type == model.TypePing {
		ad.updateAddr(l, sender, msg, peerIP)
	}
	if msg.Type == model.TypePong && !l.closed && !l.Id.Inbound() {
		ad.detector.ponged(l)
	}
	if met {
		ad.gossip.SendPing(l.Node) // asks which slots it owns, instead of waiting for a random ping
	}
	return true
}

// completeHandshake gives a handshake node the name and role from its answer. The rest of
// the message is treated as a stranger's.
func (ad *Admission) completeHandshake(n *Node, msg *model.Message) {
	ad.nodes.Rename(n, msg.Sender)
	n.introduced, n.byHandshake = n.In == nil, true
	n.Flags = consistent(n.Flags&^model.FlagHandshake | msg.Flags&(model.FlagPrimary|model.FlagReplica))
	ad.out.Log(model.LevelInfo, "handshake completed", n)
	ad.out.Save(false)
}

// meetAgain deals with a member that answers but does not connect back.
func (ad *Admission) meetAgain(n *Node) {
	switch {
	case n.Is(model.FlagLightModule) && ad.mayMeetAgain(n):
		n.Flags |= model.FlagMeet
		ad.nodes.Changed(n)
		ad.out.Log(model.LevelDebug, "node does not connect back, meeting it again", n)
		ad.gossip.sendMeet(n)
	case !n.estranged && ad.nodes.Answers(n):
		n.estranged = true
		ad.out.Log(model.LevelWarn, "A member answers but does not connect to this node. If it has forgotten this node or was reset, only CLUSTER MEET joins them again", n)
	}
}

// mayMeetAgain reports whether such a member may have missed its part of a join. Any other has been
// reset or has forgotten self, and only an operator undoes that.
func (ad *Admission) mayMeetAgain(n *Node) bool {
	if n.ForgotSelf || !n.introduced {
		return false
	}
	if n.ClusterID != 0 {
		return n.ClusterID == ad.identity.clusterID
	}
	return n.byHandshake || ad.identity.clusterID == 0
}

// Verify checks the first message of a node that is a member only by gossip, perhaps since
// before a restart. A node without an id may belong to two clusters and tell each about the
// other's nodes. It returns false if the node is foreign, and then keeps it out for a
// while. The primary that self follows is exempt: the operator chose it.
func (ad *Admission) Verify(n *Node, msg *model.Message) bool {
	n.Hearsay = false
	if !ad.identity.Foreign(msg) || n == ad.self.Primary {
		ad.out.Save(false)
		return true
	}
	ad.blacklist = append(ad.blacklist, blacklisted{id: n.ID, until: ad.env.Now.Mono + ad.env.Cfg.NodeTimeout, quiet: true})
	ad.host.DeleteNode(n)
	ad.out.Todo |= step.TodoState
	ad.out.Save(false)
	return false
}

// DoubtOwnIP says that self's address comes from nodes.conf, and may be another node's by now.
func (ad *Admission) DoubtOwnIP() { ad.storedIP = ad.self.Addr.IP }

// LearnOwnIP learns from the socket the address at which peers reach this node. After a start, the first PING
// replaces the stored address. A node with several addresses goes back to that one as soon as a peer uses it.
func (ad *Admission) LearnOwnIP(msg *model.Message, local string) {
	s := ad.self
	if ad.env.Cfg.AnnounceIP != "" || local == "" {
		return
	}

	certain := msg.Type == model.TypeMeet || local == ad.storedIP
	if certain {
		ad.storedIP = ""
	}
	if s.Addr.IP != local && (certain || s.Addr.IP == "" || s.Addr.IP == ad.storedIP) {
		s.Addr.IP = local
		ad.nodes.MembersChanged()
		ad.nodes.Changed(s)
		ad.out.Save(false)
	}
}

// wrongNode handles an outbound link that did not reach the node it was meant for: that
// node's address is now unknown. member says that a known node has answered.
//
// If a new server has taken the address and a replica can take over, the node fails at once.
// Otherwise it has the node timeout to tell its new address (failIfLost), because FAIL would
// keep its slots down for two node timeouts after it is back.
func (ad *Admission) wrongNode(l *Link, member bool) {
	n := l.Node
	if ad.env.Cfg.ByHostname && n.Hostname != "" { // the name will lead to it sooner or later
		if ad.env.Since(n.misledAt) > ad.env.Cfg.NodeTimeout {
			ad.out.Log(model.LevelInfo, "another node answers where this one was", n)
		}
		n.misledAt = ad.env.Now.Mono
		ad.links.Close(l)
		return
	}
	ad.out.Log(model.LevelInfo, "another node answers at this address", n)
	n.Flags |= model.FlagNoAddr
	n.formerAddr, n.Addr = n.Addr, model.Addr{}
	ad.nodes.MembersChanged()
	ad.links.Close(l)
	ad.nodes.Changed(n)
	ad.out.Save(false)
	if n.PingSent == 0 {
		n.PingSent = ad.env.Now.Mono
	}
	if !n.IsFail() && !member && (!n.ServesSlots() || n.HealthyReplicas() > 0) {
		ad.detector.markFail(n)
		ad.detector.BroadcastFail(n)
	}
}

// updateAddr updates the sender's address from its header and socket.
func (ad *Admission) updateAddr(l *Link, n *Node, msg *model.Message, peerIP string) {
	if l == n.Out {
		return
	}
	ip := msg.IP
	if ip == "" {
		ip = peerIP
	}
	if ip == "" {
		return
	}
	ad.setAddr(n, ad.env.Cfg.AddrFromWire(ip, msg.Port, msg.PPort, msg.BusPort))
}

// setAddr stores a new address of n and drops what belonged to the old one.
func (ad *Admission) setAddr(n *Node, a model.Addr) {
	if n.Addr == a && !n.Is(model.FlagNoAddr) {
		return
	}
	n.Addr = a
	ad.nodes.MembersChanged()
	n.Flags &^= model.FlagNoAddr
	n.refusedSince = 0
	ad.links.Close(n.Out)
	ad.out.Log(model.LevelInfo, "address changed", n)
	ad.nodes.Changed(n)
	ad.out.Save(false)
	ad.out.Todo |= step.TodoState
	if ad.self.Primary == n {
		ad.host.Follow(false)
	}
}

// Expel closes a node's links, drops its reports and takes it out of the table.
func (ad *Admission) Expel(n *Node) {
	for _, o := range ad.nodes.All {
		o.dropReport(n)
	}
	ad.nodes.SetPrimary(n, nil)
	for _, r := range slices.Clone(n.Replicas) {
		ad.nodes.removeReplica(n, r)
		r.Primary = nil
		ad.nodes.Changed(r)
	}
	ad.links.Close(n.Out)
	ad.links.Close(n.In)
	if ad.watch.alertAbout == n {
		ad.watch.endAlert()
	}
	ad.detector.suspects = slices.DeleteFunc(ad.detector.suspects, func(s *Node) bool { return s == n })
	ad.nodes.remove(n)
}

// blacklisted is an id that may not come back through gossip before until. Other nodes are
// told about it unless quiet is set.
type blacklisted struct {
	id    model.NodeID
	until model.Millis
	quiet bool
}

// Ban keeps gossip from bringing a node back for ttl, and tells the other nodes to forget it too.
func (ad *Admission) Ban(n *Node, ttl model.Millis) {
	until := ad.env.Now.Mono + ttl
	i := slices.IndexFunc(ad.blacklist, func(b blacklisted) bool { return b.id == n.ID })
	if i >= 0 {
		ad.blacklist[i].until, ad.blacklist[i].quiet = until, false
	} else {
		ad.blacklist = append(ad.blacklist, blacklisted{id: n.ID, until: until})
	}
}

// IsBlacklisted reports whether a node was forgotten so recently that gossip must not bring it back.
func (ad *Admission) IsBlacklisted(id model.NodeID) bool {
	if len(ad.blacklist) == 0 {
		return false
	}
	ad.expireBlacklist()
	return slices.ContainsFunc(ad.blacklist, func(b blacklisted) bool { return b.id == id })
}

func (ad *Admission) expireBlacklist() {
	ad.blacklist = slices.DeleteFunc(ad.blacklist, func(b blacklisted) bool { return b.until <= ad.env.Now.Mono })
}

// ClearBlacklist lets all forgotten nodes return.
func (ad *Admission) ClearBlacklist() { ad.blacklist = nil }
