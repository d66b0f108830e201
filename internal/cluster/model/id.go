package model

import (
	"bytes"
	"cmp"
	"encoding/binary"
)

// IDLen is the length of a node id and of a shard id.
const IDLen = 40

// NodeID is a node id, or a shard id, which has the same form: 40 characters.
// The zero value means none.
type NodeID [IDLen]byte

// Valid reports whether id has the form of an id; the zero value has not.
func (id NodeID) Valid() bool {
	for _, c := range id {
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') {
			return false
		}
	}
	return true
}

// IsZero reports whether id means no node.
func (id NodeID) IsZero() bool { return id[0] == 0 && id == NodeID{} }

// Same returns *id == *o in a few instructions, where the compiler would call a function.
func (id *NodeID) Same(o *NodeID) bool {
	le := binary.LittleEndian
	return le.Uint64(id[:])^le.Uint64(o[:])|le.Uint64(id[8:])^le.Uint64(o[8:])|le.Uint64(id[16:])^le.Uint64(o[16:])|
		le.Uint64(id[24:])^le.Uint64(o[24:])|le.Uint64(id[32:])^le.Uint64(o[32:]) == 0
}

// String returns the 40 characters, or "-" for the zero id.
func (id NodeID) String() string {
	if id.IsZero() {
		return "-"
	}
	return string(id[:])
}

// Less orders ids bytewise.
func (id NodeID) Less(o NodeID) bool { return id.Compare(&o) < 0 }

// Compare orders IDs bytewise, and returns -1, 0 or 1.
func (id *NodeID) Compare(o *NodeID) int {
	if c := cmp.Compare(binary.BigEndian.Uint64(id[:]), binary.BigEndian.Uint64(o[:])); c != 0 {
		return c
	}
	return bytes.Compare(id[:], o[:])
}

// ParseID reads an id in the form that the bus, nodes.conf and commands accept: exactly 40
// characters, each a-z or 0-9.
func ParseID[T string | []byte](s T) (id NodeID, ok bool) {
	if len(s) != IDLen {
		return NodeID{}, false
	}
	copy(id[:], s)
	return id, id.Valid()
}
