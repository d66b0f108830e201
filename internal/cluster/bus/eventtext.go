package bus

// logTexts has the log message for events whose name does not explain itself. The names stay as
// they are in CLUSTER EVENTS, because tools of other releases recognize events by them.
var logTexts = map[string]string{
	"node failed: told by a member":                                        "Another node reports that a node has failed",
	"node is back":                                                         "A failed node is reachable again",
	"suspicion withdrawn":                                                  "A suspected node answers again",
	"connections refused, the process is gone":                             "A node refuses connections, so its process is assumed to have crashed",
	"learnt a node from gossip":                                            "Learned of a new node from gossip",
	"forgotten by command":                                                 "A node was removed with CLUSTER FORGET",
	"forgotten on a peer's word":                                           "A node was removed, because another node has received CLUSTER FORGET for it",
	"left its shard by command":                                            "This node has left its shard at an operator's request",
	"another node answers where this one was":                              "A different node answers at the former address of a node",
	"a majority knows a successor, yielding":                               "This primary steps down, because a majority of the primaries knows that it was replaced",
	"the successor follows this node, being the primary again":             "This node is the primary again, because its supposed successor replicates it",
	"stale demotion ignored":                                               "Ignored an outdated message that a primary has become a replica",
	"new configEpoch taken without agreement":                              "This node has taken a new configEpoch without an election",
	"slots taken over with their data":                                     "This node has taken over migrated slots",
	"slot with keys had no owner, taking it":                               "This node claims an unowned slot in which it has keys",
	"source gave the importing slot up, taking it":                         "This node claims a slot that it was importing, because the source has given the slot up",
	"keys of a slot may still be at another node":                          "Another node may still have keys of a slot whose migration was interrupted",
	"a slot is whole again":                                                slotWhole,
	"slot claimed in the middle of a move, keeping the keys that are left": "Another node has claimed a slot during its migration. This node keeps the remaining keys",
	"slot claimed too late by whom it was offered to, keeping it":          "This node keeps a slot that the target claimed after the migration had ended",
	"slot claimed by those whom it was just moved from, keeping it":        "This node keeps a migrated slot that its former shard still claims",
	"leads its shard":                                                      "This node begins a new term as the primary of its shard",
	"the voters do not confirm this primary's term, asking for another":    "The other primaries do not confirm this primary, so it asks for their votes again",
	"the voters know a later in-sync set of this shard":                    "The other primaries know a newer in-sync set of this shard",
	"started without all acknowledged data, hands over":                    "This primary has restarted without all acknowledged writes, and asks a replica to take over",
}

const slotWhole = "The keys of a slot are no longer divided between two nodes"
