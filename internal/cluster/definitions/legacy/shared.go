package legacy

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command"
)

const clusterLine = "cluster %d\n"

// shared returns the entries that older releases know. They call a setting as cluster-sync-settings does.
func (o *Node) shared(t definitions.Table, outward bool) definitions.Table {
	known := definitions.Table{command.UserKind: t[command.UserKind]}
	for name, e := range t[command.FunctionKind] {
		if e.Gone || e.Text != "" {
			known.Put(command.FunctionKind, name, e)
		}
	}
	for name, e := range t[command.SettingKind] {
		if d := o.Config.Directive(name); d != nil && outward {
			known.Put(command.SettingKind, cmp.Or(o.Config.SyncedName(d), name), e)
		} else if d != nil {
			known.Put(command.SettingKind, d.Name, e)
		}
	}
	return known
}

func (o *Node) sharedText(t definitions.Table) string {
	return fmt.Sprintf(clusterLine, o.View().ClusterID) + o.shared(t, true).String()
}

func (o *Node) parseShared(text string) (cluster uint64, t definitions.Table, err error) {
	first, lines, _ := strings.Cut(text, "\n")
	if _, err = fmt.Sscanf(first+"\n", clusterLine, &cluster); err == nil {
		t, err = definitions.Parse(lines)
	}
	return cluster, o.shared(t, false), err
}

// mergeShared merges an older node's table, which may be empty, and returns this node's.
func (o *Node) mergeShared(text string) (mine string, err error) {
	cluster, t, err := o.parseShared(cmp.Or(text, "cluster 0"))
	if err != nil || cluster != o.View().ClusterID {
		t = nil
	}
	if o.Catalog.Merge(t); o.Catalog.Standing() == definitions.Outside {
		return o.sharedText(nil), err
	}
	return o.sharedText(o.Catalog.Table()), err
}

func (o *Node) exchangeShared(ctx context.Context, n *model.NodeView) error {
	reply, err := o.Peers.Ask(ctx, n.ID, peers.Replication, "ACL", "SYNC", definitions.Sum(o.sharedText(o.Catalog.Table())))
	if err != nil || reply.Text() == "" {
		return err
	}
	mine, err := o.mergeShared(reply.Text())
	if err == nil && mine != reply.Text() {
		_, err = o.Peers.Ask(ctx, n.ID, peers.Replication, "ACL", "SYNC", definitions.Sum(mine), mine)
	}
	return err
}

// Spec returns ACL SYNC. An operator sends it without arguments. An older node sends the checksum of its table, and
// perhaps entries. It gets this node's table, unless that is the same.
func (o *Node) Spec() *command.Spec {
	return &command.Spec{Name: "sync", Group: command.Server, Since: "7.2.4", Arity: -2, Complexity: "O(N), N being the number of users, functions and settings.",
		Summary: "Copies the users, functions and shared settings of this node to all nodes of the cluster.", Syntax: "[sum [table]]",
		Flags: command.Session | command.Admin | command.NoScript | command.NoMulti | command.Stale | command.SkipMonitor | command.SkipSlowlog, Run: o.sync}
}

func (o *Node) sync(c *command.Ctx) {
	text := ""
	switch {
	case o.Catalog == nil || !o.Config.ClusterACLSync.Get():
		c.Error("ERR The nodes of this cluster share no users (cluster-acl-sync)")
	case len(c.Argv) == 2:
		o.Catalog.ShareAll()
		c.OK()
	case len(c.Argv) > 4:
		c.SubSyntax()
	case len(c.Argv) == 4:
		text = string(c.Arg(3))
		fallthrough
	default:
		if mine, err := o.mergeShared(text); err != nil {
			c.Error("ERR " + err.Error())
		} else if definitions.Sum(mine) != string(c.Arg(2)) {
			c.BulkString(mine)
		} else {
			c.BulkString("")
		}
	}
}
