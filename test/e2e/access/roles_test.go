package access

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/test/e2e"
	"github.com/skeindb/skein/test/proc"
)

func wantMayGet(t *testing.T, n *proc.Node, key string, may bool) {
	t.Helper()
	proc.Wait(t, proc.Patience, "the rights of ann", func() string {
		reply, err := n.Do("ACL", "DRYRUN", "ann", "GET", key)
		if err != nil || (reply == "OK") != may {
			return fmt.Sprint(n, ": GET ", key, ": ", reply, " ", err)
		}
		return ""
	})
}

func TestRolesReachAllNodesAsUsersDo(t *testing.T) {
	t.Parallel()
	c := proc.FormShards(t, []int{0, 0}, "--cluster-acl-sync", "yes")
	e2e.WaitClusterID(t, c.Nodes...)
	a, b := c.Nodes[0], c.Nodes[1]
	a.Must("ACL", "SETROLE", "reader", "+get", "~old")
	a.Must("ACL", "SETUSER", "ann", "on", ">pw", "role=reader")
	wantMayGet(t, b, "old", true)

	b.Kill()
	a.Must("ACL", "SETROLE", "reader", "resetkeys", "~new")
	b.Start()
	wantMayGet(t, b, "new", true)
	wantMayGet(t, b, "old", false)

	if _, err := b.Do("ACL", "DELROLE", "reader"); err == nil {
		t.Error("a role that is in use is deleted")
	}
	if _, err := b.Do("AUTH", "role reader", ""); err == nil || fmt.Sprint(b.Must("ACL", "USERS")) != "[ann default]" {
		t.Error("a role counts as a user")
	}
	b.Must("ACL", "SETUSER", "ann", "resetroles")
	b.Must("ACL", "DELROLE", "reader")
	proc.Wait(t, proc.Patience, "the deletion of the role", func() string { return strings.Trim(fmt.Sprint(a.Must("ACL", "ROLES")), "[]") })
}

func TestRolesAreSavedInBothKindsOfFile(t *testing.T) {
	t.Parallel()
	const lines = "user ann on >pw role=reader\nrole reader +get ~old -acl|digest -@pathhash -phset\n"
	for _, save := range [][]any{{"ACL", "SAVE"}, {"CONFIG", "REWRITE"}} {
		file := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(file, []byte(lines), 0o600); err != nil {
			t.Fatal(err)
		}
		program := proc.Skein(t)
		if save[0] == "ACL" {
			program.Args = append(slices.Clip(program.Args), "--aclfile")
		}
		program.Args = append(slices.Clip(program.Args), file)
		n := proc.StartNode(t, program)
		wantMayGet(t, n, "old", true)

		n.Must("ACL", "SETROLE", "reader", "resetkeys", "(+get ~new)")
		n.Must(save...)
		n.Must(save...)
		n.Kill()
		n.Start()
		wantMayGet(t, n, "new", true)
		wantMayGet(t, n, "old", false)
	}
}
