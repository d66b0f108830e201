package cluster

import (
	"encoding/binary"
	"strings"
)

// Questions that Skein nodes ask each other over the bus, where no ACL user is needed. An answer
// goes back on the link of the question.

// peerModule marks a MODULE message as one of these. Other implementations ignore modules that
// they do not have.
const peerModule = uint64(0x726565706e6b73) // "sknpeer"

// Kinds of these messages, and their payloads. Times are those of the named node's monotonic
// clock, 8 bytes. Receivers ignore bytes after those that they know.
const (
	peerAskStatus    uint8 = 1 + iota // a restarted primary to its replica; empty
	peerStatus                        // the answer; see appendStatus
	peerTakeOver                      // the primary to its replica: the time from a peerStatus
	peerAskSlots                      // the owner of divided slots to the other node: time, slots (2 bytes each)
	peerSlots                         // the answer: that time, and those of the slots that have no keys
	peerProbe                         // a replica to its primary; empty
	peerAlive                         // the answer; empty
	peerAlert                         // a replica to the voters: ping my primary now; empty
	peerSwitch                        // any node to a replica: fail over. The ID of its primary
	peerSentinelPort                  // to all nodes: the sender's Sentinel port (2 bytes)
	peerWithdraw                      // a replica to the voters, after a peerAlert: my primary answers again; empty
	peerSideProbe                     // as peerProbe, on a side link
)

// NeedsLocal reports whether the driver must step a fresh Local before this message.
func (msg *Message) NeedsLocal() bool {
	return msg.isModule(peerModule, peerAskStatus) || msg.isModule(safeModule, safeAskCopy)
}

func (m *Machine) peerMessage(kind uint8, payload []byte) *Message {
	msg := m.header(TypeModule)
	msg.Module = &Module{ID: peerModule, Kind: kind, Payload: payload}
	return msg
}

// recvPeer handles a question or an answer from a member.
func (m *Machine) recvPeer(l *link, sender *node, msg *Message) {
	b := msg.Module.Payload
	switch msg.Module.Kind {
	case peerAskStatus:
		if m.self.primary == sender {
			m.send(l, m.peerMessage(peerStatus, appendStatus(nil, m.now.Mono, m.replicaStatus())))
		}
	case peerStatus:
		if at, status, ok := parseStatus(b); ok && m.recovery != nil && msg.ReplicaOf == m.self.id {
			m.recovery.answers[sender] = &replicaAnswer{ReplicaStatus: status, at: m.now.Mono, overAt: at}
		}
	case peerTakeOver:
		if len(b) >= timeLen && m.self.primary == sender {
			m.takeOver(parseTime(b))
		}
	case peerSwitch:
		if len(b) >= IDLen {
			m.hearSwitch(NodeID(b))
		}
	case peerSentinelPort:
		if len(b) >= 2 {
			m.takeSentinelPort(sender, binary.BigEndian.Uint16(b))
		}
	case peerProbe:
		m.send(l, m.peerMessage(peerAlive, nil))
	case peerAlive:
		m.probeAnswered(sender)
	case peerAlert:
		m.alerted(m.byID.get(&msg.ReplicaOf))
	case peerWithdraw:
		m.alertWithdrawn(m.byID.get(&msg.ReplicaOf))
	case peerAskSlots:
		if len(b) >= timeLen {
			m.send(l, m.peerMessage(peerSlots, m.appendEmptySlots(appendTime(nil, parseTime(b)), b[timeLen:])))
		}
	case peerSlots:
		if len(b) >= timeLen {
			m.takeEmptySlots(sender, parseTime(b), b[timeLen:])
		}
	}
}

const timeLen = 8

func appendTime(b []byte, t Millis) []byte { return binary.BigEndian.AppendUint64(b, uint64(t)) }

func parseTime(b []byte) Millis { return Millis(binary.BigEndian.Uint64(b) &^ (1 << 63)) }

const (
	replIDLen = 40
	statusLen = 41 + 2*replIDLen
)

// appendStatus encodes a replica's status. An unknown ID is all zero bytes. The flags are, from
// bit 0: HasKeys, Loading, Unsynced, MissedWrites, NoFailover, Restarted.
//
//	| time | Offset | Changed | Generation | Fork | flags | ID | PrevID |
//	0      8        16        24           32     40      41   81       121
func appendStatus(b []byte, at Millis, s ReplicaStatus) []byte {
	b = appendTime(b, at)
	for _, n := range [...]uint64{s.Offset, s.Changed, s.Generation, s.Fork} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	var flags byte
	for i, set := range s.flags() {
		if *set {
			flags |= 1 << i
		}
	}
	var id, prev [replIDLen]byte
	copy(id[:], s.ID)
	copy(prev[:], s.PrevID)
	return append(append(append(b, flags), id[:]...), prev[:]...)
}

func parseStatus(b []byte) (at Millis, s ReplicaStatus, ok bool) {
	if len(b) < statusLen {
		return 0, s, false
	}
	for i, n := range [...]*uint64{&s.Offset, &s.Changed, &s.Generation, &s.Fork} {
		*n = binary.BigEndian.Uint64(b[8+8*i:])
	}
	for i, set := range s.flags() {
		*set = b[40]&(1<<i) != 0
	}
	s.ID = strings.TrimRight(string(b[41:][:replIDLen]), "\x00")
	s.PrevID = strings.TrimRight(string(b[41+replIDLen:][:replIDLen]), "\x00")
	return parseTime(b), s, parseTime(b) != 0
}

func (s *ReplicaStatus) flags() [6]*bool {
	return [...]*bool{&s.HasKeys, &s.Loading, &s.Unsynced, &s.MissedWrites, &s.NoFailover, &s.Restarted}
}
