package health

import (
	"context"
	"errors"

	"github.com/skeindb/skein/internal/base/reasons"
)

// Tolerance lists the faults with which a node still counts as ready.
type Tolerance struct {
	ReadOnly  bool // it is a primary that refuses only writes
	LostShard bool // it answers CLUSTERDOWN while another shard has failed
}

// Ready returns nil if the node at addr serves clients, and otherwise why it does not. It asks no
// other node. A replica must be in sync with its primary, and a node in cluster mode must be a
// member of a cluster. A node at maxclients is ready: it serves the clients that it has, and to take it out of
// service would pass the lack of connections on to other nodes.
func Ready(ctx context.Context, o Options, addr string, allow Tolerance) error {
	s := &source{addr: addr, brief: true}
	defer s.hangUp()
	if err := s.insist(ctx, &o); err != nil {
		return err
	}
	for _, r := range s.refusals {
		if tolerated := r.code == maxClientsCode || (r.writes && allow.ReadOnly); !tolerated {
			return errors.New("the node " + r.text)
		}
	}
	replica := s.info["role"] == "slave"
	lostShard := reasons.Parse(s.cluster["cluster_reason_code"]) == reasons.OwnerFailed && !s.recovering
	switch {
	case s.info["shutdown_in_milliseconds"] != "":
		return errors.New("the node is shutting down")
	case s.loading():
		return errors.New("the node is loading its data (LOADING)")
	case s.info["cluster_enabled"] == "1" && s.cluster["cluster_state"] == "":
		return errors.New("cannot check the cluster state: the node refuses CLUSTER INFO")
	case s.noPing:
		return errors.New("cannot check whether the node serves clients: this user may not run PING")
	case s.cluster["cluster_slots_assigned"] == "0":
		return errors.New("the node is not a member of a cluster yet")
	case s.refuses != "" && !(allow.LostShard && lostShard):
		return errors.New("the node refuses clients with " + s.downCode() + ": " + s.refuses)
	case replica && s.info["master_link_status"] != "up", !replica && s.table.Myself().Replica:
		return errors.New("the replica is not in sync: it has no link to its primary, or does not have the data yet")
	case replica && number(s.info["search_indexes_building"]) > 0:
		return errors.New("the replica is building its search indexes, so it could not answer queries after a failover")
	}
	return nil
}
