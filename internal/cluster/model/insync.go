package model

import "slices"

// Member is a node of an in-sync set.
type Member struct {
	ID   NodeID
	Life uint64 // random; changes whenever the node may have lost writes that it had confirmed
}

// InSync is an in-sync set. It is immutable.
type InSync struct {
	Shard   NodeID
	Term    uint64
	Leader  NodeID
	Number  uint64 // from 1 within the term
	Settled bool   // this or an earlier set of the term was recorded by a majority
	Members []Member
	Moves   []SlotMove // migrations to or from the shard
}

// Has reports whether a node is a member. s may be nil.
func (s *InSync) Has(id NodeID) bool {
	return s != nil && slices.ContainsFunc(s.Members, func(m Member) bool { return m.ID == id })
}

// Is reports whether o, which may be nil, is the same set of the same leader.
func (s *InSync) Is(o *InSync) bool {
	return o != nil && s.Term == o.Term && s.Leader == o.Leader && s.Number == o.Number
}

// After reports whether s is of a later term than o, or has a higher number in the same one. Every set
// is after nil.
func (s *InSync) After(o *InSync) bool {
	return o == nil || s.Term > o.Term || s.Term == o.Term && s.Number > o.Number
}

// Rivals reports whether two leaders have the same term: one has taken over without votes.
func (s *InSync) Rivals(o *InSync) bool { return s.Term == o.Term && s.Leader != o.Leader }

// Widens reports whether s is a later set of o's leader and term, with all of o's members.
func (s *InSync) Widens(o *InSync) bool {
	return o != nil && s.Term == o.Term && s.Leader == o.Leader && s.Number > o.Number &&
		!slices.ContainsFunc(o.Members, func(m Member) bool { return !s.Has(m.ID) })
}

// With returns the set that follows s in its term, with other members.
func (s *InSync) With(members []Member, settled bool) *InSync {
	slices.SortFunc(members, func(a, b Member) int { return a.ID.Compare(&b.ID) })
	return &InSync{s.Shard, s.Term, s.Leader, s.Number + 1, settled, members, s.Moves}
}

// Again returns a copy of s to be proposed once more. Its number is above that of a smaller set which
// the leader may have proposed before its restart, and which never came into force.
func (s *InSync) Again() *InSync {
	again := *s
	again.Number += 2
	return &again
}

// Move returns the move with an ID, or nil. s may be nil.
func (s *InSync) Move(id MoveID) *SlotMove {
	if s != nil {
		for i := range s.Moves {
			if s.Moves[i].ID == id {
				return &s.Moves[i]
			}
		}
	}
	return nil
}

// Record is what a voter has to remember of a shard, also over a restart.
type Record struct {
	Set  *InSync // nil: none is known
	Vote uint64  // the epoch of its last vote about this shard
}

// Follows reports whether a voter may replace the recorded set with this one.
func (r *Record) Follows(set *InSync) bool {
	known := r.Set
	switch {
	case known == nil:
		return true
	case set.Rivals(known):
		return set.Settled && set.Leader.Less(known.Leader)
	case set.Term <= known.Term:
		return set.After(known)
	}
	return set.Settled || !slices.ContainsFunc(set.Members, func(o Member) bool { return !known.Has(o.ID) })
}

// Records has the record of each shard, in the order of their ids.
type Records []ConfShard

func (t Records) find(shard *NodeID) (i int, found bool) {
	for end := len(t); i < end; {
		switch mid := (i + end) / 2; t[mid].Shard.Compare(shard) {
		case 0:
			return mid, true
		case -1:
			i = mid + 1
		default:
			end = mid
		}
	}
	return i, false
}

// Of returns the record of a shard, which is empty if there is none.
func (t Records) Of(shard *NodeID) Record {
	if i, found := t.find(shard); found {
		return Record{t[i].Set, t[i].Vote}
	}
	return Record{}
}

// Put sets the record of a shard.
func (t *Records) Put(shard NodeID, r Record) {
	i, found := t.find(&shard)
	if !found {
		*t = slices.Insert(*t, i, ConfShard{})
	}
	(*t)[i] = ConfShard{shard, r.Vote, r.Set}
}

// NewerSet returns the later of two in-sync sets of a shard, either of which may be nil. The voters may
// still refuse the first set of a term, so of such a set only the members remain that the earlier one
// has too.
func NewerSet(a, b *InSync) *InSync {
	if a == nil || b != nil && (b.After(a) || b.Rivals(a) && b.Leader.Less(a.Leader)) {
		a, b = b, a
	}
	if b == nil || a.Settled || a.Term == b.Term && !a.Is(b) {
		return a
	}
	if a.Is(b) && b.Settled {
		return b
	}
	narrow := *a
	narrow.Members = slices.DeleteFunc(slices.Clone(a.Members), func(o Member) bool { return o.ID != a.Leader && !b.Has(o.ID) })
	return &narrow
}

// MoveID names a move of slots, on both sides.
type MoveID = NodeID

// SlotMove is a move of slots as one of the two shards sees it. It is immutable.
type SlotMove struct {
	ID    MoveID
	Other NodeID // the other shard
	Stage MoveStage
	Slots *SlotSet
}

// Awaited reports whether the target is still waiting for the source's decision.
func (h *SlotMove) Awaited() bool { return h.Stage == MoveAwaited || h.Stage == MoveAsked }

// MoveStage says how far a move is.
type MoveStage uint8

// The stages: those of the target, and that of the source.
const (
	MoveAwaited MoveStage = iota // the source may give them at any time
	MoveTaken                    // they are this shard's
	MoveGiven                    // they are the other shard's
	// MoveAsked is MoveAwaited for a slot that has moved key by key: if its source keeps it, the
	// keys that are here stay, for they exist nowhere else.
	MoveAsked
)

// InMove reports whether a slot belongs to a move in the given stage.
func InMove(moves []SlotMove, slot int, stage MoveStage) bool {
	for i := range moves {
		if moves[i].Stage == stage && moves[i].Slots.Has(slot) {
			return true
		}
	}
	return false
}

// ChangesHands reports whether a slot is in a move, in any stage.
func ChangesHands(moves []SlotMove, slot int) bool {
	return slices.ContainsFunc(moves, func(h SlotMove) bool { return h.Slots.Has(slot) })
}

// A leader sends each set with a lease request, which voters send back: the length of the lease in
// the upper 24 bits, and its own clock in the lower 40.
const (
	LeaseShift = 40
	MaxLease   = 1<<(64-LeaseShift) - 1 // the longest lease, in milliseconds
)
