package legacy

import (
	"fmt"
	"strings"

	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/command"
)

const clusterLine, noneShared = "cluster %d\n", "cluster 0\n"

// shared returns the entries that older releases know. They call a setting as cluster-sync-settings does.
func (o *Node) shared(t definitions.Table) definitions.Table {
	known := definitions.Table{command.UserKind: t[command.UserKind]}
	for name, e := range t[command.FunctionKind] {
		if e.Gone || e.Text != "" {
			known.Put(command.FunctionKind, name, e)
		}
	}
	for name, e := range t[command.SettingKind] {
		if d := o.Config.Directive(name); d != nil {
			known.Put(command.SettingKind, d.Name, e)
		}
	}
	return known
}

func (o *Node) parseShared(text string) (cluster uint64, t definitions.Table, err error) {
	first, lines, _ := strings.Cut(text, "\n")
	if _, err = fmt.Sscanf(first+"\n", clusterLine, &cluster); err == nil {
		t, err = definitions.Parse(lines)
	}
	return cluster, o.shared(t), err
}

// Spec returns ACL SYNC.
func (o *Node) Spec() *command.Spec {
	return &command.Spec{Name: "sync", Group: command.Server, Since: "7.2.4", Arity: 2, Complexity: "O(N), N being the number of users, functions and settings.",
		Summary: "Copies the users, functions and shared settings of this node to all nodes of the cluster.",
		Flags:   command.Session | command.Admin | command.NoScript | command.NoMulti | command.Stale | command.SkipMonitor | command.SkipSlowlog, Run: command.Audited(command.AllArgs, o.sync)}
}

func (o *Node) sync(c *command.Ctx) {
	if o.Catalog == nil || !o.Config.ClusterACLSync.Get() {
		c.Error("ERR The nodes of this cluster share no users (cluster-acl-sync)")
		return
	}
	o.Catalog.ShareAll()
	c.OK()
}
