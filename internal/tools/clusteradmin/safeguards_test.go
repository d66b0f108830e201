package clusteradmin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/skeintest"
)

// Parts of scripts.
const (
	hasKeys   = " db5:keys=1,expires=0"
	asWitness = " cluster_witness:yes"
	safe      = " cluster_safe_writes:yes"
	noLink    = " master_link_status:down"
	unsharded = " " + hashslot.PinsField + ":db1=7"
	openSlot  = "2 16382 [16382->-#3]; 3 16383 [16382-<-#2]"
	lostShard = "2 16382 down; 4 of=2 down;"
	badLogin  = " CONFIG GET master => [name secret]; 2 AUTH => -WRONGPASS no;"
	atomic    = "3 GETSLOTMIGRATIONS => []; 2 GETSLOTMIGRATIONS => "
	flushed   = "[[state failed message Data+was+flushed]]"
	byTasks   = "2 COMMAND => [x]; 3 COMMAND => [x]; 4 COMMAND => [x]; 3 MIGRATION STATUS => "
	// keyToMove gives node 2 a key in database 5, until that is migrated.
	keyToMove = "2 INFO keyspace => db5:keys=1; after 2 SELECT 5; 2 GETKEYSINSLOT => [k]; after 2 MIGRATE; 2 GETKEYSINSLOT => [];"
)

func TestRefusedCommandChangesNothing(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ command, script, want string }{
		{"create @8 @9", "9 part=9" + hasKeys, "has 1 key"},
		{"create @8 @9", "8 part=8 0-16383" + hasKeys, "has 1 key"},
		{"create @8 @9", "9 part=9 7", "owns slots"},
		{"create @8 @9", "7 part=9", "another cluster"},
		{"create @8 @9", "8 part=9 7", "other slots than planned"},
		{"create @8 @9", "9 NODES => #8 @9@0 myself,master - 0 0 0 connected", "the same node"},
		{"create @8 @9", "9 CONFIG GET master => [name secret]; 8 AUTH => -WRONGPASS no", "cannot log in"},

		{"add @9 @2", "9 part=9" + hasKeys, "has 1 key"},
		{"add @9 @2", "9 DBSIZE => -LOADING wait; after 9 DBSIZE; 9 DBSIZE => :0; 9 part=9" + hasKeys, "has 1 key"},
		{"add @9 @2", "9 DBSIZE => -LOADING wait", "gave up"},
		{"add @9 @2", "9 DBSIZE => -NOPERM no", "NOPERM"},
		{"add @9 @2", "9 INFO keyspace => -NOPERM no", "NOPERM"},
		{"add @9 @2", "9 part=9 search_number_of_indexes:1", "has search indexes"},
		{"add @9 @2", "8 part=9", "another cluster"},
		{"add @9 @2", "9 part=9" + asWitness, "holds no data"},
		{"add @9 @2", "2 16382 down", "does not answer"},
		{"add @9 @2", "9" + badLogin, "cannot log in"},
		{"add @9 @2", "9" + badLogin + "2 AUTH => -NOAUTH no", "masterauth is not set"},
		{"add @9 @4", "", "is a replica"},
		{"add @9 @5", "5" + asWitness, "is a witness"},
		{"add @5 @5", "5", "of itself"},
		{"add @3 @2", "", "already a primary"},
		{"add @4 @3", "2 16382 down", "last copy"},
		{"add @5", "5 noaddr", "was reset"},
		{"add @9", "2 16382" + safe, "does not run Skein"},
		{"add @9", "1 part=1", "no node that owns slots"},
		{"add @9", "1 0-16381" + unsharded, "does not support unsharded"},
		{"add @9", "1 0-16381 cluster_bus_secret:required; 9 part=9 cluster_my_health:ok", "cluster-secret"},

		{"remove aaa", "", "matches 4 nodes"},
		{"remove", "", "has no node"},
		{"remove @1", "1 part=1", "only running node"},
		{"remove @4", "after prompt; 2 16382 down", "last copy"},
		{"remove @4", "after prompt; 1 0-16381 down", "does not answer"},
		{"remove @4", "2 16382 loading:1; 4 of=2" + noLink, "does not serve"},
		{"remove @4", "2 16382 cluster_state:fail; 4 of=2" + noLink, "does not serve"},
		{"remove @5", "5 [7->-#1]", "only copy"},
		{"remove @5", "5 [7-<-#1]", "only copy"},

		{"move @2 @2", "", "both name"},
		{"move @4 @3", "", "is a replica"},
		{"move @2 @5", "5" + asWitness, "is a witness"},
		{"move @2 @3", "2 16382 down", "cannot move slots"},
		{"move @2 @3", "3 16383 down", "cannot move slots"},
		{"move @2 @3", "3 16383" + safe + "; 5 of=3" + noLink, "no replica in sync"},
		{"move @2 @3", "1 0-16381" + unsharded, "does not support unsharded"},
		{"move @2 @3", "3 COMMAND => [x]; 1 0-16381" + unsharded, "to learn the unsharded"},
		{"move-database @3", "", "is not unsharded"},
		{"move-database @3", "1 8-16381" + unsharded, "has no owner"},

		{"failover @3", "", "no running replica"},
		{"failover @4", "4 of=2" + noLink, "not in sync"},
		{"failover @4 FORCE", "4 of=2 down", "does not answer"},
		{"failover @4 FORCE", "2 16382 down; 3 16383 down", "no majority"},
		{"failover @4", "4 of=2 search_indexes_building:1 master_host:127.0.0.1 master_port:2", "interrupted"},
		{"failover @4", "4 of=7", "not a member"},
		{"failover @5", "5" + asWitness, "is a witness"},

		{"replace @2 @9", "2 16382 down linked", "still has a link"},
		{"replace @2 @9", lostShard, "no running node has the data"},
		{"replace @5", "5; 4 of=2 noaddr; 6 of=3 noaddr", "is running"},
		{"replace @3 @9", "4 of=2 noaddr", "is running"},
		{"replace @9", "4 of=2 noaddr; 9 part=9 7", "has no node"},
		{"replace @4 @9", lostShard + "5 of=2", "is down too"},
		{"replace @4 @9", "4 of=2 down; 9 part=9" + hasKeys, "has 1 key"},
		{"replace @4 @9", "4 of=2 down; 9" + badLogin, "cannot log in"},
		{"replace @4 @9", "4 of=7 down; 9 part=9" + asWitness, "holds no data"},
		{"replace @2 @9", "2 16382 down; 9 part=9" + asWitness, "holds no data"},

		{"abandon @2", lostShard + "2 16382 down linked", "still has a link"},
		{"abandon @2", lostShard + "4 of=2 down linked", "still has a link"},
		{"abandon @2", lostShard + "after 3 NODES; 3 NODES => -ERR no", "to notice the failure"},
		{"abandon @2", "2 16382 down; 4 INFO => -NOAUTH no", "is running"},
		{"abandon @4", "4 of=7 down", "belongs to no shard"},
		{"abandon @2 @5", lostShard + "5 of=3", "not a running primary"},
		{"abandon @2 @5", lostShard + "5 down", "not a running primary"},
		{"abandon @2 @5", lostShard + "5" + asWitness, "is a witness"},
		{"abandon @2 @9", lostShard + "9 part=9" + hasKeys, "has 1 key"},
		{"abandon @2", lostShard + "1 0-16381 cluster_voters:#1+#2+#5; 5 down", "is down too"},
		{"abandon @2", lostShard + "3 16383 cluster_current_epoch:1", "it knows epoch 1"},

		{"check", "4 of=2 down", errFaulty.Error()},
		{"fix", "4 of=2 down", "follow the advice"},
		{"fix", "2 16382 [16382->-#7]", "has left the cluster"},
		{"fix", "2 16382 [7-<-#7]", "has left the cluster"},
		{"fix", openSlot + safe + "; 3 COUNTKEYS => :1", "partly moved"},
		{"fix", openSlot + safe + "; 3 COUNTKEYS => -ERR no", "partly moved"},
		{"fix", "2 16382 [16383->-#3]; 3 16383" + safe, "partly moved"},
		{"fix", "1 1-16381; 3 COUNTKEYS => -ERR no", "ERR no"},
		{"fix", "1 1-16381; 3 INFO keyspace => -ERR no", "ERR no"},
		{"fix", "1 1-16381; 3 SELECT 5 => -ERR no; 3 16383 db6:keys=1" + hasKeys, "ERR no"},
		{"fix", "1 1-16381; 5; 5 INFO => -NOAUTH no", "cannot check whether"},

		{"fit @1 @9,@4 @3", "2 16382 down", "waiting for a failover"},
		{"fit @1 @2,@4 @3", openSlot, errOpenSlots.Error()},
		{"fit @1 @2,@4 @3,@9", "9 part=9" + hasKeys, "has 1 key"},
		{"fit @1 @2,@4 @3,@5", "5" + asWitness, "cannot be part of a shard"},
		{"fit @1 @2 @3 @4", "2 16382 loading:1; 4 of=2" + noLink, "last copy"},
		{"fit @8 @1", "1 INFO => -NOAUTH no", "requires a password"},
		{"keep-shares @1 @2 @3,@4", "2 16382 loading:1; 4 of=2" + noLink, "last copy"},
		{"keep-shares @1 @2,@4,@5 @3", "5 of=3; 5" + badLogin, "cannot log in"},
		{"keep-shares @1 @2,@4 @3 @5", "5", "a new shard gets no slots"},
		{"shrink @1 @2 @3", "4 of=3; 5 of=2; 2 16382 down", "last copy"},
		{"shrink @1 @2,@4", "2 16382 down", "is down and has slots"},
		{"shrink @1 @2,@7 @3", "4 of=2 down", "may be the node @4"},
		{"keep-shares @1 @4,@2 @3", "", "<nil>"},
		{"shrink @5", "5", "none of the named nodes has slots"},
		{"shrink @7", "", "none of the listed nodes answers"},
		{"shrink @1", "1 INFO => -NOAUTH no", "no listed node can be asked"},

		// This command goes on until it is interrupted, and then reports no error.
		{"only-join @7 @8 @9", "", "<nil>"},
		{"only-join @1 @9,@4 @3", "2 16382 down", "<nil>"},
		{"only-join @1 @2,@7 @3", "4 of=2 down", "<nil>"},
		{"only-join @1 @2,@9 @3", "4 of=2 down; 9 part=9" + hasKeys, "<nil>"},
		{"only-join @1,@3,@4,@5", "5; 6 of=5", "<nil>"},
		{"only-join @1 @2,@4 @3", "after 3 INFO server; after 1 INFO server; 4 part=4", "<nil>"},

		{"merge @9", "9 part=9 16383", "both own slot 16383"},
		{"merge @9", "2 16382 cluster_id:b; 3 16383 cluster_id:c; 9 part=9 cluster_id:d", "3 cluster IDs"},
		{"unshard", "", "does not support unsharded"},
		{"unshard", byTasks + "[]; 1 COMMAND => [x]; 3 16383 db1:keys=1,expires=0", "has keys"},
		{"unshard noeviction", byTasks + "[]; 1 COMMAND => [x]", "Upgrade it first"},
		{"unshard noeviction", "1 part=1 database_maxmemory_policy:2+noeviction; 2 part=1 0-16383 database_maxmemory_policy:2+allkeys-lru; 1 CO => [x]; 2 CO => [x]", "the same on all nodes"},
		{"call PING", "3 PING => -ERR no", "failed on 1 of 4"},
		{"call PING", "4 of=2 down", "failed on 1 of 4"},
		{"add-password @7", "", "none of the listed nodes"},
		{"add-password @1", "3 AUTH => -WRONGPASS no", "accepts neither"},
		{"add-password @1 @9", "9 AUTH => -WRONGPASS no", "accepts neither"},
	} {
		if got, changes := (&scripted{answer: "yes"}).play(t, tt.script, tt.command); !strings.Contains(got, tt.want) || changes != "" {
			t.Errorf("%s with %q:\ngot %s, want %q; changes: %s", tt.command, tt.script, got, tt.want, changes)
		}
	}
}

// Each command must make its changes in order, none without a confirmation, and none after one that a node has refused.
func TestCommandsStopAtTheFirstRefusedChange(t *testing.T) {
	t.Parallel()
	const (
		slotMoves = "3 SETSLOT 16382 IMPORTING #2; 2 SETSLOT 16382 MIGRATING #3; "
		slotMoved = "3 SETSLOT 16382 NODE #3; 2 SETSLOT 16382 NODE #3; 1 SETSLOT 16382 NODE #3?"
		claims    = "3 BUMPEPOCH; 3 DELSLOTSRANGE 16382 16382; 3 ADDSLOTSRANGE 16382 16382; "
		forgets   = "1 FORGET #2; 3 FORGET #2"
		lost      = "2 16382 down; 4 part=4;"
		forgotten = "after 3 FORGET; 2 part=2; 1 0-16381; 3 16382-16383"
	)
	for _, tt := range []struct{ command, script, changes string }{ // a change that ends in "?" may fail
		{"create @8 @9", "after 8 MEET; 8 part=9 0-16383", "8 ADDSLOTSRANGE 0 16383; 8 MEET 127.0.0.1 9; 9 REPLICATE #8"},
		{"add @9 auto", "5 of=1; after 1 MEET; 9", "1 MEET 127.0.0.1 9; 9 REPLICATE #3"},
		{"remove @2", atomic + "[[state success]]", "2 MIGRATESLOTS SLOTSRANGE 16382 16382 NODE #3; 4 REPLICATE #1; 2 RESET HARD; " + forgets + "; 4 FORGET #2"},
		{"move @2 @3", keyToMove, "3 CONFIG SET cluster-databases 6?; " + slotMoves + "2 MIGRATE 127.0.0.1 3  5 60000 KEYS k; " + slotMoved},
		{"move @2 @3", atomic + flushed + "; after 2 MIGRATESLOTS; after 2 MIGRATESLOTS; " + atomic + "[[state success]]", "2 MIGRATESLOTS SLOTSRANGE 16382 16382 NODE #3"},
		{"move @2 @3", byTasks + "[[state completed]]", "3 MIGRATION IMPORT 16382 16382"},
		{"move @2 @3", byTasks + "[[state completed]]; 4 COMMAND => []", slotMoves + slotMoved},
		{"failover @2", "after 4 FAILOVER; 4 16382; 2 of=4", "4 FAILOVER"},
		{"shrink @1 @4 @3", "after 4 FAILOVER; 4 16382; 2 of=4; after 2 RESET; 2 part=2", "4 FAILOVER; 2 RESET HARD; " + forgets + "; 4 FORGET #2"},
		{"replace @2 @9", "2 16382 down; 5 of=2 master_repl_offset:9 slave_repl_offset:9; after 5 FAILOVER; 5 16382; 2 down; after 1 MEET; 9",
			"5 FAILOVER FORCE; 1 MEET 127.0.0.1 9; 9 REPLICATE #5; 4 REPLICATE #5; " + forgets + "; 4 FORGET #2; 5 FORGET #2; 9 FORGET #2"},
		{"abandon @2", lost + "1 0-16381 cluster_voters:#1+#2+#3;" + forgotten, claims + forgets},
		{"abandon @2", lost + "1 0-16381 cluster_voters:#1+#2;" + forgotten, claims + "1 VOTERS RESET; " + forgets},
		{"abandon @2", lost + "1 0-16381 cluster_voters:#1+#2; after prompt; 1 0-16381 cluster_voters:#1+#2+#3;" + forgotten, claims + forgets},
		{"abandon @2 @1", lost + "3 16383 [16382-<-#2] [7-<-#1];" + forgotten, "3 SETSLOT 16382 STABLE; " + claims + forgets},
		{"fix", openSlot + "; after prompt; 2 16382; 3 16383", slotMoves + slotMoved},
		{"fix", openSlot + safe + "; after prompt; 2 16382; 3 16383", "3 SETSLOT 16382 STABLE; 2 SETSLOT 16382 STABLE"},
		{"fix", "1 1-16381; 1 COUNTKEYS => :9; 2 COUNTKEYS => :1; after prompt; 1 0-16381;" + keyToMove,
			"1 ADDSLOTSRANGE 0 0; 2 SETSLOT 0 IMPORTING #1; 2 MIGRATE 127.0.0.1 1  5 60000 KEYS k; 2 SETSLOT 0 STABLE"},
		{"merge @9", "1 part=1 0-16383 cluster_id:b; 9 part=9 cluster_id:c; after 9 MEET; 9 part=1", "1 ACCEPTID c; 9 ACCEPTID b; 1 MEET 127.0.0.1 9; 9 MEET 127.0.0.1 1"},
		{"add-password @1", "2 AUTH default new => -WRONGPASS no; 2 CONFIG GET masteruser => [masteruser own]; 3 NODES => -ERR no; 4 NODES => #7 @4@0 myself,master - 0 0 0 connected",
			"2 ACL SETUSER default >new; 1 CONFIG SET masteruser default masterauth new"},
	} {
		all := strings.ReplaceAll(tt.changes, "?", "")
		if got, changes := (&scripted{answer: "yes"}).play(t, tt.script, tt.command); got != "<nil>" || changes != all {
			t.Errorf("%s with %q: %s\n got %s\nwant %s", tt.command, tt.script, got, changes, all)
			continue
		}
		if got, changes := (&scripted{answer: "no"}).play(t, tt.script, tt.command); got != "cancelled" || changes != "" {
			t.Errorf("%s without a confirmation: %s; changes: %s", tt.command, got, changes)
		}
		for refused := range strings.SplitSeq(tt.changes, "; ") {
			if strings.HasSuffix(refused, "?") {
				continue
			}
			if got, changes := (&scripted{answer: "yes", refused: refused}).play(t, tt.script, tt.command); !strings.Contains(got, "ERR refused") || !strings.HasSuffix(changes, refused) {
				t.Errorf("%s when %s is refused: %s; changes: %s", tt.command, refused, got, changes)
			}
		}
	}
}

func TestUnfinishedChangeIsNoSuccess(t *testing.T) {
	t.Parallel()
	const joins = "after 1 MEET; 9;"
	const sharesSetting = "1 DEFINITIONS SOURCES => [[setting shutdown-on-sigterm value failover source cluster]];"
	for _, tt := range []struct{ command, script, want, lastChange string }{
		{"remove @2", atomic + "[[state failed]]", "ended as failed", "2 MIGRATESLOTS"},
		{"remove @2", atomic + flushed, "Data was flushed", "2 MIGRATESLOTS"},
		{"remove @2", atomic + "[[state cancelled]]", "ended as cancelled", "2 MIGRATESLOTS"},
		{"remove @2", atomic + "[[state running]]", "interrupted", "2 CANCELSLOTMIGRATIONS"},
		{"remove @2", atomic + "[]; after 2 MIGRATESLOTS; 2 GETSLOTMIGRATIONS => -ERR no", "ERR no", "2 MIGRATESLOTS"},
		{"remove @2", byTasks + "[]", "has restarted", "3 MIGRATION IMPORT"},
		{"remove @2", byTasks + "-ERR no", "ERR no", "3 MIGRATION IMPORT"},
		{"remove @2", byTasks + "[[state canceled]]; 2 MIGRATION STATUS => [[state running]]", "was cancelled", "3 MIGRATION IMPORT"},
		{"remove @2", byTasks + "[[state failed]]; 2 MIGRATION STATUS => [[state failed]]", "keeps failing", "2 MIGRATION CANCEL"},
		{"remove @2", byTasks + "[[state running]]", "interrupted", "3 MIGRATION CANCEL"},
		{"remove @2", "2 GETKEYSINSLOT => -ERR no", "ERR no", "2 SETSLOT 16382 MIGRATING"},
		{"fix", openSlot + safe + "; after prompt; 3 COUNTKEYS => :1", "have just arrived", "3 SETSLOT 16382 STABLE"},
		{"fix", openSlot, errFaulty.Error(), "1 SETSLOT"},
		{"unshard noeviction", "1 part=1 0-16383; 1 CO => [x]", "to take the policy", "1 DEFINITIONS SET"},
		{"failover @4", "", "still a replica", "4 FAILOVER"},
		{"create @8 @9", "", "knows 1 of 2 nodes", "8 MEET"},
		{"fit @1 @2,@4 @3,@9", "", "has not joined", "1 MEET"},
		{"merge @9", "1 part=1 0-16383 cluster_id:b; 9 part=9 cluster_id:c; after 9 MEET; 9 part=1 cluster_id:c", "they have b and c", "9 MEET"},
		{"add @9", "", "has not met", "1 MEET"},
		{"add @9", joins + "4 of=2" + noLink, "not in sync", "1 MEET"},
		{"add @9", joins + "2 16382" + safe, "in-sync set", "1 MEET"},
		{"add @9", "2 16382" + safe + "; 9 part=9 server_name:skein", "has not met", "1 MEET"},
		{"add @9", sharesSetting + "9 DEFINITIONS SET => -ERR no;" + joins + "9 server_name:skein", "ERR no", "9 DEFINITIONS SET"},
		{"add @9", joins + "1 1-16381", "gave up", "1 MEET"},
		{"add @9", joins + "9 cluster_state:fail", "gave up", "1 MEET"},
		{"add @9", joins + "9 NODES => #9 @9@0 myself,master - 0 0 0 connected\n#1 @1@0 master - 0 0 1 connected 0-16383", "disagree", "1 MEET"},
		{"add @9", joins + lostShard, "still has the problems", "1 MEET"},
	} {
		c := &scripted{answer: "yes"}
		if got, changes := c.play(t, tt.script, tt.command); !strings.Contains(got, tt.want) || changes == "" || !strings.HasPrefix(c.changes[len(c.changes)-1], tt.lastChange) {
			t.Errorf("%s with %q:\ngot %s, want %q; changes: %s", tt.command, tt.script, got, tt.want, changes)
		}
	}
}

func TestOnlyJoinReplacesADeadReplica(t *testing.T) {
	_, got := (&scripted{answer: "yes"}).play(t, "4 of=2 down; after 1 MEET; 9", "only-join @1 @2,@9 @3")
	if want := "1 MEET 127.0.0.1 9; 9 REPLICATE #2; 1 FORGET #4; 2 FORGET #4; 3 FORGET #4; 9 FORGET #4"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestEmptyPasswordOpensNoCluster(t *testing.T) {
	t.Parallel()
	addr := skeintest.Server(t).Addr()
	wantRefusal(t, "give either", "add-password", "--yes", "--pass=", addr)
	wantRefusal(t, "give either", "add-password", "--yes", "--pass=new", "--none", addr)
}

func TestFlagsSelectNodesAndRisks(t *testing.T) {
	t.Parallel()
	primary := skeintest.Cluster(t, 1, 1).Owner("a")
	seed, replica := primary.Addr(), primary.Replicas()[0]
	wantRefusal(t, "<nil>", "call", "--only-primaries", seed, "ECHO", "primary")
	wantRefusal(t, "<nil>", "call", "--only-replicas", seed, "ECHO", "replica")
	wantRefusal(t, "exclude each other", "call", "--only-primaries", "--only-replicas", seed, "ECHO", "none")
	if got := fmt.Sprint(primary.Calls("echo"), replica.Calls("echo")); got != "[[ECHO primary]] [[ECHO replica]]" {
		t.Errorf("the nodes got %s", got)
	}
	wantRefusal(t, "always sharded", "unshard", "--yes", seed, "0")
	primary.Kill()
	wantRefusal(t, "no majority", "failover", "--force", replica.Addr())
	wantRefusal(t, "cancelled", "failover", "--takeover", replica.Addr())
}
