package health

import "testing"

func TestTheSideThatKnowsWhyASyncFailedIsQuoted(t *testing.T) {
	dropped := func(name string) map[string]string {
		return map[string]string{"dropped_replica0_name": "other", "dropped_replica0_error": "of another replica", "dropped_replica1_name": name, "dropped_replica1_error": "theirs"}
	}
	for _, tt := range []struct{ name, code, listed, want string }{
		{"the primary has ended the link", "", "id", "theirs"},
		{"outside a cluster it knows only the address", "", "::1:7001", "theirs"},
		{"the primary has no error for this replica", "", "third", "own"},
		{"the replica no longer reaches the primary", "link-failed", "id", "own"},
		{"the replica's disk is full", "disk-full", "id", "own"},
	} {
		replica := &Node{ID: "id", Addr: "[::1]:7001", info: map[string]string{"master_sync_error": "own", "master_sync_error_code": tt.code}}
		if got := syncErrorOf(replica, &Node{Up: true, info: dropped(tt.listed)}); got.text != tt.want {
			t.Errorf("%s: the error is %q, want %q", tt.name, got.text, tt.want)
		}
	}
}
