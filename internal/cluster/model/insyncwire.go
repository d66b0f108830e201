package model

import (
	"encoding/binary"
	"slices"
)

// The records of a voter in a message, for each shard:
//
//	epoch of the last vote u64 | length u16 | the set, or only the shard's ID
func AppendRecords(b []byte, list []ConfShard) []byte {
	for _, c := range list {
		rest := c.Shard[:]
		if c.Set != nil {
			rest = AppendInSync(nil, c.Set)
		}
		b = binary.BigEndian.AppendUint64(b, c.Vote)
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(rest))), rest...)
	}
	return b
}

// ParseRecords reads records for as long as there are any.
func ParseRecords(b []byte) (list []ConfShard, rest []byte) {
	for len(b) >= 10 {
		vote, n := binary.BigEndian.Uint64(b), int(binary.BigEndian.Uint16(b[8:]))
		if len(b) < 10+n || n < IDLen || !NodeID(b[10:]).Valid() {
			break
		}
		set, _ := ParseInSync(b[10 : 10+n])
		list, b = append(list, ConfShard{NodeID(b[10:]), vote, set}), b[10+n:]
	}
	return list, b
}

// An in-sync set in a message:
//
//	shard 40 | term u64 | leader 40 | number u64 | settled u8 | members: id 40, life u64 ...
//
// With moves of slots , settled has the bit inSyncMoves. The number of members,
// u16, comes before them and the moves after them. If the length then could be that of a set
// without moves, a zero byte follows: a version without moves must refuse it.
const (
	inSyncHead   = 2*IDLen + 17
	inSyncMember = IDLen + 8
	inSyncMoves  = 2
)

// AppendInSync appends a set, which may be nil.
func AppendInSync(b []byte, s *InSync) []byte {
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
			b = s.Moves[i].Append(b)
		}
		if (len(b)-start-inSyncHead)%inSyncMember == 0 {
			b = append(b, 0)
		}
	}
	return b
}

// ParseInSync reads a set. ok is false if there is none, or it is malformed.
func ParseInSync(b []byte) (s *InSync, ok bool) {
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
		if s.Moves, ok = ParseMoves(b[2+n:]); !ok {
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
	return s, s.Has(s.Leader)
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

// Append encodes a move.
func (h *SlotMove) Append(b []byte) []byte {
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

// ParseMoves reads the moves at the end of a set.
func ParseMoves(b []byte) (moves []SlotMove, ok bool) {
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
	h.Slots.SetRange(int(first), int(last)+1, true)
	return true
}
