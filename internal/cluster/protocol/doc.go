// Package protocol is the cluster protocol: handshake, gossip, failure detection, epochs and
// slot claims, elections, manual failover, replica migration, and what the CLUSTER commands
// change. It only decides: it has no socket, file, clock, goroutine or source of randomness
// of its own. Two drivers run the same Machine: package bus on real sockets, package
// cluster/sim in a deterministic simulation.
//
// A driver calls Step with one input after another, then Ready, and obeys what
// Ready returns in this order:
//
//	Save    write nodes.conf; when Sync is set it is durable before going on
//	Promote end replication
//	View    publish it for readers
//	Tasks   start them in order (replication, pausing, deleting keys, log)
//	Close   close these links
//	Dial    start connecting these links
//	Send    queue these messages, each on its link
//
// The order is a safety property: a vote, an epoch or a slot claim never
// reaches the wire before it would survive a crash.
//
// # Parts
//
// Machine passes each input to its parts, which are packages of their own:
//
//	membership  the node table, links, gossip and failure detection
//	slots       ownership, and open and divided slots
//	quorum      the voter set and its changes; whether a majority is reachable
//	recovery    what a restarted primary does before it serves
//	safewrites  terms, leases and in-sync sets
//	fitness     whether nodes can serve; the hand-over of a primary that cannot
//
// Each part owns its state and records what it wants done in step.Effects. All use the node table and
// the links. Whatever else a part needs from the others is listed, as interfaces, in its parts.go.
// Package model has the values that enter and leave the machine, and packages wire and nodesconf turn
// them into bytes.
//
// Machine itself decides the node's role. Read machine.go (one step), recv.go (a message), election.go,
// manual.go and roles.go.
//
// docs/dev/protocol.md has the rules, and links to the formats of the messages. Where Redis 7,
// Redis 8 and Valkey differ the machine follows Valkey unless a Setting says otherwise.
//
// One goroutine at a time may use a Machine. Views, Messages and NodesConfs
// that left it are immutable and may be read by any goroutine.
//
// # Reasons for some rules
//
// A slot that was just moved is kept once against a newer claim of its source. An election at the
// source can win the slot back before the source has heard of the move, and Redis then deletes the
// only copy of the keys. Likewise a slot that was offered to a Valkey node in vain is kept once
// against that node's late claim: a Valkey that was stopped during the handover takes the slots when
// it wakes, and what the source has acknowledged since would be lost.
//
// Pong times in gossip do not count for a node that is FAIL here. It would never be pinged, and so
// would stay FAIL.
//
// The cluster ID is in reserved bytes of the header and not in a ping extension, because extensions
// are sent only after the handshake that the ID is meant to prevent.
//
// With safe writes, the source's shard alone decides that slots are handed over. It records that in
// its in-sync set and cannot take it back. So only one majority is asked at a time, no clock is
// needed, and any message may arrive late or twice. The target's shard records in its own set that
// it awaits the slots, so that its next leader knows that it may have the only copy.
//
// A primary without a replica accepts safe writes only with cluster-safe-alone. min-replicas-to-
// write 0 would not do, since 0 is that directive's default and stands in many files whose owners
// have not decided anything.
package protocol
