package health

import (
	"fmt"
	"strings"

	"github.com/skeindb/skein/internal/tools/terminal"
)

const packingField = "hash_packing_saved_bytes"

// PacksHashes reports whether the node shares field names and packs small hashes. Redis, Valkey and Skein up to 0.7.0 do not.
func (n *Node) PacksHashes() bool { return n.info[packingField] != "" }

// NameListBytes returns the memory of the lists of field names that the node's hashes share.
func (n *Node) NameListBytes() int64 { return number(n.info["hash_name_list_bytes"]) }

// HashGrowth returns about how many more bytes the node's hashes would take on an older Skein. Redis and Valkey may need
// several times that.
func (n *Node) HashGrowth(other *Node) int64 {
	if other.PacksHashes() {
		return 0
	}
	return number(n.info[packingField])
}

// room reports a replica on which the data does not fit, once, and with the cause if that is known.
func (e *examination) room(replica *Node) {
	if !e.lacksDisk(replica) && !e.packing(replica) {
		e.tooLargeToPromote(replica)
	}
}

// packing reports a replica that lacks room for the hashes that its primary packs, and returns whether it has.
func (e *examination) packing(replica *Node) bool {
	primary := e.p.ByID(replica.Primary)
	if primary == nil || replica.Memory == 0 || !primary.Up || !replica.Up {
		return false
	}
	growth, limit := primary.HashGrowth(replica), replica.MemoryLimit()
	need := primary.CountedMemory() + growth + primary.Expansion(replica)

	amount := "at least"
	if replica.LinkUp && !replica.Syncing && !replica.Loading { // it has the data, so it shows what that takes
		amount, need = "about", max(need, replica.CountedMemory())
	}
	if limit == 0 || growth <= limit/100 || need <= limit {
		return false
	}

	advice := "Raise its limit if its machine has the memory, or lower the maxmemory of the primary."
	if strings.HasPrefix(replica.Kind, "skein") {
		advice = "Upgrade that replica, or raise its limit."
	}
	e.add(atRisk, replica, fmt.Sprintf("%s needs more memory for hashes than its primary %s. The data takes %s %s there, and its limit is %s, so after a failover it would %s",
		replica.Addr, primary.Addr, amount, terminal.Size(need), terminal.Size(limit), outcomeWhenFull(replica)), advice, "")
	return true
}
