package defsync

import (
	"maps"
	"math"
	"slices"

	"github.com/skeindb/skein/internal/search/indexdefs"
)

// A node's rank says whose definitions count when it joins a cluster with some of its own. Nodes of one rank merge theirs.
// A node of a lower rank can only add indexes under free names, and discards whatever else it has that differs.
//
// A node without slots has rank 0, and the only node with slots has their number. It keeps that rank when it gets slots or
// meets other slot owners, until it has synced with them. Then it is a member, as is a node that starts among slot owners.
const member = math.MaxInt32

func hasSlots(p *peer) bool { return p.HasSlots }

// updateRank returns this node's rank. Call it before reading the definitions that go with it.
func (s *Syncer) updateRank(peers []*peer) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch slots := s.ownSlots(); {
	case s.e.View().Replica:
		s.rank, s.pending = member, nil // for a failover
		return 0
	case !slices.ContainsFunc(peers, hasSlots):
		s.rank, s.pending = slots, nil
	case slots == 0:
		s.rank = 0
	case len(s.catalog.Definitions()) == 0:
		s.rank = member
	}
	return s.rank
}

// Publish marks records as a change that a client makes to the cluster through this node, so that they count whatever
// its rank is. The next sync sends them. Call it before they enter the catalog.
func (s *Syncer) Publish(records indexdefs.Set) {
	if slices.ContainsFunc(s.peers(), hasSlots) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pending = s.pending.Merge(records)
	}
}

// combine returns the definitions of the cluster from those of its nodes.
func combine(own indexdefs.Set, rank int, peers []*peer) indexdefs.Set {
	byRank := map[int]indexdefs.Set{rank: own}
	for _, p := range peers {
		if p.err == nil {
			byRank[p.rank] = byRank[p.rank].Merge(byRank[p.rank].Lacks(p.has))
		}
	}
	ranks := slices.Sorted(maps.Keys(byRank))
	slices.Reverse(ranks)
	all := byRank[ranks[0]]
	for _, lower := range ranks[1:] {
		all = all.Admit(byRank[lower])
	}
	return all
}

// settle ends a sync in which the slot owners have received all.
func (s *Syncer) settle(all, delivered indexdefs.Set) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending = s.pending.Without(delivered); s.rank != member && s.ownSlots() > 0 && len(all.Lacks(s.catalog.Definitions())) == 0 {
		s.rank = member
	}
}
