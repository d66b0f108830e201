package health

import (
	"fmt"

	"github.com/skeindb/skein/internal/tools/terminal"
)

// tooLargeToPromote reports a replica whose data exceeds its memory limit, which applies once it is a primary.
// The replica of a full cache is always about at its limit, so 5 % and 1 MiB more are tolerated, as in
// the alert ReplicaDataDoesNotFit.
func (e *examination) tooLargeToPromote(n *Node) {
	used, limit := n.CountedMemory(), n.MemoryLimit()
	if !n.Up || limit == 0 || used <= limit+limit/20+1<<20 {
		return
	}

	text := fmt.Sprintf("%s uses %s, and its limit is %s, so after a failover it would %s", n.title(), terminal.Size(used), terminal.Size(limit), outcomeWhenFull(n))
	if limit != n.MaxMemory {
		e.add(atRisk, n, text, "Raise the memory limit of its container.", "")
		return
	}
	e.add(atRisk, n, text, "Compare its settings with those of its primary. If its machine has the memory, raise the limit", e.cli(n, moreMemory(used).command()))
}

func outcomeWhenFull(n *Node) string {
	if nothingToEvict(n.info) {
		return "refuse writes"
	}
	return "evict keys"
}
