package repl

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A replica that hangs in the middle of a snapshot does not slow writers for
// longer than it takes to see that.
func TestHangingReplicaDoesNotSlowWriters(t *testing.T) {
	t.Parallel()
	p := newNode(t, func(s *Settings) {
		s.Timeout, s.Compress = time.Minute, false
		s.OutputHard, s.OutputSoft, s.BacklogSize, s.WriteFloor = 8<<20, 0, 64<<10, 1000
	})
	c := p.client()
	big := strings.Repeat("x", 1<<20)
	for i := range 40 {
		c.want(fmt.Sprintf("SET big:%d %s", i, big), "+OK")
	}
	w := asReplica(p, "REPLCONF capa eof capa psync2")
	w.send("PSYNC ? -1\r\n")
	eventually(t, "the snapshot stands still", func() bool { return strings.Contains(p.logs.String(), "transfer started") }, p.logs.String)
	small := strings.Repeat("y", 64<<10)
	eventually(t, "the hanging replica is cut off at its limit by writers", func() bool {
		c.want("SET other "+small, "+OK")
		return strings.Contains(p.logs.String(), "output buffer limits")
	}, func() string { return p.infoText() + p.logs.String() })
	if !strings.Contains(p.logs.String(), "Writers are slowed") {
		t.Errorf("writers were not slowed while it seemed to move: the test shows nothing\n%s", p.logs)
	}
	eventually(t, "no limit any more", func() bool { return p.info("repl_write_limit_bytes_per_sec") == "0" }, p.infoText)
}
