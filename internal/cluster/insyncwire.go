package cluster

import (
	"encoding/binary"
	"slices"
)

// Messages about safe writes.

// safeModule marks a MODULE message as one about safe writes. Other implementations ignore
// modules that they do not have.
const safeModule = uint64(0x656661736e6b73) // "sknsafe"

// Kinds of these messages.
const (
	safePropose   uint8 = 1 + iota // a leader to voters and replicas: lease request, InSync
	safeRecorded                   // the answer: shard, term, number, lease request
	safeRefused                    // or: vote, InSync
	safeAsk                        // a primary asks to lead: epoch
	safeGrant                      // epoch
	safeHandOver                   // a primary without all its data to a member: take over. What voters know, if that is something else
	safeLost                       // the answer: neither has this one all its data
	safeRelease                    // a candidate: its primary has given up the lease of this term. Shard, term
	safeKnown                      // with a vote: all that the voter has recorded, the longest lease
	safeAble                       // 0: do you know moves of slots? 1: yes
	safeWhose                      // a target to the source: has this move's source given the slots?
	safeYours                      // the answer, or unasked: yes
	safeKept                       // no, and it will not
	safeTake                       // a source to the target: an operator wants this move to end
	safeOutdated                   // a primary to a voter that refuses it: your set has been left behind. InSync
	safeAskCopy                    // to the nodes of the own shard: how new is your data? From a primary, why it cannot lead
	safeCopy                       // the answer: flags (1 byte), status (peerwire.go)
	safeBest                       // a primary to a member: no member is complete, and you have the most. The time from safeCopy
	safeChoose                     // a replica to a primary that cannot lead: an operator has sent TAKEOVER.
	safeSeize                      // to the node with the best data: carry out that TAKEOVER. The time from safeCopy
	safeUnchecked                  // a primary to its replicas: the former members whose data is still to be compared (AppendUnchecked)
	safeRefusing                   // a primary to its replicas: why it refuses clients; empty when that ends
	safeMixed                      // a primary to its replicas: a voter takes no part in safe writes
)

// recvSafe handles a message about safe writes.
func (m *Machine) recvSafe(sender *node, msg *Message) {
	b := msg.Module.Payload
	if !m.cfg.SafeWrites || sender == nil {
		return
	}
	sender.safeHeard = m.now.Mono
	switch msg.Module.Kind {
	case safePropose:
		if len(b) >= 8 {
			if set, ok := parseInSync(b[8:]); ok && set.Leader == sender.id {
				m.hearSet(sender, set, b[:8], m.sameVoters(msg))
			}
		}
	case safeRecorded:
		if len(b) == 64 && m.sameVoters(msg) {
			m.hearRecorded(sender, binary.BigEndian.Uint64(b[40:]), binary.BigEndian.Uint64(b[48:]), binary.BigEndian.Uint64(b[56:]))
		}
	case safeRefused:
		if len(b) >= 8 {
			set, _ := parseInSync(b[8:])
			m.hearRefused(sender, binary.BigEndian.Uint64(b), set)
		}
	case safeOutdated:
		if set, ok := parseInSync(b); ok {
			m.hearOutdated(sender, set)
		}
	case safeAsk:
		if len(b) == 8 {
			m.grantLead(sender, msg, binary.BigEndian.Uint64(b))
		}
	case safeGrant:
		if l := &m.lead; len(b) == 8 && l.asked == binary.BigEndian.Uint64(b) && l.term == 0 && m.isVoter(sender) && m.sameVoters(msg) {
			l.grants[sender] = struct{}{}
			m.countGrants()
		}
	case safeHandOver:
		set, _ := parseInSync(b)
		if own := m.ownSet(); set != nil && own != nil && sender == m.self.primary && set.Leader == sender.id && own.Leader == m.self.id && own.Term > set.Term {
			m.keep(set) // self's TAKEOVER has come to nothing
		}
		m.called = m.best && m.mfEnd != 0 || set != nil && set.Shard == m.self.shard && slices.Contains(set.Members, Member{m.self.id, m.life})
		switch {
		case !m.self.isReplica() || m.self.primary != sender:
		case m.mayStand() != "" && !m.called || m.local.Unsynced:
			m.send(sender.out, m.safeMessage(safeLost, nil))
		case m.mfEnd == 0 && m.replicaStatus().NoFailover:
		default:
			if m.mfEnd == 0 { // else an operator has told it already
				m.event(LevelInfo, "the primary has lost data that is here", sender)
				m.startManual(FailoverForce)
			}
			m.mfEpoch = msg.ConfigEpoch
		}
	case safeRelease:
		if len(b) == IDLen+8 && sender.isReplica() {
			m.release(NodeID(b), binary.BigEndian.Uint64(b[IDLen:]))
		}
	case safeKnown:
		if m.listed() {
			m.learnOwnRecord(b)
		} else if !m.self.servesSlots() || m.former != nil { // a voter knows what it has recorded itself
			m.learnRecords(b)
		}
	case safeAble:
		switch {
		case len(b) != 1:
		case b[0] == 0:
			m.send(sender.out, m.safeMessage(safeAble, []byte{1}))
		default:
			sender.knowsMoves = true
		}
	case safeWhose, safeYours, safeKept, safeTake:
		moves, ok := parseMoves(b)
		if !ok || len(moves) != 1 {
			return
		}
		switch h := &moves[0]; msg.Module.Kind {
		case safeWhose:
			m.hearWhose(sender, h)
		case safeYours:
			m.hearYours(sender, h)
		case safeKept:
			m.endAwaited(sender, h.ID, false)
		case safeTake:
			m.hearTake(sender, h)
		}
	case safeAskCopy:
		m.tellCopy(sender, string(b))
	case safeCopy:
		m.hearCopy(sender, b)
	case safeBest:
		if len(b) >= timeLen && m.self.primary == sender {
			m.hearBest(parseTime(b), msg.ConfigEpoch)
		}
	case safeChoose:
		if sender.primary == m.self {
			if _, _, err := m.takeOverBest(); err != nil {
				m.eventX(Event{Level: LevelWarn, What: "CLUSTER FAILOVER TAKEOVER from a replica is refused", Slot: -1, Info: err.Error()}, sender)
			}
		}
	case safeUnchecked:
		if list, ok := ParseUnchecked(b); ok && sender == m.self.primary {
			m.setUnchecked(list)
		}
	case safeRefusing:
		m.hearRefusing(sender, printable(string(b)))
	case safeMixed:
		m.hearMixed(sender)
	case safeSeize:
		if len(b) >= timeLen && m.self.primary != nil && sender.sharesShard(m.self) && m.since(parseTime(b)) <= handOverTime {
			m.forceVotersIfLost()
			m.startManual(FailoverTakeover)
		}
	case safeLost:
		if m.lost == nil {
			m.lost = map[NodeID]struct{}{}
		}
		m.lost[sender.id] = struct{}{}
	}
}

// safeMessage makes a message about safe writes.
func (m *Machine) safeMessage(kind uint8, payload []byte) *Message {
	msg := m.header(TypeModule)
	msg.Module = &Module{ID: safeModule, Kind: kind, Payload: payload}
	return msg
}

// The records of a voter in a message, for each shard:
//
//	epoch of the last vote u64 | length u16 | the set, or only the shard's ID
func appendRecords(b []byte, list []ConfShard) []byte {
	for _, c := range list {
		rest := c.Shard[:]
		if c.Set != nil {
			rest = appendInSync(nil, c.Set)
		}
		b = binary.BigEndian.AppendUint64(b, c.Vote)
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(rest))), rest...)
	}
	return b
}

// parseRecords reads records for as long as there are any.
func parseRecords(b []byte) (list []ConfShard, rest []byte) {
	for len(b) >= 10 {
		vote, n := binary.BigEndian.Uint64(b), int(binary.BigEndian.Uint16(b[8:]))
		if len(b) < 10+n || n < IDLen || !NodeID(b[10:]).Valid() {
			break
		}
		set, _ := parseInSync(b[10 : 10+n])
		list, b = append(list, ConfShard{NodeID(b[10:]), vote, set}), b[10+n:]
	}
	return list, b
}

// An in-sync set in a message:
//
//	shard 40 | term u64 | leader 40 | number u64 | settled u8 | members: id 40, life u64 ...
//
// With moves of slots (insyncmove.go), settled has the bit inSyncMoves. The number of members,
// u16, comes before them and the moves after them. If the length then could be that of a set
// without moves, a zero byte follows: who does not know moves must not take it for one.
const (
	inSyncHead   = 2*IDLen + 17
	inSyncMember = IDLen + 8
	inSyncMoves  = 2
)

// appendInSync appends a set, which may be nil.
func appendInSync(b []byte, s *InSync) []byte {
	if s == nil {
		return b
	}
	b = slices.Grow(b, inSyncHead+len(s.Members)*inSyncMember)
	b = binary.BigEndian.AppendUint64(append(b, s.Shard[:]...), s.Term)
	b = binary.BigEndian.AppendUint64(append(b, s.Leader[:]...), s.Number)
	start, settled := len(b)-inSyncHead+1, byte(0)
	if s.Settled {
		settled = 1
	}
	if len(s.Moves) > 0 {
		b = binary.BigEndian.AppendUint16(append(b, settled|inSyncMoves), uint16(len(s.Members)))
	} else {
		b = append(b, settled)
	}
	for _, o := range s.Members {
		b = binary.BigEndian.AppendUint64(append(b, o.ID[:]...), o.Life)
	}
	if len(s.Moves) > 0 {
		for i := range s.Moves {
			b = s.Moves[i].append(b)
		}
		if (len(b)-start-inSyncHead)%inSyncMember == 0 {
			b = append(b, 0)
		}
	}
	return b
}

// parseInSync reads a set. ok is false if there is none, or it is malformed.
func parseInSync(b []byte) (s *InSync, ok bool) {
	if len(b) < inSyncHead+inSyncMember {
		return nil, false
	}
	s = &InSync{Shard: NodeID(b), Term: binary.BigEndian.Uint64(b[IDLen:]), Leader: NodeID(b[IDLen+8:]),
		Number: binary.BigEndian.Uint64(b[2*IDLen+8:]), Settled: b[2*IDLen+16]&1 != 0}
	moves := b[2*IDLen+16]&inSyncMoves != 0
	if b = b[inSyncHead:]; moves {
		n := int(binary.BigEndian.Uint16(b)) * inSyncMember
		if n == 0 || n > len(b)-2 {
			return nil, false
		}
		if s.Moves, ok = parseMoves(b[2+n:]); !ok {
			return nil, false
		}
		b = b[2 : 2+n]
	}
	if len(b)%inSyncMember != 0 {
		return nil, false
	}
	s.Members = make([]Member, 0, len(b)/inSyncMember)
	for ; len(b) > 0; b = b[inSyncMember:] {
		s.Members = append(s.Members, Member{NodeID(b), binary.BigEndian.Uint64(b[IDLen:])})
	}
	return s, s.has(s.Leader)
}

// A move in a message:
//
//	id 40 | other shard 40 | stage u8 | ranges u16 | first u16, last u16 ...
//
// or, with many ranges, manyRanges and a bit for each slot as in a header.
const (
	moveHead   = 2*IDLen + 3
	manyRanges = 0xffff
)

func (h *SlotMove) append(b []byte) []byte {
	b = append(append(append(b, h.ID[:]...), h.Other[:]...), byte(h.Stage))
	at := len(b)
	b = append(b, 0, 0)
	n := 0
	for first, last := range h.Slots.Ranges() {
		if n++; 4*n > len(h.Slots) {
			binary.BigEndian.PutUint16(b[at:], manyRanges)
			return append(b[:at+2], h.Slots[:]...)
		}
		b = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(b, uint16(first)), uint16(last))
	}
	binary.BigEndian.PutUint16(b[at:], uint16(n))
	return b
}

// parseMoves reads the moves at the end of a set.
func parseMoves(b []byte) (moves []SlotMove, ok bool) {
	for len(b) > 1 {
		if len(b) < moveHead || MoveStage(b[2*IDLen]) > MoveAsked {
			return nil, false
		}
		h := SlotMove{ID: MoveID(b), Other: NodeID(b[IDLen:]), Stage: MoveStage(b[2*IDLen]), Slots: new(SlotSet)}
		n := int(binary.BigEndian.Uint16(b[moveHead-2:]))
		b = b[moveHead:]
		switch {
		case n == manyRanges && len(b) >= len(h.Slots):
			b = b[copy(h.Slots[:], b):]
		case n == manyRanges || len(b) < 4*n:
			return nil, false
		default:
			for ; n > 0; n, b = n-1, b[4:] {
				if !h.AddRange(uint64(binary.BigEndian.Uint16(b)), uint64(binary.BigEndian.Uint16(b[2:]))) {
					return nil, false
				}
			}
		}
		if h.Slots.Empty() {
			return nil, false
		}
		moves = append(moves, h)
	}
	return moves, len(moves) > 0 && (len(b) == 0 || b[0] == 0)
}

// AddRange adds the slots from first to last to h.Slots, and reports whether they are a valid range.
func (h *SlotMove) AddRange(first, last uint64) (ok bool) {
	if first > last || last >= SlotCount {
		return false
	}
	h.Slots.setRange(int(first), int(last)+1, true)
	return true
}
