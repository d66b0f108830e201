// Package repl keeps replicas in step with their primary, in both roles.
//
// As a primary it gives every change a place in one stream (Log), keeps the recent part
// of it (Backlog), decides what to send to a replica that asks (History.Decide), and
// feeds each replica: the rest of the stream, or a snapshot first (transfer). As a
// replica it dials, shakes hands, loads a snapshot or continues, and applies the stream
// (follower). A replica of a replica is served from the same Log: the bytes, their
// offsets and the id of the history are those of the top primary.
//
// repl opens no sockets and writes no files: connections come from Options.Dial and from
// sessions that send PSYNC, and the bytes of a snapshot go from rdb to a connection, or
// from a connection to rdb. Others (REPLICAOF, package bus) decide who is primary, and
// call Follow and Promote.
//
// Read psync.go, backlog.go, log.go, position.go, repl.go, peer.go, transfer.go, follower.go,
// handshake.go, apply.go, mend.go, then the commands: commands.go, wait.go, failover.go,
// info.go. A full sync over two connections is in side.go, sidelink.go and ahead.go.
//
// # Goroutines and locks
//
// One goroutine does the periodic work; one feeds each replica; one makes snapshots while
// replicas wait for them; one follows the primary, and another one acknowledges to it.
// Commands run on the goroutines of their sessions. The order of locks:
//
//	Repl.role    role changes, one at a time
//	Repl.feed    held while the stream or a full sync changes the data set, and
//	             by Suspend
//	Repl.apply   held while a piece of the primary's stream is applied and
//	             appended: whoever cuts a snapshot takes it, so that data and
//	             offset agree
//	slot locks   of store
//	Repl.mu      replicas and what they wait for
//	Log.mu       a leaf
package repl
