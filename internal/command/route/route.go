package route

import (
	"cmp"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// ErrClusterDown is the reply to commands on slots when the cluster is down for this node.
const ErrClusterDown = "CLUSTERDOWN The cluster is down"

// ErrUnserved is the reply to commands on a slot that no node has.
const ErrUnserved = "CLUSTERDOWN Hash slot not served"

// Check decides about a command with at least one key, as far as the view alone can. It returns an
// error reply, or "" to serve the command, or ask if the Router must decide. leaseOver says that the
// Lease has run out. spans is asked whether keys of several slots may be used together.
func (v *View) Check(keys []command.Key, leaseOver bool, spans func() bool) (reply string, ask bool) {
	slot := keys[0].Slot
	for i := 1; i < len(keys); i++ {
		if keys[i].Slot != slot {
			if spans() {
				break
			}
			// If nobody serves the first slot, that error comes first.
			if !v.Owns(slot) && v.Router != nil && v.Router.Unserved(slot) {
				return ErrUnserved, false
			}
			return command.ErrCrossSlot, false
		}
	}
	if !leaseOver || v.Replica {
		return "", !v.Owns(slot)
	}
	if v.NoLease != "" || v.Router == nil {
		return cmp.Or(v.NoLease, ErrClusterDown), false
	}
	return "", true
}

// LastServed returns the end of the run of slots, starting after slot, that this node serves to a
// client, or -1 if the node is not in a cluster. readOnly says that the client has sent READONLY.
func (v *View) LastServed(slot uint16, readOnly bool) int {
	if !v.Cluster {
		return -1
	}
	last := int(slot)
	for last+1 < store.Slots && (v.Owns(uint16(last+1)) || v.Router != nil && v.Router.Route(&Query{Slot: uint16(last + 1),
		ReadOnly: readOnly, Present: func() (int, int) { return 0, 0 }}) == "") {
		last++
	}
	return last
}
