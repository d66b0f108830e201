package importer

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/skeintest"
)

func TestImportNamesTheUsersAndSettingsThatItLeavesBehind(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	do(t, origin, "SET k v; ACL SETUSER worker on >a ~* +@all; ACL SETUSER app on >a; ACL SETUSER same on >a; "+
		"CONFIG SET notify-keyspace-events Ex maxmemory 1gb timeout 77 masterauth hidden repl-backlog-size 1mb hash-max-ziplist-value 32")
	do(t, target, "ACL SETUSER app on >b; ACL SETUSER same on >a; CONFIG SET timeout 77 slowlog-max-len 5")

	out, err := importWith(nil, origin.Addr(), target.Addr())
	if err != nil {
		t.Fatal(err)
	}
	wantText(t, out, `These users are not copied: "app" (which has other passwords or rights at the target), "worker".`)
	wantText(t, out, `These settings are not copied: hash-max-listpack-value "32", maxmemory "1073741824", notify-keyspace-events "xE".`)
}

func TestImportSaysWhenItCannotSeeUsersAndSettings(t *testing.T) {
	t.Parallel()
	origin, target := servers(t)
	do(t, origin, "ACL SETUSER default -acl -config")
	out, err := importWith(nil, origin.Addr(), target.Addr())
	if err != nil {
		t.Fatal(err)
	}
	wantText(t, out, "Cannot check which users are left behind")
	wantText(t, out, "Cannot check which settings are left behind")
}

func TestImportSaysWhosePasswordIsMissing(t *testing.T) {
	t.Parallel()
	open, locked := skeintest.Server(t), skeintest.Server(t, skeintest.Settings{"requirepass": "secret"})
	for _, tt := range []struct{ args, want string }{
		{locked.Addr() + " " + open.Addr(), "Give the origin's password in ORIGIN_AUTH"},
		{"--origin-a=wrong " + locked.Addr() + " " + open.Addr(), "Give the origin's password in ORIGIN_AUTH"},
		{open.Addr() + " " + locked.Addr(), "Give the target's password in REDISCLI_AUTH"},
	} {
		out, err := importWith(nil, strings.Fields(tt.args)...)
		wantText(t, err, tt.want)
		if strings.Contains(out, "Starting over") {
			t.Errorf("%s: the import tried again:\n%s", tt.args, out)
		}
	}
}

func TestEachSideOfAnImportSuggestsItsOwnFlags(t *testing.T) {
	plain, secure := place{}, place{user: "admin", secure: true}
	err := connect(client.TLS{Insecure: true}, &plain, &secure)
	if got := fmt.Sprintf("%q %q %v", plain.flags, secure.flags, err); got != `"" "--tls --insecure --user admin" <nil>` {
		t.Errorf("the flags are %s", got)
	}
}
