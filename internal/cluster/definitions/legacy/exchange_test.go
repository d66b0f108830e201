package legacy

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/search/indexdefs"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

// besideOlderNode returns a node with the user bob, and another member, which replies by the name of the command.
// The commands that it gets are added to heard.
func besideOlderNode(t *testing.T, replies map[string]string, heard *string) (*Node, *model.NodeView) {
	lab := labtest.New(t, labtest.NewDisk(), 16<<20)
	t.Cleanup(lab.Close)
	lab.Serve()
	lab.Set("cluster-acl-sync", "yes")
	older := &model.NodeView{ID: model.NodeID{1}, Skein: true, Login: model.LoginAbsent, Answers: true}
	v := &model.View{ClusterID: 7, Mine: new(model.SlotSet), Nodes: []*model.NodeView{{}, older}}
	v.Mine.SetRange(0, model.SlotCount, true)
	o := &Node{Config: lab.Conf, View: func() *model.View { return v }}
	o.Catalog = definitions.New(definitions.Options{Log: lab.Log, Clock: new(clock.Clock), Files: files{}, View: o.View,
		Syncs: lab.Conf.ClusterACLSync.Get, Saved: func(definitions.Table) error { return nil }},
		definitions.Table{command.UserKind: {"bob": {Count: 1, Node: "n", Text: "on"}}})
	dial := func(context.Context, string, string, bool, bool) (net.Conn, error) {
		near, far := net.Pipe()
		t.Cleanup(func() { far.Close() })
		go func() {
			in := resp.NewReader(far)
			for request, err := in.Next(); err == nil; request, err = in.Next() {
				*heard += request.String()
				fmt.Fprint(far, cmp.Or(replies[request.Elems[0].Text()], "+OK\r\n"))
			}
		}()
		return near, nil
	}
	logins := nodelogin.New(nodelogin.Options{Config: lab.Conf, ACL: acl.New(lab.Conf), Engine: lab.E, View: o.View})
	o.Peers = peers.New(t.Context(), peers.Options{Config: lab.Conf, Engine: lab.E, Logins: logins, View: o.View, Dial: dial})
	return o, older
}

func TestUsersAreExchangedWithAnOlderNode(t *testing.T) {
	const alice = "cluster 7\n2 n 'user alice' on\n"
	for _, tt := range []struct {
		name, table      string
		off, redis       bool
		exchanged, fails bool
	}{
		{name: "both have news", table: alice, exchanged: true},
		{name: "both have the same"},
		{name: "its table is damaged", table: alice + "damage\n", fails: true},
		{name: "cluster-acl-sync is off", table: alice, off: true},
		{name: "it is a Redis", table: alice, redis: true},
	} {
		var heard string
		o, older := besideOlderNode(t, map[string]string{"ACL": string(resp.AppendBulkString(nil, tt.table))}, &heard)
		if older.Skein = !tt.redis; tt.off {
			o.Config.Assign("cluster-acl-sync", "no")
		}
		_, err := o.Exchange(t.Context(), older, definitions.Message{Sums: map[string]string{command.UserKind: "sum"}})
		if _, taken := o.Catalog.Table()[command.UserKind]["alice"]; (err != nil) != tt.fails || taken != tt.exchanged || strings.Contains(heard, "bob") != tt.exchanged {
			t.Errorf("%s: error %v, its user is taken: %v, and it has got %s", tt.name, err, taken, heard)
		}
	}
}

func TestIndexesAreExchangedWithAnOlderNode(t *testing.T) {
	dropped := indexdefs.Set{{ID: 1, Version: 2}}
	dump := func(records []byte, rank int) string {
		return fmt.Sprintf("*3\r\n%s:0\r\n:%d\r\n", resp.AppendBulk(nil, records), rank)
	}
	for _, tt := range []struct {
		name, merge, dump string
		standing          definitions.Standing
		fails             bool
	}{
		{name: "it stands for the cluster", dump: dump(dropped.Encode(), model.SlotCount), standing: definitions.Member},
		{name: "it may have just joined", dump: dump(dropped.Encode(), 1), standing: definitions.Joining},
		{name: "it refuses the change", merge: "-ERR no\r\n", dump: dump(nil, 1), fails: true},
		{name: "its reply is short", dump: "*0\r\n", fails: true},
		{name: "its records are damaged", dump: dump([]byte("*9"), 1), fails: true},
	} {
		o, older := besideOlderNode(t, map[string]string{indexdefs.MergeCommand: tt.merge, indexdefs.DumpCommand: tt.dump}, new(string))
		news := definitions.Table{command.IndexKind: IndexEntries(dropped)}
		a, err := o.Exchange(t.Context(), older, definitions.Message{Sums: map[string]string{command.IndexKind: "sum"}, Entries: news})
		if (err != nil) != tt.fails || err == nil && (a.Standing != tt.standing || a.Entries.String() != news.String()) {
			t.Errorf("%s: got %+v, %v", tt.name, a, err)
		}
	}
}
