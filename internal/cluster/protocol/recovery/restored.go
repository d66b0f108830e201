package recovery

import (
	"github.com/skeindb/skein/internal/base/reasons"
	"github.com/skeindb/skein/internal/cluster/model"
)

// When a restarted primary and a replica disagree, and the primary must not decide by itself, an
// operator chooses: CLUSTER FAILOVER on the replica, or CLUSTER ACCEPTDATA on the primary.

// AcceptData is CLUSTER ACCEPTDATA.
func (gd *Guard) AcceptData() error {
	switch {
	case !gd.self.IsPrimary():
		return model.Errorf("This node is a replica. Send CLUSTER ACCEPTDATA to a restarted primary that waits for its replicas")
	case gd.state == nil:
		return nil
	case !gd.copies.InCharge():
		gd.state.accepted = true
	default:
		if err := gd.copies.AcceptIncomplete(); err != nil {
			return err
		}
	}
	gd.overruled = true
	gd.out.Log(model.LevelWarn, "This primary serves the data that it has loaded, by CLUSTER ACCEPTDATA. Its replicas will drop any newer data", nil)
	return nil
}

// RestoredReason explains why a primary whose files were replaced waits for an operator. electable says
// whether the voters would accept the replica.
func (gd *Guard) RestoredReason(replica *node, electable bool) model.Reason {
	code, option := reasons.Restored, "FORCE"
	if !electable {
		code, option = reasons.RestoredIncomplete, "TAKEOVER"
	}
	return model.Because(code, "the data files of this primary were replaced, as by a restore, and replica %s has newer data. "+
		"To serve the restored data, run CLUSTER ACCEPTDATA on this primary. To keep the newer data, run CLUSTER FAILOVER %s on the replica", gd.nodes.NameOf(replica), option)
}

// Decline notes that an operator has chosen a replica's data over self's.
func (gd *Guard) Decline() { gd.state.Declined = true }
