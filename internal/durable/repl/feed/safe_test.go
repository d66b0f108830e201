package feed

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/durable/insync"
	"github.com/skeindb/skein/internal/durable/repl/hold"
)

// No tick runs here, so only the question can make the primary speak.
func TestPrimaryTellsAnAskingReplicaAtOnce(t *testing.T) {
	t.Parallel()
	n, id := newNode(t), strings.Repeat("a", 40)
	r := n.replicas
	n.attach()
	r.mu.Lock()
	p := r.peers[0]
	p.nodeID = id
	r.mu.Unlock()
	r.SetSafe(insync.State{On: true, Leads: true, Must: []insync.Member{{ID: [40]byte([]byte(id)), Life: 1}}})
	if got, err := resp.NewReader(n.connect("SET a 1\r\n", nil)).Next(); err != nil || got.String() != "+OK" {
		t.Fatalf("SET: %v, %v", got, err)
	}
	end := r.log.Offset()

	p.readAck(bytes.Fields(fmt.Appendf(nil, "%d skein-life 1 skein-awaits %d", end, end)))
	if got, want := r.log.Offset(), end+int64(len(hold.Ping(end))); got != want {
		t.Errorf("the stream ends at %d, want %d", got, want)
	}
}
