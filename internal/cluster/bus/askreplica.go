package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
)

// What a primary asks of its replicas over a client connection, which every implementation understands.

// errNotReplica says that the asked node is no longer a replica of this one.
var errNotReplica = errors.New("bus: the node is not a replica of this one")

// statusOf reads a replica's status from INFO. A replica that is loading answers with an error.
func (b *Bus) statusOf(ctx context.Context, n *model.NodeView) (s model.ReplicaStatus, err error) {
	f := map[string]string{}
	err = b.withClient(ctx, n, nodelogin.Needed, func(c *client.Conn) error {
		if _, err := c.Call("PING"); client.HasCode(err, "LOADING") { // this needs no right to INFO
			return err
		}
		for _, section := range []string{"replication", "persistence", "keyspace"} {
			info, err := c.Call("INFO", section)
			if err != nil {
				return err
			}
			maps.Copy(f, client.Fields(info.Text()))
		}
		return nil
	})
	if err != nil {
		return s, err
	}
	if f["role"] != "slave" {
		return s, errNotReplica
	}
	s.Restarted = f["master_link_down_since_seconds"] == "-1"
	s.Loading = f["loading"] == "1" || f["async_loading"] == "1"
	s.ID, s.Generation = f["master_replid"], b.opt.Repl.Generation(f["master_replid"])
	if second, err := strconv.ParseUint(f["second_repl_offset"], 10, 63); err == nil && second > 0 {
		s.PrevID, s.Fork = f["master_replid2"], second-1
	}
	s.HasKeys = len(client.Keyspace(f, "keys")) > 0
	if s.Offset, err = strconv.ParseUint(f["slave_repl_offset"], 10, 63); err == nil {
		s.Changed, err = strconv.ParseUint(cmp.Or(f["skein_change_offset"], f["slave_repl_offset"]), 10, 63)
	}
	if err != nil {
		return s, fmt.Errorf("bus: offset in INFO: %w", err)
	}
	return s, nil
}

// orderFailover sends CLUSTER FAILOVER FORCE to a replica, if wanted still returns true for the
// newest view just before.
func (b *Bus) orderFailover(ctx context.Context, n *model.NodeView, wanted func(*model.View) bool) error {
	return b.withClient(ctx, n, nodelogin.Needed, func(c *client.Conn) error {
		// Another replica may have been elected meanwhile, and this one may follow it by now.
		table, err := c.Table()
		if err != nil {
			return err
		}
		v := b.view.Load()
		if !wanted(v) || table.Myself().PrimaryID != v.Myself().ID.String() {
			return errNotReplica
		}
		_, err = c.Call("CLUSTER", "FAILOVER", "FORCE")
		return err
	})
}
