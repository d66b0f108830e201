package lifecycle

import (
	"fmt"

	"github.com/skeindb/skein/internal/base/hashslot"
)

// A workloadRow is a kind of application.
type workloadRow struct {
	name    string
	clients int
	needs   func(layout) bool // nil: any layout

	// create returns an instance that puts tag before the names of keys that belong together.
	create func(tag string) application
}

// An application sends requests, and knows what the data must be afterwards.
type application interface {
	// step makes one request, and returns an error if the reply breaks the invariant. The
	// application's clients call it concurrently.
	step(c *client) error

	// check judges one copy of the data after the clients have stopped.
	check(read reader) error
}

var workloads = []workloadRow{
	{name: "script", clients: 2, create: transfersBy(script, declared)},
	{name: "script-undeclared", clients: 2, create: transfersBy(script, undeclared)},
	{name: "function", clients: 2, create: transfersBy(function, declared)},
	{name: "function-undeclared", clients: 2, create: transfersBy(function, undeclared)},
	{name: "transaction", clients: 2, create: transfersBy(transaction, declared)},
	{name: "transaction-undeclared", clients: 2, create: transfersBy(transaction, undeclared)},
	{name: "transaction-evalsha", clients: 2, create: transfersBy(cachedScripts, declared)},
	{name: "transaction-plain", clients: 2, create: transfersBy(plainTransaction, declared)},
	{name: "queue", clients: producers + 3, create: newQueue},
	{name: "cache", clients: cacheClients, create: newCache},
	{name: "records", clients: recordClients, create: newRecords},
	{name: "caching", clients: 1, needs: balanced, create: newCaching},
	{name: "subscribers", clients: 1, needs: balanced, create: newSubscribers},
	{name: "search", clients: 1, needs: balanced, create: newSearching},
}

// Workload i has its tagged keys in slot i. These are the home slots. They stay together in one
// shard, the home shard, at which most events aim.
const homeSlot = 0

func lastHomeSlot() int { return len(workloads) - 1 }

// otherSlot belongs to another shard, if there are several.
const otherSlot = 16383

func slotOf(key string) int { return int(hashslot.Slot([]byte(key))) }

// tagOf returns a hash tag of the slot, with its braces.
func tagOf(slot int) string {
	for i := 0; ; i++ {
		if tag := fmt.Sprintf("{%d}", i); slotOf(tag) == slot {
			return tag
		}
	}
}
