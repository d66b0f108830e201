package clusteradmin

import (
	"strings"
	"testing"
)

// lostSite is a primary that is down, and its standbys 4 and 5.
const lostSite = "1 0-16383 down; 2 part=2; 3 part=3; 4 of=1 standby; 5 of=1 standby; 1 COMMAND => [x]; 4 COMMAND => [x]; 5 COMMAND => [x];"

const unsynced = " standby cluster_my_health:link-down,unsynced"

func TestRefusedPromotionOfASiteChangesNothing(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ script, want string }{
		{"4 of=1" + unsynced + "; 5 of=1" + unsynced, "send CLUSTER FAILOVER TAKEOVER to @4"},
		{"5 of=1 standby loading:1", "@5 is loading"},
		{"5 COMMAND => []", "@5 (node aaaaaaaa) is too old"},
		{"4 of=1 standby cluster_nodes_without_eras:#1", "@1 (node aaaaaaaa) is too old"},
		{"after prompt; 1 0-16383", "since the plan was shown"},
		{"1 0-16383; 6 of=1; 6 COMMAND => [x]; after prompt; 6 0-16383; 1 of=6; 4 of=6 standby; 5 of=6 standby", "since the plan was shown"},
		{"after prompt; 1 0-16383 down linked", "still has a link"},
		{"6 of=1 down; after prompt; 6 of=1", "@6 is still running"},
	} {
		if got, changes := (&scripted{answer: "yes"}).play(t, lostSite+tt.script, "promote-site @4"); !strings.Contains(got, tt.want) || changes != "" {
			t.Errorf("%q:\ngot %s, want %q; changes: %s", tt.script, got, tt.want, changes)
		}
	}
}

func TestSiteIsPromotedWithTheStandbyThatHasData(t *testing.T) {
	t.Parallel()
	script := lostSite + "4 of=1 slave_repl_offset:9" + unsynced + "; after 5 FAILOVER; 1 down; 5 0-16383 standby; 4 of=5 standby"
	got, changes := (&scripted{answer: "yes"}).play(t, script, "promote-site @4")
	if want := "5 FAILOVER TAKEOVER; 4 STANDBY NO; 5 STANDBY NO"; got != "<nil>" || changes != want {
		t.Errorf("%s\n got %s\nwant %s", got, changes, want)
	}
}
