package devcluster

import (
	"fmt"

	"github.com/skeindb/skein/internal/cluster/model"
)

const slots = model.SlotCount

// place is one node's part in the plan.
type place struct {
	port      int
	proxyPort int // 0: none
	primary   int // index of its primary; its own index for a primary
	lo, hi    int // slots of a primary, both ends included
}

// newPlan gives the primaries the lower ports and equal shares of the slots, and assigns
// the replicas in turn: of n primaries, node n+j follows primary j mod n.
func newPlan(primaries, replicas, port int) ([]place, error) {
	if primaries < 1 || primaries > slots || replicas < 0 {
		return nil, fmt.Errorf("up: --primaries %d --replicas %d: there must be 1 to %d primaries, and the number of replicas cannot be negative", primaries, replicas, slots)
	}
	n := primaries * (min(replicas, 65535) + 1) // without overflow
	if last := 65535 - model.BusOffset; port < 1 || n > last || port+n-1 > last {
		return nil, fmt.Errorf("up: %d nodes do not fit from --port %d: client ports must be in 1..%d, because the cluster bus uses the port plus %d", n, port, last, model.BusOffset)
	}
	plan := make([]place, n)
	for i := range plan {
		p := i % primaries
		plan[i] = place{port: port + i, primary: p}
		if i == p {
			plan[i].lo, plan[i].hi = i*slots/primaries, (i+1)*slots/primaries-1
		}
	}
	return plan, nil
}

// planProxyPorts gives the nodes proxy ports from first on, unless that is 0.
func planProxyPorts(plan []place, first int) error {
	if first == 0 {
		return nil
	}
	overlaps := func(other int) bool { return first < other+len(plan) && other < first+len(plan) }
	if first < 0 || first > 65536-len(plan) || overlaps(plan[0].port) || overlaps(plan[0].port+model.BusOffset) {
		return fmt.Errorf("up: --proxy-port %d must begin a range of %d ports that the nodes do not use otherwise", first, len(plan))
	}
	for i := range plan {
		plan[i].proxyPort = first + i
	}
	return nil
}
