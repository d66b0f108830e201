package transfer

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
)

func TestStayedPrimary(t *testing.T) {
	const before = "run_id:a role:master master_replid:x master_replid2:0 second_repl_offset:-1 total_net_repl_input_bytes:0 "
	info := func(changes string) map[string]string {
		return client.Fields(strings.ReplaceAll(before+changes, " ", "\r\n"))
	}
	for _, tt := range []struct {
		name, changes string
		want          bool
	}{
		{"nothing has happened", "", true},
		{"its first replica has connected", "master_replid:y", true},
		{"it has received slots", "total_net_repl_input_bytes:9", true},
		{"it has restarted", "run_id:b", false},
		{"it is a replica", "role:slave", false},
		{"it has failed over and back", "master_replid:z master_replid2:y second_repl_offset:5", false},
		{"it was promoted after a broken full sync", "master_replid:y total_net_repl_input_bytes:9", false},
	} {
		if got := StayedPrimary(info(""), info(tt.changes)); got != tt.want {
			t.Errorf("%s: got %v", tt.name, got)
		}
	}
}
