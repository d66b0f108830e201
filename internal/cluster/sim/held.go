package sim

import "github.com/skeindb/skein/internal/cluster/model"

// When a large cluster is cut in two, hundreds of thousands of messages wait until the cut
// is healed, with a hundred gossip entries each. Apart from times and flags, nearly all
// entries about a node say the same, so that part is stored only once.

// shorthand stores what entries say apart from times and flags.
type shorthand struct {
	said []model.GossipEntry
	last []int32 // by number of a node: 1 + the index in said of the last entry about it; 0: none
}

// brief is an entry in its short form.
type brief struct {
	said       int32
	sent, pong uint32
	flags      model.Flags
}

// abridge shortens the gossip of a frame, unless several connections share the frame.
func (s *shorthand) abridge(known *ids, f *frame) {
	if f == nil || f.refs > 1 || len(f.msg.Gossip) == 0 {
		return
	}
	f.briefs = make([]brief, len(f.msg.Gossip))
	for i := range f.msg.Gossip {
		g := &f.msg.Gossip[i]
		f.briefs[i] = brief{s.place(known, g), g.PingSentSec, g.PongRecvSec, g.Flags}
	}
	f.msg.Gossip = nil
}

// place returns the index in said of an entry that says the same.
func (s *shorthand) place(known *ids, g *model.GossipEntry) int32 {
	k := known.of(&g.Node)
	for k >= len(s.last) {
		s.last = append(s.last, 0)
	}
	if i := s.last[k] - 1; i >= 0 {
		if o := &s.said[i]; o.IP == g.IP && o.Port == g.Port && o.PPort == g.PPort && o.BusPort == g.BusPort {
			return i
		}
	}
	s.said = append(s.said, *g)
	s.last[k] = int32(len(s.said))
	return s.last[k] - 1
}

// restore gives a frame its full gossip again.
func (s *shorthand) restore(f *frame) {
	if f == nil || f.briefs == nil {
		return
	}
	f.msg.Gossip = make([]model.GossipEntry, len(f.briefs))
	for i, b := range f.briefs {
		g := s.said[b.said]
		g.PingSentSec, g.PongRecvSec, g.Flags = b.sent, b.pong, b.flags
		f.msg.Gossip[i] = g
	}
	f.briefs = nil
}
