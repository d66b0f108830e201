package model

import (
	"encoding/binary"
	"slices"
	"strings"
)

// TimeLen is the length of an encoded time.
const TimeLen = 8

// AppendTime encodes a time.
func AppendTime(b []byte, t Millis) []byte { return binary.BigEndian.AppendUint64(b, uint64(t)) }

// ParseTime reads a time from the first TimeLen bytes.
func ParseTime(b []byte) Millis { return Millis(binary.BigEndian.Uint64(b) &^ (1 << 63)) }

const (
	replIDLen = 40
	statusLen = 41 + 2*replIDLen
)

// AppendStatus encodes a replica's status. An unknown ID is all zero bytes. The flags are, from
// bit 0: HasKeys, Loading, Unsynced, MissedWrites, NoFailover, Restarted, Leftover, KeepsCopy.
//
//	| time | Offset | Changed | Generation | Fork | flags | ID | PrevID |
//	0      8        16        24           32     40      41   81       121
func AppendStatus(b []byte, at Millis, s ReplicaStatus) []byte {
	b = AppendTime(b, at)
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

// AppendKeys adds the number of keys to a status. A restarted primary needs it.
func AppendKeys(status []byte, keys uint64) []byte {
	return binary.BigEndian.AppendUint64(status, keys)
}

// ParseStatus reads what AppendStatus has written, and AppendKeys if that follows.
func ParseStatus(b []byte) (at Millis, s ReplicaStatus, ok bool) {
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
	if len(b) >= statusLen+8 {
		s.Keys = binary.BigEndian.Uint64(b[statusLen:])
	}
	return ParseTime(b), s, ParseTime(b) != 0
}

func (s *ReplicaStatus) flags() [8]*bool {
	return [...]*bool{&s.HasKeys, &s.Loading, &s.Unsynced, &s.MissedWrites, &s.NoFailover, &s.Restarted, &s.Leftover, &s.KeepsCopy}
}

// AppendUnchecked writes, for each node, its ID and a status (AppendStatus) with the position.
// Messages and nodes.conf both use this form.
func AppendUnchecked(b []byte, list ...Unchecked) []byte {
	const noTime = 1 // a status with the time 0 is invalid
	for _, u := range list {
		b = AppendStatus(append(b, u.ID[:]...), noTime, ReplicaStatus{Position: u.From})
	}
	return b
}

// ParseUnchecked reads what AppendUnchecked has written.
func ParseUnchecked(b []byte) (list []Unchecked, ok bool) {
	for entry := range slices.Chunk(b, IDLen+statusLen) {
		if len(entry) < IDLen+statusLen {
			return nil, false
		}
		_, status, ok := ParseStatus(entry[IDLen:])
		if !ok {
			return nil, false
		}
		list = append(list, Unchecked{NodeID(entry), status.Position})
	}
	return list, true
}
