package quorum

import (
	"encoding/binary"

	"github.com/skeindb/skein/internal/cluster/model"
)

// A voter set in a message:
//
//	version u64 | length of the list u8 | id 40 ...
func appendVoterSet(b []byte, s model.VoterSet) []byte {
	b = append(binary.BigEndian.AppendUint64(b, s.Version), byte(len(s.List)))
	for _, id := range s.List {
		b = append(b, id[:]...)
	}
	return b
}

func parseVoterSet(b []byte) (s model.VoterSet, rest []byte, ok bool) {
	if len(b) < 9 || len(b) < 9+int(b[8])*model.IDLen {
		return s, nil, false
	}
	s.Version, rest = binary.BigEndian.Uint64(b), b[9:]
	for range b[8] {
		s.List, rest = append(s.List, model.NodeID(rest)), rest[model.IDLen:]
	}
	return s, rest, s.Valid()
}

// Promises in a message:
//
//	epoch of the last vote u64 | records, as with a vote | longest lease u64
func appendPromises(b []byte, p model.Promises) []byte {
	b = model.AppendRecords(binary.BigEndian.AppendUint64(b, p.LastVote), p.Records)
	return binary.BigEndian.AppendUint64(b, uint64(p.Lease))
}

func parsePromises(b []byte) (p model.Promises, ok bool) {
	if len(b) < 8 {
		return p, false
	}
	p.LastVote = binary.BigEndian.Uint64(b)
	if p.Records, b = model.ParseRecords(b[8:]); len(b) != 8 {
		return p, false
	}
	p.Lease = model.Millis(min(binary.BigEndian.Uint64(b), model.MaxLease))
	return p, true
}
