package server

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func (k talker) isDisconnected() {
	k.t.Helper()
	k.send("QUIT")
	if rest, _ := io.ReadAll(k.c); len(rest) > 0 {
		k.t.Errorf("the connection is still served: %q", rest)
	}
}

func TestReloadOfTheACLFileRevokesRights(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "users.acl")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("user gone on >p +@all\nuser app on >p &* +@all\n")
	admin := talkTo(t, "--aclfile", path)
	gone, listener, allowed := admin.another(), admin.another(), admin.another()
	gone.ok("AUTH gone p")
	for channel, k := range map[string]talker{"private": listener, "news": allowed} {
		k.ok("AUTH app p")
		k.is("SUBSCRIBE "+channel, "subscribe")
	}

	write("user app off\nuser broken nonsense\n")
	admin.is("ACL LOAD", "^-ERR")
	admin.another().ok("AUTH gone p", "AUTH app p")

	write("user app on >p &news +@all\n")
	admin.ok("ACL LOAD")
	admin.another().is("AUTH gone p", "^-WRONGPASS")
	gone.isDisconnected()
	listener.isDisconnected()
	allowed.is("PING", "pong")
	admin.ok("ACL SETUSER app resetchannels")
	allowed.isDisconnected()

	self := admin.another()
	self.ok("AUTH app p")
	self.is("ACL DELUSER app", ":1")
	self.isDisconnected()
	admin.ok("ACL SAVE", "ACL LOAD")
	admin.another().is("AUTH app p", "^-WRONGPASS")
	os.RemoveAll(filepath.Dir(path))
	admin.is("ACL SAVE", "^-ERR")
}

func TestQueriesByLabelKeepToTheUsersKeys(t *testing.T) {
	t.Parallel()
	k := talkTo(t)
	k.ok("TS.CREATE own LABELS l v who me", "TS.CREATE private LABELS l v hidden yes", "ACL SETUSER app on >p ~own %W~private +@all", "AUTH app p")
	k.is("TS.MGET FILTER who=me", "own")
	k.is("TS.MGET FILTER l=v", "^-NOPERM")
	k.is("TS.MRANGE - + FILTER l=v", "^-NOPERM")
	k.is("TS.QUERYLABELS LABELS FILTER l=v", `^\*2\r`)
}

func TestShutdownIsRefusedWhileTheFirstAOFIsUnfinished(t *testing.T) {
	t.Parallel()
	k := talkTo(t, "--rdb-key-save-delay", "1000000000")
	k.ok("MSET a 1 b 2", "CONFIG SET appendonly yes")
	k.is("SHUTDOWN", "^-ERR")
	k.ok("SET a 2", "CONFIG SET rdb-key-save-delay 0")
}

func TestRefusalsAroundASlotImport(t *testing.T) {
	t.Parallel()
	a, b := valkeyPair(t)
	a.is("SHUTDOWN SAFE", "^-ERR")
	name := strings.Repeat("1", 40)
	establish := func(source string) string {
		return "CLUSTER SYNCSLOTS ESTABLISH SOURCE " + source + " NAME " + name + " CAPA skein1 SLOTSRANGE 15495 15495"
	}
	b.is(establish(name), "does not know the source")
	a.ok("SET a 1", "DEBUG SLOTMIGRATION PREVENT-PAUSE 1", "CLUSTER MIGRATESLOTS SLOTSRANGE 15495 15495 NODE "+b.id())
	a.becomes("CLUSTER GETSLOTMIGRATIONS", "waiting-to-pause")
	b.is(establish(a.id()), "already being imported")
	b.is("CLUSTER SETSLOT 15495 IMPORTING "+a.id(), "import in progress")
	a.ok("DEBUG SLOTMIGRATION PREVENT-PAUSE 0")
	b.becomes("GET a", `^\$1\r\n1`)
}

func TestFailoverPromotesOnlyTheNamedReplica(t *testing.T) {
	t.Parallel()
	primary := talkTo(t, "--repl-diskless-sync-delay", "0")
	var named talker
	for range 2 {
		named = talkTo(t)
		named.ok("REPLICAOF 127.0.0.1 " + primary.port)
		primary.becomes("INFO replication", "port="+named.port+",state=online")
	}
	primary.ok("SET a 1")
	primary.is("WAIT 2 0", ":2")
	primary.ok("FAILOVER TO 127.0.0.1 " + named.port)
	primary.becomes("ROLE", "slave")
	primary.is("ROLE", ":"+named.port)
}
