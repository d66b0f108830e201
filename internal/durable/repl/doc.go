// Package repl keeps replicas in sync with their primary, in both roles.
//
// As a primary it feeds each replica from the change log (package changelog): either the rest of
// the stream, or a snapshot first (transfer). As a replica it connects, performs the handshake,
// loads a snapshot or continues, and applies the stream (follower). A replica of a replica is
// served from the same log: the bytes, their offsets and the replication ID are those of the top
// primary.
//
// repl opens no sockets and writes no files. Connections come from Options.Dial and from
// sessions that send PSYNC. REPLICAOF or package bus decides who is primary, and package role
// holds the result. What repl needs from the layers above it is in three interfaces: Cluster, Storage
// and RoleObserver.
//
// Read repl.go, roles.go, peer.go, copies.go, successors.go, transfer.go, follower.go, handshake.go, fullsync.go, apply.go,
// diverged.go, then the commands: commands.go, wait.go, failover.go, info.go. A full sync over two connections is in
// side.go, sidelink.go and ahead.go. Safe writes are in safe.go.
//
// # Goroutines and locks
//
// One goroutine does the periodic work; one feeds each replica; one makes snapshots while
// replicas wait for them; one follows the primary, and another one acknowledges to it.
// Commands run on the goroutines of their sessions. Take locks in this order:
//
//	Repl.feed                 held while the stream or a full sync changes the data set,
//	                          and by Suspend
//	changelog.Log.LockApply   held while a part of the primary's stream is applied,
//	                          and while a standalone node changes its role
//	slot locks                of package store
//	the lock of role.Node     held during a transition
//	Repl.mu                   replicas and what they wait for
//	the change log's own lock
//
// # Differences from Redis
//
// A primary that restarts as a replica asks to continue under the old ID of its history, since it
// has written nothing since. Redis asks with a new ID, which nobody knows, and needs a full sync.
//
// A replica keeps a received snapshot as its RDB file only if it has save points, so a replica
// without persistence leaves no file. It then also saves, which covers the modes of repl-diskless-
// load that receive no file.
//
// During a large full sync, a replica keeps the stream on its disk (overflow.go). That alone could go on
// for ever, so writers are slowed for a replica that has no more room or cannot catch up (pace.go).
package repl
