package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/cluster/model"
)

// What a primary asks of its replicas over a client connection, which every implementation understands.

// errNotReplica says that the asked node is no longer a replica of this one.
var errNotReplica = errors.New("bus: the node is not a replica of this one")

// statusOf reads a replica's status from INFO.
func (b *Bus) statusOf(ctx context.Context, n *model.NodeView) (found model.Probed, err error) {
	s := &found.Status
	f := map[string]string{}
	err = b.withClient(ctx, n, func(c *client.Conn) error {
		_, err := c.Call("PING") // this needs no right to INFO
		s.Loading = client.HasCode(err, "LOADING")
		s.Promoted = s.Loading && callsItselfPrimary(c)
		for _, section := range []string{"server", "replication", "persistence", "keyspace"} {
			info, err := c.Call("INFO", section)
			if err != nil {
				return err
			}
			maps.Copy(f, client.Fields(info.Text()))
		}
		asLoaded := f["master_link_down_since_seconds"] == "-1" && f["rdb_changes_since_last_save"] == "0" && len(client.Keyspace(f, "keys")) > 0
		s.Leftover = (s.Loading || asLoaded) && f["master_sync_in_progress"] != "1" && hasSetting(c, "save", "") && hasSetting(c, "appendonly", "no")
		return nil
	})
	found.Node, found.Process = n.ID, f["run_id"]
	if s.Loading {
		b.readLoad(f, &found)
		return found, nil
	}
	if err == nil {
		err = b.readStatus(f, s)
	}
	return found, err
}

// readLoad fills in what INFO says about a load. Only Skein knows the position of its files meanwhile.
func (b *Bus) readLoad(f map[string]string, found *model.Probed) {
	found.LoadedBytes, _ = strconv.ParseUint(f["loading_loaded_bytes"], 10, 63)
	if changed, err := strconv.ParseUint(f["skein_loading_change_offset"], 10, 63); err == nil {
		id := f["skein_loading_replid"]
		found.Files = model.Position{ID: id, Offset: changed, Changed: changed, Generation: b.opt.Repl.Generation(id), HasKeys: true}
	}
}

// ReplicaBuildsIndexes reports whether a connected replica of this node says that it is building search indexes.
func (b *Bus) ReplicaBuildsIndexes(ctx context.Context) (building bool) {
	v := b.view.Load()
	for _, n := range v.Nodes {
		if building || n.Primary != v.Myself().ID || n.Flags.Has(model.FlagFail) || n.Addr.IP == "" {
			continue
		}
		b.withClient(ctx, n, func(c *client.Conn) error {
			info, err := c.Call("INFO")
			f := client.Fields(info.Text())
			building = f["master_link_status"] == "up" && cmp.Or(f["search_indexes_building"], "0") != "0"
			return err
		})
	}
	return building
}

// callsItselfPrimary reports whether a node confirms that it is a primary. The INFO of Redis says that of every node that loads its files.
func callsItselfPrimary(c *client.Conn) bool {
	reply, err := c.Call("CLUSTER", "NODES")
	return err == nil && strings.Contains(reply.Text(), " myself,master")
}

// hasSetting reports whether a node confirms that a directive has this value.
func hasSetting(c *client.Conn, name, value string) bool {
	reply, err := c.Call("CONFIG", "GET", name)
	return err == nil && len(reply.Elems) == 2 && reply.Elems[1].Text() == value
}

// readStatus fills s from the fields of INFO.
func (b *Bus) readStatus(f map[string]string, s *model.ReplicaStatus) (err error) {
	if f["role"] != "slave" {
		return errNotReplica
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
		return fmt.Errorf("bus: offset in INFO: %w", err)
	}
	return nil
}

// orderFailover sends CLUSTER FAILOVER FORCE to a replica, if wanted still returns true for the
// newest view just before.
func (b *Bus) orderFailover(ctx context.Context, n *model.NodeView, wanted func(*model.View) bool) error {
	return b.withClient(ctx, n, func(c *client.Conn) error {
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
