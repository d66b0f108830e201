package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/test/proc"
)

// Goal: in a cluster, scripts that build key names run at the same time once they are known to stay in
// their slot, and one at a time otherwise.
// Method: one call spins until it is killed. A second call, for another slot, succeeds or gets BUSY.
func TestScriptsThatStayInTheirSlotRunTogether(t *testing.T) {
	t.Parallel()
	const body = `local call = redis.call
		if ARGV[1] == 'leave' then return call('strlen', '{b}x') end
		while ARGV[1] == 'spin' do end
		return call('strlen', KEYS[1] .. 'x')`
	start := func(lastSlot int) *proc.Node {
		n := proc.StartNode(t, proc.Skein(t), proc.ClusterArgs("--cluster-require-full-coverage", "no")...)
		n.Must("CLUSTER", "ADDSLOTSRANGE", 0, lastSlot)
		proc.Wait(t, time.Minute, "the node serves", func() string {
			if _, err := n.Do("STRLEN", "{a}"); err != nil {
				return err.Error()
			}
			return ""
		})
		return n
	}
	shard, whole := start(16000), start(16383)
	for i, tt := range []struct {
		name     string
		node     *proc.Node
		script   string
		stays    int
		leaves   bool
		together bool
	}{
		{"a new script", shard, body, 1, false, false},
		{"a script that has always stayed", shard, body, 16, false, true},
		{"a script that has once left", shard, body, 16, true, false},
		{"a script that may call DBSIZE", shard, "local c = 'dbsize' " + body, 16, false, false},
		{"a script with flags", shard, "#!lua\n" + body, 0, false, true},
		{"a script that may cross slots", shard, "#!lua flags=allow-cross-slot-keys\n" + body, 16, false, false},
		{"a node with all slots", whole, body, 16, false, false},
	} {
		n, script := tt.node, fmt.Sprint(tt.script, " -- ", i)
		n.Must("CONFIG", "SET", "busy-reply-threshold", 0)
		for range tt.stays {
			n.Must("EVAL", script, 1, "{a}", "stay")
		}
		if tt.leaves {
			n.Must("EVAL", script, 1, "{a}", "leave")
		}
		n.Must("CONFIG", "SET", "busy-reply-threshold", 50)
		spun := make(chan error, 1)
		go func() { spun <- n.NewClient(0).Do(t.Context(), "EVAL", script, 1, "{a}", "spin").Err() }()
		proc.Wait(t, time.Minute, "the script spins", func() string {
			if _, err := n.Do("PING"); err == nil {
				return "PONG"
			}
			return ""
		})
		_, err := n.Do("EVAL", script, 1, "{b}", "stay")
		if (err == nil) != tt.together || err != nil && !strings.HasPrefix(err.Error(), "BUSY") {
			t.Errorf("%s: the second call returns %v", tt.name, err)
		}
		n.Must("SCRIPT", "KILL")
		<-spun
	}
}
