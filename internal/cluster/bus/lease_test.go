package bus

import (
	"fmt"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/protocol"
)

// A lease that was taken under a long node timeout does not outlast a shorter one.
func TestLowerTimeoutShortensTheLease(t *testing.T) {
	n, other := servingNode(t), newNode(t) // a node that knows no other needs no lease
	n.is(fmt.Sprintf("CLUSTER MEET 127.0.0.1 %d %d", other.port-10000, other.port), "+OK\r\n")
	setTimeout := func(timeout model.Millis) {
		n.call(untilSaved, func(m *protocol.Machine, now model.Times) {
			set := m.Settings()
			set.NodeTimeout = timeout
			m.Configure(now, set)
		})
	}
	const hour = 3_600_000
	setTimeout(10 * hour)
	until(t, "a long lease", func() string {
		if end := n.lastTick.Load(); end < n.e.Lease.In(hour) || end > n.e.Lease.In(100*hour) {
			return "not yet"
		}
		return ""
	})
	setTimeout(200)
	defer n.Stall()()
	until(t, "the lease runs out", func() string {
		if !n.e.Lease.Over() {
			return "the node still serves"
		}
		return ""
	})
}
